"""Gives the slots to claimed tasks: by priority, and then in the order of their arrival."""

from __future__ import annotations

import asyncio
import time
from bisect import bisect_left, insort
from collections import OrderedDict
from collections.abc import Callable
from functools import partial

from .lease import Lease

Turn = asyncio.Future[bool]
"""True once a task has a slot, or false if it gets none."""

PREFETCH_PAUSE = 60
"""The seconds without prefetch after a task that must not wait. Each poll would claim its like again."""

CREDITS_MAX = 1024

SPLIT_FROM = 64
"""The slots and prefetch from which a worker with a backlog has two polls open, each for half of them."""


class Slots:
    def __init__(self, count: int, prefetch: int, is_stopping: Callable[[], bool]) -> None:
        self.count, self._is_stopping = count, is_stopping
        self.running: set[Lease] = set()
        self._prefetch, self._prefetch_from, self._claimed = prefetch, 0.0, 0
        self._has_had_task = False
        self._is_closed = False
        self.freed = asyncio.Event()
        self.backlog = asyncio.Event()
        """Wakes the second loop of polls."""
        self._asked = 0
        self._waiting: dict[int, OrderedDict[Lease, Turn]] = {}
        self._priorities: list[int] = []
        """The keys of `_waiting`, in ascending order. None has an empty queue."""

    @property
    def prefetch(self) -> int:
        if not self._has_had_task:  # Only a task shows that its lane is fair.
            return min(self._prefetch, self.count)
        return self._prefetch if time.monotonic() >= self._prefetch_from else 0

    @property
    def room(self) -> int:
        """The number of further tasks that the worker may claim."""
        return self.count + self.prefetch - self._claimed

    @property
    def unasked(self) -> int:
        """The room for which no poll is open."""
        return self.room - self._asked

    @property
    def is_large(self) -> bool:
        return self.count + self.prefetch >= SPLIT_FROM

    def ask(self, held: int, *, is_busy: bool, at_most: int = CREDITS_MAX) -> int:
        """Returns the credits of a poll that holds `held` so far. `release` must follow."""
        share = (self.count + self.prefetch + 1) // 2 if is_busy and self.is_large else CREDITS_MAX
        credits = min(max(held + self.unasked, 1), share, at_most, CREDITS_MAX)
        self._asked += credits - held
        return credits

    def release(self, credits: int) -> None:
        self._asked -= credits
        self.freed.set()

    def enter(self, leases: list[Lease], is_limited: Callable[[Lease], bool]) -> list[Turn]:
        """Queues the tasks of one poll. A limited one gets a slot now or never. `leave` must follow for each."""
        turns = [asyncio.get_running_loop().create_future() for _ in leases]
        for lease, turn in zip(leases, turns, strict=True):
            if (priority := lease.task["priority"]) not in self._waiting:
                self._waiting[priority] = OrderedDict()
                insort(self._priorities, priority)
            self._waiting[priority][lease] = turn
            lease.on_interrupt = partial(self.leave, lease)
        self._claimed += len(leases)
        self._has_had_task |= bool(leases)
        self.advance()
        for lease in filter(is_limited, leases if self._prefetch else ()):
            self._prefetch_from = time.monotonic() + PREFETCH_PAUSE
            if lease not in self.running:
                self.leave(lease)
        if self._prefetch > self.count and (fair := next((one for one in leases if one.task.get("fair")), None)):
            # A long queue in the worker would stand before the turns of all other keys.
            self._prefetch = self.count
            fair.log.warning(
                "the lane %r is fair, so this worker prefetches at most %d tasks", fair.task["lane_id"], self.count
            )
            while self.room < 0 and self._priorities:
                self.leave(next(reversed(self._waiting[self._priorities[0]])))
        return turns

    def leave(self, lease: Lease) -> None:
        """Frees the slot of a task, or its place in the queue. A second call does nothing."""
        if lease in self.running:
            self.running.remove(lease)
        elif lease in self._waiting.get(lease.task["priority"], ()):
            self._end_wait(lease, has_slot=False)
        else:
            return
        self._claimed -= 1
        self.freed.set()
        self.advance()

    def wake(self) -> None:
        """Wakes both loops of polls, so that they can end."""
        self.freed.set()
        self.backlog.set()

    def close(self) -> None:
        """Gives no further task a slot."""
        self._is_closed = True
        self.advance()
        self.wake()

    def advance(self) -> None:
        """Fills the free slots. Once the worker stops, it ends every wait without a slot."""
        is_stopping = self._is_closed or self._is_stopping()
        while self._priorities and (is_stopping or len(self.running) < self.count):
            lease = next(iter(self._waiting[self._priorities[-1]]))
            self._end_wait(lease, has_slot=not is_stopping)
            if not is_stopping:
                self.running.add(lease)

    def _end_wait(self, lease: Lease, *, has_slot: bool) -> None:
        priority = lease.task["priority"]
        turn = self._waiting[priority].pop(lease)
        if not self._waiting[priority]:
            del self._waiting[priority], self._priorities[bisect_left(self._priorities, priority)]
        lease.on_interrupt = lambda: None
        if not turn.cancelled():
            turn.set_result(has_slot)
