"""Generates the UUIDs of submits. They rise within a process, because a queue orders equal times by id."""

from __future__ import annotations

import os
import threading

_RANDOM_BITS = 74
"""Those of a UUID 7, which follow the 48 bits of its time."""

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
    time = f"{bits >> _RANDOM_BITS:012x}"
    tail = f"{0b10 << 62 | bits & (1 << 62) - 1:016x}"
    return f"{time[:8]}-{time[8:]}-7{bits >> 62 & 0xFFF:03x}-{tail[:4]}-{tail[4:]}"
