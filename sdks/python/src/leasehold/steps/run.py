"""The state of one run: its journal, the entries that are not stored yet, and the needs of its branches."""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, Literal, NoReturn, TypeVar

from .._values import Encoded, Json, Misfit, decode, fitted
from .._worker.lease import Lease
from .._worker.outcome import GIVE_BACK, REASON_BYTES_MAX, Report
from .._worker.threads import in_thread, users_line
from ..errors import StepFailed
from .journal import Journal, Record

T = TypeVar("T")

NAME_BYTES_MAX = 256
VALUE_BYTES_MAX = 8 << 20
FORGET_NAMES_MAX = 256

Source = tuple[str, str]
"""What can end a wait: `sleep`, `error` or `spawn` with the name of a step, or `message` with a topic."""

current_body: ContextVar[object | None] = ContextVar("current_body", default=None)


@dataclass(frozen=True, slots=True)
class Need:
    """The reason why a branch cannot go on.

    `write`: its own entry must become durable. `any`, `all`: its sources must end.
    `suspension`: it must be the only wait. `calm`: bodies must end, or the run is ending.
    """

    kind: Literal["write", "any", "all", "suspension", "calm"]
    watched: str | None = None
    """The name whose change wakes the branch. Without one, every change does."""
    sources: Sequence[Source] = ()

    @classmethod
    def one(cls, kind: str, name: str) -> Need:
        return cls("any", name, [(kind, name)])


CALM = Need("calm")


@dataclass(slots=True)
class Entry:
    """An entry that is not stored yet."""

    members: Json
    value: Encoded | None = None
    child_size: int = 0

    @property
    def size(self) -> int:
        return self.child_size + len(self.value.data if self.value else self.members.get("reason", ""))

    def json(self) -> Json:
        return self.members | self.value.member("value", "value_base64") if self.value else self.members


def error_entry(name: str | None, reason: str, category: str) -> Entry:
    members = {"kind": "error", "reason": fitted(reason, REASON_BYTES_MAX), "category": category}
    return Entry(members | {"name": name} if name else members)


class Misuse(BaseException):
    """A fault of the handler's code. The run records it and parks; it never reaches the handler."""


@dataclass(frozen=True)
class Restart:
    carried: Encoded


class Rerun:
    """Runs the handler anew under the same lease, for a test."""


class Parked:
    """The run has given its lease back by a park or a suspension."""


Ending = Report | Misuse | Restart | Rerun | Parked


def other_kind(name: str, record: Record) -> StepFailed | Misuse:
    """Answers a call that finds an entry of another kind. A final error fits every call."""
    if record.kind == "failed" and record.failure:
        return StepFailed(name, *record.failure)
    kinds = {"result": "the result of another kind of step", "backoff": "a failed try"}
    found = kinds.get(record.kind, f"a {record.kind}")
    return Misuse(f"the journal has {found} under {name!r}; give the changed step a new name")


class Run:
    def __init__(self, lease: Lease, journal: Journal, is_stopping: Callable[[], bool], *, reruns: bool) -> None:
        self.lease, self.journal, self.is_stopping, self.reruns = lease, journal, is_stopping, reruns
        self.queue: deque[Entry] = deque()
        self.taking: set[int] = set()
        """The messages that this run has chosen."""
        self.bodies: set[object] = set()
        self.threads = 0
        """The threads that run the handler's code, and may still call a step."""
        self.calls = 0
        self.ending: Ending | None = None
        """Once it is set, no step returns or begins."""
        self.is_frozen = False
        """True during a write that may park. A body that began then would run without a lease."""
        self.is_over = False
        self.may_suspend = False
        self.loop, self.changed = asyncio.get_running_loop(), asyncio.Event()
        self._named: set[str] = set()
        self._failed: list[str] = []
        """The failed steps that the handler has seen since it last called a step."""
        self._blocked: dict[str | None, dict[asyncio.Future[None], Need]] = {}
        self._counts: Counter[str] = Counter()

    def start(self, handler: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = self._handler = asyncio.create_task(handler)
        self.lease.on_interrupt = self.close
        self.lease.awaits_room = lambda: not (self.is_over or self.is_stopping())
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
            self.bodies.clear()
            self.end(GIVE_BACK)
            self._handler.cancel()
            for watched in list(self._blocked):
                self.wake(watched)

    async def halt(self, ending: Ending) -> NoReturn:
        self.end(ending)
        while True:
            await self.until("", lambda: CALM)

    def misuse(self, name: str, reason: object) -> None:
        self.end(Misuse(f'step "{fitted(name, NAME_BYTES_MAX)}"{users_line()}: {reason}'))

    def claim(self, name: str) -> None:
        """Reserves a name for one call."""
        self._check_place(name)
        self.calls += 1
        self._failed.clear()
        if not 1 <= (size := len(name.encode(errors="replace"))) <= NAME_BYTES_MAX or fitted(name, size) != name:
            self.misuse(name, f"the name has {size} bytes; use 1 to {NAME_BYTES_MAX}, of UTF-8 without NUL")
        elif name in self._named:
            self.misuse(name, 'the name is used twice in one run; add an id, as in ("page", id)')
        self._named.add(name)

    def _check_place(self, name: str) -> None:
        if self.is_over:
            raise asyncio.CancelledError
        if body := current_body.get():
            self.misuse(name, "it is called in the body of another step; move it out of that body")
            self.end_body(body)  # That body never ends.

    def write(self, entry: Entry) -> None:
        self.queue.append(entry)
        self.changed.set()

    def refuse(self, name: str, reason: object) -> Entry:
        """Returns the final error of a step whose entry cannot be stored."""
        self.lease.log.warning("step %r of %s cannot be stored, and fails: %s", name, self.lease.id, reason)
        return error_entry(name, str(reason), "step_refused")

    def forget_failed(self, raised: list[str]) -> None:
        """Queues the entries that make a replay run the steps again that have failed the handler."""
        names = [] if self.ending else sorted({*self._failed, *raised})
        for at in range(0, len(names), FORGET_NAMES_MAX):
            self.write(Entry({"kind": "forget", "names": names[at : at + FORGET_NAMES_MAX]}))

    async def until(self, name: str, check: Callable[[], T | Need]) -> T:
        """Repeats `check` whenever its need may be met. It may also raise `StepFailed` or `Misuse`."""
        while True:
            self._check_place(name)
            self.calls += 1
            try:
                outcome = CALM if self.ending or self.is_frozen else check()
            except StepFailed as failed:
                if not self.bodies:
                    self._failed += failed._names()
                    raise
                outcome = CALM  # Raising it now could cut a sibling short.
            except Misuse as misuse:
                self.misuse(name, misuse)
                outcome = CALM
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
            self.misuse(name, f"the stored value does not fit ({error}); {remedy}")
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
        for woken, need in waiting.items():
            self._counts[need.kind] -= 1
            if not woken.done():
                woken.set_result(None)
        waiting.clear()

    def learn(self, entries: list[Json]) -> None:
        before = self.journal.length
        for name in self.journal.extend(entries):
            self.wake(name)
        if self.journal.length > before:
            self.wake(None)

    def end_body(self, body: object) -> None:
        self.bodies.discard(body)
        if not self.bodies:
            self.wake(None)
            self.changed.set()

    def count_threads(self, more: int) -> None:
        self.threads += more
        self.changed.set()

    async def in_thread(self, function: Callable[[], T], *, is_fresh: bool = False) -> T:
        self.count_threads(1)
        try:
            return await in_thread(function, is_fresh=is_fresh)
        finally:
            self.count_threads(-1)

    def waits(self) -> Iterator[Need]:
        return (need for waiting in self._blocked.values() for need in waiting.values() if need.kind != "calm")

    @property
    def is_waiting(self) -> bool:
        """True if a branch needs something that this run cannot bring about."""
        return not self.ending and self._counts["any"] + self._counts["all"] + self._counts["suspension"] > 0

    @property
    def is_idle(self) -> bool:
        """True if the run can only wait."""
        return not (self.bodies or self.threads > 0 or self._counts["write"]) and self.is_waiting
