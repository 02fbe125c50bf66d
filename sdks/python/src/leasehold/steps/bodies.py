"""Tracks the bodies of a run that have started and not ended.

A run must not park or end while a body is running, because its outcome would be lost. A body is late if the handler
has stopped waiting for it, but it may still finish so that its result and its undo are stored.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any


class Bodies:
    """Its length is the number of bodies that the handler awaits. Late bodies are counted separately."""

    def __init__(self) -> None:
        self._running: dict[object, asyncio.Task[Any] | None] = {}
        """The running bodies, with the tasks that await them."""
        self._late: dict[object, Callable[[], None]] = {}
        """The late bodies, each with the function that cuts it off."""

    def __len__(self) -> int:
        return len(self._running)

    def begin(self, body: object, caller: asyncio.Task[Any] | None) -> None:
        self._running[body] = caller

    def end(self, body: object) -> None:
        self._running.pop(body, None)

    def end_all(self) -> list[asyncio.Task[Any]]:
        """Stops counting the running bodies, and returns the tasks that await them."""
        callers = [task for task in self._running.values() if task]
        self._running.clear()
        return callers

    @property
    def has_late(self) -> bool:
        return bool(self._late)

    def is_late(self, body: object) -> bool:
        return body in self._late

    def begin_late(self, body: object, cut_off: Callable[[], None]) -> None:
        self._late[body] = cut_off

    def end_late(self, body: object) -> None:
        del self._late[body]

    def cut_off_late(self) -> None:
        """Ends the grace period of all late bodies at once."""
        for cut_off in list(self._late.values()):
            cut_off()
