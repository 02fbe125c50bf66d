"""Decides if a run whose steps all wait may park, or has a branch that can still go on.

Parking cancels the handler. One of its asyncio tasks may still be awaiting a socket, a thread or a short timer, so the
park is delayed for a few seconds. This module also notices a run that nothing could ever wake, and ends it as a fault
in the code.
"""

from __future__ import annotations

import math

from .._worker.lease import Lease
from .._worker.outcome import GIVE_BACK
from .awaits import awaited_by, line_of, timers_of
from .entries import Misuse
from .state import RunState

HOLD_MAX = 5
"""The seconds for which a branch or a backoff holds the park off."""

STALL = 60
"""The seconds without a body and without a wait after which the log names a run."""


def spare_time(lease: Lease) -> float:
    """Returns half of the seconds that the attempt timeout leaves."""
    return (lease.timeout_at - lease.now()) / 2000


def hold_max(lease: Lease) -> float:
    """Returns the seconds for which a park may be delayed without risking the attempt's timeout."""
    return min(HOLD_MAX, spare_time(lease))


class Parking:
    """Delays the park while a branch awaits something that is not a step, because the park would cancel that."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._progress = (-1, -1)
        self._end = 0.0
        """The time until which branches may hold the park off. Each new step extends it."""
        self._watch = run.loop.call_later(STALL, self._log_stall, (0, 0))

    def _steps(self) -> tuple[int, int]:
        """Returns a value that changes with each step."""
        return len(self._run.names), self._run.lease.writes

    def is_held(self) -> bool:
        """Returns true if an idle run must not park now. Ends a run that no entry could wake."""
        run = self._run
        now = self._run.loop.time()
        if self._progress != self._steps():
            self._progress = self._steps()
            self._end = now + hold_max(run.lease)
        if not run.is_stopping() and any(need.held_until > now for need in run.waiters.waits()):
            return True

        # A step that was given up stays pending until the same timer runs out again, however long that takes.
        given_up = next(run.waiters.waits(("given_up",)), None)
        cut_off = []
        for task in run.branches.tasks:
            due = now if awaited_by(task) == "outside" else min(timers_of(task), default=math.inf)
            if max(due, now) < (math.inf if given_up else self._end):
                if run.is_stopping():
                    run.end(GIVE_BACK)
                return True
            if due < math.inf:
                cut_off.append(line_of(task))

        if given_up and not run.is_waiting:
            if now >= self._end and not run.writes and not run.abandoned.lift_unreplaced():
                remedy = "restore the timeout or race around it, or give the step a new name"
                run.end(Misuse(f'step "{given_up.watched}" is awaited, but an earlier run gave up on it; {remedy}'))
            return True

        for line in cut_off:
            remedy = "move the work into a step or `with steps.busy():`, and wait with steps.sleep or a step's timeout"
            run.lease.warn_once(line, f"%s is being parked, which interrupts an await or a timeout%s; {remedy}", line)
        return self._waits_for_closed_topics()

    def _waits_for_closed_topics(self) -> bool:
        """Ends the run if it waits only for messages on topics that it has closed.

        Returns true if the run is ending.
        """
        run = self._run
        sources = {source for need in run.waiters.waits() for source in need.sources}
        if any(kind != "message" for kind, _ in sources):
            return False
        topics = {topic for _, topic in sources}
        if topics <= {record.topic for record in run.journal.records.values()}:
            run.end(Misuse(f"the handler waits on the closed topic {min(topics)!r}; receive before steps.close"))
        return run.ending is not None

    def _log_stall(self, before: tuple[int, int]) -> None:
        """Warns if the run has made no progress since the last check, and is neither in a body nor in a wait."""
        run = self._run
        if run.bodies or run.late_bodies or run.is_waiting or before != self._steps():
            self._watch = run.loop.call_later(STALL, self._log_stall, self._steps())
        else:
            line = next(filter(None, map(line_of, reversed(run.branches.tasks))), "")
            remedy = "if it is waiting for a lock that a parked run still holds, release the lock in ctx.on_run_end"
            run.lease.log.warning("%s has spent a minute outside any step or wait%s; %s", run.lease.id, line, remedy)

    def close(self) -> None:
        self._watch.cancel()
