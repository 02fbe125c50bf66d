"""Encrypts actors' states and schedules again under the current key, so that an old key can be dropped.

Executions need no rewriting, because retention removes them in time. States and schedules never expire. A value is
rewritten if it is not encrypted, or is encrypted under another key.
"""

from __future__ import annotations

import base64
import json
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .._values import Json, Verbatim, dumps, present
from ..errors import CodecError, Refused
from .calls import read
from .envelope import Codec
from .places import ANSWERS, Place, changed
from .reader import Reader, place_of

if TYPE_CHECKING:
    from ..client import Client

_DEFINITION = (
    *("name", "namespace", "cron", "time_zone", "every_ms", "jitter_ms", "starts_at", "ends_at"),
    *("overlap", "replace_unclaimed", "catch_up", "catch_up_window_ms"),
)
"""The members of a schedule's view that `put_schedule` takes."""


@dataclass
class Reencrypted:
    """The outcome of `reencrypt`."""

    states: int = 0
    """The number of states that it has written."""
    schedules: int = 0
    """The number of schedules that it has written."""
    skipped: list[str] = field(default_factory=list)
    """The places that it has left: declared schedules, and values that are unreadable, busy, too large or changing."""


def reencrypt(client: Client) -> Reencrypted:
    """Encrypts each state and schedule under the current key, if it is plain or has another. Repeat it at will.

    It needs a key with `read`, `payloads`, `operate` and `submit`. A confined one reaches only its own namespace.
    """
    codec = client._async._transport.codec
    if not codec._layers:
        raise ValueError("the client's codec has no encryption; create the client with the codec that your workers use")
    reader, done = Reader(client), Reencrypted()
    for address, answer in reader.states():
        try:
            done.states += _rewrite_state(client, codec, address, _exact(answer))
        except (CodecError, _Skipped):
            done.skipped.append(place_of("state", *address.values()))
    for place, answer in reader.schedules():
        try:
            done.schedules += _rewrite_schedule(client, codec, _exact(answer))
        except (CodecError, _Skipped):
            done.skipped.append(place)
    return done


class _Skipped(Exception):
    """A stale value cannot be written now."""


def _exact(answer: bytes) -> Json:
    """Parses an answer, and keeps the digits of its numbers."""

    def number(digits: str) -> Verbatim:
        return Verbatim(digits.encode())

    return dict(json.loads(answer, parse_int=number, parse_float=number))


def _rewrite_state(client: Client, codec: Codec, address: Json, snapshot: Json) -> bool:
    """Writes a stale state back through the client, which encrypts it. Returns true if it did."""
    state, is_stale = codec._opened(dumps(snapshot.get("state")))
    if not is_stale:
        return False
    edit = {"state": Verbatim(state), "schema": snapshot["schema"], "if_version": snapshot["version"]}
    _put(client, "put_actor", address | edit)
    return True


def _rewrite_schedule(client: Client, codec: Codec, answer: Json) -> bool:
    """Puts a schedule again if one of its payloads is stale. Returns true if it did."""
    staleness = []

    def decode(holder: Json, name: str, place: Place) -> Json:
        value, is_stale = codec._opened(read(holder, name, place))
        staleness.append(is_stale)
        return {name: Verbatim(value) if place.form == "json" else base64.b64encode(value).decode()}

    plain = changed(answer, ANSWERS["get_schedule"], decode)
    if not any(staleness):
        return False
    if answer["schedule"].get("owner"):  # Only its workers may declare it again.
        raise _Skipped
    definition = {name: answer["schedule"].get(name) for name in _DEFINITION}
    target = {"execution": plain.get("execution"), "flow": plain.get("flow")}
    _put(client, "put_schedule", present(**definition, **target, if_version=answer["version"]))
    return True


def _put(client: Client, operation: str, arguments: Json) -> None:
    """Makes a write that is conditional on the version that was read."""
    try:
        client.call(operation, arguments)
    except Refused as refusal:
        # The value has changed, or a method has begun on it, or it is too large once it is encrypted.
        if refusal.code in ("invalid_input", "payload_too_large"):
            raise _Skipped from refusal
        raise
