"""Records what the handler does with each awaited step: it gets the outcome, or gives up on it.

That decides which steps stay pending in later runs, and which ones run again after the handler has failed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from .._values import FALLBACK
from .._worker.threads import users_line
from ..errors import StepFailed
from .entries import DEFAULTS, EARLIER_WAIT, INNER, Entry, Need, Rerun, StepBug, other_kind
from .journal import Place
from .order import START

if TYPE_CHECKING:
    from .run import Run

T = TypeVar("T")

FORGET_NAMES_MAX = 256
DOUBTS_MAX = 2


def _forget_entries(steps: Iterable[str]) -> list[Entry]:
    names = sorted(steps)
    pages = (names[at : at + FORGET_NAMES_MAX] for at in range(0, len(names), FORGET_NAMES_MAX))
    return [Entry({"kind": "forget", "names": page}) for page in pages]


class Outcomes:
    def __init__(self, run: Run) -> None:
        self._run, self._journal = run, run.journal
        self.pending: dict[asyncio.Task[Any] | None, int] = {}
        """The tasks that await a step which an earlier run has given up, with the `seq` of that entry."""
        self.failed: list[str] = []
        """The failed steps that the handler has seen since it last called a step."""
        self._undelivered: dict[str, int] = {}
        """The awaited names, with tickets in the order of their calls."""
        self.last_failure: Sequence[str] = ()
        """The names of the last outcome, if that was a failure."""
        self._causes: dict[str, Sequence[str]] = {}
        """The steps that this run has given up, each with the failure that was raised just before."""
        self._called_before: dict[str, int] = {}
        """The steps that no earlier run had given up, each with the number of steps that were called by then."""
        self._unwritten: list[str] = []
        self._written: str | None = None
        self._last_step = run.journal.last_step
        self._fatal: set[str] | None = None

    async def deliver(self, name: str, work: Callable[[], Awaitable[T]], locate: Callable[[], Place]) -> T:
        """Returns or raises the outcome of `work` in its turn. A cancellation gives the step up."""
        run = self._run
        run.branches.moves += 1
        self._undelivered[name] = run.branches.moves
        try:
            try:
                if name in self._journal.given_up:
                    await self._stay_pending(name)
                value = await work()
            except StepFailed as failure:
                await self.turn(name, locate, is_failure=True)
                self.last_failure = failure._names()
                self.failed += self.last_failure
                self._undelivered.pop(name, None)
                raise
            if len(run.branches.tasks) > 1:
                await self.turn(name, locate)
        except asyncio.CancelledError:
            self.give_up(name)
            raise
        finally:
            if name in run.unraised:
                run.unraised.remove(name)
                run.order.advance()
            run.returns()
        self._undelivered.pop(name, None)
        self.last_failure = ()
        return value

    async def turn(
        self, name: str, locate: Callable[[], Place], *, is_failure: bool = False, is_shielded: bool = False
    ) -> None:
        run = self._run
        if run.has_branches or run.bodies:
            await run.order.turn(self._undelivered.get(name, 0), locate, is_failure=is_failure, is_shielded=is_shielded)
            await run.until(name, lambda: None)

    async def start(self, name: str, *, is_shielded: bool) -> None:
        """Waits until a body may begin: awaited outcomes are delivered, and each `gave_up` and marker is stored."""

        def unstored() -> Need | None:
            return self._run.fallbacks.mark() or self.unstored()

        await self.turn(name, lambda: START, is_shielded=is_shielded)
        while unstored():
            with self._run.branches.hold():
                await self._run.until(name, unstored)
            await self.turn(name, lambda: START, is_shielded=is_shielded)

    def unstored(self) -> Need | None:
        self.flush()
        return Need("write") if self._written and self._written not in self._journal.given_up else None

    async def keep_turn(self, name: str) -> None:
        """Holds later outcomes back until the queued entry of this name is stored."""
        order = self._run.order
        order.storing.add(name)
        try:
            await self._run.until(name, lambda: None if name in self._journal.records else Need("write", name))
        finally:
            order.storing.discard(name)
            order.advance()

    async def _stay_pending(self, name: str) -> None:
        given_up, task = self._journal.given_up[name], asyncio.current_task()

        def check() -> Need | None:
            if given_up.error:
                raise other_kind(name, given_up.error)
            return Need("given_up", name) if name in self._journal.given_up else None

        self.pending[task] = given_up.seq
        try:
            await self._run.until(name, check)
        finally:
            del self.pending[task]

    def lift_unreplaced(self) -> bool:
        """Lets the pending steps go on in whose place no step has started. Returns false if there are none.

        Call it when nothing else can move. A step that this run has called meanwhile is no fallback for them.
        """
        fallback = self._run.fallbacks.last_uncalled_step()
        lifted = sorted(seq for seq in self.pending.values() if seq > fallback)
        for seq in lifted:
            self._run.write(Entry({"kind": "forget", "of": seq}))
        return bool(lifted)

    def give_up(self, name: str) -> None:
        """Notes that the handler goes on without a step. It is stored only if another step follows."""
        if not self._run.is_over and name not in self._causes:
            self._causes[name] = self.last_failure
            self._run.final_errors.pop(name, None)
            self._run.fallbacks.note_give_up(name)
            if name not in self._journal.given_up:
                self._unwritten.append(name)
                self._called_before[name] = len(self._run.named)
                self._doubt(name)

    def _doubt(self, name: str) -> None:
        """Runs anew if an earlier run went on with this outcome. A blocked loop may have let a time limit run out."""
        run, lease = self._run, self._run.lease
        if lease.has_steps_2 and not run.ending and 0 < (self._journal.ended_by(name) or 0) < self._last_step:
            lease.doubts += 1
            if lease.doubts <= DOUBTS_MAX:
                run.end(Rerun())
            elif not self.last_failure:
                remedy = "if a timeout caused this, the runs take different paths; use the step's own timeout option"
                lease.warn_once(
                    "", f"%s stopped waiting for step %r, although an earlier run received its outcome; {remedy}", name
                )

    def flush(self) -> None:
        """Queues the steps that the handler has given up, unless the run just ends."""
        run = self._run
        if not self._unwritten or run.ending:
            return
        names, self._unwritten = self._unwritten, []
        if run.lease.has_steps_2:
            run.queue.extend(Entry({"kind": "gave_up", "name": name}) for name in names)
            self._written = names[-1]
            run.changed.set()
        else:
            fault = (
                "but the server is too old to record that, so a later run may take a different path; upgrade the server"
            )
            run.lease.warn_once(line := users_line(), f"%s continues%s without step %r, {fault}", line, names[0])

    def fail(self, raised: list[str]) -> None:
        """Notes the steps that have failed the handler."""
        if not self._run.ending:
            self._fatal = self._run.fallbacks.without_handled({*self.failed, *raised})

    @property
    def must_forget(self) -> bool:
        """True if the handler has failed, until `forgettings` is called."""
        return self._fatal is not None

    def forgettings(self) -> list[Entry]:
        """Returns once, when all else is stored, the entries that make a retry or a replay run those steps again."""
        fatal, self._fatal = self._fatal, None
        if fatal is None:
            return []
        records, given_up = self._journal.records, self._journal.given_up
        unseen = {name for name in self._undelivered if name in records and records[name].failure}
        fallbacks = self._run.fallbacks
        fatal = fallbacks.without_compensated(fatal)
        unseen = fallbacks.without_compensated(fallbacks.without_handled(unseen))
        void = fatal | unseen | given_up.keys() | {name for name in records if name.startswith(FALLBACK)}
        acted = max((record.seq for name, record in records.items() if name not in void), default=0)
        acted = max(acted, fallbacks.last_uncalled_marker())
        # A step stays given up if a fallback has acted, so that the next run takes the same path.
        # A sibling that was called earlier is no fallback, even if it is stored later.
        unfollowed = {name for name, count in self._called_before.items() if count == len(self._run.named)}
        lifted = {
            name: one.seq
            for name, one in given_up.items()
            if name in fatal
            or name in unfollowed
            or fatal.intersection(self._causes.get(name, ()))
            or (one.error or one).seq > acted
        }
        # Forgetting a hidden result would drop its undo.
        hidden = {name for name in given_up if name in records and records[name].kind == "result"}
        names = (fatal | unseen) - hidden - (given_up.keys() - lifted.keys())
        lifts = [Entry({"kind": "forget", "of": seq}) for seq in lifted.values()]
        return [*lifts, *_forget_entries(names)]

    def resume_siblings(self, bug: StepBug) -> list[Entry]:
        """Returns the entries that let the steps go on which were cancelled only because of this bug."""
        failed = self._run.fallbacks.without_handled(set(bug.failed))
        return [
            Entry({"kind": "forget", "of": one.seq})
            for name, one in self._journal.given_up.items()
            if failed.intersection(self._causes.get(name, ()))
        ]

    def forget_bugs(self, bug: StepBug) -> list[Entry]:
        """Returns the entries that forget this run's bugs. Other failures stay, as does the timeout of a `receive`."""
        failed = self._run.fallbacks.without_handled({*bug.failed, *self._undelivered})
        return _forget_entries(filter(self._journal.has_bug, failed))

    def log_leftovers(self) -> None:
        """Names the effects and messages that a completed handler has not seen."""
        lease, records = self._run.lease, self._journal.records
        for name in self._journal.given_up.keys() | self._causes.keys():
            if name in records and records[name].has_undo:
                fault = (
                    "which took effect after the handler stopped waiting for it; "
                    "its undo will not run, so reverse it yourself"
                )
                lease.log.warning("%s is completing without step %r, %s", lease.id, name, fault)
        for topic, count in self._journal.untaken_counts().items():
            remedy = "call steps.close to receive them and reject later ones"
            lease.log.warning(
                "%s is completing with %d unread message(s) on the topic %r; %s", lease.id, count, topic, remedy
            )

    def log_other_path(self) -> None:
        """Notices a race that the journal cannot order, by a stored result that this run has not reached."""
        run = self._run
        if run.order.count:
            results = (name for name, record in self._journal.records.items() if record.kind == "result")
            passed = (name for name in results if name not in run.named and name not in self._journal.given_up)
            if name := next((name for name in passed if not name.startswith((EARLIER_WAIT, DEFAULTS, INNER))), None):
                remedy = (
                    "unless you removed that step, the runs take different paths; "
                    "race only steps, and cancel the losers"
                )
                run.lease.warn_once("", f"%s skipped the stored step %r; {remedy}", name)
