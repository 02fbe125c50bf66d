"""Runs the threads of `leasehold_worker` that sweep the outboxes.

The outbox is the table of enqueued tasks that the server has not acknowledged. A sweep sends the rows that a crash or
an outage has left there. If the worker has a supervisor, the threads run in the supervisor's process, where no frozen
task can hold them up.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from django.db import connections

from . import _table, _workers

INTERVAL = 1
"""The seconds between sweeps while no row is due."""

RECHECK_INTERVAL = 5
"""The seconds between tries while a database is unreachable or has no outbox."""

log = logging.getLogger("leasehold")


@contextmanager
def sweeping() -> Iterator[None]:
    """Gives each database a thread, so that one that hangs delays no other. A sweep is safe to interrupt anywhere."""
    stop = threading.Event()
    if backends := _workers.backends():
        from ._delivery import sweep  # It needs the task framework, which a project without our backend may lack.

        def sweep_page(database: str) -> bool:
            return sweep(database, {alias: backend._sender() for alias, backend in backends.items()})

        for database in _table.databases():
            run = partial(_run, database, sweep_page, stop)
            threading.Thread(target=run, name=f"leasehold-outbox-{database}", daemon=True).start()
    try:
        yield
    finally:
        stop.set()
        if backends:
            _delete_sent_rows()


def _delete_sent_rows() -> None:
    """Deletes the sent rows at shutdown. On SQLite, only this process's memory may record that they were sent."""
    from ._handled import clean_up

    for database in _table.databases():
        try:
            clean_up(database, age_ms=0)
        except Exception as error:
            log.warning("cannot delete sent tasks from the outbox of the database %r: %s", database, error)


def _run(database: str, sweep_page: Callable[[str], bool], stop: threading.Event) -> None:
    connection = connections[database]
    pause = 0
    has_outbox = False
    has_warned = False
    while not stop.wait(pause):
        pause = RECHECK_INTERVAL
        try:
            try:
                if has_outbox := _table.exists(database):
                    pause = 0 if sweep_page(database) else INTERVAL
            finally:
                # With `DEBUG`, Django logs each query, and clears the log only when a request starts.
                connection.queries_log.clear()
                # Close a connection that may be broken or is not needed, and return a pooled one to its pool.
                if pause == RECHECK_INTERVAL or connection.settings_dict["OPTIONS"].get("pool"):
                    connection.close()
        except Exception as error:
            # A database without a known outbox may have nothing to do with tasks, so one warning is enough.
            if has_outbox or not has_warned:
                log.warning("cannot sweep the outbox of the database %r, and will retry: %s", database, error)
            has_warned = True
    connection.close()
