"""Describes the branch of a handler that starts an agent, so that a later run of the handler can recognise it.

The id of a branch derives from its function and its position in the order of creation, and from those of the tasks that
created it.

Parallel branches may reach their agents in another order after a resume. Each agent's branch is therefore stored
with its steps, and `_matching.py` uses it to find them again. Here `task` always means an asyncio task.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Iterator
from typing import Any

from ..steps.awaits import _chain, _module
from ..steps.positions import Position
from ..steps.state import RunState
from ._context import Watch
from ._names import digest_of

_HELPERS = "pydantic_ai."
"""The prefix of the names of the asyncio tasks that Pydantic AI creates for its own hooks."""

UNORDERED = "unordered"
"""The id of a branch whose position may differ in each run of the handler."""

Ancestry = dict[str, str]
"""The ids of a branch and of its creators, each with a digest of its function and arguments."""


def open_branches(run: RunState) -> set[asyncio.Task[Any]]:
    """Returns the handler's asyncio tasks, except those that Pydantic AI created for itself."""
    return {task for task in run.branches.tasks if not task.get_name().startswith(_HELPERS)}


def line(run: RunState, task: asyncio.Task[Any] | None) -> Iterator[asyncio.Task[Any]]:
    """Yields a task and its creators."""
    while task and task in run.branches.tasks:
        yield task
        task = run.branches.tasks[task]


def awaits_step(task: asyncio.Task[Any]) -> bool:
    """Returns true if the task has finished or waits in a step, and so is not about to start an agent."""
    return task.done() or any(_module(frame).startswith("leasehold.steps") for _, frame in _chain(task))


class Branch:
    """The branch that runs the caller."""

    def __init__(self, run: RunState) -> None:
        branches = open_branches(run)
        own = [task for task in line(run, asyncio.current_task()) if task in branches]
        self._run = run
        self.is_handler = own == [next(iter(run.branches.tasks))]
        """True if the caller runs in the handler's own task."""
        self.has_sibling = not self.is_handler and set(own) != branches
        """True if the caller runs in a created task, and a branch other than its creators is open."""
        self._line = set(own)
        self._siblings = branches - self._line

        created = [task for task in own if run.branches.positions[task].creator]
        self.ancestry: Ancestry = {self._id_of(task): _arguments(task) for task in created}
        self.id = next(iter(self.ancestry), "")
        """The id of the caller's branch. It is empty for the handler's own task."""
        self.arguments = sorted(self.ancestry.values())
        """The digests of the arguments of the branch and its creators, which do not depend on their positions."""

    def is_beside(self, other: Branch) -> bool:
        """Returns true if one of the two branches was open while the other started its agent."""
        return bool(self._siblings & other._line or other._siblings & self._line)

    def others(self) -> dict[str, asyncio.Task[Any]]:
        """Returns the unfinished branches that are not among this one's creators, by their ids."""
        tasks = {self._id_of(task): task for task in open_branches(self._run) if not task.done()}
        return {id: task for id, task in tasks.items() if id != UNORDERED and id not in self.ancestry}

    def differs_from(self, task: asyncio.Task[Any], stored: str) -> bool:
        """Returns true if that task still has its stored arguments, and this branch has different ones."""
        return stored not in self.ancestry.values() and has_arguments(task, stored)

    def _id_of(self, task: asyncio.Task[Any]) -> str:
        return branch_id(list(self._run.branches.positions[task].line()))


def branch_id(positions: list[Position]) -> str:
    """Derives an id from the positions of a task and its creators in the order of creation."""
    if any(position.number is None for position in positions):
        return UNORDERED
    return digest_of([(position.function, position.number) for position in positions])


def has_arguments(task: asyncio.Task[Any], stored: str) -> bool:
    return _arguments(task) == stored


def _arguments(task: asyncio.Task[Any]) -> str:
    """Returns a digest of a task's function and the current values of its parameters, or "" if it has finished."""
    if not (frame := getattr(task.get_coro(), "cr_frame", None)):
        return ""
    names, _, _, values = inspect.getargvalues(frame)
    # `self` is left out because it may be an agent, which is a large dataclass that changes while it runs.
    return Watch([frame.f_code.co_qualname, *(values.get(name) for name in names if name != "self")]).digest()
