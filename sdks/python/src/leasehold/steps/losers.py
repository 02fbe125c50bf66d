"""Notices the steps of a race's loser that the handler has not cancelled, as after `asyncio.wait`.

Such an asyncio task keeps running and gets its steps' results. It is *ignored* from the moment at which a wait for it
ends early, until the handler waits for it again or reads its outcome.
"""

from __future__ import annotations

import asyncio
from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .branches import Branches


class Losers:
    """The steps that have returned to an ignored branch."""

    def __init__(self, branches: Branches) -> None:
        self._branches = branches
        self._steps: list[tuple[str, BranchTask]] = []

    def note_delivery(self, name: str) -> None:
        """Notes that a step returns to the current task."""
        task = asyncio.current_task()
        while task:
            if isinstance(task, BranchTask) and task.is_ignored:
                self._steps.append((name, task))
            task = self._branches.tasks.get(task)

    def steps(self) -> Iterator[str]:
        return (name for name, task in self._steps if task.is_ignored)


class BranchTask(asyncio.Task[Any]):
    """A task that knows whether it is ignored. asyncio's functions wait for a task through these methods."""

    is_ignored = False

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        # `as_completed` keeps its callback if the caller leaves the loop, so only reading the result counts.
        self.is_ignored = getattr(callback, "__qualname__", "").startswith(("as_completed", "_AsCompletedIterator"))
        super().add_done_callback(callback, **options)

    def remove_done_callback(self, callback: Any, /) -> int:
        self.is_ignored |= not self.done()
        return super().remove_done_callback(callback)

    def result(self) -> Any:
        self.is_ignored = False
        return super().result()

    def exception(self) -> BaseException | None:
        self.is_ignored = False
        return super().exception()

    def __await__(self) -> Generator[Any, None, Any]:
        self.is_ignored = False
        return super().__await__()
