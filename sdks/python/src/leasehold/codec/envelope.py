"""Encodes and decodes a single value.

An encoded value is an *envelope*, the JSON object `{"$leasehold": {"codec": NAME, ...}}`. Envelopes nest, and a reader
opens them from the outside in until it reaches something else. `NAME` is one of these:

* The name of a layer, such as `aes-256-gcm`. The other members are that layer's output.
* `stored`: the value is too large, and the member `name` refers to an *object* in the codec's store. That store is a
  folder or a bucket, and not the engine's store.
* `plain`: the member `data` holds, in base64, a user's value that would otherwise be mistaken for an envelope.

The *inline* form of a value has passed the layers, but has not been moved to the store. The *salt* makes the encoding
differ between values, while a repeated request gives the same bytes.
"""

from __future__ import annotations

import base64
import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from typing import Protocol

from .._values import dumps
from ..errors import CodecError, Unreachable
from .canonical import canonical
from .digests_0_3 import spelling_of_0_3
from .notes import USED, note_of
from .stores import NAME, Store
from .transfers import before_call

MARK = b'{"$leasehold":{'
"""The first bytes of every envelope."""
MARK_BASE64 = base64.b64encode(MARK).decode()

UNDECODED = "a value cannot be decoded: "
"""Begins the reason of an execution that parks on an unreadable value.

Operators must read it, so it is never encoded.
"""

INLINE_BYTES_MAX = 32 << 10
"""The size above which a value moves to the codec's store."""

_LAYER_BYTES = 256
"""The assumed overhead of one layer, apart from the third that base64 adds."""
_DAMAGED = "its envelope is damaged"

Members = dict[str, str]
"""The content of an envelope, with its `codec`."""


class Layer(Protocol):
    """One reversible change of a value. It runs on the event loop, so it must not wait for a network.

    It needs the method `digests`, as `Encryption` has it, or the engine compares its payloads byte by byte.
    One with keys that rotate also needs the attribute `current`, and must write that name as the member `key`.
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
    The server must read a stream's summary to merge it, so with layers it is stored only if `plain_summaries` is set.
    """

    def __init__(
        self,
        *layers: Layer,
        store: Store | None = None,
        reasons: bool = False,
        public: Mapping[str, Iterable[str]] | None = None,
        plain_summaries: bool = False,
    ) -> None:
        if not all(isinstance(getattr(layer, "name", None), str) for layer in layers):
            raise TypeError("Codec's positional arguments must be layers, such as Encryption; pass the store as store=")
        self._layers = layers
        self._store = store
        self._reasons = reasons
        self._hides_summaries = bool(layers) and not plain_summaries
        self._public = {name: [one] if isinstance(one, str) else [*one] for name, one in (public or {}).items()}
        self._is_set = bool(layers) or store is not None

    def encode(self, data: bytes, salt: bytes = b"") -> bytes:
        """Returns a value as the engine gets it. Raises `Unreachable` if the store fails."""
        return self._placed(self._inline(data, salt), salt, owner=None)

    def _is_large(self, data: bytes) -> bool:
        return self._store is not None and len(data) > INLINE_BYTES_MAX

    def _placed(self, data: bytes, salt: bytes, owner: str | None) -> bytes:
        """Moves a value that has passed the layers to the store, if it is large. `owner` is the engine's store id."""
        if self._store is None or not self._is_large(data):
            return data
        # The salt is part of the name, so that new work does not reuse an old object that is just being removed.
        name = f"{hashlib.sha256(data).hexdigest()}-{hashlib.sha256(salt).hexdigest()[:16]}"
        try:
            before_call(len(data))
            # The note records that this engine uses the object (see `notes.py`). It is written first, so that a
            # `remove_unused` that is deleting this name notices the write.
            if owner:
                self._store.put(note_of(name, owner), USED)
            self._store.put(name, data)
        except Exception as error:
            raise Unreachable(f"the codec's store failed to write a value: {error}") from error
        return _envelope("stored", {"name": name})

    def _payload(self, data: bytes, inline: bytes, salt: bytes, owner: str | None) -> bytes:
        """Like `_placed`, but also adds the digests by which the engine recognises a repeated payload.

        `data` is the original payload, and `inline` is its form after the layers.
        """
        encoded = self._placed(inline, salt, owner)
        if encoded is data:
            return data
        # A digest without a key would let anybody test guesses, so only a codec without layers writes one.
        is_only_stored = not self._layers and encoded is not inline
        digests = [_unkeyed_digest(inline)] if is_only_stored else self._keyed_digests(data, salt)
        return b'%s,"digests":%s}' % (encoded[:-1], dumps(digests)) if digests else encoded

    def _keyed_digests(self, data: bytes, salt: bytes) -> list[str]:
        """Returns the layers' digests of a payload, in the canonical spelling and in that of version 0.3.0."""
        digesters = [layer.digests for layer in self._layers if hasattr(layer, "digests")]
        spellings = dict.fromkeys([canonical(data), spelling_of_0_3(data)] if digesters else [])
        return [digest for spelling in spellings for digests in digesters for digest in digests(spelling, salt)]

    def _inline(self, data: bytes, salt: bytes) -> bytes:
        """Passes a value through the layers. An empty or null value has nothing to hide, and stays as it is."""
        if data in (b"", b"null"):
            return data
        if data.startswith(MARK) and (self._is_set or _members(data)):  # A user's value must not pass for an envelope.
            data = _envelope("plain", {"data": base64.b64encode(data).decode()})
        for layer in self._layers:
            try:
                data = _envelope(layer.name, layer.encode(data, salt))
            except Exception as error:
                raise Unreachable(f"the codec's layer {layer.name!r} failed to write a value: {error}") from error
        return data

    def decode(self, data: bytes) -> bytes:
        """Returns the value in an envelope, and any other unchanged. Raises `CodecError`."""
        return self._opened(data)[0]

    def _opened(self, data: bytes) -> tuple[bytes, bool]:
        """Returns the value, and true if it is *stale*: it lacks one of the layers, or that layer's current key."""
        keys: dict[str, str | None] = {}
        while data.startswith(MARK):
            if not (members := _members(data)):
                if self._is_named_in(data):
                    raise CodecError(UNDECODED + _DAMAGED)
                break
            keys[members["codec"]] = members.get("key")
            data = self._content(members)
            if members["codec"] == "plain":
                break
        is_current = all(
            layer.name in keys and getattr(layer, "current", None) in (None, keys[layer.name]) for layer in self._layers
        )
        return data, not is_current and data not in (b"", b"null")

    def _key_of(self, envelope: Members) -> str | None:
        """Returns the name of a value's encryption key. It downloads a large value to find out. Raises `CodecError`."""
        members: Members | None = envelope
        while members and members["codec"] != "plain":
            if "key" in members:
                return members["key"]
            data = self._content(members)
            members = _members(data) if data.startswith(MARK) else None
        return None

    def _content(self, envelope: Members) -> bytes:
        """Opens one envelope. Raises `CodecError`."""
        members = dict(envelope)
        try:
            if (name := members.pop("codec")) == "plain":
                return base64.b64decode(members["data"], validate=True)
            return self._fetch(members["name"]) if name == "stored" else self._layer(name).decode(members)
        except Exception as error:
            raise CodecError(f"{UNDECODED}{_DAMAGED if isinstance(error, KeyError) else error}") from error

    def _is_named_in(self, data: bytes) -> bool:
        """Tells a damaged envelope of this codec from a user's value that only begins like an envelope."""
        names = [layer.name for layer in self._layers] + ([] if self._store is None else ["stored"])
        return data.startswith(tuple(map(str.encode, names)), len(MARK + b'"codec":"'))

    def _layer(self, name: str) -> Layer:
        for layer in self._layers:
            if layer.name == name:
                return layer
        raise ValueError(
            f"it needs a codec with {name[:64]!r}; configure the same codec as the program that wrote the value"
        )

    def _fetch(self, name: str) -> bytes:
        """Downloads an object, and checks it against the SHA-256 that begins its name."""
        if not re.fullmatch(NAME, name):
            raise ValueError(_DAMAGED)
        if self._store is None:
            raise ValueError(
                "it needs a codec with a store; configure the same codec as the program that wrote the value"
            )
        try:
            before_call()
            data = self._store.get(name)
        except Exception as error:
            raise ValueError(f"the codec's store failed to read {name}: {error}") from error
        if hashlib.sha256(data).hexdigest() != name[:64]:
            raise ValueError(f"the object {name} was changed in the codec's store: its checksum does not match")
        return data

    def _inline_size(self, size: int) -> int:
        """Estimates the size of a value after the layers."""
        for _ in self._layers:
            size = size * 4 // 3 + _LAYER_BYTES
        return size

    def _size(self, size: int) -> int:
        """Returns the most bytes that the engine gets for a value. Its limits apply to those."""
        size = self._inline_size(size)
        return size if self._store is None else min(size, INLINE_BYTES_MAX)


def checked(codec: Codec | None) -> Codec:
    """Returns the application's codec, or for `None` a codec that changes nothing."""
    if not isinstance(codec, Codec | None):
        raise TypeError(
            f"codec must be a Codec, such as Codec(Encryption(keys, current=name)), got {type(codec).__name__}"
        )
    return codec or Codec()


def _unkeyed_digest(data: bytes) -> str:
    return "sha256:" + base64.b64encode(hashlib.sha256(canonical(data)).digest()).decode()


def _members(data: bytes) -> Members | None:
    """Returns the content of an envelope, or `None` if the bytes are not one."""
    try:
        return well_formed(json.loads(data)["$leasehold"])
    except (ValueError, RecursionError):
        return None


def well_formed(members: object) -> Members | None:
    """Returns the content of `$leasehold` if it makes an envelope. Anything else is a user's value."""
    if not (isinstance(members, dict) and len(members) > 1 and all(isinstance(one, str) for one in members.values())):
        return None
    # `plain` needs its `data` and `stored` its `name`. Any other envelope needs only a `codec`.
    return members if {"plain": "data", "stored": "name"}.get(members.get("codec", ""), "codec") in members else None


def _envelope(name: str, members: Mapping[str, str]) -> bytes:
    content = {"codec": name, **dict(sorted(members.items()))}
    return json.dumps({"$leasehold": content}, separators=(",", ":"), ensure_ascii=False).encode()
