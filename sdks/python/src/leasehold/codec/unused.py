"""Removes the large values that nothing in the engine names. One call marks an object, and a later one deletes it."""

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
from .notes import UNUSED, USED, Listed, listing, note_of
from .reader import Reader
from .stores import NAME, Store

if TYPE_CHECKING:
    from ..client import Client

_BASE64 = re.compile(rb'"(?:input_payload|\w+_base64)":"((?:[A-Za-z0-9+/]{4})*+)')

log = logging.getLogger("leasehold")


class _Verdict(Enum):
    KEEP = auto()
    UNOWNED = auto()
    FOREIGN = auto()
    NOTE_USED = auto()
    MARK = auto()
    DROP_NOTE = auto()
    DELETE = auto()


_DUE = _Verdict.DROP_NOTE, _Verdict.DELETE


def remove_unused(client: Client, *, older_than: Duration, dry_run: bool = False, adopt: bool = False) -> list[str]:
    """Deletes the objects that an earlier call has marked `older_than` ago, and returns their names.

    It marks this engine's objects that are so old and have no use. `adopt` takes over those without an owner.
    It reads all executions, actors and schedules, so it needs an unconfined key with `read` and `payloads`.
    """
    if (store := client._async._transport.codec._store) is None:
        raise ValueError("the client's codec has no store; create the client with the codec that your workers use")
    before = datetime.now(UTC) - timedelta(milliseconds=ms(older_than, "older_than"))
    reader = Reader(client)
    if not (owner := reader.store_id()):
        if adopt:
            raise ValueError("adopt needs a server that reports its store id; upgrade the server to 0.4.0 or later")
        log.warning(
            "no objects were removed, because the server does not report its store id; "
            "upgrade the server to 0.4.0 or later"
        )
        return []
    # The engine may copy a name to a place that the first pass has left behind.
    used = {*_names(reader), *_names(reader)}
    sweep = _Sweep(store, owner, before, used, adopt)
    verdicts = {name: sweep.judge(name, listed) for name, listed in sorted(listing(store).items())}
    _warn_of_others(Counter(verdicts.values()))
    if dry_run:
        return [name for name, verdict in verdicts.items() if verdict is _Verdict.DELETE]
    for name, verdict in verdicts.items():
        sweep.note(name, verdict)
    # The first list may be old by now. It would give an old time to a mark that another call has just put.
    due = [(name, listed) for name, listed in listing(store).items() if verdicts.get(name) in _DUE]
    return sorted(name for name, listed in due if sweep.remove(name, sweep.judge(name, listed)))


def _warn_of_others(counts: Counter[_Verdict]) -> None:
    if count := counts[_Verdict.UNOWNED]:
        log.warning(
            "%d objects have no owner and were kept; if only this engine uses them, pass adopt=True once", count
        )
    if count := counts[_Verdict.FOREIGN]:
        log.warning(
            "%d objects belong to another engine and were kept; check the server URL and the codec's store location",
            count,
        )


def _names(reader: Reader) -> Iterator[str]:
    """Yields all that looks like the name of an object. One too many only keeps that object."""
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
    store: Store
    owner: str
    before: datetime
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
        # A write clears the mark also if it puts no note, as one of version 0.3.0 does.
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
        """Puts the object back if it was written again meanwhile.

        A writer puts its note first. So either the second look sees that note, or its object follows the delete.
        """
        data, is_unused = self.store.get(name), False
        try:
            self.store.delete(name)
            is_unused = self._is_marked(name)
        finally:
            if not is_unused:
                self.store.put(name, data)
        return is_unused
