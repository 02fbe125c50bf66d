"""Sizes the prefetch of a worker that was given none, by the speed of its handlers."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic

from .lease import Lease

AHEAD = 0.05
"""The seconds of work that wait in the worker."""

SLOW_FROM = 0.01
"""The seconds in a slot beyond which a trip to the server hardly counts."""

TASKS_MAX = 512

BYTES_MAX = 4 << 20

MEMORY = 256
"""The number of recent tasks that the moving means stand for."""

RECLAIMS_MIN = 10
"""The `max_reclaim_count` from which a task can spare the reclaim that a killed worker costs it."""

_LIMITS = frozenset(("quota_policy_id", "budget_ids", "attempt_timeout_at", "deadline_at", "start_by"))


def may_wait(lease: Lease) -> bool:
    """Returns true if neither a wait in the worker nor the worker's death can change a task's outcome."""
    task, terms = lease.task, lease.terms
    if task.get("fair") or task.get("lease_reclaim_count") or any(map(terms.get, _LIMITS)):
        return False
    return bool(terms.get("max_reclaim_count", 0) >= RECLAIMS_MIN)


class Earning:
    def __init__(self, slots: int, is_offered: Callable[[], bool]) -> None:
        self._slots = slots
        self.is_offered = is_offered
        """Returns true while the server is known to fill a prefetch only with tasks that may wait."""
        self._starts: dict[Lease, float] = {}
        """The time at which each running task got its slot, oldest first."""
        self.reset()

    def reset(self) -> None:
        self._finished = 0
        self._earned = 0
        """The finished tasks that may wait. A backlog of others earns nothing."""
        self._mean_time = 0.0
        self._mean_size = 0.0

    def begin(self, lease: Lease) -> None:
        self._starts[lease] = monotonic()

    def end(self, lease: Lease) -> None:
        self._finished += 1
        self._earned += may_wait(lease)
        weight = 1 / min(self._finished, MEMORY)
        self._mean_time += (monotonic() - self._starts.pop(lease) - self._mean_time) * weight
        self._mean_size += (len(lease.task["payload"]) - self._mean_size) * weight

    @property
    def prefetch(self) -> int:
        if self._mean_time > SLOW_FROM or not self.is_offered():
            return 0
        by_time = self._quick_slots() * AHEAD / max(self._mean_time, 1e-6)
        by_size = BYTES_MAX / max(self._mean_size, 1)
        return int(min(by_time, by_size, self._earned, TASKS_MAX))

    def _quick_slots(self) -> int:
        """Counts the slots that no slow handler holds. The mean shows such a handler only after its end."""
        count, slow_before = self._slots, monotonic() - SLOW_FROM
        for start in self._starts.values():
            if start >= slow_before:
                break
            count -= 1
        return count
