"""Converts values, durations and times to and from the wire."""

from __future__ import annotations

import base64
import inspect
import json
import math
import re
import secrets
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any, get_type_hints

import pydantic_core
from pydantic import ValidationError

from . import _losses
from ._schema import Schema

Duration = float | timedelta
"""Seconds, or a `timedelta`."""

When = Duration | datetime
"""A duration from now, or a time with a zone."""

Json = dict[str, Any]

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def ms(duration: Duration, option: str) -> int:
    """Returns whole milliseconds, rounded up."""
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not isinstance(seconds, int | float) or not 0 <= seconds < 1e12:
        raise ValueError(f"{option} must be a non-negative duration, in seconds or as a timedelta, got {duration!r}")
    # Round first, so that a floating-point error does not add a whole millisecond.
    return math.ceil(round(seconds * 1000, 3))


def is_negative(when: object) -> bool:
    return when < timedelta() if isinstance(when, timedelta) else isinstance(when, int | float) and when < 0


def wait_ms(duration: Duration, option: str) -> int:
    """Returns the length of a wait. A negative one, such as the time left after a due date, is over at once."""
    return 0 if is_negative(duration) else ms(duration, option)


def instant(when: When, option: str, now: int = 0) -> int:
    """Returns milliseconds since 1970. A duration counts from `now`."""
    if not isinstance(when, datetime):
        return now + wait_ms(when, option)
    if when.utcoffset() is None:
        raise ValueError(
            f"{option}: the datetime {when} has no time zone; use an aware datetime, such as datetime.now(UTC)"
        )
    return (when - EPOCH) // timedelta(milliseconds=1)


def time_of(instant: int) -> datetime:
    return EPOCH + timedelta(milliseconds=instant)


def fitted(text: str, bytes_max: int) -> str:
    """Returns a text that every store accepts: valid UTF-8 without NUL. A text over `bytes_max` loses its middle."""
    data = text.replace("\0", "\ufffd").encode(errors="replace")
    if len(data) > bytes_max:
        half = (bytes_max - 7) // 2
        data = data[:half] + b" [...] " + data[-half:]
    return data.decode(errors="ignore")


def present(**members: Any) -> Json:
    """Returns the members that are not `None`."""
    return {name: value for name, value in members.items() if value is not None}


@dataclass(frozen=True, slots=True)
class Encoded:
    """A user's value as it is stored: JSON text, or other bytes. Empty JSON is no value."""

    data: bytes
    is_json: bool = True

    def member(self, json_name: str, base64_name: str) -> Json:
        """Returns the request member that carries this value, under the name for its form."""
        if self.is_json and not self.data:
            return {}
        return {json_name: Verbatim(self.data)} if self.is_json else {base64_name: base64.b64encode(self.data).decode()}


class Misfit(ValueError):
    """A value is not of its declared type. The message names the fields."""


_cached_schema = lru_cache(maxsize=1024)(Schema)
_ANY = Schema(Any)


def schema_of(declared: Any) -> Schema:
    try:
        return _cached_schema(declared)
    except TypeError:  # The metadata of Annotated may be unhashable.
        return Schema(declared)


def annotated_types(function: Callable[..., Any], payload: inspect.Parameter | None, names: Json) -> tuple[Any, Any]:
    """Returns the types of payload and result. Other annotations may name types that only a type checker knows."""
    wanted = {
        "return": inspect.signature(function).return_annotation,
        "payload": payload.annotation if payload else Any,
    }

    # `get_type_hints` resolves all annotations of a function, so it gets a dummy with only these two.
    def holder() -> None: ...

    holder.__annotations__ = {name: hint for name, hint in wanted.items() if hint is not inspect.Parameter.empty}
    hints = get_type_hints(holder, getattr(inspect.unwrap(function), "__globals__", {}), names, include_extras=True)
    return hints.get("payload", Any), hints.get("return", Any)


def json_schema(declared: Any) -> Verbatim:
    return Verbatim(json.dumps(schema_of(declared).adapter.json_schema(), allow_nan=False).encode())


def _without_data(key: str | int) -> str:
    """Hides a key that looks like data, such as a card number or an address in a dict."""
    return "?" if isinstance(key, str) and ("@" in key or sum(map(str.isdigit, key)) > 3) else str(key)


def _misfit(error: Exception) -> Misfit:
    """Names the fields, but not their values, which may be secret."""
    if not isinstance(error, ValidationError):
        return Misfit(str(error))
    faults = [(".".join(map(_without_data, fault["loc"])), fault["msg"]) for fault in error.errors()[:10]]
    return Misfit("; ".join(f"{field}: {message}" if field else message for field, message in faults))


def encode(value: Any, declared: Any = Any) -> Encoded:
    """Checks a value against its type and encodes it. Raises `Misfit`."""
    if declared in (Any, bytes) and isinstance(value, bytes | bytearray | memoryview):
        return Encoded(bytes(value), is_json=False)
    if declared is bytes:
        raise Misfit(f"expected bytes, got {type(value).__name__}")
    try:
        if declared is Any:
            schema, data = _ANY, pydantic_core.to_json(value)
        else:
            schema = schema_of(declared)
            value = schema.adapter.validate_python(value)
            data = schema.adapter.dump_json(value, by_alias=True, round_trip=True)
        # Check that the value loses nothing on its way through JSON.
        _losses.check(schema, value, data)
    except (ValueError, pydantic_core.PydanticSerializationError) as error:
        raise _misfit(error) from None
    return Encoded(data)


def decode(data: bytes | None, declared: Any = Any) -> Any:
    """Reads a value, where none counts as `null`. Raises `Misfit`."""
    if declared is bytes:
        return data or b""
    try:
        if declared is Any:
            return pydantic_core.from_json(data or b"null", allow_inf_nan=False)
        return _losses.read(schema_of(declared), data or b"null")
    except ValidationError as error:
        raise _misfit(error) from None
    except ValueError as error:
        raise Misfit(f"the data is not valid JSON ({error}); for other data, declare the type as bytes") from None


class Verbatim:
    """JSON text that `dumps` embeds unchanged."""

    __slots__ = ("data",)

    def __init__(self, data: bytes) -> None:
        self.data = data


class Composed(Verbatim):
    """The JSON text of an object that also keeps its members, so that a codec can still replace values in it."""

    __slots__ = ("members",)

    def __init__(self, members: Json) -> None:
        super().__init__(dumps(members))
        self.members = members


_GAP = secrets.token_hex(16)
"""A random placeholder for each `Verbatim`, which no user's string can equal."""


def dumps(body: Any) -> bytes:
    """Serialises a request's body, and embeds the text of each `Verbatim` unchanged."""
    texts: list[bytes] = []

    def gap(value: Any) -> str:
        if not isinstance(value, Verbatim):
            raise TypeError(f"{type(value).__name__} cannot be sent as JSON")
        texts.append(value.data)
        return _GAP

    parts = pydantic_core.to_json(body, fallback=gap).split(f'"{_GAP}"'.encode())
    return b"".join([piece for pair in zip(parts, [*texts, b""], strict=True) for piece in pair])


_VALUE = re.compile(r'"(?<=[{,]")(?:value|stored|followers)":\s*')
"""Finds the keys whose values `loads_verbatim` keeps as text. The lookbehind skips quotes inside strings."""
_NESTING = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|[][{}]')
_SKIPPER = json.JSONDecoder(parse_int=len)
"""Parses a value only to find its end. `len` avoids Python's limit on the digits of an integer."""


def loads_verbatim(data: bytes) -> Any:
    """Parses a response to a worker, but leaves the users' values in it as JSON text.

    Those are a journal entry's `value`, an actor's `stored` state, and its `followers`, the next messages in its
    mailbox. They are decoded later with their declared type, so numbers keep all their digits, and one value that
    cannot be parsed does not spoil the whole response.
    """
    text, parts, at = data.decode(), [], 0
    while found := _VALUE.search(text, at):
        end = _end_of_value(text, found.end())
        parts += [text[at : found.end()], json.dumps(text[found.end() : end], ensure_ascii=False)]
        at = end
    return json.loads("".join([*parts, text[at:]]))


_MEMBER = re.compile(r'\s*[{,]\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*:\s*')


def members_of(data: bytes) -> dict[str, Verbatim]:
    """Splits a JSON object, and keeps the digits of its values."""
    text, members, at = data.decode(), {}, 0
    while found := _MEMBER.match(text, at):
        at = _end_of_value(text, found.end())
        members[json.loads(found[1])] = Verbatim(text[found.end() : at].encode())
    return members


def _end_of_value(text: str, start: int) -> int:
    """Returns the index after the JSON value at `start`. If it is nested too deeply to parse, this counts brackets."""
    try:
        return _SKIPPER.raw_decode(text, start)[1]
    except RecursionError:
        depth = 0
        for token in _NESTING.finditer(text, start):
            depth += (token[0] in "[{") - (token[0] in "]}")
            if depth == 0:
                return token.end()
        raise ValueError("unterminated JSON value") from None


MAILBOX_MARK = '{"step":"'
"""Begins the payload of the stream frame that withdraws a retried step's output in an actor. Readers hide it."""

FALLBACK = "leasehold.wait/fallback/"
"""A fallback marker's name is this prefix and a journal position. Lists of steps leave such results out."""
