"""Runs blocking calls that may never return, such as requests to the object storage that holds large values.

A hung call would occupy an executor's thread forever and block the exit. So that thread passes the call to a daemon
thread, and only waits. The executor still limits how many calls run at once.
"""

from __future__ import annotations

import asyncio
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextvars import copy_context
from functools import partial
from queue import SimpleQueue
from typing import TypeVar

T = TypeVar("T")

_local = threading.local()
"""Holds the idle `_Daemon` of each executor thread."""


class _Daemon:
    """A thread that ends when this is dropped. It is reused, because a store may keep a connection for each thread."""

    def __init__(self) -> None:
        self.jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        threading.Thread(target=_serve, args=[self.jobs], name="leasehold-transfer", daemon=True).start()
        weakref.finalize(self, self.jobs.put, None)


def _serve(jobs: SimpleQueue[Callable[[], None] | None]) -> None:
    while job := jobs.get():
        job()
        del job  # It may hold a large value.


def _complete(outcome: Future[T], call: Callable[[], T]) -> None:
    try:
        outcome.set_result(call())
    except BaseException as error:
        outcome.set_exception(error)


async def to_thread(call: Callable[[], T]) -> T:
    """Works like `asyncio.to_thread`, but a cancellation frees the executor's thread. The call itself continues."""
    outcome: Future[T] = Future()
    abandoned: Future[T] = Future()

    def supervise() -> None:
        # Take the daemon, and put it back only if the call ends. One whose call hangs must get no further job.
        daemon = vars(_local).pop("daemon", None) or _Daemon()
        daemon.jobs.put(partial(copy_context().run, _complete, outcome, call))
        wait([outcome, abandoned], return_when=FIRST_COMPLETED)
        if outcome.done():
            _local.daemon = daemon

    try:
        await asyncio.to_thread(supervise)
    except asyncio.CancelledError as error:
        abandoned.set_exception(error)
        raise
    return outcome.result()


def start(call: Callable[[], T]) -> Future[T]:
    """Starts the call in a new thread, without waiting for the executor."""
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()
    run = partial(_complete, outcome, call)

    try:
        threading.Thread(target=copy_context().run, args=[run], name="leasehold-store", daemon=True).start()
    except RuntimeError:  # No thread can start while the interpreter exits, but an `atexit` hook may still submit.
        run()
    return outcome
