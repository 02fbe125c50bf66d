"""Holds the state of one run of a workflow's handler, which all its steps and the driver share.

`RunState` consists mostly of parts that own their fields. Its methods are the rules that involve several parts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from typing import Any, NoReturn, TypeVar

from .._values import Json, Misfit, fitted
from .._worker.lease import Lease
from .._worker.outcome import GIVE_BACK
from .._worker.threads import in_thread, users_line
from ..errors import StepFailed
from .abandoned import Abandoned
from .actor_run import ActorRun
from .branches import Branches, current_body
from .defaults import Defaults
from .entries import CALM, Ending, Entry, Misuse, Need, Unstored, error_entry
from .failures import Failures
from .fallbacks import Fallbacks
from .journal import NAME_BYTES_MAX, Journal, Record
from .keys import KeySeed
from .order import Order
from .outcomes import Outcomes
from .waiters import Waiters
from .writes import Writes

T = TypeVar("T")


@dataclass
class Settings:
    """The worker's settings for all its runs."""

    is_stopping: Callable[[], bool]
    grace: float
    reruns: bool = False
    """Set by the test kit, to run the handler again after each step."""
    skips_time: bool = False
    """Set by a test, whose clock skips a backoff only if the run parks."""
    on_misuse: Callable[[str], object] | None = None
    """Set by a test. Misuse then fails the execution instead of parking it."""


def _cancel_once(task: asyncio.Task[Any], _: object) -> None:
    if not task.cancelling():
        task.cancel()


class RunState:
    """Everything that belongs to one run of a handler with steps."""

    def __init__(
        self, lease: Lease, journal: Journal, settings: Settings, step_defaults: Json, *, parks_on_bug: bool
    ) -> None:
        self.lease = lease
        self.journal = journal
        self.settings = settings
        self.step_defaults = step_defaults
        self.parks_on_bug = parks_on_bug
        steps = lease.task.get("steps") or {}
        self.key_seed = KeySeed(steps, lease.payload) if steps.get("seed") else None
        self.is_stopping = settings.is_stopping
        self.loop = asyncio.get_running_loop()
        self.changed = asyncio.Event()
        """Wakes the driver."""

        self.ending: Ending | None = None
        """Once it is set, no step returns or begins."""
        self.is_frozen = False
        """True during a write that may park. A body that began then would run without a lease."""
        self.is_over = False
        """True once the handler is being cancelled. Each step then raises `CancelledError`."""

        self.names: set[str] = set()
        """The step names that this run has used. A second step with one of them would get the first one's outcome."""
        self.choices: set[int] = set()
        """The `seq` of each message that a step has chosen, until that is stored. No other step may take it."""
        self.bodies: dict[object, asyncio.Task[Any] | None] = {}
        """The running bodies, with the tasks that await them. Parking or ending now would lose their outcomes."""
        self.late_bodies: dict[object, Callable[[], None]] = {}
        """The bodies that may still finish although the handler no longer awaits them, with what cuts each off."""

        self.branches = Branches(self.changed)
        self.writes = Writes(lease, self.changed, has_journal=journal.is_begun)
        self.waiters = Waiters(self.branches, self.changed)
        self.order = Order(self)
        self.outcomes = Outcomes(self)
        self.failures = Failures()
        self.fallbacks = Fallbacks(self)
        self.abandoned = Abandoned(self)
        self.actor = ActorRun(self)
        self.defaults = Defaults(self)

    def start(self, handler: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts the handler in a new asyncio task, and connects the lease's callbacks to this run."""
        task = self._handler = self.branches.start(handler)
        self.lease.hold = self.branches.hold
        self.lease.on_interrupt = self.close
        self.lease.awaits_room = lambda: (self.lease.has_lapsed or not self.is_over) and not self.is_stopping()
        if self.lease.reason:
            self.close()
        return task

    def end(self, ending: Ending) -> None:
        """Ends the run once its bodies have ended and its entries are stored.

        The first cause counts, except that an unstored result replaces the handler's outcome, which ignores the effect.
        """
        replaces = isinstance(ending, Unstored) and not self.is_over and self.ending is not GIVE_BACK
        self.ending = ending if replaces else self.ending or ending
        self.changed.set()

    def close(self) -> None:
        """Unwinds the handler and all its branches."""
        if self.is_over:
            return
        self.is_over = True
        self.end(GIVE_BACK)

        for task in filter(None, self.bodies.values()):
            self.lease.outlast(task)
            # Cancelling the handler does not reach a task that it has created but does not await.
            self._handler.add_done_callback(partial(_cancel_once, task))
        self.bodies.clear()
        if self.lease.reason == "shutdown":  # The grace period is over.
            for cut_off in list(self.late_bodies.values()):
                cut_off()

        self._handler.cancel()
        self.order.close()
        self.waiters.wake_all()

    def note_handler_failed(self, raised: list[str]) -> None:
        """Notes that the handler has failed with the errors of the `raised` steps, so that `forget` runs them again."""
        if not self.ending:
            self.failures.note_handler_failed(self.fallbacks.without_handled({*self.failures.seen, *raised}))

    async def halt(self, ending: Ending) -> NoReturn:
        """Ends the run, and waits until the handler is cancelled."""
        self.end(ending)
        while True:
            await self.until("", lambda: CALM)

    def misuse(self, name: str, reason: object) -> None:
        """Ends the run for a fault in the use of the step `name`. The execution then parks."""
        self.end(Misuse(f'step "{fitted(name, NAME_BYTES_MAX)}"{users_line()}: {reason}'))

    def claim(self, name: str) -> None:
        """Reserves a step's name for one call, and checks the name. This has nothing to do with claiming a task."""
        self._check_caller(name)
        self.branches.moves += 1
        self.fallbacks.note_call(name, self.failures.seen)
        self.failures.note_handled()
        self.actor.note_step_called()
        self.defaults.queue()

        if not 1 <= (size := len(name.encode(errors="replace"))) <= NAME_BYTES_MAX or fitted(name, size) != name:
            self.misuse(
                name,
                f"the name has {size} bytes; "
                f"a step name must be 1 to {NAME_BYTES_MAX} bytes of valid UTF-8 without NUL characters",
            )
        elif name in self.names:
            self.misuse(name, 'the name is used twice in one run; add an id, as in ("page", id)')
        self.names.add(name)

    def stored_result(self, name: str) -> Record | None:
        """Returns a body's stored result if it can be returned as it is. This is the fast path of later runs."""
        if self.ending or self.is_frozen or name in self.journal.given_up:
            return None
        record = self.journal.records.get(name)
        if not self.has_branches:
            self.failures.note_success()
        return record if record and record.kind == "result" and record.of is None else None

    def _check_caller(self, name: str) -> None:
        """Refuses a call after the end of the run, or from the body of another step."""
        if self.is_over:
            raise asyncio.CancelledError
        if body := current_body.get():
            self.misuse(name, "a step cannot be called in the body of another step; move the call out of that body")
            self.end_body(body)  # That body never ends.

    def write(self, entry: Entry) -> None:
        """Queues an entry. It follows the `gave_up` of each step that the handler has abandoned so far."""
        self.abandoned.record()
        self.writes.extend([entry])

    def refuse(self, name: str, reason: object) -> Entry:
        """Returns the final error of a step whose entry cannot be stored."""
        self.lease.log.warning("step %r of %s failed, because it cannot be stored: %s", name, self.lease.id, reason)
        return error_entry(name, str(reason), "step_refused")

    async def until(self, name: str, check: Callable[[], T | Need]) -> T:
        """Calls `check` until it returns something other than a `Need`, and blocks on each need in between.

        `check` may raise `StepFailed` or `Misuse`. It is not called while the run is ending or may be parking.
        """
        while True:
            self._check_caller(name)
            self.branches.moves += 1
            try:
                outcome = CALM if self.ending or self.is_frozen else check()
            except Misuse as misuse:
                self.misuse(name, misuse)
                outcome = CALM
            except StepFailed as failure:
                self.actor.read_rejections(failure)
                raise
            if not isinstance(outcome, Need):
                return outcome
            await self.waiters.block(outcome)

    async def calm(self) -> None:
        """Waits until no body runs."""
        await self.until("", lambda: CALM if self.bodies else None)

    async def decode(self, name: str, value: bytes | None, declared: Any, remedy: str, index: int = 0) -> Any:
        """Reads a stored value. One that does not fit is misuse."""
        try:
            return self.defaults.read(value, declared, name, index)
        except Misuse as misuse:
            self.misuse(name, misuse)
        except Misfit as error:
            self.misuse(name, f"the stored value does not match its type ({error}); {remedy}")
        return await self.halt(GIVE_BACK)

    def learn(self, entries: list[Json]) -> None:
        """Adds entries to the journal, and wakes the branches that they concern."""
        before = self.journal.length
        self.choices.difference_update(entry.get("of") for entry in entries)
        for name in self.journal.extend(entries):
            self.waiters.wake(name)
        if self.journal.length > before:
            self.waiters.wake(None)

    def end_body(self, body: object) -> None:
        """Notes that a body has ended. After the last one, failures may be raised and the run may park or end."""
        self.bodies.pop(body, None)
        if not self.bodies:
            self.order.advance()
            self.waiters.wake(None)
            self.changed.set()

    async def in_thread(self, function: Callable[[], T], *, is_fresh: bool = False) -> T:
        """Runs the handler's code in a thread, and counts that thread so that the run does not park meanwhile."""
        self.branches.count(threads=1)
        try:
            return await in_thread(function, is_fresh=is_fresh)
        finally:
            self.branches.count(threads=-1)

    @property
    def has_branches(self) -> bool:
        return len(self.branches.tasks) > 1

    @property
    def is_waiting(self) -> bool:
        """True if a branch needs something that this run cannot bring about."""
        return not self.ending and self.waiters.has_waits

    @property
    def is_idle(self) -> bool:
        """True if the run can only wait."""
        is_blocked = not self.ending and (self.waiters.has_waits or self.waiters.has_given_up)
        has_bodies = self.bodies or self.late_bodies
        is_working = has_bodies or self.waiters.has_writers or self.branches.threads > 0 or self.branches.holds
        return is_blocked and not is_working and self.order.is_empty
