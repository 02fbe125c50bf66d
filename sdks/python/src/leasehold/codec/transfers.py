"""Repeats uploads and downloads that get no response, and transfers several large values at once.

"Store" here means the codec's object storage, such as S3. If it stalls without a response, another try starts.

A hung transfer looks the same as a slow one. So the earlier tries keep running, and the first success wins.
A store is called directly by the thread that encodes or decodes, because it may be bound to that thread.
"""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import wait
from contextlib import AbstractContextManager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TypeVar

from . import _daemons
from .stores import S3, Folder, Store

T = TypeVar("T")

PATIENCE = 60.0
"""The seconds before the second try."""

GROWTH = 4
"""Each wait is this many times longer than the last, because the tries may share a slow link."""

BYTES_PER_SECOND = 64 << 10
"""An upload gets one more second for this many bytes."""

TRANSFERS_MAX = 16

UPLOAD_BYTES_MAX = 32 << 20
"""Bounds the values that one call uploads at once, because each has encoded copies in memory."""

_CHECK_SECONDS = 0.25
"""The interval at which `hedged` checks for a stall."""

log = logging.getLogger("leasehold")


class Waiter:
    """Represents the caller that waits for a transfer. This base class serves clients, and workers override it."""

    def patience(self) -> float:
        """Returns the seconds for which it can afford to wait for a response."""
        return math.inf

    def waiting(self) -> AbstractContextManager[None]:
        """Surrounds the whole wait. A worker uses it to exclude that time from the task's timeout."""
        return nullcontext()

    def check(self, stalls: int) -> None:
        """Raises an error once nobody needs the transfer."""

    async def report(self, stall: str | None) -> None:
        """Shows a stall, or its end."""
        if stall:
            log.warning("%s, so the request is sent again", stall)


@dataclass
class _Progress:
    """What the tries of one transfer share."""

    at: float = field(default_factory=time.monotonic)
    """The time at which the latest call of the store, or the latest try, began."""
    largest_upload: int = 0
    is_over: bool = False


_progress: ContextVar[_Progress | None] = ContextVar("progress", default=None)


def before_call(upload_bytes: int = 0) -> None:
    """Notes that a call of the store begins, or stops a try that is no longer needed."""
    if progress := _progress.get():
        if progress.is_over:
            raise TimeoutError("the request to the codec's store was not sent, because it is no longer needed")
        progress.at = time.monotonic()
        progress.largest_upload = max(progress.largest_upload, upload_bytes)


async def hedged(work: Callable[[], T], waiter: Waiter) -> T:
    """Runs blocking work in a thread, and starts it again in parallel whenever it stalls.

    Returns the first try's outcome, unless a later try succeeds earlier.
    """
    progress = _Progress()
    affordable = waiter.patience()

    def run() -> T:
        _progress.set(progress)
        return work()

    first = asyncio.ensure_future(_daemons.to_thread(run))
    tries: set[asyncio.Future[T]] = {first}
    stalls = 0
    try:
        with waiter.waiting():
            while not (winner := await _next_winner(tries, first)):
                waiter.check(stalls)
                patience = min(PATIENCE + progress.largest_upload // BYTES_PER_SECOND, affordable) * GROWTH**stalls
                if time.monotonic() >= progress.at + patience:
                    stalls += 1
                    progress.at = time.monotonic()
                    # Hung calls may occupy all threads of the executor.
                    tries.add(asyncio.wrap_future(_daemons.start(run)))
                    await waiter.report(f"the codec's store has not responded for {patience:.0f} s")
            if stalls:
                await waiter.report(None)
        return winner.result()
    finally:
        progress.is_over = True
        for one in tries:
            one.cancel()


async def _next_winner(tries: set[asyncio.Future[T]], first: asyncio.Future[T]) -> asyncio.Future[T] | None:
    """Waits briefly for a try that decides the outcome. The first try's error counts, but a repeat's does not."""
    done, _ = await asyncio.wait(tries, timeout=_CHECK_SECONDS, return_when=asyncio.FIRST_COMPLETED)
    for one in done - {first}:
        if not one.exception():
            return one
        # A store may reject a second request, or another thread, while the first try is healthy.
        log.warning("the retry of a request to the codec's store failed: %s", one.exception())
        tries.remove(one)
    return first if first in done else None


def is_parallel(store: Store | None) -> bool:
    """Returns true if the store is known to be thread-safe. A subclass may have state that is not."""
    return type(store) in (Folder, S3)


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
    for outcome in wait([_daemons.start(work) for _ in range(width)]).done:
        outcome.result()
    return [results[index] for index in range(len(jobs))]
