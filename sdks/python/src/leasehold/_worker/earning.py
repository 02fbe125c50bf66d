"""Sizes the prefetch of a worker that has no `prefetch` setting.

Claiming tasks ahead of free slots saves very short handlers a round trip to the server between tasks. For slow handlers
it would only keep tasks from idle workers.

The prefetch is *earned*: it starts at 0, and grows by at most one with each task that finishes quickly.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic

from .lease import Lease

AHEAD = 0.05
"""The seconds of work that the prefetched tasks should add up to."""

SLOW_FROM = 0.01
"""Handlers that take more seconds than this earn no prefetch, because a round trip to the server then hardly matters.
"""

TASKS_MAX = 512

BYTES_MAX = 4 << 20

MEMORY = 256
"""The approximate number of recent tasks that the moving averages cover."""

RECLAIMS_MIN = 10
"""A killed worker costs each prefetched task a reclaim, so only tasks that allow this many are prefetched."""

_LIMITS = frozenset(("quota_policy_id", "budget_ids", "deadline_at", "start_by"))
"""The settings of an execution under which a wait in the worker would use up its quota, budget or time."""


def may_wait(lease: Lease) -> bool:
    """Returns true if neither a wait in the worker nor the worker's death can change a task's outcome."""
    task, terms = lease.task, lease.terms
    if task.get("fair") or lease.mailbox or lease.group or any(map(terms.get, _LIMITS)):
        return False
    if terms.get("attempt_timeout_at") and not terms.get("timeout_allows_prefetch"):
        return False
    return not task.get("lease_reclaim_count") and terms["max_reclaim_count"] >= RECLAIMS_MIN


@contextmanager
def timing_thread(lease: Lease) -> Iterator[None]:
    """Records how long a blocking handler runs in its thread."""
    start = monotonic()
    try:
        yield
    finally:
        lease.thread_time = monotonic() - start


class Earning:
    def __init__(self, slots: int) -> None:
        self._slots = slots
        self._starts: dict[Lease, float] = {}
        """The time at which each running task got its slot, oldest first."""
        self.reset()

    def reset(self) -> None:
        self._finished = 0
        self._mean_time = 0.0
        self._mean_handover = 0.0
        """The part of `_mean_time` that is spent passing a task to its thread and back.

        It grows with the number of slots, whatever the handler does, so it does not count toward `SLOW_FROM`.
        """
        self._mean_size = 0.0

    def begin(self, lease: Lease) -> None:
        self._starts[lease] = monotonic()

    def end(self, lease: Lease) -> None:
        time = monotonic() - self._starts.pop(lease)
        if not may_wait(lease):
            return
        self._finished += 1
        weight = 1 / min(self._finished, MEMORY)
        handover = 0 if lease.thread_time is None else time - lease.thread_time
        self._mean_time += (time - self._mean_time) * weight
        self._mean_handover += (handover - self._mean_handover) * weight
        self._mean_size += (len(lease.task["payload"]) - self._mean_size) * weight

    @property
    def prefetch(self) -> int:
        """The number of tasks to claim ahead: about `AHEAD` seconds of work, within the limits on bytes and tasks."""
        if self._mean_time - self._mean_handover > SLOW_FROM:
            return 0
        by_time = self._quick_slots() * AHEAD / max(self._mean_time, 1e-6)
        by_size = BYTES_MAX / max(self._mean_size, 1)
        return int(min(by_time, by_size, self._finished, TASKS_MAX))

    def _quick_slots(self) -> int:
        """Counts the slots that no slow handler holds. The mean shows such a handler only after its end."""
        count, slow_before = self._slots, monotonic() - SLOW_FROM - self._mean_handover
        for start in self._starts.values():
            if start >= slow_before:
                break
            count -= 1
        return count
