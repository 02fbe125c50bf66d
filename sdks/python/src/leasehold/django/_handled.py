"""Records what has happened to a row of the outbox, the table of unsent tasks: it was sent, postponed or given up.

On SQLite, a write could fail the project's transactions, so a process first keeps that in memory. Forgetting it is
safe: the next sweep asks the server about the row again.
"""

from __future__ import annotations

import math
from collections import defaultdict
from functools import partial
from typing import Any

from django.db import connections

from . import _sqlite, _table
from ._results import enqueued_ms

CLEANUP_AGE_MS = 60_000
"""The age at which a worker deletes a sent row that no later transaction has deleted."""

CLEANUP_AGE_IN_WAL_MS = 3600_000
"""In WAL mode, a worker cannot tell whether the database is idle."""

SENT_MAX = 900
"""The sent rows that one statement deletes. Older SQLite versions allow 999 parameters."""

_SENT = math.inf
"""The value in `_due_ms` for a row that was sent but is not deleted yet. It is never due again."""

_due_ms: defaultdict[str, dict[str, float]] = defaultdict(dict)
"""The time of a row's next try, by database and id. Threads share it, so they iterate over copies."""


def skipped(database: str) -> set[str]:
    """Returns the ids that this process has sent or postponed, although the table may still show them as due."""
    now_ms = _table.now_ms()
    for id, due_ms in _due_ms[database].copy().items():
        if due_ms <= now_ms:
            _due_ms[database].pop(id, None)
    return set(_due_ms[database])


def is_sent(database: str, id: str) -> bool:
    return _due_ms[database].get(id) == _SENT


def mark_sent(database: str, id: str) -> None:
    if _table.is_sqlite(database):
        _due_ms[database][id] = _SENT
    else:
        _table.delete(database, [id])


def mark_failed(database: str, row: Any, error: str, retry_at_ms: int, *, is_final: bool = False) -> None:
    """Stores a row's error and the time of its next try. With `is_final`, the row is never sent again.

    On SQLite the update happens only if the error is new and the database is idle. A final row whose update was skipped
    comes up again at `retry_at_ms`.
    """
    rows = _table.rows(database).filter(id=row.id, due_ms__isnull=False)
    update = partial(rows.update, due_ms=None if is_final else retry_at_ms, error=error)
    if not _table.is_sqlite(database):
        update()
        return

    _due_ms[database][row.id] = retry_at_ms
    if error != row.error:
        _sqlite.write_if_idle(connections[database], update)


def delete_sent(database: str) -> None:
    """Deletes sent rows inside a transaction that already writes."""
    if ids := _sent(database):
        _table.delete(database, ids)
        for id in ids:
            _due_ms[database].pop(id, None)


def clean_up(database: str, age_ms: int = CLEANUP_AGE_MS) -> None:
    """Deletes the sent rows of a site that has stopped enqueueing, or of a large backlog."""
    if not (ids := _sent(database)):
        return
    stored = set(_table.rows(database).filter(id__in=ids).values_list("id", flat=True))
    # Another process has deleted these rows.
    for id in set(ids) - stored:
        _due_ms[database].pop(id, None)

    connection = connections[database]
    if _sqlite.pragma(connection, "journal_mode") == "wal":
        age_ms = CLEANUP_AGE_IN_WAL_MS
    if len(stored) == SENT_MAX or any(enqueued_ms(id) + age_ms <= _table.now_ms() for id in stored):
        _sqlite.write_if_idle(connection, partial(delete_sent, database))


def _sent(database: str) -> list[str]:
    """Returns as many ids of sent rows as one statement can delete."""
    return [id for id, due_ms in _due_ms[database].copy().items() if due_ms == _SENT][:SENT_MAX]
