"""Decides whether a handler may have compensated by hand for the bug of a step.

Such a workflow must not try the step again, or a customer could get both the refund and the goods. A refund without
`undoes` looks like any other step, so the decision rests on when steps were called, and on which steps have undos.
"""

from __future__ import annotations

from collections.abc import Container

from .journal import Journal

INTERNAL_PREFIX = "leasehold."


class Compensation:
    """The calls that have followed bugs in one run. Each number is a `seq`, and covers all bugs up to that entry."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._delivered = 0
        self._followed = 0
        self._reacted = 0
        """A step was called directly after a failure, as in `except` or `finally`."""
        self._reversed = 0

    def note_failure(self, name: str) -> None:
        if self._journal.has_bug(name):
            self._delivered = max(self._delivered, self._journal.records[name].seq)

    def note_call(self, name: str, *, follows_failure: bool) -> None:
        if self._delivered:
            seq = self._bugs_before(name)
            self._followed = max(self._followed, seq)
            if follows_failure:
                self._reacted = max(self._reacted, seq)

    def note_reversal(self, name: str) -> None:
        """Notes the call of a step with `undoes`. It may have its effect even if it fails."""
        self._reversed = max(self._reversed, self._bugs_before(name))

    def _bugs_before(self, name: str) -> int:
        """A step that was stored before a bug, such as before the last park, cannot compensate for that bug."""
        record = self._journal.records.get(name)
        return min(self._delivered, record.seq) if record else self._delivered

    def allows_retry(self, name: str, called: Container[str]) -> bool:
        """Returns true if the handler has received the bug of this step, and the step may run again."""
        journal = self._journal
        if not journal.has_bug(name):
            return False
        bug = journal.records[name].seq
        if not self._reversed < bug <= self._delivered:
            return False

        steps = {step: record for step, record in journal.records.items() if not step.startswith(INTERNAL_PREFIX)}
        # Earlier code may have reacted with a step that this code no longer calls.
        has_reacted = bug <= self._reacted or any(one.seq > bug and step not in called for step, one in steps.items())
        uses_undos = any(one.seq in journal.undoable for one in steps.values())
        if not has_reacted:
            return bug > self._followed or uses_undos

        effects = [one for one in steps.values() if one.kind in ("result", "child") and not one.is_bug]
        lacks_undo = any(one.seq < bug and one.seq not in journal.undoable for one in effects)
        took_message = any(one.seq > bug and one.of is not None for one in effects)
        return uses_undos and not lacks_undo and not took_message
