"""Generates the UUIDs of new executions.

They increase within a process. A queue orders executions with equal times by their id, so tasks that are submitted
within one millisecond keep their order.
"""

from __future__ import annotations

import os
import threading

_RANDOM_BITS = 74
"""The number of random bits in a UUIDv7. They follow the 48 bits of its time."""

_lock = threading.Lock()
_last: dict[str, int] = {}
"""The time and the random bits of the last id, for each engine. Their clocks may differ widely, as in tests."""


def _forget() -> None:
    """Runs in a forked child, which must neither follow its parent's ids nor inherit a held lock."""
    global _lock
    _lock = threading.Lock()
    _last.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget)


def rising_uuid(engine: str, now_ms: int) -> str:
    """Returns a UUID 7. Within one millisecond, each lies a random step of up to 48 bits above the last."""
    random = int.from_bytes(os.urandom(10)) >> 6
    with _lock:
        last = _last.get(engine, 0)
        is_later = now_ms > last >> _RANDOM_BITS
        bits = _last[engine] = now_ms << _RANDOM_BITS | random if is_later else last + 1 + (random >> 26)
    # Lay the bits out as a UUID: the time, the version 7, 12 random bits, the variant 0b10, and 62 random bits.
    time = f"{bits >> _RANDOM_BITS:012x}"
    tail = f"{0b10 << 62 | bits & (1 << 62) - 1:016x}"
    return f"{time[:8]}-{time[8:]}-7{bits >> 62 & 0xFFF:03x}-{tail[:4]}-{tail[4:]}"
