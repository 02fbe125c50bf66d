"""Deletes the large values in the codec's store (a folder or a bucket) that the engine no longer refers to.

Retention removes executions, but the engine cannot reach the codec's store, so their objects would stay for ever. This
is a mark and sweep over two calls: one call marks an unused object, and a later call deletes it if it is still unused.
The delay protects an object that was uploaded for a request that has not reached the engine yet.

The marks are in notes, small objects beside each value that name the engine that owns it (see `notes.py`).
"""

from __future__ import annotations

import base64
import logging
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from typing import TYPE_CHECKING

from .._values import Duration, ms
from .notes import UNUSED, USED, Listed, listing, note_of, take_over
from .reader import Reader
from .stores import NAME, Store

if TYPE_CHECKING:
    from ..client import Client

_BASE64 = re.compile(rb'"(?:input_payload|\w+_base64)":"((?:[A-Za-z0-9+/]{4})*+)')
"""Finds the base64 values in a response, which may contain an object's name."""

log = logging.getLogger("leasehold")


class _Verdict(Enum):
    """The action that one object needs."""

    KEEP = auto()
    UNOWNED = auto()
    """Keep it, because no engine has a note for it."""
    FOREIGN = auto()
    """Keep it, because only other engines have a note for it."""
    NOTE_USED = auto()
    """Write this engine's note as used, which adopts the object or clears its mark."""
    MARK = auto()
    """Write this engine's note as unused, so that a later call can delete the object."""
    DROP_NOTE = auto()
    """Delete only this engine's note, because the object is gone or another engine owns it too."""
    DELETE = auto()


_DUE = _Verdict.DROP_NOTE, _Verdict.DELETE
"""The verdicts that delete something."""


def remove_unused(client: Client, *, older_than: Duration, dry_run: bool = False, adopt: bool = False) -> list[str]:
    """Deletes the objects that an earlier call has marked `older_than` ago, and returns their names.

    It marks this engine's objects that are so old and have no use.

    `adopt` takes over the objects without an owner, and those that the engine's store wrote before it was restored or
    moved. Pass it once, and never on a copy that runs beside its original.

    It reads all executions, actors and schedules, so it needs an unconfined key with `read` and `payloads`.
    """
    if (store := client._async._transport.codec._store) is None:
        raise ValueError("the client's codec has no store; create the client with the codec that your workers use")
    before = datetime.now(UTC) - timedelta(milliseconds=ms(older_than, "older_than"))
    reader = Reader(client)
    owner = reader.store_id()
    if adopt and not dry_run:
        take_over(store, owner)

    # Scan twice. During the first scan, the engine may copy a name to a place that the scan has already passed.
    used = {*_names(reader), *_names(reader)}
    sweep = _Sweep(store, owner, before, used, adopt)
    verdicts = {name: sweep.judge(name, listed) for name, listed in sorted(listing(store).items())}
    _warn_of_others(Counter(verdicts.values()))
    if dry_run:
        return [name for name, verdict in verdicts.items() if verdict is _Verdict.DELETE]
    for name, verdict in verdicts.items():
        sweep.note(name, verdict)
    # List and judge again before deleting. The first listing would give an old time to a mark that another call has
    # just written.
    due = [(name, listed) for name, listed in listing(store).items() if verdicts.get(name) in _DUE]
    return sorted(name for name, listed in due if sweep.remove(name, sweep.judge(name, listed)))


def _warn_of_others(counts: Counter[_Verdict]) -> None:
    if count := counts[_Verdict.UNOWNED]:
        log.warning(
            "%d objects have no owner and were kept; if only this engine uses them, pass adopt=True once", count
        )
    if count := counts[_Verdict.FOREIGN]:
        log.warning(
            "%d objects belong to another engine and were kept; if this store has replaced their owner, as after a "
            "restore, pass adopt=True once, and otherwise check the server URL and the codec's store location",
            count,
        )


def _names(reader: Reader) -> Iterator[str]:
    """Yields everything that looks like an object's name.

    A false match is harmless, because it only keeps an object.
    """
    for data in _answers(reader):
        for text in data, *map(base64.b64decode, _BASE64.findall(data)):
            yield from map(bytes.decode, re.findall(NAME.encode(), text))


def _answers(reader: Reader) -> Iterator[bytes]:
    yield from (answer for _, answer in reader.schedules())
    yield from (answer for _, answer in reader.states())
    for id in reader.executions():
        yield from reader.values(id)


@dataclass
class _Sweep:
    """The state of one call of `remove_unused`."""

    store: Store
    owner: str
    """The id of this engine's store."""
    before: datetime
    """An object is marked or deleted only if neither it nor its note has been written since this time."""
    used: set[str]
    adopts: bool

    def judge(self, name: str, listed: Listed) -> _Verdict:
        written_at, noted_at = listed.written_at, listed.notes.get(self.owner)
        if not listed.notes and not self.adopts:
            return _Verdict.UNOWNED
        if name in self.used:
            return _Verdict.NOTE_USED if noted_at is None or self._is_marked(name) else _Verdict.KEEP
        if listed.notes and noted_at is None:
            return _Verdict.FOREIGN
        if any(time > self.before for time in (written_at, noted_at) if time):
            return _Verdict.KEEP if noted_at else _Verdict.NOTE_USED
        # An object that is newer than its mark is marked anew, because a writer that cannot reach the
        # server leaves no note.
        if noted_at is None or (written_at and written_at > noted_at) or not self._is_marked(name):
            return _Verdict.MARK
        return _Verdict.DELETE if written_at and len(listed.notes) == 1 else _Verdict.DROP_NOTE

    def note(self, name: str, verdict: _Verdict) -> None:
        if verdict in (_Verdict.NOTE_USED, _Verdict.MARK):
            self.store.put(note_of(name, self.owner), USED if verdict is _Verdict.NOTE_USED else UNUSED)

    def remove(self, name: str, verdict: _Verdict) -> bool:
        """Returns true if the object is gone. Of one that another engine owns too, only the note goes."""
        is_deleted = verdict is _Verdict.DELETE and self._delete(name)
        if is_deleted or verdict is _Verdict.DROP_NOTE:
            self.store.delete(note_of(name, self.owner))
        return is_deleted

    def _is_marked(self, name: str) -> bool:
        return self.store.get(note_of(name, self.owner)) == UNUSED

    def _delete(self, name: str) -> bool:
        """Deletes an object, and puts it back if a writer used it meanwhile. Returns true if it stays deleted.

        A writer writes its note before its object. So either the check after the delete sees that note, or the writer's
        object arrives after the delete.
        """
        data, is_unused = self.store.get(name), False
        try:
            self.store.delete(name)
            is_unused = self._is_marked(name)
        finally:
            if not is_unused:
                self.store.put(name, data)
        return is_unused
