"""Detects values that would silently change when they are stored as JSON and read back, and names the field.

Pydantic writes a secret as asterisks and NaN as null, for example, so a handler would get other data than was
submitted. Encoding is on the hot path, so each search runs only if a cheap check suggests a loss.

Fields that are left out on purpose are allowed, for example with Pydantic's `exclude`, or by passing a subclass of the
declared type.

A value is rejected if a field is a masked secret, is NaN or infinite, or would be read back as another type of its
union or as another field.
"""

from __future__ import annotations

import dataclasses
import math
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import pydantic_core
from pydantic import BaseModel, ValidationError

from ._schema import Schema

MASK = "**********"
"""The text that Pydantic writes for a secret."""


def _is_model(value: object) -> bool:
    return isinstance(value, BaseModel) or dataclasses.is_dataclass(type(value))


def _parts(value: Any) -> Mapping[str, Any] | None:
    """Returns the members of a model or a container by name, or `None` for any other value."""
    if isinstance(value, BaseModel):
        return vars(value)
    if _is_model(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if isinstance(value, list | tuple | set | frozenset | deque):
        return {str(at): part for at, part in enumerate(value)}
    return {str(key): part for key, part in value.items()} if isinstance(value, Mapping) else None


def differences(one: Any, other: Any, path: str = "") -> Iterator[tuple[str, Any, Any]]:
    """Yields the innermost parts in which two values differ, each with its dotted path."""
    ones, others = _parts(one), _parts(other)
    if ones is None or others is None:
        # Comparing NumPy arrays gives an array and not a bool, which must not count as a difference.
        if (one == other) is False:
            yield path or "the value", one, other
    elif (_is_model(one) or _is_model(other)) and not isinstance(one, type(other)):
        yield path or "the value", one, other
    else:
        for key in (key for key in ones if key in others):
            yield from differences(ones[key], others[key], f"{path}.{key}" if path else key)


def check(schema: Schema, value: Any, data: bytes) -> None:
    """Compares a value with its JSON, `data`. Raises `ValueError` for a lost or changed field."""
    is_suspect = data.find(MASK.encode()) >= 0 or _has_no_number(data)
    if is_suspect or (schema.has_floats and data.find(b"null") >= 0):
        try:
            # Excluded fields are absent here too, but secrets and numbers are still themselves.
            plain = schema.adapter.dump_python(value, by_alias=True, round_trip=True, warnings=False)
            is_suspect |= _has_no_number(pydantic_core.to_json(plain, bytes_mode="hex", fallback=lambda _: 0))
        except (TypeError, ValueError):  # A set of models has only a JSON form.
            plain, is_suspect = _plain(value), True
        if is_suspect:
            _check_leaves(schema, plain, data)
    if schema.is_ambiguous:
        _check_classes(schema, value, data)
    for key in schema.swapped:
        raise ValueError(f"a field is written as {key!r} but read back as another field; give each a single alias")
    if schema.has_aliases:
        _check_aliases(schema, data)


def _plain(value: Any, depth: int = 32) -> Any:
    """Converts a value to nested dicts without Pydantic, up to a fixed depth."""
    parts = _parts(value) if depth else None  # An excluded field may close a circle.
    return value if parts is None else {key: _plain(part, depth - 1) for key, part in parts.items()}


def _has_no_number(data: bytes) -> bool:
    """Returns true if the JSON may contain NaN or an infinity."""
    return data.find(b"NaN") >= 0 or data.find(b"Infinity") >= 0  # For short bytes, `in` is slower.


def _check_leaves(schema: Schema, plain: Any, data: bytes) -> None:
    """Finds the secrets and non-finite numbers in `plain` that the JSON in `data` has lost."""
    is_nulled = False
    written = pydantic_core.from_json(data)
    for field, sent, stored in differences(plain, written):
        if stored == MASK and hasattr(sent, "get_secret_value"):
            raise ValueError(
                f"{field}: a secret would be stored as asterisks; exclude the field, or add a serializer for it"
            )
        if isinstance(sent, float) and not math.isfinite(sent) and stored is None:
            if not schema.asks_for_null:
                raise ValueError(f"{field}: JSON cannot represent {sent}; use None or a string")
            is_nulled = True
    for field, number in _non_finite(written):
        raise ValueError(f"{field or 'the value'}: JSON cannot represent {number}; use None or a string")
    if is_nulled:
        read(schema, data)  # Refuses it where None does not fit.


def _non_finite(value: Any, path: str = "") -> Iterator[tuple[str, float]]:
    if isinstance(value, float) and not math.isfinite(value):
        yield path, value
    for key, part in (_parts(value) or {}).items():
        yield from _non_finite(part, f"{path}.{key}" if path else key)


def _check_classes(schema: Schema, value: Any, data: bytes) -> None:
    """Reads the JSON back, to find a member of a union that returns as another type."""
    try:
        if (back := read(schema, data)) == value:
            return
    # The value may be meant for a reader with another type. A reader of this type will reject it and name the field, so
    # nothing is lost silently.
    except ValueError:
        return
    for field, sent, arrived in differences(value, back):
        fault = f"is {type(sent).__name__}, but is read back as {type(arrived).__name__}"
        if _is_model(sent) and _is_model(arrived):
            raise ValueError(f"{field} {fault}; add a Literal field to each class of the union to tell them apart")
        if arrived is not None and not isinstance(sent, type(arrived)):
            raise ValueError(f"{field} {fault}; convert the value, or declare only one of these types")


def _check_aliases(schema: Schema, data: bytes) -> None:
    """Finds a field that is invalid under the key from which it is read, so that a reader would get its default."""
    if not schema.rename(plain := pydantic_core.from_json(data)):
        return
    try:
        schema.adapter.validate_json(pydantic_core.to_json(plain))
    except ValidationError:
        back = schema.adapter.dump_json(read(schema, data), by_alias=True, round_trip=True, warnings=False)
        for field, _, _ in differences(pydantic_core.from_json(data), pydantic_core.from_json(back)):
            raise ValueError(f"{field} cannot be read back from its serialized key; check its aliases") from None


def read(schema: Schema, data: bytes) -> Any:
    """Validates JSON, and finds each field also under the key under which its type writes it."""
    if schema.has_aliases and schema.rename(plain := pydantic_core.from_json(data)):
        with suppress(ValidationError):  # A validator of the type may expect the written form.
            return schema.adapter.validate_json(pydantic_core.to_json(plain))
    return schema.adapter.validate_json(data)
