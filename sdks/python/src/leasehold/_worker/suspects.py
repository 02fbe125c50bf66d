"""Starts tasks that have used half their reclaims apart, so that only the one that kills workers uses up the rest."""

from __future__ import annotations

import asyncio
import time

from .lease import Lease

APART_MAX = 60
"""The seconds after which a running task no longer holds the others back."""

HEAD_START = 1
"""The seconds without a poll after a suspect has arrived. It may crash before the next one could be given back."""


def _is_suspect(lease: Lease) -> bool:
    count = lease.task.get("lease_reclaim_count") or 0
    return count > 0 and 2 * count >= lease.terms.get("max_reclaim_count", 10)


class Suspects:
    """One suspect runs at a time. The others go back, because a crash costs every held lease a reclaim."""

    def __init__(self) -> None:
        self._running: Lease | None = None
        self._until = 0.0
        self._is_crowded = False
        self._returning: dict[Lease, asyncio.Event] = {}

    @property
    def pause(self) -> float:
        """The seconds for which a poll must wait, because it could claim another suspect."""
        until = self._until if self._is_crowded else self._until - APART_MAX + HEAD_START
        return max(until - time.monotonic(), 0)

    def admits(self, lease: Lease) -> bool:
        """Returns false if the task must go back. `leave` must follow."""
        if _is_suspect(lease):
            self._is_crowded = time.monotonic() < self._until
            if self._is_crowded:
                self._returning[lease] = asyncio.Event()
                return False
            self._running, self._until = lease, time.monotonic() + APART_MAX
        return True

    async def alone(self, lease: Lease) -> None:
        """Makes the admitted suspect wait until the others have gone back."""
        for returned in list(self._returning.values()) if lease is self._running else ():
            began = time.monotonic()
            await returned.wait()
            if lease.timing:
                lease.timing.waited += time.monotonic() - began

    def leave(self, lease: Lease) -> None:
        if returned := self._returning.pop(lease, None):
            returned.set()
        elif lease is self._running:
            self._running, self._until = None, 0
