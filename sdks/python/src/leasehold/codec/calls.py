"""Encodes the users' values in a request to the server, and decodes those in its response.

`places.py` lists where each operation has such values, and `envelope.py` encodes a single value. This module walks
through a call, chooses each value's salt, and keeps slow work off the event loop.

A *holder* is the JSON object that contains a value. A value's salt is the same when a request is repeated, so that the
engine sees the same bytes and recognises the duplicate.

A place's `form` is how the API spells the value: `json`, `base64` or `text`. Its `role` is how the codec treats it. A
`value` passes the layers, and becomes an object if it is large. A `payload` also gets digests, by which the engine
compares it with an earlier submit. An `inline` value never becomes an object. A `state` is an actor's state, and a
`reason` is an error message. `changed` walks a call's JSON, and returns a copy with the values at such places replaced.
"""

from __future__ import annotations

import asyncio
import base64
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from .._values import Json, Verbatim, dumps, fitted, members_of
from ..errors import CodecError
from . import transfers
from .envelope import INLINE_BYTES_MAX, MARK, MARK_BASE64, UNDECODED, Codec
from .places import REQUESTS, Place, changed

T = TypeVar("T")

Owner = Callable[[], Awaitable[str | None]]
"""Returns the id of the engine's store, which owns the objects that a call writes."""

STORED = MARK + b'"codec":"stored"'
"""The first bytes of an envelope that refers to an object in the codec's store."""

_Job = Callable[[], Json | None]

_MARK_TEXT = MARK.decode()
_REASON_BYTES_MAX = 4096
"""The size limit of an error's reason, which applies to its encoded form."""


class _Slow(Exception):
    """Aborts a pass that may not block, because it has met a large value. `Coder.run` then starts over."""


class Coder:
    """One pass over the values of a call."""

    def __init__(self, codec: Codec, *, may_block: bool, owner: str | None = None) -> None:
        self._codec, self._may_block, self._count = codec, may_block, 0
        self._owner = owner

    @classmethod
    async def run(
        cls,
        codec: Codec,
        work: Callable[[Coder], T],
        *,
        owner: Owner | None = None,
        may_block: bool = False,
        waiter: Callable[[], transfers.Waiter] = transfers.Waiter,
    ) -> T:
        """Calls `work` with a new coder, and returns its result.

        Most values are small, so the first pass runs directly. If it meets a large value, `work` is called again from
        the start, with the owner for new objects. That pass runs in a thread, unless the caller `may_block`. `waiter`
        creates the object that is told when the codec's store stalls.
        """
        with suppress(_Slow):
            return work(cls(codec, may_block=False))

        store_id = await owner() if owner and codec._store is not None else None
        # The second pass may always block: either the caller allows that, or the pass runs in a thread.
        new_coder = partial(cls, codec, may_block=True, owner=store_id)
        if may_block:
            return work(new_coder())
        if codec._store is None:
            return await asyncio.to_thread(work, new_coder())
        # Each try needs its own coder, so that all of them choose the same salts.
        # `hedged` starts another try in parallel whenever the store stalls.
        return await transfers.hedged(lambda: work(new_coder()), waiter())

    @property
    def _is_parallel(self) -> bool:
        return self._may_block and transfers.is_parallel(self._codec._store)

    def each(self, jobs: list[Callable[[], T]]) -> list[T]:
        """Runs jobs that may each download an object."""
        return transfers.in_parallel(jobs) if self._is_parallel else [job() for job in jobs]

    def _changed_in_parallel(self, node: Any, places: Json, job_for: Callable[[Json, str, Place], _Job]) -> Any:
        """Like `changed`, but runs the job for each value in parallel.

        One pass collects the jobs, and a second pass visits the values in the same order to put the results in place.
        """
        jobs: list[_Job] = []
        sizes = [0]

        def collect(holder: Json, name: str, place: Place) -> None:
            jobs.append(job_for(holder, name, place))
            value = holder[name]
            sizes.append(len(value if isinstance(value, str | bytes) else read(holder, name, place)))

        changed(node, places, collect)
        results = iter(transfers.in_parallel(jobs, max(sizes)))
        return changed(node, places, lambda *_: next(results))

    def request(self, arguments: Json, places: Json, actor: str | None = None) -> Json:
        """Returns the arguments with their values encoded. `actor` names the actor whose state they contain."""

        def encode(holder: Json, name: str, place: Place, salt: bytes | None = None) -> Json | None:
            # Even without a codec, a value that looks like an envelope must be escaped. A summary frame is never
            # encoded, because the server merges it.
            if not (self._codec._is_set or _is_marked(holder[name])) or holder.get("mode") == "summary":
                return None
            data = read(holder, name, place)
            salt = self._salt(arguments, holder, place) if salt is None else salt
            if (new := self._encode(data, place, salt)) is data:
                return None
            # Put readable copies of the actor's public fields beside the envelope.
            if place.role == "state" and (public := self._codec._public.get(actor or holder.get("name", ""))):
                shown = {name: value for name, value in members_of(data).items() if name in public}
                new = dumps(members_of(new) | shown)
            return {name: Verbatim(new)} if place.form == "json" else _spelled(name, place, new)

        def job_for(holder: Json, name: str, place: Place) -> _Job:
            # A salt depends on the order of the values, so the threads must not choose it.
            return partial(encode, holder, name, place, self._salt(arguments, holder, place))

        if self._is_parallel:
            encoded: Json = self._changed_in_parallel(arguments, places, job_for)
        else:
            encoded = changed(arguments, places, encode)
        return encoded

    def _salt(self, arguments: Json, holder: Json, place: Place) -> bytes:
        """Returns a value's salt, which is the same in a repeat of the request and differs for any other value."""
        if place.role == "payload":
            # Here `owner` is the flow or execution that has the payload. The last 36 characters of its id are the UUID.
            owner = arguments.get("flow_id") or arguments.get("execution_id") or holder.get("execution_id") or ""
            return str(holder.get("idempotency_key") or str(owner)[-36:]).encode()
        # A repeated import may be split into other pages, so its states are salted by address and not by position.
        if place.role == "state" and holder is not arguments and "key" in holder:
            return repr([holder.get("namespace"), holder.get("name"), holder.get("key")]).encode()
        self._count += 1
        names = "execution_id", "handle", "sequence", "idempotency_key", "key"
        return repr([self._count, *map(arguments.get, names)]).encode()

    def _encode(self, data: bytes, place: Place, salt: bytes) -> bytes:
        """Encodes one value as its role requires. Returns `data` itself if the value needs no change."""
        codec = self._codec
        if place.role == "reason":
            # Reasons are encoded only on request, or to escape one that looks like an envelope. The SDK's own message
            # about an undecodable value stays readable.
            if not (codec._reasons or data.startswith(MARK)) or data.startswith(UNDECODED.encode()):
                return data
            # Shorten the text until its encoded form fits.
            while len(new := codec._inline(data, salt)) > _REASON_BYTES_MAX and len(data) > 16:
                data = fitted(data.decode(), len(data) * 2 // 3).encode()
            return new
        if not self._may_block and codec._inline_size(len(data)) > INLINE_BYTES_MAX:
            raise _Slow
        # `_inline` applies the layers. `_placed` then moves a large result to the store, and `_payload` does the same
        # and adds the digests.
        inline = codec._inline(data, salt)
        if place.role == "inline":
            return inline
        if not self._may_block and codec._is_large(inline):  # A layer may add more than the estimate.
            raise _Slow
        # A schedule's payload has no salt. The engine never compares it with a repeat, so it needs no digests.
        if place.role == "payload" and salt:
            return codec._payload(data, inline, salt, self._owner)
        return codec._placed(inline, salt, self._owner)

    def value(self, data: bytes) -> bytes:
        """Decodes one value."""
        return self.opened(data)[0]

    def opened(self, data: bytes) -> tuple[bytes, bool]:
        """Returns a value, and true if the codec would now write it under another key or layer."""
        if not self._may_block and data.startswith(STORED):
            raise _Slow
        return self._codec._opened(data)

    def answer(self, answer: Any, places: Json, *, for_worker: bool = False) -> Any:
        """Returns a response with its values decoded.

        With `for_worker`, the `value` of a journal entry is JSON text and is decoded to bytes, and an unreadable reason
        raises. A client instead gets the decoding error in place of the reason, so that it can still read the rest.
        """

        def decode(holder: Json, name: str, place: Place) -> Json | None:
            if not _is_marked(old := holder[name]):
                return None
            if for_worker and name == "value":
                return {name: self.value(old.encode())}
            try:
                new = self.value(read(holder, name, place))
            except CodecError as error:
                # Leave two kinds of reasons as they are. A `kept` entry may have been stored with a truncated reason,
                # and the reason for a cancellation never passed through a codec.
                if place.role == "reason" and (holder.get("kind") == "kept" or holder.get("outcome") == "cancelled"):
                    return None
                if for_worker or place.role != "reason":
                    raise
                return {name: str(error)}
            return _spelled(name, place, new)

        if self._is_parallel:
            return self._changed_in_parallel(answer, places, lambda *found: partial(decode, *found))
        return changed(answer, places, decode)


async def encode_request(
    codec: Codec,
    owner: Owner,
    operation: str,
    arguments: Json,
    actor: str | None = None,
    waiter: Callable[[], transfers.Waiter] = transfers.Waiter,
) -> Json:
    """Returns the arguments of an operation with their values encoded, without blocking the event loop."""
    return await Coder.run(
        codec,
        lambda coder: coder.request(arguments, REQUESTS[operation], actor),
        owner=owner,
        waiter=waiter,
    )


def _is_marked(value: object) -> bool:
    """Returns true if a value may be an envelope. It looks only at the value's beginning or at one key."""
    if isinstance(value, str):
        return value.startswith((_MARK_TEXT, MARK_BASE64))
    if isinstance(value, Verbatim):
        return value.data.startswith(MARK)
    return isinstance(value, dict) and "$leasehold" in value


def read(holder: Json, name: str, place: Place) -> bytes:
    """Returns the bytes of a value, whichever way the API spells it at this place."""
    value = holder[name]
    if place.form == "json":
        return value.data if isinstance(value, Verbatim) else dumps(value)
    is_base64 = place.form == "base64" or (place.role != "reason" and holder.get("encoding") == "base64")
    return base64.b64decode(value) if is_base64 else str(value).encode()


def _spelled(name: str, place: Place, data: bytes) -> Json:
    """Reverses `read`, and returns the members to set. Bytes that are not valid JSON or UTF-8 go in base64."""
    if place.role == "reason":
        return {name: data.decode(errors="replace")}
    if place.form == "base64":
        return {name: base64.b64encode(data).decode()}
    try:
        return {name: json.loads(data.decode())} if place.form == "json" else {name: data.decode(), "encoding": "utf8"}
    except ValueError:
        text = base64.b64encode(data).decode()
        return {name: None, f"{name}_base64": text} if place.form == "json" else {name: text, "encoding": "base64"}
