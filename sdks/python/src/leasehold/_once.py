"""Remembers which warnings were logged, so that one that applies to every task is logged only once."""

from __future__ import annotations

from collections.abc import Hashable

KEYS_MAX = 4096


class Once:
    def __init__(self) -> None:
        self._seen: set[Hashable] = set()

    def is_new(self, key: Hashable) -> bool:
        """Returns true at the first call with a key. Beyond `KEYS_MAX` keys it starts anew."""
        if key in self._seen:
            return False
        if len(self._seen) >= KEYS_MAX:
            self._seen.clear()
        self._seen.add(key)
        return True
