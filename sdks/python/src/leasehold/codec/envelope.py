"""Puts one value into envelopes, and takes it out again."""

from __future__ import annotations

import base64
import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from typing import Protocol

from .._values import dumps
from ..errors import CodecError, Unreachable
from .stores import NAME, Store

MARK = b'{"$leasehold":{'
MARK_BASE64 = base64.b64encode(MARK).decode()

UNDECODED = "a value cannot be decoded: "
"""Begins the reason of a park. Operators must read it, so it is never encoded."""

INLINE_BYTES_MAX = 32 << 10

_LAYER_BYTES = 256
_DAMAGED = "its envelope is damaged"


class Layer(Protocol):
    """One reversible change of a value. It runs on the event loop, so it must not wait for a network.

    One with keys that rotate also needs the method `digests`, as `Encryption` has it.
    """

    name: str
    """The `codec` of its envelopes, by which a reader finds the layer."""

    def encode(self, data: bytes, salt: bytes) -> Mapping[str, str]:
        """Returns the members of the envelope. The same data and salt must give the same members."""

    def decode(self, members: Mapping[str, str]) -> bytes:
        """Reverses `encode`. The text of an exception is shown to operators."""


class Codec:
    """Passes each value through the layers, and moves it to `store` if it then has more than 32 KiB.

    `reasons` includes the reasons of errors. `public` lists, by an actor's name, the fields that stay readable.
    """

    def __init__(
        self,
        *layers: Layer,
        store: Store | None = None,
        reasons: bool = False,
        public: Mapping[str, Iterable[str]] | None = None,
    ) -> None:
        if not all(isinstance(getattr(layer, "name", None), str) for layer in layers):
            raise TypeError("a codec takes layers such as Encryption first, and its store as store=")
        self._layers, self._store, self._reasons = layers, store, reasons
        self._public = {name: [one] if isinstance(one, str) else [*one] for name, one in (public or {}).items()}
        self._is_set = bool(layers) or store is not None

    def encode(self, data: bytes, salt: bytes = b"") -> bytes:
        """Returns a value as the engine gets it. Raises `Unreachable` if the store fails."""
        data = self._inline(data, salt)
        if self._store is None or len(data) <= INLINE_BYTES_MAX:
            return data
        # With the salt, new work does not take up an old object that is just being removed.
        name = f"{hashlib.sha256(data).hexdigest()}-{hashlib.sha256(salt).hexdigest()[:16]}"
        try:
            self._store.put(name, data)
        except Exception as error:
            raise Unreachable(f"the codec's store does not take a value: {error}") from error
        return _envelope("stored", {"name": name})

    def _payload(self, data: bytes, salt: bytes) -> bytes:
        """Encodes a payload, and adds the digests by which the engine recognises a repeat under another key."""
        encoded = self.encode(data, salt)
        same = _sorted_json(data) if self._layers else data
        digests = [one for layer in self._layers if hasattr(layer, "digests") for one in layer.digests(same, salt)]
        return b'%s,"digests":%s}' % (encoded[:-1], dumps(digests)) if digests and encoded is not data else encoded

    def _inline(self, data: bytes, salt: bytes) -> bytes:
        if data in (b"", b"null"):
            return data
        if data.startswith(MARK) and (self._is_set or _members(data)):  # A user's value must not pass for an envelope.
            data = _envelope("plain", {"data": base64.b64encode(data).decode()})
        for layer in self._layers:
            try:
                data = _envelope(layer.name, layer.encode(data, salt))
            except Exception as error:
                raise Unreachable(f"the codec's layer {layer.name!r} does not take a value: {error}") from error
        return data

    def decode(self, data: bytes) -> bytes:
        """Returns the value in an envelope, and any other unchanged. Raises `CodecError`."""
        try:
            while data.startswith(MARK):
                if not (members := _members(data)):
                    if self._is_named_in(data):
                        raise ValueError(_DAMAGED)
                    break
                if (name := members.pop("codec")) == "plain":
                    return base64.b64decode(members["data"], validate=True)
                data = self._fetch(members["name"]) if name == "stored" else self._layer(name).decode(members)
        except Exception as error:
            raise CodecError(f"{UNDECODED}{_DAMAGED if isinstance(error, KeyError) else error}") from error
        return data

    def _is_named_in(self, data: bytes) -> bool:
        """Tells a damaged envelope of this codec from a user's value that only begins like an envelope."""
        names = [layer.name for layer in self._layers] + ([] if self._store is None else ["stored"])
        return data.startswith(tuple(map(str.encode, names)), len(MARK + b'"codec":"'))

    def _layer(self, name: str) -> Layer:
        for layer in self._layers:
            if layer.name == name:
                return layer
        raise ValueError(f"it needs a codec with {name[:64]!r}; give this program the codec of its writer")

    def _fetch(self, name: str) -> bytes:
        if not re.fullmatch(NAME, name):
            raise ValueError(_DAMAGED)
        if self._store is None:
            raise ValueError("it needs a codec with a store; give this program the codec of its writer")
        try:
            data = self._store.get(name)
        except Exception as error:
            raise ValueError(f"the codec's store does not return {name}: {error}") from error
        if hashlib.sha256(data).hexdigest() != name[:64]:
            raise ValueError(f"the object {name} was changed")
        return data

    def _inline_size(self, size: int) -> int:
        for _ in self._layers:
            size = size * 4 // 3 + _LAYER_BYTES
        return size

    def _size(self, size: int) -> int:
        """Returns the most bytes that the engine gets for a value. Its limits apply to those."""
        size = self._inline_size(size)
        return size if self._store is None else min(size, INLINE_BYTES_MAX)


def checked(codec: Codec | None) -> Codec:
    if not isinstance(codec, Codec | None):
        raise TypeError(f"codec: give a Codec, as Codec(Encryption(keys)), not {type(codec).__name__}")
    return codec or Codec()


def _sorted_json(data: bytes) -> bytes:
    """Returns JSON without spaces and with sorted members, and other bytes as they are."""
    try:
        return json.dumps(json.loads(data.decode()), sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()
    except (ValueError, RecursionError):
        return data


def _members(data: bytes) -> dict[str, str] | None:
    """Returns those of a well-formed envelope. Anything else is a user's value."""
    try:
        members = json.loads(data)["$leasehold"]
    except (ValueError, RecursionError):
        return None
    if not (isinstance(members, dict) and len(members) > 1 and all(isinstance(one, str) for one in members.values())):
        return None
    return members if {"plain": "data", "stored": "name"}.get(members.get("codec", ""), "codec") in members else None


def _envelope(name: str, members: Mapping[str, str]) -> bytes:
    content = {"codec": name, **dict(sorted(members.items()))}
    return json.dumps({"$leasehold": content}, separators=(",", ":"), ensure_ascii=False).encode()
