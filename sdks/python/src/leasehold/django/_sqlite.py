"""Keeps the outbox from failing a project's own transactions on SQLite.

SQLite has one write lock. A transaction that has read cannot wait for it, and fails at once if another connection holds
it. A writer also waits for all readers, and blocks new ones meanwhile. So the outbox writes inside transactions that
hold the lock anyway, and otherwise only rarely, at a moment when nobody else uses the database.

The outbox is the table in the application's database that holds each enqueued task until the server has it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db import OperationalError

from . import _commit


def watch(connection: Any, **_: Any) -> None:
    """Patches a SQLite backend's class to observe the start and the commit of each `atomic`.

    Django has no signal for either. At the start, it saves the driver's count of changed rows in `_leasehold_changes`,
    for `has_written`. Before the commit, it lets each waiting task write its row.
    """
    if connection.vendor != "sqlite" or hasattr(connection, "_leasehold_changes"):
        return

    # Wrappers on the instance would make a copy of the connection act on the original.
    backend = type(connection)
    backend._leasehold_changes = 0
    original_set_autocommit = _original(backend, "set_autocommit")
    original_commit = _original(backend, "commit")

    def set_autocommit(self: Any, *arguments: Any, **options: Any) -> None:
        original_set_autocommit(self)(*arguments, **options)
        # Turning autocommit on runs the commit hooks, which may close the connection.
        if not self.autocommit:
            # A driver other than sqlite3 may lack the counter.
            self._leasehold_changes = getattr(self.connection, "total_changes", 0)

    def commit(self: Any) -> None:
        for hook in _commit.hooks(self):
            if hook.before_commit:
                hook.before_commit()
        original_commit(self)()

    backend.set_autocommit = set_autocommit
    backend.commit = commit


def _original(backend: Any, name: str) -> Callable[[Any], Any]:
    """Binds a method to a connection. An inherited one is looked up each time, so patches of a base class work."""
    own = vars(backend).get(name)
    if own is None:
        return lambda self: getattr(super(backend, self), name)
    return lambda self: own.__get__(self) if hasattr(own, "__get__") else own


def has_written(connection: Any) -> bool:
    """Returns true if the open transaction has changed a row."""
    driver = connection.connection
    return bool(driver.in_transaction and driver.total_changes > getattr(connection, "_leasehold_changes", 0))


def runs(connection: Any, statement: str, *, unless: tuple[str, ...]) -> bool:
    """Executes a statement, and returns true. Returns false if it fails with one of the messages in `unless`."""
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
