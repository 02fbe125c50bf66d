"""Assigns slots to claimed tasks by priority and then by arrival, and computes how many tasks a poll may claim.

Each running handler has a *slot*. A poll asks for one *credit* per task. The *prefetch* is the number of tasks that may
wait here without a slot. It is either the user's setting, or earned (see `earning.py`).

A poll can bring more tasks than there are free slots, so the rest wait here, or are given back if waiting would harm
them.
"""

from __future__ import annotations

import asyncio
import time
from bisect import bisect_left, insort
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from .earning import Earning, may_wait
from .lease import Lease

Turn = asyncio.Future[bool]
"""True once a task has a slot, or false if it gets none."""

PREFETCH_PAUSE = 60
"""The seconds without prefetching after a task that must not wait, because further polls would claim similar tasks."""

CREDITS_MAX = 1024

SPLIT_FROM = 64
"""A worker with at least this many slots and prefetch places splits them over two polls while it has a backlog."""

EARNED_WAIT_MAX = 0.25
"""Once a task has waited this many seconds in an earned prefetch, the whole queue is given back to other workers."""


@dataclass(eq=False, slots=True)
class Credits:
    """The tasks that one poll asks for."""

    total: int = 0
    prefetch: int = 0
    """The part of `total` that has no free slot. The server fills it only with tasks that may wait."""

    def show_backlog(self, count: int) -> bool:
        """Returns true if an answer with so many tasks suggests that more are ready."""
        return count >= (self.total - self.prefetch or self.total)


class Slots:
    """One pool of slots with its queue. `prefetch` is the user's number, or an `Earning` that computes it."""

    def __init__(self, count: int, prefetch: int | Earning, is_stopping: Callable[[], bool]) -> None:
        self.count, self._is_stopping = count, is_stopping
        self.earning = prefetch if isinstance(prefetch, Earning) else None
        self.running: set[Lease] = set()
        self._prefetch = prefetch if isinstance(prefetch, int) else 0
        # `_prefetch_from` is the time from which the user's prefetch applies again. `_claimed` counts the running and
        # the queued tasks.
        self._prefetch_from, self._claimed = 0.0, 0
        self._has_had_task = False
        self._is_closed = False
        self.freed = asyncio.Event()
        """Set whenever there may be room for another poll."""
        self.backlog = asyncio.Event()
        """Wakes the second loop of polls."""
        self._polls: set[Credits] = set()
        """The credits of the open polls."""
        self._watch: asyncio.TimerHandle | None = None
        self._waiting: dict[int, OrderedDict[Lease, Turn]] = {}
        """The queued tasks by priority, each in order of arrival."""
        self._priorities: list[int] = []
        """The keys of `_waiting`, in ascending order. None has an empty queue."""

    @property
    def prefetch(self) -> int:
        if self.earning:
            return self.earning.prefetch
        # A lane with fair scheduling allows only a small prefetch, and only a claimed task shows whether it is one.
        if not self._has_had_task:
            return min(self._prefetch, self.count)
        return self._prefetch if time.monotonic() >= self._prefetch_from else 0

    @property
    def room(self) -> int:
        """The number of further tasks that the worker may claim."""
        return self.count + self.prefetch - self._claimed

    @property
    def unasked(self) -> int:
        """The room for which no poll is open."""
        return self.room - sum(poll.total for poll in self._polls)

    @property
    def _free(self) -> int:
        """The slots that no task has, and for which no poll is open."""
        return max(self.count - self._claimed - sum(poll.total - poll.prefetch for poll in self._polls), 0)

    @property
    def is_large(self) -> bool:
        return self.count + self.prefetch >= SPLIT_FROM

    def has_room(self, room_min: int, *, was_full: bool) -> bool:
        """Returns true if the next poll is due. `was_full` says that the last one has used all its credits."""
        if not self.earning:
            return self.unasked >= (room_min if self.prefetch else 1)
        # Unused credits show that no task is ready, or that the next one needs a free slot.
        return self.unasked >= max(self.prefetch // 2, 1) if was_full else self._free > 0

    def ask(self, credits: Credits, *, is_busy: bool, at_most: int) -> None:
        """Sets the credits of a poll, or brings them up to date. `release` must follow."""
        self._polls.discard(credits)
        room, free = self.unasked, self._free
        if self.earning:
            # A repeat recovers no more tasks of a lost answer than it has credits.
            room = max(free, room if is_busy else credits.total)
        share = (self.count + self.prefetch + 1) // 2 if is_busy and self.is_large else CREDITS_MAX
        credits.total = min(max(room, 1), share, at_most, CREDITS_MAX)
        credits.prefetch = max(credits.total - free, 0) if self.earning else 0
        self._polls.add(credits)

    def release(self, credits: Credits) -> None:
        self._polls.remove(credits)
        self.freed.set()

    def enter(self, leases: list[Lease], is_limited: Callable[[Lease], bool]) -> list[Turn]:
        """Queues the tasks of one poll, and returns their turns. The caller must call `leave` for each.

        A task for which `is_limited` is true has a quota or a time limit, and gets a slot now or never.
        """
        turns = [asyncio.get_running_loop().create_future() for _ in leases]
        arrivals = list(zip(leases, turns, strict=True))

        if self.earning and not all(map(may_wait, leases)):
            self.earning.reset()  # Further credits without a slot would probably stay unused.
        is_crowded = bool(self.earning) and self._claimed + len(leases) > self.count
        if is_crowded:
            # Tasks that must not wait take the free slots first.
            arrivals.sort(key=lambda arrival: may_wait(arrival[0]))

        for lease, turn in arrivals:
            if (priority := lease.task["priority"]) not in self._waiting:
                self._waiting[priority] = OrderedDict()
                insort(self._priorities, priority)
            self._waiting[priority][lease] = turn
            lease.on_interrupt = partial(self.leave, lease)
        self._claimed += len(leases)
        self._has_had_task |= bool(leases)
        self.advance()

        # Give back the tasks that got no slot and must not wait.
        if is_crowded:
            for lease in leases:
                if lease not in self.running and not may_wait(lease):
                    self.leave(lease)
            self._watch_queue()
        for lease in filter(is_limited, leases if self._prefetch else ()):
            self._prefetch_from = time.monotonic() + PREFETCH_PAUSE
            if lease not in self.running:
                self.leave(lease)

        if self._prefetch > self.count and (fair := next((one for one in leases if one.task.get("fair")), None)):
            # A long queue in this worker would let its tasks overtake those of all other fairness keys.
            self._prefetch = self.count
            fair.log.warning(
                "the lane %r uses fair scheduling, so this worker prefetches at most %d tasks",
                fair.task["lane_id"],
                self.count,
            )
            while self.room < 0 and self._priorities:
                self.leave(next(reversed(self._waiting[self._priorities[0]])))
        return turns

    def _watch_queue(self) -> None:
        """Gives the queue of an earned prefetch back once a task has waited too long, or looks again then."""
        if self._watch:
            self._watch.cancel()
        heads = [next(iter(queue)) for queue in self._waiting.values()]
        if not (heads and self.earning):
            return
        waited = max(lease.now() - lease.claimed_at for lease in heads) / 1000
        if waited < EARNED_WAIT_MAX:
            self._watch = asyncio.get_running_loop().call_later(EARNED_WAIT_MAX - waited, self._watch_queue)
            return
        self.earning.reset()
        for lease in [lease for queue in self._waiting.values() for lease in queue]:
            self.leave(lease)

    def leave(self, lease: Lease) -> None:
        """Frees the slot of a task, or its place in the queue. A second call does nothing."""
        if lease in self.running:
            self.running.remove(lease)
            if self.earning:
                self.earning.end(lease)
        elif lease in self._waiting.get(lease.task["priority"], ()):
            self._end_wait(lease, has_slot=False)
        else:
            return
        self._claimed -= 1
        self.freed.set()
        self.advance()

    async def wait_for_ends(self, leases: list[Lease], timeout: float) -> bool:
        """Waits until these tasks have left their slots. Returns true if at least one has."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                for lease in leases:
                    while lease in self.running:
                        self.freed.clear()
                        await self.freed.wait()
        return not self.running.issuperset(leases)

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
                if self.earning:
                    self.earning.begin(lease)

    def _end_wait(self, lease: Lease, *, has_slot: bool) -> None:
        priority = lease.task["priority"]
        turn = self._waiting[priority].pop(lease)
        if not self._waiting[priority]:
            del self._waiting[priority], self._priorities[bisect_left(self._priorities, priority)]
        lease.on_interrupt = lambda: None
        if not turn.cancelled():
            turn.set_result(has_slot)
