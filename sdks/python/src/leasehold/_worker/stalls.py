"""Measures how long the event loop has been blocked.

A handler that blocks the loop delays all other tasks, while their timeouts keep running on the server. The worker uses
this total to tell how much time an unstarted task has lost, and gives the task back if that is too much.
"""

from __future__ import annotations

import asyncio
import math
from time import monotonic

RESOLUTION = 0.05
"""The seconds between two measurements. A shorter delay is normal load, and is not counted."""


class Stalls:
    def __init__(self) -> None:
        self._state = (0.0, math.inf)
        """The total so far, and when the next measurement is due. One tuple, so that threads read both together."""

    def total(self) -> float:
        """Returns the seconds of all stalls, including one that is going on now. Any thread may call it."""
        total, due = self._state
        delay = monotonic() - due
        return total + delay if delay > RESOLUTION else total

    async def watch(self) -> None:
        while True:
            self._state = (self.total(), monotonic() + RESOLUTION)
            await asyncio.sleep(RESOLUTION)
