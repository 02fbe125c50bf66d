"""Folds the entries of a journal into the outcome of each name. It reads no clock and calls nothing.

The server stores a journal as a list of entries, each with a position (`seq`) and the server's time. Replaying them
here gives one `Record` for each step name, which is all that a run needs to skip finished steps. The entries are:

* `result`, `error`, `sleep`, `spawn` and `close`: written by steps. An `error` with `wake_at` starts a backoff, and one
  without a name records a park for a fault in the code.
* `message` and `ended`: added by the server for a sent message and for a finished child.
* `gave_up`: the handler stopped awaiting a step.
* `forget`: makes steps run again, lifts a `gave_up`, or with a `floor` restarts the workflow.
* `spawn` with `undoes`: a step's undo has started. `kept` restores the step's result after that.
"""

from __future__ import annotations

import base64
import heapq
import math
from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

from .._values import Json

NAME_BYTES_MAX = 256

ENTRY_BYTES = 400
"""The memory of an entry beside its value, roughly."""

VOID_MAX = 1000
"""The most forgotten steps whose streamed output is withdrawn at once.

Each takes a frame in the stream, and more of those would push text out of it.
"""

TIMED_OUT = "step_timeout"

BUG_PREFIX = "[programming error] "
"""Begins the stored reason of a step's final error if that may park the execution. Handlers do not see it."""

Place = tuple[float, float]
"""The place of an outcome: the `seq` that has decided it, and a time that puts the earliest sleep first in a tie."""


@dataclass(slots=True)
class Record:
    """The state of one name."""

    kind: Literal["result", "failed", "backoff", "sleep", "child", "close"]
    seq: int
    errors: int
    """The number of the step's failed tries."""
    ended_by: int | None = None
    """The `seq` that has decided it."""
    value: bytes | None = None
    failure: tuple[str, str] | None = None
    """The reason and the category."""
    of: int | None = None
    """The `seq` of the message that this step has taken."""
    wake_at: int | None = None
    child_id: str | None = None
    has_undo: bool = False
    topic: str | None = None
    is_bug: bool = False
    """True for a failure that only new code can fix, and for which the execution may park."""
    reverses: Sequence[str] = ()
    """The steps that a result has reversed, with `undoes`."""


class GivenUp(NamedTuple):
    """The mark of a step that stays pending, whatever its record says. One that has timed out keeps that `error`."""

    seq: int
    error: Record | None


class Generation(NamedTuple):
    """Tells the keys of a step from those that the same name had earlier."""

    seq: int
    """The last restart or forgotten result of this name, or 0."""
    forgotten_results: int
    """Counts since the last restart. Unlike a `seq`, it does not shift after a restore."""


def value_of(entry: Json) -> bytes | None:
    """Returns the bytes of an entry that `loads_verbatim` has read."""
    if (encoded := entry.get("value_base64")) is not None:
        return base64.b64decode(encoded)
    value: str | bytes | None = entry.get("value")
    return value.encode() if isinstance(value, str) else value


class Journal:
    """A journal from its floor up to `length`. The floor is the first entry that a restart has not deleted."""

    def __init__(self, floor: int) -> None:
        self.length = max(floor - 1, 0)
        self.is_begun = False
        """True once a worker has written to it."""
        self.last_step = 0
        """The `seq` of the last entry that gave a step a record."""
        self.rewound_at = 0
        """The time of the last restart, or replay from a step."""
        self.carried: bytes | None = None
        """The value of the last `steps.restart`."""
        self.messages: dict[int, tuple[str, bytes | None]] = {}
        """The topic and the value of each message, by `seq`."""
        self._untaken: dict[str, dict[int, None]] = defaultdict(dict)
        """The `seq` of each message that no step has taken, by topic and in order."""
        self._last: tuple[object, ...] | None = None
        """Identifies the last entry, for `is_continued_by`."""
        self._reset(0)

    def _reset(self, restart: int) -> None:
        """Clears everything but the untaken messages. `restart` is the `seq` of the restart, or 0 at the beginning."""
        self.records: dict[str, Record] = {}
        self.messages = {seq: message for seq, message in self.messages.items() if seq in self._untaken[message[0]]}
        self.size = sum(ENTRY_BYTES + len(value or b"") for _, value in self.messages.values())
        self.misuses = 0
        """The parks for misuse or a bug since a step last succeeded or began to wait."""
        self.parked_steps: dict[str, int] = {}
        """The steps whose bug has parked the execution, with their failed tries up to the last park."""
        self._forgotten_bugs: dict[str, int] = {}
        """The same for bugs that are forgotten. Only a park right after that tells them from those of a replay."""
        self.given_up: dict[str, GivenUp] = {}
        self.former_children: dict[str, int] = {}
        """The forgotten spawns whose children a new spawn of the same name may adopt."""
        self._undone: dict[int, tuple[Record, Generation]] = {}
        """The results whose undos have started, with the generations of their keys."""
        self._restart = restart
        self._forgotten: dict[str, Generation] = {}
        self._bodies_forgotten: set[str] = set()
        self._spawns: dict[int, str] = {}
        self._timers: list[tuple[int, int, str]] = []

    def is_continued_by(self, entries: Iterable[Json]) -> bool:
        """Returns true if the entries hold the last known one unchanged."""
        return any(entry["seq"] == self.length and _identity(entry) == self._last for entry in entries)

    def extend(self, entries: Iterable[Json]) -> list[str]:
        """Applies the entries that follow `length` without a gap. Returns the names whose state has changed."""
        changed = []
        last = None
        for entry in entries:
            if entry["seq"] == self.length + 1:
                self.length = entry["seq"]
                last = entry
                value = value_of(entry)
                changed += self._pass_time(max(entry["at"], entry.get("until") or 0))
                if name := self._apply(entry, value):
                    changed.append(name)
                self.size += ENTRY_BYTES + len(value or entry.get("reason") or "")
        if last:
            self._last = _identity(last)
        return changed

    def has_bug(self, name: str) -> bool:
        """Returns true if a step has failed with a programming error, or has taken a message that it cannot decode."""
        return name in self.records and self.records[name].is_bug

    def generation(self, name: str) -> Generation:
        """Returns the values that make a step's idempotency key change after a restart or a forgotten result."""
        return self._forgotten.get(name) or Generation(self._restart, 0)

    def label(self, name: str) -> str:
        """Returns the `correlation_id` of a step's frames. After a restart, a name stands for another step."""
        return f"{self._restart}:{name}".encode()[:NAME_BYTES_MAX].decode(errors="ignore") if self._restart else name

    def void_labels(self) -> set[str]:
        """Returns the labels of the bodies that were forgotten, and have not run again."""
        names = sorted(name for name in self._bodies_forgotten if name not in self.records)
        return set(map(self.label, names[:VOID_MAX]))

    def ended_by(self, name: str) -> int | None:
        """Returns the `seq` of the entry that decided a step, or `None` if it is still open."""
        return record.ended_by if (record := self.records.get(name)) else None

    def place(self, name: str) -> Place:
        """Returns the position by which a step's outcome is ordered among those of parallel steps."""
        record = (name in self.given_up and self.given_up[name].error) or self.records.get(name)
        if not record:
            return 0, 0
        return record.of or record.ended_by or record.seq, math.inf if record.wake_at is None else record.wake_at

    def reversals(self) -> list[range]:
        """Returns the entries between each step with `undoes` and the step that it has reversed."""
        records = self.records
        pairs = ((records.get(name), record) for record in records.values() for name in record.reverses)
        return [range(undone.seq, reversal.seq) for undone, reversal in pairs if undone]

    def has_undos(self) -> bool:
        return any(record.has_undo for record in self.records.values())

    def untaken(self, topic: str) -> list[int]:
        return list(self._untaken.get(topic, ()))

    def untaken_counts(self) -> dict[str, int]:
        return {topic: len(seqs) for topic, seqs in self._untaken.items() if seqs}

    def oldest_message(self, topic: str, chosen: Container[int]) -> int | None:
        return next((seq for seq in self._untaken.get(topic, ()) if seq not in chosen), None)

    def next_floor(self) -> int:
        """Returns the highest floor that deletes no untaken message."""
        return min((next(iter(seqs)) for seqs in self._untaken.values() if seqs), default=self.length + 1)

    def _pass_time(self, now: int) -> list[str]:
        """Ends the sleeps and backoffs that are due at an entry's time, and returns their names.

        Time passes only through entries, so every run sees a sleep end at the same position.
        """
        ended = []
        while self._timers and self._timers[0][0] <= now:
            _, seq, name = heapq.heappop(self._timers)
            if (record := self.records.get(name)) and record.seq == seq:
                record.ended_by = self.length
                ended.append(name)
        return ended

    def _apply(self, entry: Json, value: bytes | None) -> str | None:
        """Applies one entry. Returns the name of the step whose waiters must look again."""
        seq = entry["seq"]
        name = entry.get("name")
        match entry["kind"]:
            case "result" if name:
                self._store(name, _result(entry, value))
            case "error" if name and entry.get("wake_at") is None:
                self._store(name, _final_error(entry))
            case "error" if name:
                self._store(name, Record("backoff", seq, 1, wake_at=entry["wake_at"]))
            case "error":
                self.is_begun = True
                self.misuses = self.misuses + 1
                self.parked_steps |= self._forgotten_bugs
            case "sleep" if name:
                self._store(name, Record("sleep", seq, 0, wake_at=entry["wake_at"]))
            case "spawn" if name and entry.get("undoes") is None:
                self._store(name, Record("child", seq, 0, child_id=entry["child_id"], has_undo="undo" in entry))
            case "spawn" if name in self.records and self.records[name].seq == entry.get("undoes"):
                self._undone[entry["undoes"]] = self.records[name], self.generation(name)
                self._forget(name)  # The step runs again, unless `kept` follows.
                self.former_children.pop(name, None)  # An ask that is undone needs a new message.
            case "kept" if name and name not in self.records and entry["undoes"] in self._undone:
                self.records[name], self._forgotten[name] = self._undone.pop(entry["undoes"])
            case "gave_up" if name:
                self._give_up(name, seq)
            case "close" if name:
                self._store(name, Record("close", seq, 0, seq, topic=entry["topic"]))
            case "ended":
                return self._end_child(entry, value)
            case "message":
                self.messages[seq] = entry["topic"], value
                self._untaken[entry["topic"]][seq] = None
            case "forget" if entry.get("floor") is not None:
                self._reset(seq)
                self.is_begun = True
                self.carried = value
                self.rewound_at = entry["at"]
            case "forget":
                for forgotten in entry.get("names") or ():
                    self._forget(forgotten)
                if (lifted := entry.get("of")) is not None:
                    name = next((name for name, one in self.given_up.items() if one.seq == lifted), "")
                    self.given_up.pop(name, None)
                if (since := entry.get("from")) is not None:
                    self._forget_from(since)
                    self.rewound_at = entry["at"]
        return name

    def _give_up(self, name: str, seq: int) -> None:
        record = self.records.get(name)
        has_timed_out = record and record.kind == "failed" and record.failure and record.failure[1] == TIMED_OUT
        self.given_up[name] = GivenUp(seq, record if has_timed_out else None)
        self.is_begun = True
        if record and record.of is not None:
            self._forget(name)  # The handler has not seen the message, so another step may take it.

    def _forget_from(self, since: int) -> None:
        """Forgets everything from position `since` on, for a replay from a step."""
        for name in [name for name, record in self.records.items() if record.seq >= since]:
            self._forget(name)
        for name, one in self.given_up.items():
            if one.error and one.error.seq < since:
                self.records.setdefault(name, one.error)
        self.given_up = {name: one for name, one in self.given_up.items() if one.seq < since}
        self.former_children = {name: seq for name, seq in self.former_children.items() if seq < since}
        self._undone = {seq: undone for seq, undone in self._undone.items() if seq < since}

    def _store(self, name: str, record: Record) -> None:
        if before := self.records.get(name):
            record.errors += before.errors
            self._spawns.pop(before.seq, None)
        if record.of in self.messages:
            self._untaken[self.messages[record.of][0]].pop(record.of, None)
        if record.wake_at is not None:
            heapq.heappush(self._timers, (record.wake_at, record.seq, name))
        if record.kind == "child":
            self._spawns[record.seq] = name

        if record.kind not in ("failed", "backoff") and not record.is_bug:
            self.misuses = 0
        self._forgotten_bugs.clear()
        self.records[name] = record
        self.is_begun = True
        self.last_step = record.seq

    def _forget(self, name: str) -> None:
        """Makes a step run again. After a result, it gets a new idempotency key, and its message becomes untaken."""
        earlier_tries = self.parked_steps.pop(name, 0)
        if not (record := self.records.pop(name, None)):
            return
        if record.is_bug:
            self._forgotten_bugs[name] = earlier_tries + record.errors

        self._spawns.pop(record.seq, None)
        if record.kind in ("result", "failed") and record.of is None:
            self._bodies_forgotten.add(name)
        if record.kind == "child":
            self.former_children[name] = record.seq
        elif record.kind == "result":
            self._forgotten[name] = Generation(record.seq, self.generation(name).forgotten_results + 1)
            if record.of in self.messages:
                topic = self.messages[record.of][0]
                self._untaken[topic] = dict.fromkeys(sorted([*self._untaken[topic], record.of]))

    def _end_child(self, entry: Json, value: bytes | None) -> str | None:
        name = self._spawns.pop(entry["of"], None)
        # The parent's own end cancelled this child, so a replay must create the child again.
        if name and entry.get("by_parent"):
            self._forget(name)
        elif name:
            record = self.records[name]
            record.ended_by = entry["seq"]
            record.value = value
            record.failure = None if entry["outcome"] == "completed" else _failure(entry)
        return name


def _identity(entry: Json) -> tuple[object, ...]:
    return entry["at"], entry["kind"], entry.get("name"), value_of(entry)


def _result(entry: Json, value: bytes | None) -> Record:
    record = Record("result", entry["seq"], 0, entry["seq"], value, of=entry.get("of"), has_undo="undo" in entry)
    record.reverses = entry.get("names") or ()
    # A choice stores the name of its branch, or {"unreadable": ...} if it cannot decode its message.
    record.is_bug = record.of is not None and value is not None and value.startswith(b"{")
    return record


def _final_error(entry: Json) -> Record:
    reason, category = _failure(entry)
    failure = reason.removeprefix(BUG_PREFIX), category
    return Record("failed", entry["seq"], 1, entry["seq"], failure=failure, is_bug=reason.startswith(BUG_PREFIX))


def _failure(entry: Json) -> tuple[str, str]:
    state = entry.get("outcome") or "failed"
    reason = entry.get("reason")
    return f"the child has ended as {state}" if reason is None else reason, entry.get("category") or state
