"""Finds the cancelled handlers, bodies and threads that have outlasted their grace.

Python cannot stop a thread, and a coroutine can ignore its cancellation. A supervised worker uses this module to notice
such *overdue* work, so that its process can be replaced.
"""

from __future__ import annotations

import asyncio
import math
import time
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from ..errors import LeaseholdError
from .lease import OVERDUE_PAUSE, Lease, LeaseLost

UNWIND_TIME = 0.25
"""The seconds that are added to the grace period.

A step's body that is allowed to finish after a cancellation is itself cancelled only when that period ends, and needs
time to react.
"""


@dataclass
class _Work:
    """An asyncio task, or the thread that it awaits, that may outlive its handler."""

    lease: Lease
    task: asyncio.Task[Any]
    due_at: float = math.inf
    """The monotonic time at which it becomes overdue. It is infinite until its grace period has begun."""
    probe: asyncio.Task[None] | None = None
    """The asyncio task that waits for the server to respond after a lapse."""

    def has_grace_begun(self) -> bool:
        """Returns true once the work was told to stop.

        An outage must not get a process killed, so after a lapse this waits until the server responds again.
        """
        if self.lease.has_lapsed and self.lease.reason and not self.lease.is_lost:
            self.probe = self.probe or asyncio.create_task(self._await_server())
            return self.probe.done()
        # The work of a task that is done is the thread that it has awaited.
        return bool(self.lease.reason or self.task.cancelling() or self.task.done())

    async def _await_server(self) -> None:
        with suppress(LeaseLost, LeaseholdError):  # A refusal is an answer too.
            while not await self.lease.call("renew"):
                await asyncio.sleep(OVERDUE_PAUSE)


class Overdue:
    def __init__(self, grace: float) -> None:
        self._grace = grace
        self._work: dict[asyncio.Future[Any], _Work] = {}

    @property
    def has_work(self) -> bool:
        return bool(self._work)

    def watch(self, lease: Lease, task: asyncio.Task[Any], end: asyncio.Future[Any]) -> None:
        """Follows a part of `lease.work` to its end, which may come after that of the lease."""
        if end not in self._work:
            self._work[end] = _Work(lease, task)
            end.add_done_callback(self._forget)

    def _forget(self, end: asyncio.Future[Any]) -> None:
        if probe := self._work.pop(end).probe:
            probe.cancel()

    def overdue_for(self, seconds: float) -> Lease | None:
        """Returns a lease whose work has been overdue for longer than this."""
        due_before = time.monotonic() - seconds
        return next((work.lease for work in self._work.values() if work.due_at < due_before), None)

    def look(self) -> tuple[set[Lease], set[Lease]]:
        """Returns the leases with overdue work, and those with work that still has time."""
        now = time.monotonic()
        overdue: set[Lease] = set()
        in_time: set[Lease] = set()
        for work in self._work.values():
            if work.due_at == math.inf and work.has_grace_begun():
                work.due_at = now + self._grace + UNWIND_TIME
            (overdue if now > work.due_at else in_time).add(work.lease)
        return overdue, in_time
