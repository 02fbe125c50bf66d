"""The state of one run: its journal, the entries that are not stored yet, and the needs of its branches."""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from .._values import Json, Misfit, decode, fitted
from .._worker.lease import Lease
from .._worker.outcome import GIVE_BACK, failed
from .._worker.threads import in_thread, users_line
from ..errors import REJECTED, StepFailed
from .branches import Branches, current_body
from .entries import CALM, Ending, Entry, Misuse, Need, error_entry
from .fallbacks import Fallbacks
from .journal import NAME_BYTES_MAX, Journal, Record
from .keys import KeySeed
from .order import Order
from .outcomes import Outcomes

if TYPE_CHECKING:
    from ..actors.activation import Activation

T = TypeVar("T")


@dataclass
class Settings:
    """The worker's settings for all its runs."""

    is_stopping: Callable[[], bool]
    grace: float
    reruns: bool = False
    skips_time: bool = False
    """Set by a test, whose clock skips a backoff only if the run parks."""
    on_misuse: Callable[[str], object] | None = None
    """Set by a test. Misuse then fails the execution instead of parking it."""


def _cancel_once(task: asyncio.Task[Any], _: object) -> None:
    if not task.cancelling():
        task.cancel()


class Run:
    def __init__(
        self, lease: Lease, journal: Journal, settings: Settings, step_defaults: Json, *, parks_on_bug: bool
    ) -> None:
        self.lease, self.journal, self.settings, self.step_defaults = lease, journal, settings, step_defaults
        self.parks_on_bug = parks_on_bug
        steps = lease.task.get("steps") or {}
        self.key_seed = KeySeed(steps, lease.payload) if steps.get("seed") else None
        self.is_stopping = settings.is_stopping
        self.queue: deque[Entry] = deque()
        self.final_errors: dict[str, Entry] = {}
        """They are queued once no body runs, so that they follow the results of their siblings."""
        self.unraised: set[str] = set()
        """The steps whose final error has not reached the handler yet. No body starts meanwhile."""
        self.taking: set[int] = set()
        """The messages that this run has chosen, until that is stored."""
        self.bodies: dict[object, asyncio.Task[Any] | None] = {}
        """The running bodies, with the tasks that await them."""
        self.late: set[Callable[[], None]] = set()
        """For each shielded body that nothing awaits any more, the function that cuts it off."""
        self.ending: Ending | None = None
        """Once it is set, no step returns or begins."""
        self.is_frozen = False
        """True during a write that may park. A body that began then would run without a lease."""
        self.is_over = False
        self.may_suspend = False
        self.has_journal, self.needs_journal = journal.is_begun, False
        self.loop, self.changed = asyncio.get_running_loop(), asyncio.Event()
        self.named: set[str] = set()
        self.messages: set[str] = set()
        """The names of its children in mailboxes."""
        self.has_checked_adoption = False
        self.activation: Activation | None = None
        self.branches = Branches(self.changed)
        self.order, self.outcomes, self.fallbacks = Order(self), Outcomes(self), Fallbacks(self)
        self._blocked: dict[str | None, dict[asyncio.Future[None], Need]] = {}
        self._counts: Counter[str] = Counter()

    def start(self, handler: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = self._handler = self.branches.start(handler)
        self.lease.hold = self.branches.hold
        self.lease.on_interrupt = self.close
        self.lease.awaits_room = lambda: (self.lease.has_lapsed or not self.is_over) and not self.is_stopping()
        if self.lease.reason:
            self.close()
        return task

    def end(self, ending: Ending) -> None:
        """Ends the run once its bodies have ended and its entries are stored. The first cause counts."""
        self.ending = self.ending or ending
        self.changed.set()

    def close(self) -> None:
        """Unwinds the handler and all its branches."""
        if not self.is_over:
            self.is_over = True
            self.end(GIVE_BACK)
            for task in filter(None, self.bodies.values()):
                self.lease.outlast(task)
                # The handler's end does not reach a task that it has merely created.
                self._handler.add_done_callback(partial(_cancel_once, task))
            self.bodies.clear()
            if self.lease.reason == "shutdown":  # The grace is over.
                for cut_off in list(self.late):
                    cut_off()
            self._handler.cancel()
            self.order.close()
            for watched in list(self._blocked):
                self.wake(watched)

    async def halt(self, ending: Ending) -> NoReturn:
        self.end(ending)
        while True:
            await self.until("", lambda: CALM)

    def misuse(self, name: str, reason: object) -> None:
        self.end(Misuse(f'step "{fitted(name, NAME_BYTES_MAX)}"{users_line()}: {reason}'))

    def forbid_in_method(self, reason: str, *, unless_held: bool = False) -> None:
        """Fails an actor's message for good. A park would block its key."""
        if self.activation and not (unless_held and self.activation.method.holds_key):
            self.end(failed(self.activation.misuse(reason)))

    def returns(self) -> None:
        """Notes that a step returns to a method, which may then change its state beside a running body."""
        if self.activation:
            self.activation.unmark()

    def claim(self, name: str) -> None:
        """Reserves a name for one call."""
        self._check_place(name)
        self.branches.moves += 1
        self.fallbacks.note_call(name)
        if self.activation:
            self.activation.keep_defaults(self)
            if self.bodies:
                self.activation.mark()
        if not 1 <= (size := len(name.encode(errors="replace"))) <= NAME_BYTES_MAX or fitted(name, size) != name:
            self.misuse(
                name,
                f"the name has {size} bytes; "
                f"a step name must be 1 to {NAME_BYTES_MAX} bytes of valid UTF-8 without NUL characters",
            )
        elif name in self.named:
            self.misuse(name, 'the name is used twice in one run; add an id, as in ("page", id)')
        self.named.add(name)

    def plain_result(self, name: str) -> Record | None:
        """Returns a body's stored result if the handler needs at most its turn to have it."""
        if self.ending or self.is_frozen or name in self.journal.given_up:
            return None
        record = self.journal.records.get(name)
        if not self.has_branches:
            self.outcomes.last_failure = ()
        return record if record and record.kind == "result" and record.of is None else None

    def _check_place(self, name: str) -> None:
        if self.is_over:
            raise asyncio.CancelledError
        if body := current_body.get():
            self.misuse(name, "a step cannot be called in the body of another step; move the call out of that body")
            self.end_body(body)  # That body never ends.

    def write(self, entry: Entry) -> None:
        self.outcomes.flush()
        self.queue.append(entry)
        self.changed.set()

    def refuse(self, name: str, reason: object) -> Entry:
        """Returns the final error of a step whose entry cannot be stored."""
        self.lease.log.warning("step %r of %s failed, because it cannot be stored: %s", name, self.lease.id, reason)
        return error_entry(name, str(reason), "step_refused")

    async def until(self, name: str, check: Callable[[], T | Need]) -> T:
        """Repeats `check` whenever its need may be met. It may also raise `StepFailed` or `Misuse`."""
        while True:
            self._check_place(name)
            self.branches.moves += 1
            try:
                outcome = CALM if self.ending or self.is_frozen else check()
            except Misuse as misuse:
                self.misuse(name, misuse)
                outcome = CALM
            except StepFailed as failure:
                for one in failure, *failure.others:
                    if (self.lease.mailbox or one.name in self.messages) and one.category.startswith(REJECTED):
                        one.category, one._is_rejection = one.category.removeprefix(REJECTED), True
                raise
            if not isinstance(outcome, Need):
                return outcome
            await self._block(outcome)

    async def calm(self) -> None:
        """Waits until no body runs."""
        await self.until("", lambda: CALM if self.bodies else None)

    async def decode(self, name: str, value: bytes | None, declared: Any, remedy: str) -> Any:
        """Reads a stored value. One that does not fit is misuse."""
        try:
            return decode(value, declared)
        except Misfit as error:
            self.misuse(name, f"the stored value does not match its type ({error}); {remedy}")
        return await self.halt(GIVE_BACK)

    async def _block(self, need: Need) -> None:
        woken: asyncio.Future[None] = self.loop.create_future()
        waiting = self._blocked.setdefault(need.watched, {})
        waiting[woken] = need
        self._counts[need.kind] += 1
        self.changed.set()
        try:
            await woken
        finally:
            if waiting.pop(woken, None):
                self._counts[need.kind] -= 1
                self.changed.set()

    def wake(self, watched: str | None) -> None:
        """Wakes the branches that watch a name, or those that watch none."""
        waiting = self._blocked.pop(watched, {})
        self.branches.moves += len(waiting)
        for woken, need in waiting.items():
            self._counts[need.kind] -= 1
            if not woken.done():
                woken.set_result(None)
        waiting.clear()

    def learn(self, entries: list[Json]) -> None:
        before = self.journal.length
        self.taking.difference_update(entry.get("of") for entry in entries)
        for name in self.journal.extend(entries):
            self.wake(name)
        if self.journal.length > before:
            self.wake(None)

    def end_body(self, body: object) -> None:
        self.bodies.pop(body, None)
        if not self.bodies:
            self.order.advance()
            self.wake(None)
            self.changed.set()

    async def in_thread(self, function: Callable[[], T], *, is_fresh: bool = False) -> T:
        self.branches.count(threads=1)
        try:
            return await in_thread(function, is_fresh=is_fresh)
        finally:
            self.branches.count(threads=-1)

    def waits(self, kinds: tuple[str, ...] = ("any", "all", "suspension")) -> Iterator[Need]:
        return (need for waiting in self._blocked.values() for need in waiting.values() if need.kind in kinds)

    @property
    def has_branches(self) -> bool:
        return len(self.branches.tasks) > 1

    @property
    def is_waiting(self) -> bool:
        """True if a branch needs something that this run cannot bring about."""
        return not self.ending and self._counts["any"] + self._counts["all"] + self._counts["suspension"] > 0

    @property
    def is_idle(self) -> bool:
        """True if the run can only wait."""
        is_working = (
            self.bodies or self.late or self.branches.threads > 0 or self.branches.holds or self._counts["write"]
        )
        is_blocked = self.is_waiting or (self._counts["given_up"] > 0 and not self.ending)
        return is_blocked and not is_working and self.order.is_empty
