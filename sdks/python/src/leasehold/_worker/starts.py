"""Paces starts and polls, so that a handler that blocks the process does not use up the timeouts of other tasks.

After the event loop has been blocked, the next handler may block it again. So `Starts` first lets pending reports reach
the server, and `Throttle` makes polls claim fewer tasks. Without time limits, neither slows a worker down.
"""

from __future__ import annotations

import asyncio
from time import monotonic

from .lease import Lease
from .slots import CREDITS_MAX
from .stalls import RESOLUTION, Stalls
from .timing import WAIT_MAX, Delivery, Timing, has_time_limit

FLUSH_PAUSE = 0.005
"""The seconds between two checks for calls in flight."""

RETURNED_MAX = 1024


class Starts:
    """Delays the start of a handler until other tasks' reports are safe."""

    def __init__(self) -> None:
        self.stalls = Stalls()
        self._limited: set[Lease] = set()
        """The held tasks that have a time limit."""
        self._returned: dict[str, None] = {}
        """The executions that went back late although they came first in their poll, oldest first."""
        self._flushing: asyncio.Task[None] | None = None
        self._flushed = 0.0
        """The total of `stalls` after the last flush."""
        self._unreported = 0
        """The number of finished runs whose reports have not reached the keeper yet."""
        self._line = asyncio.Lock()
        self._line_length = 0

    def enter(self, leases: list[Lease], delivery: Delivery) -> None:
        """Starts the clocks of one poll's tasks. `leave` must follow for each."""
        if not self._limited:
            self._flushed = self.stalls.total()
        for lease in leases:
            if has_time_limit(lease.terms):
                was_returned = lease.id in self._returned
                timing = Timing(
                    lease.terms, lease.claimed_at, delivery, is_first=lease is leases[0], was_returned=was_returned
                )
                lease.set_timing(timing)
                self._limited.add(lease)

    def leave(self, lease: Lease) -> None:
        self._limited.discard(lease)
        if lease.timing and lease.timing.has_started:
            self._returned.pop(lease.id, None)

    def note_return(self, lease: Lease) -> None:
        """Remembers a poll's first task that went back late, so that it may wait longer after its next claim."""
        if lease.timing and lease.timing.is_first:
            self._returned[lease.id] = None
            if len(self._returned) > RETURNED_MAX:
                del self._returned[next(iter(self._returned))]

    def note_finished_run(self) -> None:
        """Holds starts back for one turn of the loop, in which the run's driver passes its report to the keeper."""

        def reported() -> None:
            self._unreported -= 1

        self._unreported += 1
        asyncio.get_running_loop().call_soon(reported)

    async def wait_for_reports(self, lease: Lease) -> None:
        """Lets the reports of other tasks out before this one starts and perhaps blocks. Raises `NotStarted`."""
        while self._limited:
            if self._unreported or self._line_length:
                await self._wait_in_line()
            lease.check_start()
            if self.stalls.total() <= self._flushed + RESOLUTION:
                return

            began = monotonic()
            flushing = self._flushing = self._flushing or asyncio.create_task(self.flush(self._flushed))
            await asyncio.wait([flushing], timeout=WAIT_MAX)
            if self._flushing is flushing:
                flushing.cancel()
                self._flushing = None
                self._flushed = self.stalls.total()
            if lease.timing and not lease.timing.is_first:
                lease.timing.waited += monotonic() - began

    async def _wait_in_line(self) -> None:
        """The lock keeps the order of the starts, and wakes only one of them in each turn of the loop."""
        self._line_length += 1
        try:
            async with self._line:
                while self._unreported:
                    await asyncio.sleep(0)
        finally:
            self._line_length -= 1

    async def flush(self, stalled_before: float) -> None:
        """Waits until the tasks with time limits have no call in flight, but for no longer than the loop was blocked.

        It takes two quiet samples, because the response to a step's write is often followed by a report.
        """
        quiet = 0
        paused = 0.0
        while quiet < 2:
            await asyncio.sleep(FLUSH_PAUSE)
            paused += FLUSH_PAUSE
            may_wait = paused < min(self.stalls.total() - stalled_before, WAIT_MAX)
            quiet = 0 if may_wait and any(lease.open_calls for lease in self._limited) else quiet + 1


class Throttle:
    """After tasks went back late, a poll claims only as many as had started. That doubles while nothing blocks."""

    def __init__(self, starts: Starts, slots: int) -> None:
        self._starts = starts
        self._slots = slots
        self._stall_max = 0.0
        self._stalled_before = 0.0
        self.credits = CREDITS_MAX

    @property
    def is_on(self) -> bool:
        return self.credits < CREDITS_MAX

    def note_return(self, timing: Timing) -> None:
        """Turns the throttle on, after a task went back late."""
        self.credits = min(self.credits, max(timing.delivery.started, 1))
        self._stall_max = timing.wait_max / 2
        self._stalled_before = timing.delivery.stalled_before

    async def wait(self) -> None:
        """Lets the last poll's tasks start and report. A poll that is open while they block claims tasks in vain."""
        await self._starts.flush(self._stalled_before)

        stalled = self._starts.stalls.total()
        if stalled - self._stalled_before <= self._stall_max:
            self.credits = self.credits * 2 if self.credits * 2 < self._slots else CREDITS_MAX
        self._stalled_before = stalled
