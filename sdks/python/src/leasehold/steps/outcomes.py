"""Brings the outcome of one call of a step to the handler, in its turn, and notices if the handler cancels the call.

Parallel steps must return in the journal's order, or a race could have another winner after a resume. `order.py`
decides that order. The journal records a step that the handler cancels with a `gave_up` entry.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import TYPE_CHECKING, TypeVar

from ..errors import StepFailed
from .entries import Need
from .journal import Place
from .losers import Losers
from .order import START

if TYPE_CHECKING:
    from .state import RunState

T = TypeVar("T")


class Outcomes:
    """The calls of steps whose outcome has not reached the handler."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._journal = run.journal
        self._undelivered: dict[str, int] = {}
        """The awaited names, each with a ticket that gives the order of the calls. A cancelled call stays here."""
        self._losers = Losers(run.branches)

    def unseen(self) -> set[str]:
        """Returns the steps whose outcome the handler has not received, or only in a branch that it ignores."""
        return {*self._undelivered, *self._losers.steps()}

    def undelivered(self) -> Iterable[str]:
        return self._undelivered.keys()

    async def deliver(self, name: str, work: Callable[[], Awaitable[T]], locate: Callable[[], Place]) -> T:
        """Returns or raises the outcome of `work` in its turn. A cancellation gives the step up.

        `locate` returns the outcome's place in the journal, once `work` has ended.
        """
        run = self._run
        run.branches.moves += 1
        self._undelivered[name] = run.branches.moves

        try:
            try:
                if name in self._journal.given_up:
                    await run.abandoned.stay_pending(name)
                value = await work()
            except StepFailed as failure:
                await self.turn(name, locate, is_failure=True)
                run.failures.note_seen(failure._names())
                self._undelivered.pop(name, None)
                raise
            if run.has_branches:
                await self.turn(name, locate)
        except asyncio.CancelledError:
            run.abandoned.give_up(name)
            raise
        finally:
            if run.failures.note_call_ended(name):
                run.order.advance()
            run.actor.note_step_returned()

        self._undelivered.pop(name, None)
        self._losers.note_delivery(name)
        run.failures.note_success()
        return value

    async def turn(
        self, name: str, locate: Callable[[], Place], *, is_failure: bool = False, is_shielded: bool = False
    ) -> None:
        """Waits for the step's turn, if anything else in the handler could come first."""
        run = self._run
        if run.has_branches or run.bodies:
            await run.order.turn(self._undelivered.get(name, 0), locate, is_failure=is_failure, is_shielded=is_shielded)
            await run.until(name, lambda: None)  # The run may have begun to end or to park meanwhile.

    async def start(self, name: str, *, is_shielded: bool) -> None:
        """Waits until a body may begin: awaited outcomes are delivered, and each `gave_up` and marker is stored."""

        def unstored() -> Need | None:
            return self._run.fallbacks.mark() or self._run.abandoned.unstored()

        await self.turn(name, lambda: START, is_shielded=is_shielded)
        while unstored():
            with self._run.branches.hold():
                await self._run.until(name, unstored)
            # The answer to that write may have brought outcomes, and those come first.
            await self.turn(name, lambda: START, is_shielded=is_shielded)

    async def keep_turn(self, name: str) -> None:
        """Holds later outcomes back until the queued entry of this name is stored."""
        with self._run.order.storing(name):
            await self._run.until(name, lambda: None if name in self._journal.records else Need("write", name))
