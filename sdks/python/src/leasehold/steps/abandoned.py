"""Tracks the steps that the handler has cancelled, such as the loser of a race.

The journal records each with a `gave_up` entry. The step then stays pending in later runs, even if its outcome arrives,
so they take the same path. A `forget` entry can *lift* a `gave_up`, after which the step returns as usual.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from .entries import Entry, Need, Rerun, lift_entry, other_kind

if TYPE_CHECKING:
    from .state import RunState

DOUBTS_MAX = 2
"""The most reruns under one lease for steps that may have been cancelled by accident."""


class Abandoned:
    """The steps that this run has abandoned, and its branches that await steps which an earlier run abandoned."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._journal = run.journal
        self._inherited_step = run.journal.last_step
        """The `seq` of the last step that an earlier run stored."""
        self._causes: dict[str, Sequence[str]] = {}
        """The steps that this run has given up, each with the failure that was raised just before."""
        self._called_before: dict[str, int] = {}
        """The steps that no earlier run had given up, each with the number of steps that were called by then."""
        self._unrecorded: list[str] = []
        """The abandoned steps whose `gave_up` is not queued yet."""
        self._last_recorded: str | None = None
        """The step of the last queued `gave_up`. Entries are stored in order, so only this one must be awaited."""
        self._pending: dict[asyncio.Task[Any] | None, int] = {}
        """The tasks that await a step which an earlier run has given up, with the `seq` of its `gave_up`."""

    def give_up(self, name: str) -> None:
        """Notes that the handler goes on without a step. That is stored only if another step follows."""
        run = self._run
        if run.is_over or name in self._causes:
            return

        self._causes[name] = run.failures.last
        run.failures.discard(name)
        run.fallbacks.note_give_up(name)
        if name not in self._journal.given_up:
            self._unrecorded.append(name)
            self._called_before[name] = len(run.names)
            self._rerun_if_accidental(name)

    def _rerun_if_accidental(self, name: str) -> None:
        """Starts the handler again if an earlier run received this step's outcome and went on.

        A blocked event loop may have let a timeout expire before the stored outcome could be returned.
        """
        run = self._run
        lease = run.lease
        if not run.ending and 0 < (self._journal.ended_by(name) or 0) < self._inherited_step:
            lease.doubts += 1
            if lease.doubts <= DOUBTS_MAX:
                run.end(Rerun())
            elif not run.failures.last:
                remedy = "if a timeout caused this, the runs take different paths; use the step's own timeout option"
                lease.warn_once(
                    "", f"%s stopped waiting for step %r, although an earlier run received its outcome; {remedy}", name
                )

    def record(self) -> None:
        """Queues a `gave_up` for each step that was abandoned since the last call, unless the run is ending."""
        run = self._run
        if not self._unrecorded or run.ending:
            return

        run.writes.extend([Entry({"kind": "gave_up", "name": name}) for name in self._unrecorded])
        self._last_recorded = self._unrecorded[-1]
        self._unrecorded = []

    def unstored(self) -> Need | None:
        """Records the abandoned steps, and returns a need until the journal has them all."""
        self.record()
        return Need("write") if self._last_recorded and self._last_recorded not in self._journal.given_up else None

    async def stay_pending(self, name: str) -> None:
        """Waits until the stored `gave_up` of a step is lifted. A step that had timed out raises that error again."""
        given_up = self._journal.given_up[name]
        task = asyncio.current_task()

        def check() -> Need | None:
            if given_up.error:
                raise other_kind(name, given_up.error)
            return Need("given_up", name) if name in self._journal.given_up else None

        self._pending[task] = given_up.seq
        try:
            await self._run.until(name, check)
        finally:
            del self._pending[task]

    def pending_before(self, seq: float) -> Iterator[asyncio.Task[Any] | None]:
        """Returns the tasks that await a step which an earlier run gave up before `seq`."""
        return (task for task, given_up_at in self._pending.items() if given_up_at < seq)

    def lift_unreplaced(self) -> bool:
        """Lets each pending step continue if no fallback has started in its place. Returns false if there is none.

        Call it when nothing else in the handler can move. Only a stored step that this run has not called can be a
        fallback, because one that it has called runs beside the pending step anyway.
        """
        fallback = self._run.fallbacks.last_uncalled_step()
        lifted = sorted(seq for seq in self._pending.values() if seq > fallback)
        for seq in lifted:
            self._run.write(lift_entry(seq))
        return bool(lifted)

    def is_caused_by(self, name: str, failed: set[str]) -> bool:
        """Returns true if this run has cancelled the step right after one of these failures, as a `TaskGroup` does."""
        return not failed.isdisjoint(self._causes.get(name, ()))

    def is_unfollowed(self, name: str) -> bool:
        """Returns true if this run was the first to give the step up, and has called no step since."""
        return self._called_before.get(name) == len(self._run.names)
