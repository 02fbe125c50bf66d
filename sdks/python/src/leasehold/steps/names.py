"""Tracks which step names a run has used.

A step finds its stored outcome by name, so a second step with the same name would silently get the first one's.
"""

from __future__ import annotations


class Names:
    """The step names that one run has used. Each may be used once."""

    def __init__(self) -> None:
        self._used: set[str] = set()

    def __contains__(self, name: object) -> bool:
        return name in self._used

    def __len__(self) -> int:
        return len(self._used)

    def reserve(self, name: str) -> bool:
        """Returns false if the run has already used this name."""
        is_new = name not in self._used
        self._used.add(name)
        return is_new
