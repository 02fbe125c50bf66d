"""Tracks the messages that `receive`, `first` and `close` have chosen, until that is stored.

Two parallel steps could otherwise take the same message while the first one's write is in flight. A message's `seq` is
its position in the journal.
"""

from __future__ import annotations

from .._values import Json


class PendingChoices:
    """The `seq` of each chosen message. The journal still shows it as untaken, but no other step may take it."""

    def __init__(self) -> None:
        self._messages: set[int] = set()

    def __contains__(self, seq: object) -> bool:
        return seq in self._messages

    def add(self, seq: int) -> None:
        self._messages.add(seq)

    def note_stored(self, entries: list[Json]) -> None:
        """Forgets the messages that these stored entries have taken. An entry's `of` is the `seq` of its message."""
        self._messages.difference_update(entry.get("of") for entry in entries)
