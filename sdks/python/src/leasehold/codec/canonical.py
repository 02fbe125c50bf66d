"""Spells JSON in the one way that the engine and all SDKs share, so that equal payloads get equal digests.

The engine recognises a repeated submit by comparing payloads. It cannot read an encrypted payload, so it compares
digests that the SDK computes. Those must not depend on spaces, the order of members or the spelling of numbers.
"""

from __future__ import annotations

import json
from typing import Any, NoReturn

_DEPTH_MAX = 64
_EXPONENT_MAX = 9999

_text = json.JSONEncoder(ensure_ascii=False).encode


def canonical(data: bytes) -> bytes:
    """Returns JSON without spaces, with sorted members, and with one spelling for each text and number.

    Other bytes stay as they are. So does JSON with over 64 levels, or with half a surrogate pair.
    """
    try:
        return _spelled(_DECODER.decode(data.decode()), 0).encode()
    except (ValueError, RecursionError):
        return data


def _spelled(value: Any, depth: int) -> str:
    """Returns the canonical text of a value from `_DECODER`, in which `bytes` are numbers."""
    if depth > _DEPTH_MAX:
        raise ValueError("the JSON is nested too deeply")
    if isinstance(value, bytes):
        return _number(value.decode())
    if isinstance(value, list):
        return "[" + ",".join([_spelled(item, depth + 1) for item in value]) + "]"
    if isinstance(value, dict):
        # Sort by UTF-16 code units, as JavaScript does.
        names = sorted(value, key=lambda name: name.encode("utf-16-be"))
        return "{" + ",".join([f"{_text(name)}:{_spelled(value[name], depth + 1)}" for name in names]) + "}"
    return _text(value)


def _number(word: str) -> str:
    """Lays a number out as JavaScript does, but keeps all its digits."""
    sign = "-" if word.startswith("-") else ""
    mantissa, _, power = word.removeprefix("-").lower().partition("e")
    if abs(exponent := int(power or 0)) > _EXPONENT_MAX:
        return word
    whole, _, fraction = mantissa.partition(".")
    significant = (whole + fraction).lstrip("0")
    if not (digits := significant.rstrip("0")):
        return "0"
    point = len(significant) - len(fraction) + exponent  # The number of digits before the decimal point.
    # JavaScript writes numbers from 1e-6 to below 1e21 without an exponent.
    if len(digits) <= point <= 21:
        return sign + digits.ljust(point, "0")
    if 0 < point <= 21:
        return f"{sign}{digits[:point]}.{digits[point:]}"
    if -6 < point <= 0:
        return f"{sign}0.{'0' * -point}{digits}"
    rest = f".{digits[1:]}" if digits[1:] else ""
    return f"{sign}{digits[0]}{rest}e{point - 1:+}"


def _refuse(word: str) -> NoReturn:
    raise ValueError(f"{word} is not valid JSON")


_DECODER = json.JSONDecoder(parse_int=str.encode, parse_float=str.encode, parse_constant=_refuse)
"""Keeps each number as the bytes of its digits."""
