"""Finds out what a suspended asyncio task awaits.

asyncio has no call for that, so this reads the task's chain of coroutines and the objects that they hold.
An unknown await counts as outside work, which only delays a park.

A workflow may park only if all its asyncio tasks wait for steps or for each other. Parking cancels the handler, so it
would cut off a task that is reading a socket or waiting for a thread. This module tells those cases apart, and finds
the timers that may still wake or cancel a task.
"""

from __future__ import annotations

import asyncio
import gc
import inspect
import sysconfig
from collections.abc import Iterator
from concurrent.futures import Future
from types import AsyncGeneratorType, CoroutineType, FrameType, GeneratorType, MethodType
from typing import Any, Literal

_JOINS = {"acquire", "acquire_on_behalf_of", "__aexit__", "_wait", "wait", "wait_for", "get", "put"}
"""The functions of asyncio and AnyIO in which a task waits for other tasks."""

_SOCKETS = ("psycopg.waiting", "SocketStream")
"""The code that waits for a socket through an `asyncio.Event`."""

_LIBRARIES = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))
"""The folders of the standard library and of installed packages, which hold no application code."""


def _chain(task: asyncio.Task[Any]) -> Iterator[tuple[object, FrameType]]:
    return frames_of(task.get_coro())


def frames_of(link: object) -> Iterator[tuple[object, FrameType]]:
    """Yields the coroutines with their frames, from the outermost to the call of a step or to the innermost."""
    while link is not None:
        if isinstance(link, CoroutineType):
            frame = link.cr_frame
            inner = link.cr_await
        elif isinstance(link, AsyncGeneratorType):
            frame = link.ag_frame
            inner = link.ag_await
        elif isinstance(link, GeneratorType):
            frame = link.gi_frame
            inner = link.gi_yieldfrom
        else:
            wrapped = (held for held in gc.get_referents(link) if isinstance(held, CoroutineType | AsyncGeneratorType))
            frame = None
            inner = next(wrapped, None)
        if frame:
            yield link, frame
            if _module(frame).startswith("leasehold.steps"):
                return
        link = inner


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def awaited_by(task: asyncio.Task[Any]) -> Literal["run", "sleep", "outside"]:
    """Classifies what a task awaits.

    Returns `run` for a step or for other tasks, `sleep` for `asyncio.sleep`, and `outside` for a thread, a socket or
    the task's next turn on the event loop.
    """
    frames = [frame for _, frame in _chain(task)]
    waiter = getattr(task, "_fut_waiter", None)
    if task.done():
        return "run"
    if not frames or waiter is None or waiter.done():
        return "outside"
    module = _module(frames[-1])
    function = frames[-1].f_code.co_name
    if (module, function) == ("asyncio.tasks", "sleep"):
        return "sleep"
    if module.startswith(("asyncio.", "anyio.")) and function in _JOINS:
        names = " ".join(f"{_module(frame)} {frame.f_code.co_qualname}" for frame in frames)
        return "outside" if any(name in names for name in _SOCKETS) else "run"
    # The task awaits another task directly, through `asyncio.gather` (whose future has `_children`), or through
    # `asyncio.shield`.
    is_join = isinstance(waiter, asyncio.Task) or hasattr(waiter, "_children") or _callback(waiter, "shield.")
    return "run" if is_join or module.startswith("leasehold.steps") else "outside"


def _callback(future: object, owner: str) -> Any:
    """Returns the callback that a function of asyncio has put on a future."""
    callbacks = (callback for callback, _ in getattr(future, "_callbacks", None) or ())
    return next((one for one in callbacks if getattr(one, "__qualname__", "").startswith(owner)), None)


def thread_of(task: asyncio.Task[Any]) -> Future[Any] | None:
    """Returns the job of `asyncio.to_thread` or of an executor that the task awaits, if it has begun."""
    callback = _callback(getattr(task, "_fut_waiter", None), "_chain_future.")
    job = callback and inspect.getclosurevars(callback).nonlocals.get("source")
    return job if isinstance(job, Future) and job.running() else None


def timers_of(task: asyncio.Task[Any]) -> set[float]:
    """Returns the times, by the loop's clock, of the task's sleep and of the time limits that it is in."""
    return {when for link, _ in _chain(task) for held in gc.get_referents(link) for when in _timers(held)}


def _timers(held: Any) -> Iterator[float]:
    """Yields the due times of the timers behind an object that a coroutine holds, such as an `asyncio.timeout`."""
    # The type alone is looked at, because a user's object may be a lazy proxy.
    kind = type(held)
    if kind is MethodType:  # The exit of a with block.
        yield from _timers(held.__self__)
    elif kind is GeneratorType and held.__name__ in ("as_completed", "fail_after") and held.gi_frame:
        for local in held.gi_frame.f_locals.values():
            yield from _timers(local)
    elif str(kind.__module__).startswith(("asyncio.", "anyio.", "uvloop.", "contextlib")):
        if kind.__name__ == "TimerHandle" and not held.cancelled() and getattr(held, "_scheduled", True):
            yield held.when()
        for member in "_timeout_handler", "_timeout_handle", "gen":
            yield from _timers(getattr(held, member, None))


def line_of(task: asyncio.Task[Any]) -> str:
    """Returns the place of the await, in the application's code if the task runs any."""
    frames = [frame for _, frame in _chain(task) if not _module(frame).startswith("leasehold.")]
    frames = [frame for frame in frames if not frame.f_code.co_filename.startswith(_LIBRARIES)] or frames
    return f" at {frames[-1].f_code.co_filename}:{frames[-1].f_lineno}" if frames else ""
