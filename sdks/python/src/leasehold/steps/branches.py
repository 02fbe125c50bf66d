"""Tracks the asyncio tasks and the threads that run one handler, to tell when it is quiet.

A workflow parks only when all of its asyncio tasks are waiting. To track those tasks, the worker installs a task
factory on the event loop, which wraps any factory that you have already set.

A *move* is anything that the handler does, such as calling a step or starting a task, and the handler is *quiet* once
it makes no more moves.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from typing import Any, TypeVar

from .. import _current
from .._worker.threads import guest
from .awaits import timers_of
from .losers import BranchTask
from .positions import BodyTasks, Position, body_task

T = TypeVar("T")

QUIET_TURNS = 16
"""The turns of the event loop without a move of the handler, after which every branch that can run has run."""

READY_MAX = 128
"""The ready callbacks of the event loop that are searched for one of the handler."""

current_body: ContextVar[object | None] = ContextVar("current_body", default=None)
"""The body of the step in which the caller runs, if any."""
_owner: ContextVar[Branches | None] = ContextVar("owner", default=None)
"""The branches of the run to which the caller belongs. New asyncio tasks inherit it."""


class _Factory:
    """Wraps the loop's task factory. Nothing else shows a task that has not called a step yet."""

    def __init__(self, earlier: Any) -> None:
        self._earlier = earlier

    def __call__(self, loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> asyncio.Task[Any]:
        context = copy_context() if options.get("context") is None else options["context"]
        branches = context.get(_owner)
        step: Any = context.get(_current.step)
        # A task that a step's body creates gets a position, by which agents inside that body are told apart.
        if branches and step and options.get("context") is None:
            context.run(body_task.set, branches.in_bodies[step.name, step.retry_count].add(work))
            options["context"] = context

        # Tasks in a step's body are not branches, and neither are the calls of a handler's thread (a guest).
        owner = None if context.get(current_body) or context.get(guest) else branches
        create = BranchTask if owner else asyncio.Task
        task = self._earlier(loop, work, **options) if self._earlier else create(work, loop=loop, **options)
        if owner:
            owner.add(task)
        return task


class Branches:
    """The tasks and threads of one run. Setting `changed` wakes the driver."""

    def __init__(self, changed: asyncio.Event) -> None:
        self._changed = changed
        self._loop = asyncio.get_running_loop()
        self.tasks: dict[asyncio.Task[Any], asyncio.Task[Any] | None] = {}
        """The open tasks, each with its creator. The first is the handler's own."""
        self.positions: dict[asyncio.Task[Any] | None, Position] = {}
        self.in_bodies: dict[tuple[str, int], BodyTasks] = defaultdict(BodyTasks)
        """The tasks that bodies create, by the name and the try of their step."""
        self.threads = 0
        """The threads that run the handler's code, and may still call a step."""
        self.holds = 0
        """The open calls of `ctx` and blocks of `steps.busy`."""
        self.moves = 0
        """Grows whenever the handler does anything. While it stands still, the handler is quiet."""
        self.is_served = False
        """True while outcomes are handed out. The run cannot park then, and the driver is woken afterwards."""
        self._moved = asyncio.Event()

    def start(self, handler: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts the handler in a new task, and installs the task factory if the loop lacks it."""
        if not isinstance(earlier := self._loop.get_task_factory(), _Factory):
            self._loop.set_task_factory(_Factory(earlier))
        context = copy_context()
        context.run(_owner.set, self)
        return asyncio.create_task(handler, context=context)

    def add(self, task: asyncio.Task[Any]) -> None:
        """Registers a task as a branch that the current task has created."""
        if task not in self.tasks:
            self.tasks[task] = asyncio.current_task()
            creator = self.positions.get(self.tasks[task])
            self.positions[task] = creator.child(task.get_coro()) if creator else Position()
            self.moves += 1
            task.add_done_callback(self._remove)

    def _remove(self, task: asyncio.Task[Any]) -> None:
        del self.tasks[task]
        del self.positions[task]
        self.count()

    def count(self, threads: int = 0, holds: int = 0) -> None:
        """Records a move, and adds to the numbers of threads and holds."""
        self.threads += threads
        self.holds += holds
        self.moves += 1
        self._moved.set()
        if not (threads or self.is_served):  # A thread's step wakes the driver by itself, unless it is stored.
            self._changed.set()

    async def next_move(self, seconds: float) -> None:
        """Waits at most so long for a thread to begin, to end or to call a step."""
        self._moved.clear()
        timer = self._loop.call_later(seconds, self._moved.set)
        await self._moved.wait()
        timer.cancel()

    @contextmanager
    def hold(self) -> Iterator[None]:
        """Keeps the run from parking during the block."""
        self.count(holds=1)
        try:
            yield
        finally:
            self.count(holds=-1)

    def limits(self, task: asyncio.Task[Any] | None) -> set[float]:
        """Returns the timers that may cancel a task: its own, and those of its creators."""
        timers = set[float]()
        while task and task in self.tasks:
            timers |= timers_of(task)
            task = self.tasks[task]
        return timers

    async def settle(self, *, is_thorough: bool = False) -> None:
        """Returns once the event loop has gone round without a move of the handler.

        Without `is_thorough`, it also returns as soon as the loop has no ready callback of this handler.
        """
        quiet = 0
        while quiet < QUIET_TURNS and (is_thorough or self._may_be_ready()):
            moves = self.moves
            await asyncio.sleep(0)
            quiet = quiet + 1 if self.moves == moves else 0

    def _may_be_ready(self) -> bool:
        """Returns false if the event loop certainly has no ready callback of this handler.

        Only asyncio's own loop shows those callbacks. On any other loop this returns true.
        """
        ready = getattr(self._loop, "_ready", None)
        # Threads append to it, so it is copied.
        return ready is None or len(ready) > READY_MAX or any(one._context.get(_owner) is self for one in ready.copy())
