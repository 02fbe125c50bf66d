"""Gives each call of a store a deadline, and moves several objects at once.

A blocking call cannot be interrupted. So it runs in a daemon thread, which its caller may leave behind.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, wait
from contextvars import ContextVar, copy_context
from datetime import datetime
from typing import TypeVar

from .stores import Store

T = TypeVar("T")

CALL_SECONDS = 60.0
LIST_SECONDS = 3600.0

BYTES_PER_SECOND = 64 << 10
"""An upload gets one more second for this many bytes."""

TRANSFERS_MAX = 16

UPLOAD_BYTES_MAX = 32 << 20
"""Bounds the values that one call uploads at once, because each has encoded copies in memory."""

_DOUBLINGS_MAX = 4
_TIMEOUTS_KEPT = 1024
_CHECK_SECONDS = 0.25

is_abandoned: ContextVar[Callable[[], bool]] = ContextVar("is_abandoned", default=lambda: False)
"""Returns true once nobody needs the transfers of this context any more."""


class WithDeadlines(Store):
    def __init__(self, store: Store) -> None:
        self._store = store
        self._timeouts: deque[str] = deque(maxlen=_TIMEOUTS_KEPT)
        """The names of the latest calls that timed out. Each doubles its next deadline, in case the object is large."""

    def put(self, name: str, data: bytes) -> None:
        self._call(name, CALL_SECONDS + len(data) // BYTES_PER_SECOND, lambda: self._store.put(name, data))

    def get(self, name: str) -> bytes:
        return self._call(name, CALL_SECONDS, lambda: self._store.get(name))

    def list(self) -> Iterable[tuple[str, datetime]]:
        return self._call("", LIST_SECONDS, lambda: list(self._store.list()))

    def delete(self, name: str) -> None:
        self._call(name, CALL_SECONDS, lambda: self._store.delete(name))

    def _call(self, name: str, seconds: float, call: Callable[[], T]) -> T:
        seconds *= 1 << min(self._timeouts.count(name), _DOUBLINGS_MAX)
        deadline = time.monotonic() + seconds
        outcome = _start(call)

        while not wait([outcome], _CHECK_SECONDS).done:
            if is_abandoned.get()():
                raise TimeoutError("the task has ended")
            if time.monotonic() >= deadline:
                self._timeouts.append(name)
                raise TimeoutError(f"timed out after {seconds:g} s")
        return outcome.result()


def in_parallel(jobs: Sequence[Callable[[], T]], largest_bytes: int = 0) -> list[T]:
    """Returns the results in order. After a failure, no further job starts."""
    width = min(len(jobs), TRANSFERS_MAX, UPLOAD_BYTES_MAX // max(largest_bytes, 1))
    if width <= 1:
        return [job() for job in jobs]

    waiting = deque(enumerate(jobs))
    results: dict[int, T] = {}

    def work() -> None:
        while True:
            try:
                index, job = waiting.popleft()
            except IndexError:
                return
            try:
                results[index] = job()
            except BaseException:
                waiting.clear()
                raise

    # All threads end before an error is raised, or retries would pile up transfers.
    for outcome in wait([_start(work) for _ in range(width)]).done:
        outcome.result()
    return [results[index] for index in range(len(jobs))]


def _start(call: Callable[[], T]) -> Future[T]:
    outcome: Future[T] = Future()

    def run() -> None:
        try:
            outcome.set_result(call())
        except BaseException as error:
            outcome.set_exception(error)

    try:
        threading.Thread(target=copy_context().run, args=[run], name="leasehold-store", daemon=True).start()
    except RuntimeError:  # No thread can start while the interpreter exits, but an `atexit` hook may still submit.
        run()
    return outcome
