"""Tracks the branches of a handler that are blocked in a step, and what each of them needs.

The run's driver reads the needs of the blocked branches to decide whether the run can park, and what must wake it. New
journal entries wake only the branches that they concern.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator

from .branches import Branches
from .entries import Need

_WAITS = ("any", "all", "suspension")
"""The needs that only something outside the run can meet."""


class Waiters:
    """The blocked branches of a run."""

    def __init__(self, branches: Branches, changed: asyncio.Event) -> None:
        self._branches = branches
        self._changed = changed
        self._loop = asyncio.get_running_loop()
        self._blocked: dict[str | None, dict[asyncio.Future[None], Need]] = {}
        """The branches by the name that they watch."""
        self._counts: Counter[str] = Counter()
        """The number of branches with each kind of need."""
        self._may_suspend = False

    async def block(self, need: Need) -> None:
        """Waits until the need may be met. The caller must check again."""
        woken: asyncio.Future[None] = self._loop.create_future()
        waiting = self._blocked.setdefault(need.watched, {})
        waiting[woken] = need
        self._counts[need.kind] += 1
        self._changed.set()

        try:
            await woken
        finally:
            if waiting.pop(woken, None):  # The branch was cancelled. Otherwise `wake` has removed it.
                self._counts[need.kind] -= 1
                self._changed.set()

    def wake(self, watched: str | None) -> None:
        """Wakes the branches that watch a name. `None` wakes those that watch the whole journal."""
        waiting = self._blocked.pop(watched, {})
        self._branches.moves += len(waiting)
        for woken, need in waiting.items():
            self._counts[need.kind] -= 1
            if not woken.done():
                woken.set_result(None)
        waiting.clear()

    def wake_all(self) -> None:
        for watched in list(self._blocked):
            self.wake(watched)

    def allow_suspension(self) -> None:
        """Lets the step that needs a suspension begin it."""
        self._may_suspend = True
        self.wake(None)

    def take_suspension(self) -> bool:
        """Returns true once for each `allow_suspension`."""
        is_allowed = self._may_suspend
        self._may_suspend = False
        return is_allowed

    def waits(self, kinds: tuple[str, ...] = _WAITS) -> Iterator[Need]:
        return (need for waiting in self._blocked.values() for need in waiting.values() if need.kind in kinds)

    @property
    def has_waits(self) -> bool:
        """True if a branch needs something from outside the run."""
        return self._counts["any"] + self._counts["all"] + self._counts["suspension"] > 0

    @property
    def has_writers(self) -> bool:
        """True if a branch needs one of the run's own entries to become durable."""
        return self._counts["write"] > 0

    @property
    def has_given_up(self) -> bool:
        """True if a branch awaits a step that an earlier run has given up."""
        return self._counts["given_up"] > 0
