"""Isolates *suspects*: tasks that were reclaimed so often that they may be crashing their workers.

A crash costs every task in the worker a reclaim. So suspects start one at a time, and only the guilty one uses up its
reclaims. `docs/design/workers.md#poison-tasks` explains the times.

The server counts a reclaim when a lease expires and the task runs again. A task fails once it has used up its
`max_reclaim_count`.
"""

from __future__ import annotations

import asyncio
import math
import random
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress

from .lease import Lease

SUSPECT_FROM = 2
"""The reclaims in a row that make a task a suspect. One is enough if its `max_reclaim_count` is at most this."""

LAST_APART_MIN = 60
"""The least seconds for which a suspect with at most one reclaim left runs without another."""

LAST_PAUSE_MAX = 15
"""The most seconds without a poll after the start of such a suspect."""

IDLE_PAUSE = 0.1
"""The seconds after an empty poll beside a suspect."""

WAIT_MAX = 15
"""The seconds after which a suspect goes back to its queue, because a poll or a give-back gets no response."""


def _reclaims(lease: Lease) -> tuple[int, int]:
    """Returns the reclaims that the task has used, and its limit."""
    return lease.task.get("lease_reclaim_count") or 0, lease.terms["max_reclaim_count"]


def _crashes_as_suspect(lease: Lease) -> int:
    """Returns the task's reclaims since it became a suspect, or a negative number if it is not one."""
    used, limit = _reclaims(lease)
    return used - (SUSPECT_FROM if limit > SUSPECT_FROM else 1)


def _is_suspect(lease: Lease) -> bool:
    return _crashes_as_suspect(lease) >= 0


def _is_near_limit(lease: Lease) -> bool:
    used, limit = _reclaims(lease)
    return limit - used <= 1


def _time_apart(lease: Lease) -> float:
    """Returns the seconds between its start and that of another suspect: 1, 8, 64 and so on with each crash."""
    seconds = math.pow(8, min(_crashes_as_suspect(lease), 5))
    return max(seconds, LAST_APART_MIN) if _is_near_limit(lease) else seconds


def _random_pause() -> float:
    """The pause varies, so that the next poll does not meet the crash each time."""
    return random.uniform(0.5, 1)


def _pause_at_start(lease: Lease) -> float:
    """Returns the seconds for which the worker does not poll after it starts this suspect."""
    if not _is_near_limit(lease):
        return _random_pause()
    timeout = lease.timing.timeout_at - lease.timing.delivery.arrived_at if lease.timing else math.inf
    return min(LAST_PAUSE_MAX, timeout / 4)


class Suspects:
    """Admits one suspect at a time, and gives the others back. It starts only once no poll is open."""

    def __init__(self) -> None:
        self._admitted: Lease | None = None
        """The suspect that is running, or is about to. `_started_at` is infinite until it starts."""
        self._started_at = math.inf
        self._paused_until = 0.0
        self._returning: set[Lease] = set()
        """The other suspects, while they are being given back."""
        self._open_polls = 0
        self._changed = asyncio.Event()

    @property
    def pause(self) -> float:
        """The seconds for which a poll must wait, because it could claim another suspect."""
        if not self._admitted:
            return 0
        if self._started_at == math.inf:
            return IDLE_PAUSE
        return max(self._paused_until - time.monotonic(), 0)

    @property
    def is_isolating(self) -> bool:
        """True while polls must not wait. A blocked worker could not give back a suspect that arrives later."""
        return self._admitted is not None and time.monotonic() < self._started_at + _time_apart(self._admitted)

    async def rest_after_poll(self, leases: list[Lease]) -> int:
        """Delays a poll that would bring the same suspects again, or nothing, while the admitted suspect runs.

        Returns the extra credits that the next poll needs to reach the tasks behind those suspects.
        """
        admitted = self._admitted
        if not admitted:
            return 0

        suspects = list(filter(_is_suspect, leases))
        if suspects:
            await self._wait_until(lambda: self._admitted is not admitted, _random_pause())
        elif self.is_isolating and not leases:
            await asyncio.sleep(IDLE_PAUSE)
        return sum(lease is not admitted for lease in suspects) if self._admitted is admitted else 0

    @contextmanager
    def open_poll(self) -> Iterator[None]:
        """Holds a suspect's start back. The block must pass the poll's tasks to `admits`."""
        self._open_polls += 1
        try:
            yield
        finally:
            self._open_polls -= 1
            self._changed.set()

    def admits(self, lease: Lease) -> bool:
        """Returns false if the task must go back. `leave` must follow."""
        if _is_suspect(lease):
            if self.is_isolating or (self._admitted and time.monotonic() < self._started_at + _time_apart(lease)):
                self._returning.add(lease)
                return False
            self._admitted = lease
            self._started_at = math.inf
        return True

    @property
    def _is_alone(self) -> bool:
        """True if a crash now could cost no other suspect a reclaim."""
        return not (self._open_polls or self._returning)

    async def wait_until_alone(self, lease: Lease) -> bool:
        """Makes the admitted suspect wait for the open polls and the give-backs. Returns false if it must go back."""
        if lease is not self._admitted:
            return True

        if not self._is_alone:
            began = time.monotonic()
            pause = lease.renewal_pause
            with pause.losing_time(began) if pause else nullcontext():
                await self._wait_until(lambda: self._is_alone, WAIT_MAX)
            if lease.timing:
                lease.timing.excuse(time.monotonic() - began)

        self._started_at = time.monotonic()
        self._paused_until = self._started_at + _pause_at_start(lease)
        return self._is_alone

    async def _wait_until(self, condition: Callable[[], bool], seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not condition():
                    self._changed.clear()
                    await self._changed.wait()

    def leave(self, lease: Lease) -> None:
        if lease in self._returning:
            self._returning.remove(lease)
            self._changed.set()
        elif lease is self._admitted:
            self._admitted = None
            self._changed.set()
