"""Counts the stored values under each encryption key, so that an operator knows when an old key can be dropped.

It also finds the large values that are missing from the codec's store (a folder or a bucket).
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain
from typing import TYPE_CHECKING, Any

from ..errors import CodecError
from .envelope import Members, well_formed
from .notes import listing
from .reader import Reader, address_of, place_of

if TYPE_CHECKING:
    from ..client import Client

_PLACES_MAX = 10
_UNKNOWN_KEY = "?"


@dataclass
class Usage:
    """The keys and objects that the engine's values need."""

    keys: dict[str, int] = field(default_factory=dict)
    """The number of values under each key that is in use. `?` counts those whose key this codec cannot find out."""
    places: dict[str, list[str]] = field(default_factory=dict)
    """The first ten holders for each key, such as `state default/cart/ann`."""
    missing: list[str] = field(default_factory=list)
    """The objects that the engine names and the codec's store lacks."""
    unowned: int = 0
    """The number of objects without an owner. `remove_unused` keeps them until it is told to `adopt` them."""

    def _count(self, key: str | None, place: str) -> None:
        if key is not None:
            self.keys[key] = self.keys.get(key, 0) + 1
            places = self.places.setdefault(key, [])
            if len(places) < _PLACES_MAX and place not in places:
                places.append(place)


def usage(client: Client) -> Usage:
    """Reads all values of the engine, and the objects that they name. It changes nothing.

    It needs an unconfined key with `read` and `payloads`.
    """
    codec, reader, found = client._async._transport.codec, Reader(client), Usage()
    for place, key in _reminders(reader):
        found._count(key, place)
    # The values whose key could not be read, each with its holder and, if it is large, the name of its object.
    unread: list[tuple[str, str]] = []
    for place, answers in _holders(reader):
        for members in _distinct(answers):
            try:
                found._count(codec._key_of(members), place)
            except CodecError:
                unread.append((place, members["name"] if members["codec"] == "stored" else ""))
    objects = listing(codec._store) if codec._store is not None else {}
    present = {name for name, listed in objects.items() if listed.written_at}
    missing = set()
    for place, name in unread:
        if name and name not in present and codec._store is not None:
            missing.add(name)
        else:
            found._count(_UNKNOWN_KEY, place)
    found.missing = sorted(missing)
    found.unowned = sum(not listed.notes for listed in objects.values())
    return found


def _reminders(reader: Reader) -> Iterator[tuple[str, str | None]]:
    """Yields each reminder's holder and key. No read returns a reminder's argument, so the server names its key."""
    for mailbox in reader.mailboxes():
        if mailbox["reminders"]:
            address = address_of(mailbox)
            for reminder in json.loads(reader.read("describe_mailbox", **address))["reminders"]:
                yield place_of("reminder", *address.values(), reminder["name"]), reminder.get("codec_key")


def _holders(reader: Reader) -> Iterator[tuple[str, Iterable[bytes]]]:
    """Yields a description of each state, schedule and execution, with the responses that contain its values."""
    for address, answer in reader.states():
        yield place_of("state", *address.values()), [answer]
    for place, answer in reader.schedules():
        yield place, [answer]
    for id in reader.executions():
        yield place_of("execution", id), chain(reader.values(id), reader.inline_values(id))


def _distinct(answers: Iterable[bytes]) -> Iterable[Members]:
    """Returns each envelope once, because a value may stand in several members and answers."""
    found = (members for answer in answers for members in _envelopes(_parsed(answer)))
    return {frozenset(members.items()): members for members in found}.values()


def _envelopes(answer: Any) -> Iterator[Members]:
    """Yields the envelopes at any depth, including inside strings and base64, because the engine nests values."""
    nodes = [answer]
    while nodes:
        node = nodes.pop()
        if isinstance(node, list):
            nodes += node
        elif isinstance(node, str) and "$leasehold" in node:
            nodes.append(_parsed(node))
        elif isinstance(node, dict) and (members := well_formed(node.get("$leasehold"))):
            yield members
        elif isinstance(node, dict):
            nodes += node.values()
            for name in node.keys() & {"input_payload", "value_base64", "payload_base64"}:
                with suppress(ValueError, TypeError):  # A user's own member may have that name.
                    nodes.append(_parsed(base64.b64decode(node[name])))


def _parsed(text: str | bytes) -> Any:
    """Parses JSON, or returns `None`. Integers are not needed, and `len` avoids Python's limit on their digits."""
    try:
        return json.loads(text, parse_int=len)
    except (ValueError, RecursionError):
        return None
