"""Keeps a step failed or given up once its fallback has started. Repeating the step could then run both paths.

A *fallback* is the first step after the handler has received a failure or cancelled a step. A body or a wait is only
stored when it ends, so a marker is stored before it starts: a result whose value is the fallback's name.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import TYPE_CHECKING, NamedTuple

from .._values import FALLBACK, decode, encode
from .entries import DEFAULTS, INNER, SAVED_WAIT, Entry, Need

if TYPE_CHECKING:
    from .state import RunState


class _Fallback(NamedTuple):
    name: str
    marker: str
    after: int
    """The `seq` of the failure that it follows, or the lowest one that the `gave_up` can have."""


class Fallbacks:
    """The fallbacks of a run."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._journal = run.journal
        self._unmarked: list[_Fallback] = []
        """The fallbacks that the handler has called since a body last started."""
        self._given_up_at = 0
        """The lowest `seq` that the last `gave_up` can have, until the handler calls another step."""
        self._markers: set[str] = set()
        """The names of the markers that this run has queued."""
        self._last_marker: str | None = None
        self._inherited_step = run.journal.last_step
        """The `seq` of the last step that an earlier run has stored."""
        self._reversals: dict[str, str] = {}
        """The steps with `undoes` that this run has started, each with the step that it reverses."""

    def note_reversal(self, name: str, undone: str) -> None:
        self._reversals[name] = undone

    def note_call(self, name: str, failed: Sequence[str]) -> None:
        """Notes that the handler calls this step, which is a fallback after `failed` steps or a cancelled step."""
        if failed and (seq := max(map(self._failed_at, failed))):
            self._unmarked.append(_Fallback(name, f"{FALLBACK}{seq}", seq))
        elif seq := self._given_up_at:
            # Another entry may take that position, so the marker's name also has the number of steps called.
            self._unmarked.append(_Fallback(name, f"{FALLBACK}{seq}/{len(self._run.names) + 1}", seq))
        self._given_up_at = 0

    def note_give_up(self, name: str) -> None:
        """Notes that the handler has abandoned a step, which makes the next step that it calls a fallback."""
        stored = self._journal.given_up.get(name)
        self._given_up_at = max(self._given_up_at, stored.seq if stored else self._journal.length + 1)

    def mark(self) -> Need | None:
        """Queues a marker for each fallback that the journal does not show yet. The next body must wait for them."""
        records = self._journal.records
        for name, marker, after in self._unmarked:
            is_shown = (name in records and records[name].seq > after) or name in self._journal.given_up
            if not is_shown and marker not in records and marker not in self._markers:
                self._run.write(Entry({"kind": "result", "name": marker}, encode(name)))
                self._markers.add(marker)
                self._last_marker = marker
        self._unmarked.clear()
        return Need("write") if self._last_marker and self._last_marker not in records else None

    def last_uncalled_marker(self) -> int:
        """Returns the `seq` of the last marker whose step this run has not called, or 0."""
        markers = (record for name, record in self._journal.records.items() if name.startswith(FALLBACK))
        return max((one.seq for one in markers if one.value and decode(one.value) not in self._run.names), default=0)

    def last_uncalled_step(self) -> int:
        """Returns the `seq` of the last stored or marked step that this run has not called, or 0."""
        run = self._run
        records = self._journal.records
        steps = (name for name in records if not name.startswith((SAVED_WAIT, DEFAULTS, INNER)))
        uncalled = (name for name in steps if name not in run.names)
        return max([self.last_uncalled_marker(), *(records[name].seq for name in uncalled)])

    def last_inherited_step(self, *, without: Container[str]) -> int:
        """Returns the `seq` of the last step that an earlier run has stored, or 0."""
        stored = (record.seq for name, record in self._journal.records.items() if name not in without)
        return max((seq for seq in stored if seq <= self._inherited_step), default=0)

    def without_handled(self, failed: set[str]) -> set[str]:
        """Removes the failures after which an earlier run has started a step that this run has not called."""
        fallback = self.last_uncalled_step()
        return {name for name in failed if not 0 < self._failed_at(name) < fallback}

    def without_compensated(self, failed: set[str]) -> set[str]:
        """Removes the failures after which a step has reversed earlier work. The failed step may rely on that work.

        A reversal that has failed counts too, because it may only have lost its response.
        """
        records = self._journal.records
        tried = [pair for pair in self._reversals.items() if all(name in records for name in pair)]
        reversals = [range(records[undone].seq, records[name].seq) for name, undone in tried]
        reversals += self._journal.reversals()
        return {name for name in failed if not any(self._failed_at(name) in entries for entries in reversals)}

    def was_followed(self, name: str) -> bool:
        """Returns true if an earlier run has stored a step after this failure."""
        return 0 < self._failed_at(name) < self._inherited_step

    def _failed_at(self, name: str) -> int:
        """Returns the `seq` of a step's failure, or 0 if the step is not stored."""
        record = self._journal.records.get(name)
        return (record.ended_by or record.seq) if record else 0
