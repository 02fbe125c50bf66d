"""Encodes the value that a step's body returns, and parks the execution if later runs could not read it back."""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal
from typing import Any

from .._values import Encoded, Misfit, decode, encode
from .._worker.lease import Lease
from ..codec.envelope import Codec
from .entries import VALUE_BYTES_MAX, Halt, Misuse, Unstored


def storable(value: Any, declared: Any, codec: Codec) -> Encoded:
    """Encodes a value that every run can read. Raises `Misfit` for any other."""
    encoded = encode(value, declared)
    if not encoded.is_json and declared is not bytes:
        raise Misfit("the step returned bytes, but is not declared to return them; pass returns=bytes to the step")
    if (size := codec._size(len(encoded.data))) > VALUE_BYTES_MAX:
        remedy = "store it elsewhere and pass a reference"
        raise Misfit(f"payload_too_large: it is {size} bytes, but the limit is {VALUE_BYTES_MAX}; {remedy}")
    decode(encoded.data, declared)
    return encoded


def _silent_change(value: object) -> str | None:
    """Names a part of a value whose JSON would still work in the handler's code, but with another meaning."""
    if isinstance(value, dict):
        for key in (key for key in value if not isinstance(key, str)):
            return f"a key of the type {type(key).__name__}"
        value = list(value.values())
    if isinstance(value, list | tuple | set | frozenset):
        return next(filter(None, map(_silent_change, value)), None)
    return "a Decimal" if isinstance(value, Decimal) else None


def result_of(
    value: Any, returns: Any, lease: Lease, name: str, fault: Callable[[str, object], Misuse] = Unstored.result
) -> Encoded:
    """Encodes the result of a body, and warns if it will lose its class. Parks with `fault` if it cannot be stored."""
    try:
        encoded = storable(value, returns, lease.codec)
        if returns is Any and (change := _silent_change(value)):
            raise Misfit(f"{change} would come back as a string; pass the result's type as returns=")
    except Misfit as error:
        raise Halt(fault(name, error)) from None

    sample = value[0] if isinstance(value, list | tuple) and value else value
    if returns is Any and not isinstance(sample, dict | list | tuple | str | int | float | None):
        text = "%s gets the %s of step %r back as plain JSON; pass its type as returns="
        lease.warn_once(type(sample), text, type(sample).__name__, name)
    return encoded
