"""Puts an action off until Django's open transactions have committed. A rollback of any of them drops it.

A task must not be sent before the data that it refers to is committed. Django's `on_commit` covers only one connection,
and ignores a rollback to a savepoint that `atomic` did not create. This module handles both.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from django.db import connections

from .. import _django


@dataclass
class SendTimer:
    """Adds up the time for which a transaction's caller has waited for its tasks to be sent."""

    seconds: float = 0


@dataclass(eq=False)
class Hook:
    """The commit callback of one connection. The hooks of an action share `uncommitted`, and the last one runs it."""

    action: Callable[[], object]
    result: Any
    """The `TaskResult` of the task that the action sends, if it has one."""
    alias: str
    """The name of this hook's database."""
    uncommitted: set[str]
    """The databases that have yet to commit."""
    before_commit: Callable[[], None] | None
    """Runs at the end of the transaction, but still inside it. Only SQLite calls it."""
    timer: SendTimer | None

    def __call__(self) -> None:
        if self.alias in self.uncommitted:
            self.uncommitted.remove(self.alias)
            if not self.uncommitted:
                self.action()


@dataclass
class _EarlierSavepoints:
    """Contains every savepoint that was created before a hook, and so whose rollback must drop the hook.

    It replaces the set that Django stores with a hook, which has only the savepoints of `atomic`. Django numbers all
    savepoints of a connection, and their ids end with `_x` and that number.
    """

    last: int

    def __contains__(self, id: str) -> bool:
        number = id.rpartition("_x")[2]
        return number.isdecimal() and int(number) <= self.last


def after_commit(
    action: Callable[[], object],
    among: Iterable[Any],
    result: Any = None,
    before_commit: Callable[[], None] | None = None,
    timer: SendTimer | None = None,
) -> None:
    """Runs `action` once all these connections have committed, or at once if none is in a transaction."""
    # The transaction around a test never commits. With the test kit, only the test's own `atomic` blocks count. Without
    # the kit there is no test server, so the action keeps waiting and nothing is sent.
    waiting = [one for one in among if (_django.has_own_atomic(one) if _django.kit else one.in_atomic_block)]
    aliases = {connection.alias for connection in waiting}
    for connection in waiting:
        connection.on_commit(Hook(action, result, connection.alias, aliases, before_commit, timer))
        # Replace the set of savepoints in the entry that Django has just added.
        _, *callback = connection.run_on_commit.pop()
        connection.run_on_commit.append((_EarlierSavepoints(connection.savepoint_state), *callback))
    if not waiting:
        action()


def send_timer(among: Iterable[Any]) -> SendTimer:
    """Returns the timer that earlier tasks of the open transactions share, or a new one."""
    for connection in among:
        for _, hook, *_ in reversed(connection.run_on_commit):
            if isinstance(hook, Hook) and hook.timer:
                return hook.timer
    return SendTimer()


def open_connections() -> list[Any]:
    return [one for one in connections.all(initialized_only=True) if one.connection is not None]


def hooks(connection: Any) -> list[Hook]:
    """Returns our hooks that wait for this connection. In a test, Django's list keeps those that have run."""
    return [
        hook for _, hook, *_ in connection.run_on_commit if isinstance(hook, Hook) and hook.alias in hook.uncommitted
    ]


def is_manual(connection: Any) -> bool:
    """Returns true if the application commits by itself. Django then calls no hook."""
    return not (connection.commit_on_exit if connection.in_atomic_block else connection.autocommit)


def is_in_test(connection: Any) -> bool:
    """Returns true inside the transaction that `TestCase` puts around a test."""
    return any(block._from_testcase for block in connection.atomic_blocks)
