"""Keeps the outbox from failing a project's own transactions on SQLite.

SQLite has one write lock. A transaction that has read cannot wait for it, and fails at once if another connection holds
it. A writer also waits for all readers, and blocks new ones meanwhile. So the outbox writes inside transactions that
hold the lock anyway, and otherwise only rarely, at a moment when nobody else uses the database.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db import OperationalError

from . import _commit


def watch(connection: Any, **_: Any) -> None:
    """Observes the start and the commit of each `atomic`. Django has no signal for either."""
    if connection.vendor != "sqlite" or hasattr(connection, "_leasehold_changes"):
        return
    connection._leasehold_changes = 0

    # Looking the methods up on each call keeps patches of the class working.
    def set_autocommit(*arguments: Any, **options: Any) -> None:
        type(connection).set_autocommit(connection, *arguments, **options)
        connection._leasehold_changes = connection.connection.total_changes

    def commit() -> None:
        for hook in _commit.hooks(connection):
            if hook.before_commit:
                hook.before_commit()
        type(connection).commit(connection)

    connection.set_autocommit = set_autocommit
    connection.commit = commit


def has_written(connection: Any) -> bool:
    """Returns true if the open transaction has changed a row."""
    driver = connection.connection
    return bool(driver.in_transaction and driver.total_changes > getattr(connection, "_leasehold_changes", 0))


def runs(connection: Any, statement: str, *, unless: tuple[str, ...]) -> bool:
    """Returns false if the statement fails with one of these messages."""
    try:
        with connection.cursor() as cursor:
            cursor.execute(statement)
    except OperationalError as error:
        if not any(text in str(error) for text in unless):
            raise
        return False
    return True


def pragma(connection: Any, text: str) -> Any:
    with connection.cursor() as cursor:
        return cursor.execute(f"PRAGMA {text}").fetchone()[0]


def write_if_idle(connection: Any, write: Callable[[], object]) -> bool:
    """Writes in a transaction of its own. Returns false at once if another one is open.

    Transactions that start meanwhile wait before their first read, which is safe. In WAL mode, readers are invisible.
    """
    timeout_ms = pragma(connection, "busy_timeout")
    pragma(connection, "busy_timeout = 0")
    try:
        if not runs(connection, "BEGIN EXCLUSIVE", unless=("locked",)):
            return False
        with connection.wrap_database_errors, connection.connection:
            write()
        return True
    finally:
        pragma(connection, f"busy_timeout = {timeout_ms}")
