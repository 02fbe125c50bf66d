"""Hands outcomes to the branches in the journal's order, so that a race has the same winner on every run.

A branch whose outcome is known queues for a *turn*, the permission to return it. The earliest turn is served whenever
none of the handler's branches can move. Bodies start when no outcome is left and no final error is on its way. A
handler without branches takes no turns.

A failure waits for running bodies. An outcome is *inherited* if an earlier attempt stored it, and that attempt's worker
may have died in the middle of a body that has an undo or a transaction, or reverses a step. So such bodies start first,
and their undos get stored. Their results will follow the outcome in the journal, so the outcome still wins a race.
"""

from __future__ import annotations

import asyncio
import heapq
import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import Context
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from .._values import FALLBACK
from .awaits import awaited_by
from .entries import DEFAULTS, INNER
from .journal import Place

if TYPE_CHECKING:
    from .state import RunState

START: Place = (math.inf, 0)
"""The place of a body that has not begun."""

THREAD_PATIENCE = 0.25
"""The seconds after which a thread counts as quiet. It may wait for a lock that another branch holds."""

CATCH_UP_MAX = 2
"""The seconds of a run in which outcomes wait for a busy branch to reach an earlier stored step."""

LIMIT_MARGIN = 1
"""The seconds before its time limit from which a known outcome is no longer held back."""

PAUSE = 0.005
"""The seconds between two checks whether a turn that is held back may be served."""


class _Turn(NamedTuple):
    """One waiting step. Turns sort by `place` and then by `ticket`, the order of the calls.

    `locate` computes the current place, and `served` is resolved when the step may return.
    """

    place: Place
    ticket: int
    serial: int
    """Differs for all turns, so that the members below are never compared."""
    locate: Callable[[], Place]
    is_failure: bool
    task: asyncio.Task[Any] | None
    served: asyncio.Future[None]


class Order:
    """The steps that wait for their turn."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._branches = run.branches
        self._turns: list[_Turn] = []
        self._serving: asyncio.Task[None] | None = None
        self._storing: set[str] = set()
        """The choices that are being stored. They keep their turn meanwhile."""
        self._count = 0
        self._slow_threads = 0
        """The number of threads that have outlasted `THREAD_PATIENCE`. Later turns do not wait for them again."""
        self._caught_up = 0.0
        """The part of `CATCH_UP_MAX` that is used."""
        self._inherited = run.journal.length if run.lease.task["attempt_index"] else -1
        """The last `seq` that an earlier attempt may have left."""
        self._shielded: list[asyncio.Future[None]] = []
        """The turns of the shielded bodies that wait to start."""

    @property
    def is_empty(self) -> bool:
        return not self._turns

    @property
    def has_had_turns(self) -> bool:
        return self._count > 0

    @contextmanager
    def storing(self, name: str) -> Iterator[None]:
        """Serves no turn while the choice of this name is being stored."""
        self._storing.add(name)
        try:
            yield
        finally:
            self._storing.discard(name)
            self.advance()

    async def turn(
        self, ticket: int, locate: Callable[[], Place], *, is_failure: bool = False, is_shielded: bool = False
    ) -> None:
        """Waits until no earlier outcome is awaited. The lower ticket wins a tie."""
        self._count += 1
        turn = _Turn(
            locate(), ticket, self._count, locate, is_failure, asyncio.current_task(), self._run.loop.create_future()
        )
        heapq.heappush(self._turns, turn)
        if is_shielded:
            self._shielded.append(turn.served)
        self.advance()
        try:
            await turn.served
        finally:
            self.advance()

    def advance(self) -> None:
        """Starts serving turns, unless that is already under way."""
        if self._turns and not self._serving:
            # This bypasses the loop's task factory, because an eager one would run the task before this assignment.
            self._serving = asyncio.Task(self._serve(), context=Context())

    def close(self) -> None:
        while self._turns:
            self._turns.pop().served.cancel()

    async def _serve(self) -> None:
        """Serves turns until none is left or one is blocked. Whatever unblocks that turn calls `advance`."""
        run = self._run
        self._branches.is_served = True
        try:
            while self._turns:
                await self._settle()
                turn = self._earliest()
                if not turn or run.ending or self._storing:
                    return

                is_inherited = turn.place[0] <= self._inherited
                if is_inherited and self._start_shielded():
                    continue
                # Raising a failure beside a body could cut that sibling short.
                if turn.is_failure and run.bodies:
                    return

                if turn.place == START:
                    if run.failures.unraised:
                        return
                    self._shielded.clear()
                    while self._earliest():
                        heapq.heappop(self._turns).served.set_result(None)
                elif self._must_wait(turn, is_inherited=is_inherited and turn.is_failure):
                    await asyncio.sleep(PAUSE)
                else:
                    heapq.heappop(self._turns).served.set_result(None)
        finally:
            self._serving = None
            self._branches.is_served = False
            run.changed.set()

    def _must_wait(self, turn: _Turn, *, is_inherited: bool) -> bool:
        """Returns true if something that came first in an earlier run may still be on its way in this run."""
        may_overtake = (
            self._follows_a_limit(turn)
            or self._follows_a_busy_branch(turn)
            or (is_inherited and self._run.loop.time() < self._shielded_by and self._is_busy())
        )
        return may_overtake and not self._is_urgent()

    def _start_shielded(self) -> bool:
        """Lets the waiting shielded bodies start out of turn. Returns true if there were any."""
        waiting = [served for served in self._shielded if not served.done()]
        self._shielded = []
        for served in waiting:
            served.set_result(None)
        return bool(waiting)

    @cached_property
    def _shielded_by(self) -> float:
        """The time until which inherited failures wait for a busy branch to reach a shielded body."""
        return self._run.loop.time() + CATCH_UP_MAX

    def _is_busy(self) -> bool:
        """Returns true if a branch is doing something other than waiting for a step, and so may still call one."""
        branches = self._branches
        return branches.threads > 0 or branches.holds > 0 or "outside" in map(awaited_by, branches.tasks)

    async def _settle(self) -> None:
        """Waits until the handler is quiet. Its threads get up to `THREAD_PATIENCE` to reach their next step."""
        branches = self._branches
        clock = self._run.loop.time
        await branches.settle()
        end = clock() + THREAD_PATIENCE
        while branches.threads > self._slow_threads and clock() < end:
            await branches.next_move(end - clock())
            await branches.settle()
        self._slow_threads = max(branches.threads, 0)

    def _earliest(self) -> _Turn | None:
        """Returns the first turn. It drops turns that were served or cancelled, and re-sorts those that have moved."""
        while self._turns:
            turn = self._turns[0]
            if turn.served.done():
                heapq.heappop(self._turns)
            elif (place := turn.locate()) != turn.place:  # Another branch has taken its message.
                heapq.heapreplace(self._turns, turn._replace(place=place))
            else:
                return turn
        return None

    def _follows_a_limit(self, turn: _Turn) -> bool:
        """Returns true if another branch's timeout must fire first.

        An earlier run abandoned that branch's step before this outcome arrived, and this run must see the same order.
        """
        earlier = self._run.abandoned.pending_before(turn.place[0])
        return any(self._branches.limits(task) - self._branches.limits(turn.task) for task in earlier)

    @cached_property
    def _uncalled(self) -> list[tuple[int, str]]:
        """The stored steps that `_follows_a_busy_branch` has not checked yet, with the earliest one last."""
        records = self._run.journal.records.items()
        steps = ((record.seq, name) for name, record in records if not name.startswith((DEFAULTS, INNER, FALLBACK)))
        return sorted(steps, reverse=True)

    def _follows_a_busy_branch(self, turn: _Turn) -> bool:
        """Returns true if a branch may still be on its way to a step that was stored earlier."""
        uncalled = self._uncalled
        is_idle = self._caught_up > CATCH_UP_MAX
        while uncalled and uncalled[-1][0] < turn.place[0]:
            if not is_idle and uncalled[-1][1] not in self._run.names:
                if self._is_busy():
                    self._caught_up += PAUSE
                    return True
                is_idle = True
            uncalled.pop()
        return False

    def _is_urgent(self) -> bool:
        """Returns true if holding the turns back any longer could let a timeout around one of them expire."""
        soon = self._run.loop.time() + LIMIT_MARGIN
        return any(limit < soon for turn in self._turns for limit in self._branches.limits(turn.task))
