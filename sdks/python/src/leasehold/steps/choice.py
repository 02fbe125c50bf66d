"""Waits for a time, for a child, or for the first of several branches."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from .._values import Json, Misfit, When, decode, encode, instant, wait_ms
from ..errors import StepFailed
from .journal import Journal
from .run import NAME_BYTES_MAX, Entry, Misuse, Need, Run, Source, other_kind


class Won(NamedTuple):
    """The branch that `Steps.first` has chosen, with its message or its child's result. A timer has `None`."""

    name: str
    value: Any


@dataclass(frozen=True)
class Branch:
    """A branch of `Steps.first`."""

    kind: str
    name: str = ""
    """The topic, or the step of the child."""
    returns: Any = Any
    when: When = 0


def timer(when: When) -> Branch:
    return Branch("sleep", when=when)


def new_sleeps(journal: Journal, timers: Mapping[str, Branch]) -> list[Entry]:
    """Returns the entries of the timers that are not stored yet. Only their times are checked."""
    new = {name: branch.when for name, branch in timers.items() if name not in journal.records}
    return [Entry({"kind": "sleep", "name": name, **_time(when)}) for name, when in new.items()]


def _time(when: When) -> Json:
    return {"wake_at": instant(when, "sleep")} if isinstance(when, datetime) else {"sleep_ms": wait_ms(when, "sleep")}


def slept(journal: Journal, name: str) -> Need | None:
    record = journal.records.get(name)
    if record and record.kind != "sleep":
        raise other_kind(name, record)
    return None if record and record.ended_by else Need.one("sleep", name)


def has_timed_out(journal: Journal, name: str) -> bool:
    """Returns true if the `receive` of this name is stored with its timeout."""
    record = journal.records.get(name)
    return bool(record and record.value == b'"timeout"' and journal.ended_by(f"{name}/timeout"))


def child_result(journal: Journal, name: str) -> bytes | Need | None:
    record = journal.records.get(name)
    if record and record.kind != "child":
        raise other_kind(name, record)
    if record and record.failure:
        raise StepFailed(name, *record.failure)
    return record.value if record and record.ended_by else Need.one("spawn", name)


class Choice:
    """One call of `first`. A timer sleeps under the name of the choice, a slash and its label."""

    def __init__(self, run: Run, name: str, branches: Mapping[str, Branch]) -> None:
        self._run, self._name, self._branches = run, name, branches
        self._timers = {f"{name}/{label}": branch for label, branch in branches.items() if branch.kind == "sleep"}
        self._sources: dict[str, Source] = {
            label: (branch.kind, f"{name}/{label}" if branch.kind == "sleep" else branch.name)
            for label, branch in branches.items()
        }
        self._is_chosen = False
        self._sleeps = [] if name in run.journal.records else new_sleeps(run.journal, self._timers)
        for timer in self._timers:
            run.claim(timer)
        if not branches or not all(isinstance(label, str) for label in branches):
            run.misuse(name, "give it at least one branch, and each branch a text as its name")
        elif not all(1 <= len(topic.encode()) <= NAME_BYTES_MAX for _, topic in self._sources.values()):
            run.misuse(name, f"a topic has 1 to {NAME_BYTES_MAX} bytes")

    async def make(self) -> Won:
        label, value = await self._run.until(self._name, self._check)
        returns = self._branches[label].returns
        return Won(label, await self._run.decode(self._name, value, returns, "keep its type readable"))

    def _check(self) -> tuple[str, bytes | None] | Need:
        run, name = self._run, self._name
        if record := run.journal.records.get(name):
            if record.kind != "result":
                raise other_kind(name, record)
            try:
                return self._stored(record.value, record.of)
            except StepFailed as failed:
                failed._choice = [*self._timers, name]
                raise
        self._is_chosen = self._is_chosen or self._choose()
        if self._is_chosen:
            return Need("write", name)
        while self._sleeps:
            run.write(self._sleeps.pop(0))
        return Need("any", None, list(self._sources.values()))

    def _choose(self) -> bool:
        """Queues the branch whose deciding entry is the earliest. In a tie the earliest timer wins."""
        run, ended = self._run, list[tuple[int, float, int, str]]()
        for place, (label, (kind, name)) in enumerate(self._sources.items()):
            record = None if kind == "message" else run.journal.records.get(name)
            seq = run.journal.oldest_message(name, run.taking) if kind == "message" else record and record.ended_by
            if seq:
                ended.append(
                    (seq, record.wake_at or 0 if record and record.kind == "sleep" else math.inf, place, label)
                )
        if not ended:
            return False
        seq, _, _, label = min(ended)
        entry = Entry({"kind": "result", "name": self._name}, encode(label))
        if self._branches[label].kind == "message":
            entry.members["of"] = seq
            run.taking.add(seq)
            try:
                decode(run.journal.messages[seq][1], self._branches[label].returns)
            except Misfit as error:
                # A sender's mistake fails this step alone, and the next message can be taken.
                entry.value = encode({"unreadable": f"the message does not fit: {error}"})
        run.write(entry)
        return True

    def _stored(self, choice: bytes | None, of: int | None) -> tuple[str, bytes | None] | Need:
        journal, label = self._run.journal, None
        with suppress(ValueError):
            label = json.loads(choice or b"")
        match label, self._sources.get(label) if isinstance(label, str) else None:
            case {"unreadable": str(reason)}, _ if of is not None:
                raise StepFailed(self._name, reason, "message_decode")
            case str(won), ("message", _) if of is not None:
                return won, journal.messages.get(of, ("", None))[1]
            case str(won), ("spawn", name) if of is None:
                value = child_result(journal, name)
                return value if isinstance(value, Need) else (won, value)
            case str(won), ("sleep", name) if of is None and journal.ended_by(name):
                return slept(journal, name) or (won, None)
        raise Misuse("the stored choice is none of its branches; give the changed step a new name")
