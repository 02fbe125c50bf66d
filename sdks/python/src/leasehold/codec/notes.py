"""Records which engine owns an object, and since when that engine has had no use for it.

A *note* is a small object of the same store. Its name is that of the object, a dot, and the id of the engine's store.

Several engines may share the codec's folder or bucket, and `remove_unused` sees the references of only one. Notes keep
it from deleting another engine's objects. A note contains `USED` or `UNUSED`, and its modification time says since
when.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import datetime

from .stores import NAME, Store

USED = b"used"
UNUSED = b"unused"

_SHARED_LENGTH = 18
"""The number of characters that the id of a store shares with the ids of its copies."""


def note_of(name: str, owner: str) -> str:
    """Returns the name of the note that the engine `owner` keeps for an object."""
    return f"{name}.{owner}"


def take_over(store: Store, owner: str) -> None:
    """Replaces the notes that copies of the engine's store have written. Their ids begin like its own."""
    for name, listed in listing(store).items():
        for other in listed.notes.keys() - {owner}:
            if other[:_SHARED_LENGTH] == owner[:_SHARED_LENGTH]:
                store.put(note_of(name, owner), USED)
                store.delete(note_of(name, other))


@dataclass
class Listed:
    """The times of an object and of its notes."""

    written_at: datetime | None = None
    """Absent if only notes are left."""
    notes: dict[str, datetime] = field(default_factory=dict)
    """The modification time of each note, by the id of the engine's store."""


def listing(store: Store) -> dict[str, Listed]:
    """Returns the objects by name, without the files of other programs."""
    found: dict[str, Listed] = {}
    for entry, time in store.list():
        name, dot, owner = entry.partition(".")
        if not re.fullmatch(NAME, name):
            continue
        listed = found.setdefault(name, Listed())
        if dot:
            listed.notes[owner] = time
        else:
            listed.written_at = time
    return found
