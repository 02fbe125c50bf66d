"""Defines the types that all parts of the step runtime share.

An `Entry` is something that the run wants to append to the journal. A `Need` says why one of the handler's asyncio
tasks or threads is blocked. An `Ending` is the reason why a run ends. A *misuse* is a fault in the handler's code, for
which the execution parks until a deploy fixes it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from .._values import Encoded, Json, fitted
from .._worker.outcome import REASON_BYTES_MAX, Report
from ..errors import StepFailed
from .journal import Record

VALUE_BYTES_MAX = 8 << 20
FORGET_NAMES_MAX = 256
"""The most step names in one `forget` entry."""

SAVED_WAIT = "leasehold.wait/"
"""The prefix under which a wait's outcome is saved if the run has not reached that wait. The step's key follows."""

DEFAULTS = "leasehold.defaults"
"""Names the result that keeps the generated defaults of an actor's state, and begins the names of those of values."""

INNER = "leasehold.inner/"
"""Begins the names of the results that an agent stores from the body of a step."""

FAIL_ON_PURPOSE = "deploy a fix or cancel the execution, and raise Permanent to fail on purpose"
"""The advice that comes with each park for a bug."""

Source = tuple[str, str]
"""What can end a wait: `sleep`, `error` or `spawn` with the name of a step, or `message` with a topic."""


@dataclass(frozen=True, slots=True)
class Need:
    """The reason why a branch cannot go on.

    * `write`: one of the run's own entries must become durable.
    * `any`, `all`: one or all of its sources must end.
    * `suspension`: it wants to suspend the execution, and must be the only wait.
    * `calm`: it waits for the run itself, until bodies end or a write is answered. In an ending run, it waits for ever.
    * `given_up`: an earlier run cancelled this step, so the handler must cancel it again.
    """

    kind: Literal["write", "any", "all", "suspension", "calm", "given_up"]
    watched: str | None = None
    """The name whose change wakes the branch. Without one, every change does."""
    sources: Sequence[Source] = ()
    held_until: float = 0
    """The time, by the loop's clock, up to which a short backoff holds the park off."""

    @classmethod
    def one(cls, kind: str, name: str) -> Need:
        """Returns the need for a single source."""
        return cls("any", name, [(kind, name)])


CALM = Need("calm")


@dataclass(slots=True)
class Entry:
    """An entry that is not stored yet."""

    members: Json
    value: Encoded | None = None
    child_size: int = 0
    """The bytes of the payloads of its child or its undo, which count toward the size of a write."""
    needs_now: bool = False
    """True while the `delay_until` of its child is a duration, to which the write adds the server's time."""

    @property
    def size(self) -> int:
        return self.child_size + len(self.value.data if self.value else self.members.get("reason", ""))

    @property
    def is_final_error(self) -> bool:
        """True for an error after which the step is not retried. An error with `sleep_ms` starts a backoff."""
        return self.members["kind"] == "error" and "sleep_ms" not in self.members

    def json(self) -> Json:
        return self.members | self.value.member("value", "value_base64") if self.value else self.members


def error_entry(name: str | None, reason: str, category: str) -> Entry:
    members = {"kind": "error", "reason": fitted(reason, REASON_BYTES_MAX), "category": category}
    return Entry(members | {"name": name} if name else members)


def forget_entries(steps: Iterable[str]) -> list[Entry]:
    """Returns the entries that make these steps run again."""
    names = sorted(steps)
    pages = (names[at : at + FORGET_NAMES_MAX] for at in range(0, len(names), FORGET_NAMES_MAX))
    return [Entry({"kind": "forget", "names": page}) for page in pages]


def lift_entry(seq: int) -> Entry:
    """Returns the entry that lifts (cancels) the `gave_up` at `seq`, so that its step can return again."""
    return Entry({"kind": "forget", "of": seq})


class Misuse(BaseException):
    """A fault of the handler's code. The run records it and parks; it never reaches the handler."""


class StepBug(Misuse):
    """The bug of a step. `failed` has the failed steps that the handler has just seen."""

    def __init__(self, reason: str, failed: Sequence[str] = ()) -> None:
        super().__init__(f"a step needs a code fix; {FAIL_ON_PURPOSE}: {reason}")
        self.failed = frozenset(failed)


class Unstored(Misuse):
    """A body has run, and left no stored outcome. The park has no timer, because another run would repeat it."""

    _REMEDY = "deploy a fix, then run `leasehold promote ID --now` to repeat the step with the same key"

    @classmethod
    def result(cls, step: str, reason: object) -> Unstored:
        fault = f'step "{step}" has taken effect, but its result cannot be stored: {_shortened(reason)}'
        return cls(f"{fault}; {cls._REMEDY}; cancelling will not undo the step")

    @classmethod
    def child(cls, reason: object) -> Unstored:
        remedy = "deploy a fix, then run `leasehold promote ID --now` to repeat it"
        return cls(f"the handler has run, but its result cannot be stored; {remedy}: {_shortened(reason)}")

    @classmethod
    def bug(cls, step: str, reason: str) -> Unstored:
        fault = f'step "{step}" has a bug and allows no retry: {_shortened(reason)}'
        return cls(f"{fault}; {cls._REMEDY}, or cancel the execution")


def _shortened(reason: object) -> str:
    """Leaves room for the step's name and the remedy in a stored error."""
    return fitted(str(reason), REASON_BYTES_MAX - 512)


@dataclass(frozen=True)
class Restart:
    """Ends the run for `steps.restart`. `carried` is the value for the next run."""

    carried: Encoded


class Rerun:
    """Runs the handler anew under the same lease."""


class Parked:
    """The run has given its lease back by a park or a suspension."""


Ending = Report | Misuse | Restart | Rerun | Parked


class Halt(BaseException):
    """Ends the run from within a try, and stores no error."""

    def __init__(self, ending: Ending) -> None:
        self.ending = ending


def other_kind(name: str, record: Record) -> StepFailed | Misuse:
    """Returns the error for a step that finds a record which is not its own kind of outcome.

    A stored final error is raised for any kind of step. Anything else means that the code has changed under the name.
    """
    if record.kind == "failed" and record.failure:
        failure = StepFailed(name, *record.failure)
        failure._tries = record.errors
        return failure
    kinds = {"result": "the result of another kind of step", "backoff": "a failed try"}
    found = kinds.get(record.kind, f"a {record.kind}")
    return Misuse(f"the journal already has {found} under the name {name!r}; give the changed step a new name")
