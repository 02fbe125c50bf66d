"""Moves tasks from the outbox to the server.

A row is deleted only after the server has acknowledged it. Any number of processes may send the same row, because the
idempotency key drops the duplicates. So rows are never locked, and no transaction is open during a send.

The outbox is the table in which `enqueue` stores a task, inside the application's transaction. A row is sent in one of
three ways: by the process that wrote it, right after the commit; by a worker's *sweep*, which runs every second and
sends the due rows; or by a web process that helps with leftover rows after a successful send.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Mapping
from typing import Any

from django.core.exceptions import SynchronousOnlyOperation

from .._overload import advised_pause, is_overload
from .._transport import is_outage
from .._values import Json
from ..errors import LeaseholdError
from . import _handled, _table
from ._commit import SendTimer
from ._results import enqueued_ms
from ._sender import KEY_LIFETIME_MS, Sender

REQUEST_DEADLINE = 1
"""The seconds for which a web request waits for a response, and for which it sends the rows of one transaction."""

REQUEST_PAUSE = 5
"""The seconds after an outage in which a web process only writes rows, so that a hanging server cannot stall a site."""

HELP_INTERVAL = 10
HELP_TIME = 0.1
"""A web process sends leftover rows for this many seconds in each `HELP_INTERVAL`."""

SWEEP_DEADLINE = 10
"""The seconds for which a sweep waits for each response."""
PAGE = 100
"""The most rows that one sweep sends."""

RETRY_PAUSE_MIN_MS = 2000
RETRY_PAUSE_MAX_MS = 300_000

AGE_MAX_MS = KEY_LIFETIME_MS - 3600 * 1000
"""The key of an older row may have expired, so sending it could repeat the task. The hour allows for clock skew."""

TOO_OLD = "the task was not acknowledged within seven days, and is no longer sent"

log = logging.getLogger("leasehold")

_help_at: dict[tuple[str, str], float] = {}
"""The monotonic time at which this process may next send leftover rows, by database and backend."""


def new_id(sender: Sender) -> str:
    """Returns an id for a new execution. The id contains its partition.

    The first call asks the server for the partitions. Otherwise all tasks of the first transaction would go to
    partition 0.
    """
    if not sender.has_asked_for_partitions:
        try:
            sender.refresh_partitions(REQUEST_DEADLINE)
        except LeaseholdError as error:
            _pause_if_outage(sender, error)
            log.warning("cannot read the server's partitions yet, and will retry: %s", error)
    return sender.new_id()


def send_committed(database: str, id: str, backend: str, sender: Sender, timer: SendTimer) -> None:
    """Tries once to send a new row. It never raises, because the caller's transaction has committed."""
    if timer.seconds >= REQUEST_DEADLINE:
        return  # A sweep sends the rest of a large transaction.

    def send() -> None:
        # Django also runs its commit hooks when PostgreSQL has turned the COMMIT into a rollback.
        if row := _table.find(database, id):
            sender.create(_table.body_of(row, sender.codec), REQUEST_DEADLINE)
            _handled.mark_sent(database, id)

    began = time.monotonic()
    _try_once(send, database, id, backend, sender)
    timer.seconds += time.monotonic() - began


def send_unsaved(database: str, body: Json, backend: str, sender: Sender) -> bool:
    """Tries once to send a task that has no row. Returns false if it needs one."""
    return _try_once(lambda: sender.create(body, REQUEST_DEADLINE), database, body["execution_id"], backend, sender)


def _try_once(send: Callable[[], None], database: str, id: str, backend: str, sender: Sender) -> bool:
    """Calls `send` unless the sender is paused after an outage. Returns true on success, and only logs an error."""
    if sender.is_paused:
        return False
    try:
        sender.refresh_partitions(REQUEST_DEADLINE)
        send()
    except Exception as error:
        _pause_if_outage(sender, error)
        log.warning("cannot send the task %s yet, and will retry: %s", id, error)
        return False

    try:
        _help_workers(database, backend, sender)
    except SynchronousOnlyOperation:
        log.debug("skipping the outbox sweep, because Django does not allow queries on an event loop")
    except Exception as error:
        log.warning("cannot send the tasks left in the outbox of the database %r: %s", database, error)
    return True


def _pause_if_outage(sender: Sender, error: Exception) -> None:
    if is_outage(error):
        sender.pause(max(REQUEST_PAUSE, advised_pause(error)))


def _help_workers(database: str, backend: str, sender: Sender) -> None:
    """Sends a few leftover rows, because the workers may be scaled to zero, or unable to submit."""
    began = time.monotonic()
    if began < _help_at.get((database, backend), 0):
        return
    _help_at[database, backend] = began + HELP_INTERVAL
    if not _table.exists(database):
        return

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

    _handled.clean_up(database)
    return bool(ids)


def _oldest(rows: Any) -> list[str]:
    """Returns the ids of the longest-due rows, except those that this process has already sent or postponed."""
    skipped = _handled.skipped(rows.db)
    ids = rows.order_by("due_ms").values_list("id", flat=True)[: PAGE + len(skipped)]
    return [id for id in ids if id not in skipped][:PAGE]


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

    # On SQLite, most leftover rows have been sent already.
    is_too_old = _age_ms(id) >= AGE_MAX_MS
    if (is_too_old or _table.is_sqlite(database)) and sender.confirms(id, deadline):
        _handled.mark_sent(database, id)
        return True
    if is_too_old:
        _give_up(database, row)
        return True

    try:
        sender.create(_table.body_of(row, sender.codec), deadline)
    except (LeaseholdError, ValueError) as error:
        # If the whole server is unavailable, pause the sender. Otherwise only this row is at fault.
        if is_overload(error) or not sender.is_available(deadline):
            sender.pause(max(RETRY_PAUSE_MIN_MS / 1000, advised_pause(error)))
            log.warning("tasks are waiting in the outbox of the database %r: %s", database, error)
            return False
        _postpone(database, row, str(error))
    else:
        _handled.mark_sent(database, id)
    return True


def _postpone(database: str, row: Any, error: str) -> None:
    """Schedules another try for a rejected row, so that it does not hold up the others.

    Even a rejection can be temporary, as when a lane reopens or an encryption key is deployed. The pause is a tenth of
    the row's age, which gives a backoff without counting tries.
    """
    pause_ms = min(max(_age_ms(row.id) // 10, RETRY_PAUSE_MIN_MS), RETRY_PAUSE_MAX_MS)
    _handled.mark_failed(database, row, error, _table.now_ms() + pause_ms)
    if error != row.error:
        log.error("cannot send the task %s, which stays in the outbox of the database %r: %s", row.id, database, error)


def _give_up(database: str, row: Any) -> None:
    """Stops sending a row whose idempotency key may have expired. The row is kept for an operator to inspect."""
    error = f"{TOO_OLD}. The last error was: {row.error}" if row.error else TOO_OLD
    _handled.mark_failed(database, row, error, _table.now_ms() + RETRY_PAUSE_MAX_MS, is_final=True)
    log.error("%s stays in the outbox of the database %r: %s", row.id, database, error)
