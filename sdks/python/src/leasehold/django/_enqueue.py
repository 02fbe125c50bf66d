"""Makes one task durable: in the caller's transaction if possible, and otherwise before its `atomic` returns.

A task is durable once it is on the server, or in the outbox, a table in the application's database from which it is
sent later. The backend calls `stage` inside the caller's transaction, and `finish` after the commit.

On SQLite, a write outside the caller's transaction can make other transactions fail (see `_sqlite.py`). So a task that
could not join the transaction goes to the server first, and to the outbox only if that fails.
"""

from __future__ import annotations

import logging
from time import sleep
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections

from .._once import Once
from .._transport import OUTAGE_MAX, PATIENCE
from .._values import Json
from ..errors import LeaseholdError
from . import _delivery, _handled, _sqlite, _table
from ._commit import SendTimer
from ._sender import Sender

IDLE_CHECKS = 20
IDLE_PAUSE = 0.05
"""The seconds between the `IDLE_CHECKS` tries to find SQLite idle. After those, the server gets another try."""

_warned = Once()

log = logging.getLogger("leasehold")


class Enqueue:
    """One call of `enqueue`. `body` is its create request, and `opened` holds the thread's open connections."""

    def __init__(self, backend: str, sender: Sender, body: Json, opened: list[Any], timer: SendTimer) -> None:
        self._backend = backend
        self._sender = sender
        self._body = body
        self._timer = timer
        self._row = _table.new_row(backend, sender.codec, body)
        self._transactions = [connection for connection in opened if connection.in_atomic_block]
        self._database: str | None = None
        """The database that has the row."""

    def stage(self) -> None:
        """Writes the row in the open transaction if possible. If no outbox exists, checks that the server is up."""
        self.join()
        if self._database or not self._transactions or any(one.needs_rollback for one in self._transactions):
            return

        may_join_later = len(self._transactions) == 1 and _table.is_sqlite(self._transactions[0].alias)
        if not (_table.exists(DEFAULT_DB_ALIAS) or (may_join_later and _table.exists(self._transactions[0].alias))):
            # Nothing could keep the task through a long outage, so fail while the caller can still roll back.
            self._sender.retry(self._sender.refresh_partitions, PATIENCE)

    def join(self) -> None:
        """Writes the row in the open transaction if it can. On SQLite it is called again just before the commit."""
        if not self._database and len(self._transactions) == 1 and _table.can_join(self._transactions[0]):
            self._insert(self._transactions[0].alias)
            self._database = self._transactions[0].alias

    def finish(self) -> None:
        """Runs after the commit. When it returns, the task is in an outbox or on the server."""
        if not self._database and not _table.is_sqlite(DEFAULT_DB_ALIAS) and self._save():
            self._database = DEFAULT_DB_ALIAS
        if self._database:
            _delivery.send_committed(self._database, self._row.id, self._backend, self._sender, self._timer)
            return

        if _table.is_sqlite(DEFAULT_DB_ALIAS) and (self._try_server() or self._save()):
            return
        try:
            self._sender.retry(self._send_or_save, OUTAGE_MAX)
        except LeaseholdError as error:
            error.add_note(
                f"Raised while enqueuing the task {self._body['execution_kind']} with the id {self._row.id}."
            )
            raise

    def _try_server(self) -> bool:
        """Tries once to send the task without writing a row. Returns true on success."""
        return _delivery.send_unsaved(DEFAULT_DB_ALIAS, self._body, self._backend, self._sender)

    def _send_or_save(self) -> None:
        """Sends the task, or else writes it to the outbox. Raises the server's error if both fail."""
        try:
            self._sender.refresh_partitions()
            self._sender.create(self._body)
        except LeaseholdError:
            if not self._save():
                raise

    def _insert(self, database: str) -> None:
        """Inserts the row, and uses the same write to delete the rows that this process has already sent."""
        _handled.delete_sent(database)
        _table.insert(database, self._row)

    def _save(self) -> bool:
        """Writes the row to the default database, outside any transaction. Returns false if it cannot."""
        try:
            if not _table.exists(DEFAULT_DB_ALIAS):
                reason = f'{_table.NAME} is missing or read-only; install the app "leasehold.django" and run migrate'
            elif _table.is_sqlite(DEFAULT_DB_ALIAS):
                return self._save_when_idle()
            else:
                self._insert(DEFAULT_DB_ALIAS)
                return True
        except Exception as error:  # The database is down, or Django forbids queries here, as on an event loop.
            reason = str(error)

        if _warned.is_new(reason):
            log.warning("sending tasks without the outbox, so a crash or a long outage can lose one: %s", reason)
        return False

    def _save_when_idle(self) -> bool:
        for _ in range(IDLE_CHECKS):
            if _sqlite.write_if_idle(connections[DEFAULT_DB_ALIAS], lambda: self._insert(DEFAULT_DB_ALIAS)):
                return True
            sleep(IDLE_PAUSE)
        return False
