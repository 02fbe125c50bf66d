"""Lets other threads work inside the transaction of a test, and closes their connections at its end.

Each thread keeps a connection object of its own, so `atomic` and `on_commit` work there as in production. Below that
object lies the driver's connection of the test, on which a transaction becomes a savepoint. One lock lets only one
statement or transaction run at a time, because a rollback would otherwise take the work of another thread with it.

Django's `TestCase` wraps a test in a transaction that never commits, so a handler in another thread would not see the
test's rows on a connection of its own. The test's connection is the *host*, and another thread's connection object is a
*guest*.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import Any
from unittest.mock import patch

from asgiref.local import Local
from django.db import OperationalError, connections
from django.db.models.sql.compiler import SQLInsertCompiler
from django.db.transaction import Atomic, get_connection

from .._django import has_own_atomic
from . import _commit


class Turns:
    """The reentrant lock that a thread holds while it uses the test's connections.

    `on_fault` reports a timeout to the test, because the worker would swallow an error in a handler's thread.
    """

    def __init__(self, timeout: float, on_fault: Callable[[str], object]) -> None:
        self._lock, self._timeout, self._on_fault = threading.RLock(), timeout, on_fault
        self._is_over = False

    def take(self) -> None:
        if not self._lock.acquire(timeout=self._timeout):
            fault = (
                "timed out waiting for the connection that the test shares with its handlers, "
                "because one of them is inside atomic; "
                "wait for tasks outside atomic, or use TransactionTestCase or django_db(transaction=True)"
            )
            self._on_fault(fault)
            raise OperationalError(fault)
        if self._is_over:
            self._lock.release()
            raise OperationalError(
                "the test ended while this handler was still running; call advance() before the test ends"
            )

    def leave(self) -> None:
        self._lock.release()

    def end(self) -> None:
        """Waits for an open transaction, and shuts out the handlers that outlast the test."""
        try:
            self.take()
        finally:
            self._is_over = True
        self.leave()

    @contextmanager
    def taken(self) -> Iterator[None]:
        self.take()
        try:
            yield
        finally:
            self.leave()

    def run(self, function: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        with self.taken():
            return function(*arguments, **named)


class Loan:
    """Makes a guest use the host's driver connection, by replacing the methods through which it reaches its driver."""

    def __init__(self, guest: Any, host: Any, turns: Turns) -> None:
        self._guest, self._driver, self._turns = guest, host.connection, turns
        self._is_in_transaction = False
        guest.connect = self._connect
        guest._close = lambda: self._set_autocommit(True)
        guest._set_autocommit = self._set_autocommit
        guest._start_transaction_under_autocommit = lambda: self._set_autocommit(False)
        guest._commit = self._commit
        guest._rollback = self._rollback
        guest.is_usable = lambda: True
        guest.execute_wrappers.append(self._execute)

    def _connect(self) -> None:
        self._guest.connection, self._guest.autocommit = self._driver, True
        self._guest.closed_in_transaction = self._guest.needs_rollback = False

    def _send(self, *statements: str) -> None:
        with self._turns.taken(), self._guest.wrap_database_errors, closing(self._driver.cursor()) as cursor:
            for statement in statements:
                cursor.execute(statement)

    def _set_autocommit(self, is_on: bool) -> None:
        """Begins a guest's transaction as a savepoint, or ends it. The guest holds the lock in between."""
        if is_on and self._is_in_transaction:
            self._is_in_transaction = False
            try:
                # This discards only uncommitted work, because `_commit` sets a new savepoint.
                self._send("ROLLBACK TO SAVEPOINT leasehold_loan", "RELEASE SAVEPOINT leasehold_loan")
            finally:
                self._turns.leave()
        elif not (is_on or self._is_in_transaction):
            with self._turns.taken():
                self._send("SAVEPOINT leasehold_loan")
                self._turns.take()
                self._is_in_transaction = True

    def _commit(self) -> None:
        if self._is_in_transaction:
            if self._guest.vendor == "postgresql":  # The limit that `transact` sets would last for the whole test.
                self._send("SET LOCAL idle_in_transaction_session_timeout = DEFAULT")
            self._send("RELEASE SAVEPOINT leasehold_loan", "SAVEPOINT leasehold_loan")

    def _rollback(self) -> None:
        if self._is_in_transaction:
            self._send("ROLLBACK TO SAVEPOINT leasehold_loan")

    def _execute(self, execute: Callable[..., Any], *arguments: Any) -> Any:
        """Runs one statement of the guest under the lock."""
        with self._turns.taken():
            if self._is_in_transaction or self._guest.vendor != "postgresql":
                return execute(*arguments)
            # On PostgreSQL a failed statement would spoil the transaction of the test.
            self._send("SAVEPOINT leasehold_statement")
            try:
                return execute(*arguments)
            except BaseException:
                self._send("ROLLBACK TO SAVEPOINT leasehold_statement")
                raise
            finally:
                self._send("RELEASE SAVEPOINT leasehold_statement")


@contextmanager
def sandbox(timeout: float, on_fault: Callable[[str], object]) -> Iterator[None]:
    """Lasts for one test. Enter it in the test's thread, inside the test's transaction if there is one."""
    own = {connection.alias: connection for connection in connections.all()}
    hosts = [connection for connection in own.values() if _commit.is_in_test(connection)]
    turns, others = Turns(timeout, on_fault), list[Any]()

    def create_connection(alias: str) -> Any:
        connection = type(connections).create_connection(connections, alias)
        if own.get(alias) in hosts:
            Loan(connection, own[alias], turns)
        else:
            others.append(connection)
        return connection

    with ExitStack() as stack:
        stack.callback(_close, others)
        # Threads outlive a test. New storage makes each of them ask for a new connection, and forget it afterwards.
        stack.enter_context(patch.object(connections, "_connections", Local(connections.thread_critical)))
        stack.enter_context(patch.object(connections, "create_connection", create_connection))
        for alias, connection in own.items():
            connections[alias] = connection
        if hosts:
            stack.enter_context(_taking_turns(hosts, turns))
        yield


def _close(others: list[Any]) -> None:
    """Closes the real connections that other threads opened. Django allows that only once they are marked as shared."""
    for connection in others:
        connection.inc_thread_sharing()
        connection.close()


@contextmanager
def _taking_turns(hosts: list[Any], turns: Turns) -> Iterator[None]:
    """Makes the test's own thread take turns too, and treats the end of its outermost `atomic` as a commit."""
    plain_enter, plain_exit, plain_insert = Atomic.__enter__, Atomic.__exit__, SQLInsertCompiler.execute_sql
    # Hooks from before the test, such as those of `setUpTestData`, are never run.
    earlier = {hook for host in hosts for hook in _commit.hooks(host)}

    def is_of_test(block: Any) -> bool:
        return get_connection(block.using) in hosts and not block._from_testcase

    def enter(block: Any) -> None:
        if not is_of_test(block):
            plain_enter(block)
            return
        with turns.taken():
            plain_enter(block)
            turns.take()

    def exit(block: Any, *raised: Any) -> None:
        if not is_of_test(block):
            plain_exit(block, *raised)
            return
        try:
            plain_exit(block, *raised)
        finally:
            turns.leave()
        host = get_connection(block.using)
        if not (has_own_atomic(host) or host.needs_rollback):
            for hook in _commit.hooks(host):
                if hook not in earlier:
                    hook()

    def insert(*arguments: Any, **named: Any) -> Any:
        # SQLite allows no savepoint until the rows that an INSERT returns have been read.
        return turns.run(plain_insert, *arguments, **named)

    with ExitStack() as stack:
        stack.enter_context(patch.multiple(Atomic, __enter__=enter, __exit__=exit))
        stack.enter_context(patch.object(SQLInsertCompiler, "execute_sql", insert))
        for host in hosts:
            stack.enter_context(host.execute_wrapper(turns.run))
        stack.callback(turns.end)
        yield
