"""Gives each asyncio task of a handler a position that is the same in every run, however fast the tasks are.

The agent adapters need this. Agents that run in parallel have no step names of their own, and must find their stored
steps again by the task that started them.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator, Mapping, Sequence
from contextvars import ContextVar
from typing import NamedTuple
from weakref import WeakSet

_FACTORY = "leasehold.steps.branches"
"""The module of the task factory, whose frames `_creating_module` skips."""


class Position:
    """Identifies a task by its creator, its function, and how often that creator has started the function before."""

    def __init__(self, creator: Position | None = None, function: str = "", number: int | None = 0) -> None:
        self.creator = creator
        self.function = function
        self.number = number
        """None if the task and its siblings were created in a random order."""
        self.module = ""
        """The module that created the task, if it is in the body of a step."""
        self._counts: dict[str, int] = {}
        self._reserved: dict[object, Position] = {}
        """The positions of coroutines that `asyncio.as_completed` was given, and has not started yet."""

    def line(self) -> Iterator[Position]:
        """Yields this position and those of its creators, without the handler's own."""
        position = self
        while position.creator:
            yield position
            position = position.creator

    def child(self, coroutine: object) -> Position:
        """Returns the position for a new task of this one. Call it while the task of `coroutine` is being created."""
        if coroutine not in self._reserved and (given := _given_to_as_completed()) is not None:
            # `as_completed` puts its arguments into a set, which orders them by their memory addresses. So number them
            # in the caller's order, if the caller's collection has one.
            ordered = given if isinstance(given, Sequence | Mapping) else ()
            self._reserved |= {one: self._next(one) for one in ordered if inspect.iscoroutine(one)}
            self._reserved.setdefault(coroutine, Position(self, _function(coroutine), None))

        return self._reserved.pop(coroutine, None) or self._next(coroutine)

    def _next(self, coroutine: object) -> Position:
        function = _function(coroutine)
        self._counts[function] = self._counts.get(function, 0) + 1
        return Position(self, function, self._counts[function])


class BodyTasks:
    """The positions of the tasks that one try of a step creates. They tell agents inside that step apart."""

    def __init__(self) -> None:
        self._root = Position()
        self.open: WeakSet[Position] = WeakSet()
        """The positions of the tasks that still exist."""

    def current(self) -> Position:
        own = body_task.get()
        return own.position if own and own.body is self else self._root

    def add(self, coroutine: object) -> BodyTask:
        position = self.current().child(coroutine)
        position.module = _creating_module()
        self.open.add(position)
        return BodyTask(self, position)


class BodyTask(NamedTuple):
    body: BodyTasks
    position: Position


body_task: ContextVar[BodyTask | None] = ContextVar("body_task", default=None)


def _creating_module() -> str:
    """Returns the name of the module that is creating a task, skipping the frames of asyncio and AnyIO."""
    frame = inspect.currentframe()
    while frame and frame.f_globals.get("__name__", "").startswith(("asyncio.", "anyio.", __name__, _FACTORY)):
        frame = frame.f_back
    return str(frame.f_globals.get("__name__", "")) if frame else ""


def _function(coroutine: object) -> str:
    return getattr(coroutine, "__qualname__", "")


def _given_to_as_completed() -> object:
    """Returns the argument of `asyncio.as_completed`, if that is creating a task."""
    frame = inspect.currentframe()
    while frame and frame.f_globals.get("__name__", "").startswith(("asyncio.", "leasehold.")):
        if frame.f_code.co_name == "as_completed":
            return frame.f_locals.get("fs")
        frame = frame.f_back
    return None
