"""Waits for a time, for a child, or for the first of several messages, timers and children.

`steps.first` and `steps.receive` make a *choice*, and store the label of the winner as their result, so that every
later run takes the same path. The winner is the branch whose deciding entry comes first in the journal. A `Branch` here
is one alternative of a choice, and not an asyncio task.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from .._values import Json, Misfit, When, decode, encode, instant, wait_ms
from ..errors import StepFailed
from .entries import Entry, Misuse, Need, Source, other_kind
from .journal import NAME_BYTES_MAX, Journal, Place
from .state import RunState

_LOOKS_LIKE_TIMEOUT = (
    "a message without a value would look the same as the timeout; "
    "pass receive a default for the timeout, or default=None to treat both alike"
)


class Won(NamedTuple):
    """The `name` of the branch that `Steps.first` has chosen. `value` is its message or result; a timer has `None`."""

    name: str
    value: Any


@dataclass(frozen=True)
class Branch:
    """A branch of `Steps.first`. Get one from `Steps.message` or `Steps.timer`."""

    kind: str
    """`message`, `sleep`, or `spawn` for a child."""
    name: str = ""
    """The topic, or the step of the child."""
    returns: Any = Any
    """The type of the message, or of the child's result."""
    time: Json | None = None
    """The time as it is stored. Without it, `when` is read once the timer is new."""
    when: When = 0
    """The duration or the end of a timer."""
    needs_value: bool = False
    """True if the handler could not tell a message without a value from a timeout."""


def timer(when: When) -> Branch:
    return Branch("sleep", when=when)


def new_sleeps(journal: Journal, timers: Mapping[str, Branch]) -> list[Entry]:
    """Returns the entries of the timers that are not stored yet. Only their times are checked."""
    new = {name: branch.time or _time(branch.when) for name, branch in timers.items() if name not in journal.records}
    return [Entry({"kind": "sleep", "name": name, **time}) for name, time in new.items()]


def _time(when: When) -> Json:
    return {"wake_at": instant(when, "sleep")} if isinstance(when, datetime) else {"sleep_ms": wait_ms(when, "sleep")}


def slept(journal: Journal, name: str) -> Need | None:
    """Returns `None` once the sleep of this name has ended, and otherwise what it needs."""
    record = journal.records.get(name)
    if record and record.kind != "sleep":
        raise other_kind(name, record)
    return None if record and record.ended_by else Need.one("sleep", name)


def has_timed_out(journal: Journal, name: str) -> bool:
    """Returns true if the `receive` of this name is stored with its timeout."""
    record = journal.records.get(name)
    return bool(record and record.value == b'"timeout"' and journal.ended_by(f"{name}/timeout"))


def child_result(journal: Journal, name: str) -> bytes | Need | None:
    """Returns a child's result, or what is needed until it has ended. Raises `StepFailed` if it did not succeed."""
    record = journal.records.get(name)
    if record and record.kind != "child":
        raise other_kind(name, record)
    if record and record.failure:
        raise StepFailed(name, *record.failure)
    return record.value if record and record.ended_by else Need.one("spawn", name)


class Choice:
    """One call of `first`. A timer sleeps under the name of the choice, a slash and its label."""

    def __init__(self, run: RunState, name: str, branches: Mapping[str, Branch]) -> None:
        self._run = run
        self._name = name
        self._branches = branches
        self._timers = {f"{name}/{label}": branch for label, branch in branches.items() if branch.kind == "sleep"}
        self._sources: dict[str, Source] = {
            label: (branch.kind, f"{name}/{label}" if branch.kind == "sleep" else branch.name)
            for label, branch in branches.items()
        }
        """What each branch waits for, by label."""
        self._decider = name
        """The step that has decided the choice. The choice takes its turn at that step's place."""
        self._sleeps = [] if name in run.journal.records else new_sleeps(run.journal, self._timers)
        """The entries of the timers that are not queued yet. They are written only if no branch has ended already."""

        for timer in self._timers:
            run.claim(timer)
        if branches and name in run.journal.records:
            return

        if any(branch.kind == "message" for branch in branches.values()):
            run.actor.check_holds_key()
        if not branches or not all(isinstance(label, str) for label in branches):
            run.misuse(name, "steps.first needs at least one branch, and branch names must be strings")
        elif not all(1 <= len(topic.encode()) <= NAME_BYTES_MAX for _, topic in self._sources.values()):
            run.misuse(name, f"a topic must be 1 to {NAME_BYTES_MAX} bytes long")

    async def make(self) -> Won:
        """Returns the winner with its decoded value."""
        label, value = await self._run.outcomes.deliver(
            self._name, self._made, lambda: self._run.journal.place(self._decider)
        )
        returns = self._branches[label].returns
        return Won(
            label, await self._run.decode(self._name, value, returns, "keep the type compatible with stored messages")
        )

    async def _made(self) -> tuple[str, bytes | None]:
        """Chooses only in its turn, so that the loser of a race takes no message."""
        run = self._run
        name = self._name
        while name not in run.journal.records:
            await run.until(name, self._await_branch)
            await run.outcomes.turn(name, lambda: ended[0] if (ended := self._earliest()) else (0, 0))
            if ended := self._earliest():
                self._choose(ended[2], int(ended[0][0]))
                await run.outcomes.keep_turn(name)
        return await run.until(name, self._check)

    def _check(self) -> tuple[str, bytes | None] | Need:
        """Returns the stored winner and its value, or waits until the choice is stored."""
        if not (record := self._run.journal.records.get(self._name)):
            return Need("write", self._name)
        if record.kind != "result":
            raise other_kind(self._name, record)
        try:
            return self._stored(record.value, record.of)
        except StepFailed as failed:
            failed._choice = [*self._timers, self._name]
            raise

    def _await_branch(self) -> Need | None:
        """Returns `None` once a branch has ended. Otherwise it starts the timers, and returns what it waits for."""
        if need := self._run.abandoned.unstored():  # A step that was given up may free a message.
            return need
        if self._earliest():
            return None
        while self._sleeps:
            self._run.write(self._sleeps.pop(0))
        return Need("any", None, list(self._sources.values()))

    def _earliest(self) -> tuple[Place, int, str] | None:
        """Returns the branch whose deciding entry is the earliest. In a tie the earliest timer wins."""
        journal = self._run.journal
        ended = list[tuple[Place, int, str]]()
        for index, (label, (kind, name)) in enumerate(self._sources.items()):
            if kind == "message" and (seq := journal.oldest_message(name, self._run.choices)):
                ended.append(((seq, math.inf), index, label))
            elif kind != "message" and journal.ended_by(name):
                ended.append((journal.place(name), index, label))
        return min(ended, default=None)

    def _choose(self, label: str, seq: int) -> None:
        """Queues the choice. For a message, the entry's `of` is the message's position, which marks it as taken."""
        run = self._run
        entry = Entry({"kind": "result", "name": self._name}, encode(label))
        if (branch := self._branches[label]).kind == "message":
            entry.members["of"] = seq
            run.choices.add(seq)
            try:
                if decode(run.journal.messages[seq][1], branch.returns) is None and branch.needs_value:
                    run.misuse(self._name, _LOOKS_LIKE_TIMEOUT)
                    return
            except Misfit as error:
                # A sender's mistake fails this step alone, and the next message can be taken.
                entry.value = encode({"unreadable": f"the message does not match its type: {error}"})
        run.write(entry)

    def _stored(self, choice: bytes | None, of: int | None) -> tuple[str, bytes | None] | Need:
        """Reads a stored choice. Raises `Misuse` if it does not fit the branches of the current code."""
        journal = self._run.journal
        label = None
        with suppress(ValueError):
            label = decode(choice)
        match label, self._sources.get(label) if isinstance(label, str) else None:
            case {"unreadable": str(reason)}, _ if of is not None:
                raise StepFailed(self._name, reason, "message_decode")
            case str(won), ("message", _) if of is not None:
                return won, journal.messages.get(of, ("", None))[1]
            case str(won), ("spawn", name) if of is None:
                self._decider = name
                value = child_result(journal, name)
                return value if isinstance(value, Need) else (won, value)
            case str(won), ("sleep", name) if of is None and journal.ended_by(name):
                self._decider = name
                return slept(journal, name) or (won, None)
        raise Misuse(
            "the branch that this step chose in an earlier run no longer matches any of its branches; "
            "if you changed the branches, give the step a new name"
        )
