"""Starts tasks that have used half their reclaims apart, so that only the one that kills workers uses up the rest."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress

from .lease import Lease

APART_MAX = 60
"""The seconds after which a running task no longer holds the others back."""

WAIT_MAX = 15
"""The seconds after which a suspect goes back to its queue, because a poll or a give-back gets no response."""


def _is_suspect(lease: Lease) -> bool:
    count = lease.task.get("lease_reclaim_count") or 0
    return count > 0 and 2 * count >= lease.terms.get("max_reclaim_count", 10)


class Suspects:
    """One suspect runs at a time, with no poll open. The others go back, because a crash costs each lease a reclaim."""

    def __init__(self) -> None:
        self._admitted: Lease | None = None
        self._until = 0.0
        self._returning: set[Lease] = set()
        self._open_polls = 0
        self._changed = asyncio.Event()

    @property
    def pause(self) -> float:
        """The seconds for which a poll must wait, because it could claim another suspect."""
        return max(self._until - time.monotonic(), 0)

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
            if self.pause:
                self._returning.add(lease)
                return False
            self._admitted = lease
            self._until = time.monotonic() + APART_MAX
        return True

    @property
    def _is_alone(self) -> bool:
        return not (self._open_polls or self._returning)

    async def wait_until_alone(self, lease: Lease) -> bool:
        """Makes the admitted suspect wait for the open polls and the give-backs. Returns false if it must go back."""
        if lease is not self._admitted or self._is_alone:
            return True

        began = time.monotonic()
        pause = lease.renewal_pause
        with pause.losing_time(began) if pause else nullcontext(), suppress(TimeoutError):
            async with asyncio.timeout(WAIT_MAX):
                while not self._is_alone:
                    self._changed.clear()
                    await self._changed.wait()

        if lease.timing:
            lease.timing.excuse(time.monotonic() - began)
        return self._is_alone

    def leave(self, lease: Lease) -> None:
        if lease in self._returning:
            self._returning.remove(lease)
            self._changed.set()
        elif lease is self._admitted:
            self._admitted = None
            self._until = 0
