"""Moves tasks from the outbox to the server.

A row is deleted only after the server has acknowledged it. Any number of processes may send the same row, because the
idempotency key drops the duplicates. So rows are never locked, and no transaction is open during a send.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from typing import Any

from .._overload import advised_pause, is_overload
from .._transport import is_outage
from ..errors import LeaseholdError
from . import _table
from ._results import enqueued_ms
from ._sender import KEY_LIFETIME_MS, Sender

REQUEST_DEADLINE = 1
"""The seconds for which a web request waits for a response of the server."""

REQUEST_PAUSE = 5
"""The seconds after an outage in which a web process only writes rows, so that a hanging server cannot stall a site."""

HELP_INTERVAL = 10
HELP_TIME = 0.1
"""A web process sends leftover rows for this many seconds in each `HELP_INTERVAL`."""

SWEEP_DEADLINE = 10
PAGE = 100

RETRY_PAUSE_MIN_MS = 2000
RETRY_PAUSE_MAX_MS = 300_000

AGE_MAX_MS = KEY_LIFETIME_MS - 3600 * 1000
"""The key of an older row may have expired, so sending it could repeat the task. The hour allows for clock skew."""

TOO_OLD = "the task was not acknowledged within seven days, and is no longer sent"

log = logging.getLogger("leasehold")

_help_at: dict[tuple[str, str], float] = {}


def send_committed(database: str, id: str, backend: str, sender: Sender) -> None:
    """Tries once to send a new row. It never raises, because the caller's transaction has committed."""
    if sender.is_paused:
        return
    try:
        # Django also runs its commit hooks when PostgreSQL has turned the COMMIT into a rollback.
        if row := _table.find(database, id):
            sender.refresh_partitions(REQUEST_DEADLINE)
            sender.create(_table.body_of(row, sender.codec), REQUEST_DEADLINE)
            _table.delete(database, id)
    except Exception as error:
        if is_outage(error):
            sender.pause(max(REQUEST_PAUSE, advised_pause(error)))
        log.warning("the task %s stays in the outbox, and leasehold_worker will send it: %s", id, error)
        return

    try:
        _help_workers(database, backend, sender)
    except Exception as error:
        log.warning("cannot sweep the outbox of the database %r: %s", database, error)


def _help_workers(database: str, backend: str, sender: Sender) -> None:
    """Sends a few leftover rows, because the workers may be too old to sweep, scaled to zero, or unable to submit."""
    began = time.monotonic()
    if began < _help_at.get((database, backend), 0):
        return
    _help_at[database, backend] = began + HELP_INTERVAL

    for id in _oldest(_table.rows(database).filter(backend=backend, due_ms__isnull=False)):
        if _age_ms(id) >= _table.HEAD_START_MS:
            _resend(database, id, {backend: sender}, REQUEST_DEADLINE)
            if time.monotonic() > began + HELP_TIME:
                return


def sweep(database: str, senders: Mapping[str, Sender]) -> bool:
    """Sends a page of due rows with the senders of their backends. Returns false if no row was due."""
    paused = [backend for backend, sender in senders.items() if sender.is_paused]
    ids = _oldest(_table.rows(database).filter(due_ms__lte=_table.now_ms()).exclude(backend__in=paused))
    for id in ids:
        if not _resend(database, id, senders, SWEEP_DEADLINE):
            break
    return bool(ids)


def _oldest(rows: Any) -> list[str]:
    return list(rows.order_by("due_ms").values_list("id", flat=True)[:PAGE])


def _age_ms(id: str) -> int:
    return _table.now_ms() - enqueued_ms(id)


def _resend(database: str, id: str, senders: Mapping[str, Sender], deadline: float) -> bool:
    """Deletes, postpones or gives up one row. Returns false, and leaves the row alone, if its server is unavailable."""
    if not (row := _table.find(database, id)):
        return True
    if not (sender := senders.get(row.backend)):
        _postpone(database, row, f"TASKS has no Leasehold backend named {row.backend!r}; add it again")
        return True
    if sender.is_paused:
        return False

    try:
        if _age_ms(id) < AGE_MAX_MS:
            sender.create(_table.body_of(row, sender.codec), deadline)
        elif not sender.confirms(id, deadline):
            _give_up(database, row)
            return True
    except (LeaseholdError, ValueError) as error:
        if is_overload(error) or not sender.is_available(deadline):
            sender.pause(max(RETRY_PAUSE_MIN_MS / 1000, advised_pause(error)))
            log.warning("tasks are waiting in the outbox of the database %r: %s", database, error)
            return False
        _postpone(database, row, str(error))
    else:
        _table.delete(database, id)
    return True


def _postpone(database: str, row: Any, error: str) -> None:
    """Moves a row behind the others. Even a rejection can end, as when a lane reopens or a key is deployed."""
    pause_ms = min(max(_age_ms(row.id) // 10, RETRY_PAUSE_MIN_MS), RETRY_PAUSE_MAX_MS)
    _table.rows(database).filter(id=row.id).update(due_ms=_table.now_ms() + pause_ms, error=error)
    if error != row.error:
        log.error("cannot send the task %s, which stays in the outbox of the database %r: %s", row.id, database, error)


def _give_up(database: str, row: Any) -> None:
    error = f"{TOO_OLD}. The last error was: {row.error}" if row.error else TOO_OLD
    if _table.rows(database).filter(id=row.id, due_ms__isnull=False).update(due_ms=None, error=error):
        log.error("%s stays in the outbox of the database %r: %s", row.id, database, error)
