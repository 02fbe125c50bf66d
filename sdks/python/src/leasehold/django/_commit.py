"""Puts an action off until Django's open transactions have committed. A rollback of any of them drops it."""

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
    """The callback of one connection. The hooks of an action share `uncommitted`, and the last one runs it."""

    action: Callable[[], object]
    result: Any
    """The `TaskResult` of the task that the action sends, if it has one."""
    alias: str
    uncommitted: set[str]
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
    """The savepoints whose rollback drops a hook. Django notes only those of `atomic`, but it numbers all."""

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
    """Runs the action at once if none of these connections is in a transaction."""
    # The transaction around a test never commits. Only with the kit is there a server for what a test sends.
    waiting = [one for one in among if (_django.has_own_atomic(one) if _django.kit else one.in_atomic_block)]
    aliases = {connection.alias for connection in waiting}
    for connection in waiting:
        connection.on_commit(Hook(action, result, connection.alias, aliases, before_commit, timer))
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
