"""Runs blocking handlers in threads, and carries their calls of `ctx` and `steps` to the event loop.

The SDK's logic exists only as coroutines on the worker's event loop. A blocking handler's call is passed there
(`on_loop`), and its thread waits. While it waits, the thread accepts jobs from the loop (`invoke`). So the body of a
step runs in its handler's thread, with that thread's database connections.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import sys
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import ContextVar, copy_context
from queue import Empty, SimpleQueue
from types import FrameType
from typing import Any, TypeVar

from .. import _django
from ..errors import Interrupted

T = TypeVar("T")

Job = Callable[[], None]

IDLE_MAX = 60
"""The seconds after which an idle thread exits."""


class Guest:
    """A thread that runs a handler or one of its branches, with its calls that are running on the event loop."""

    def __init__(self) -> None:
        self.calls: set[asyncio.Task[Any]] = set()
        self.is_interrupted = False


guest: ContextVar[Guest | None] = ContextVar("guest", default=None)
_caller: ContextVar[tuple[int, SimpleQueue[Any] | None] | None] = ContextVar("caller", default=None)
"""In a call from a thread: that thread's id, and the queue through which it accepts jobs while it waits."""

checkpoint: ContextVar[Callable[[], object]] = ContextVar("checkpoint", default=lambda: None)
"""Runs in a handler's thread before each of its calls, and before its error reaches the event loop."""

_idle: dict[SimpleQueue[Job], None] = {}
"""The job queues of the idle threads. The most recently used thread is reused first."""

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_idle.clear)


def _serve(job: Job) -> None:
    """Runs jobs until none comes. Unlike those of an executor, a stuck thread does not keep the process alive."""
    jobs: SimpleQueue[Job] = SimpleQueue()
    while True:
        job()
        del job
        _idle[jobs] = None
        try:
            job = jobs.get(timeout=IDLE_MAX)
        except Empty:
            with suppress(KeyError):
                del _idle[jobs]
                break
            # `_hand_over` has just taken this thread's queue, so a job is about to arrive.
            job = jobs.get()
    _django.release(is_last=True)


def _start(job: Job) -> None:
    threading.Thread(target=job, name="leasehold-handler", daemon=True).start()


def _hand_over(job: Job) -> None:
    """Gives a job to an idle thread, or starts a new reusable one."""
    try:
        _idle.popitem()[0].put(job)
    except KeyError:
        _start(lambda: _serve(job))


def _job(function: Callable[[], T]) -> tuple[Job, asyncio.Future[Callable[[], T]]]:
    """Returns a job for another thread, and the future of a function that returns or raises as the job did."""
    loop, context = asyncio.get_running_loop(), copy_context()
    done: asyncio.Future[Callable[[], T]] = loop.create_future()

    def job() -> None:
        try:
            value, error = context.run(function), None
        except BaseException as raised:
            context.run(checkpoint.get)()
            error = asyncio.CancelledError() if isinstance(raised, Interrupted) else raised

        def outcome() -> T:
            if error:
                raise error
            return value

        with suppress(RuntimeError):  # The worker has ended without this thread.
            loop.call_soon_threadsafe(lambda: None if done.done() else done.set_result(outcome))

    return job, done


async def in_thread(function: Callable[[], T], *, is_fresh: bool = False) -> T:
    """Runs a function in a thread. A cancellation makes its calls raise `Interrupted`, and waits for its end.

    With `is_fresh`, it gets a new thread that is not reused.
    """

    def released() -> T:
        try:
            return function()
        finally:
            _django.release(is_last=is_fresh)

    own = Guest()
    token = guest.set(own)
    job, done = _job(released)
    guest.reset(token)
    (_start if is_fresh else _hand_over)(job)
    try:
        outcome = await asyncio.shield(done)
    except asyncio.CancelledError:
        own.is_interrupted = True
        for call in own.calls:
            call.cancel()
        await done
        raise
    return outcome()


def on_loop(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T], *, always: bool = False) -> T:
    """Blocks until `work` has run on the loop. With `always`, it runs even for a thread that was interrupted."""
    if asyncio._get_running_loop() is loop:
        work.close()
        raise TypeError("a blocking call would stop the worker's event loop; declare the handler with async def")
    inbox: SimpleQueue[Job | asyncio.Task[T]] = SimpleQueue()
    own, context = (None if always else guest.get()) or Guest(), copy_context()
    context.run(_caller.set, (threading.get_ident(), inbox))

    def start() -> None:
        task = loop.create_task(work, context=context)
        task.add_done_callback(inbox.put)
        task.add_done_callback(own.calls.discard)
        own.calls.add(task)
        if own.is_interrupted:
            task.cancel()

    if not always:
        checkpoint.get()()
    try:
        loop.call_soon_threadsafe(start)
    except RuntimeError:  # The worker has ended.
        work.close()
        raise Interrupted from None
    while not isinstance(item := inbox.get(), asyncio.Task):
        item()
    if item.cancelled():
        raise Interrupted
    return item.result()


def is_called_from_thread() -> bool:
    return _caller.get() is not None


def detach(*, has_own_thread: bool) -> None:
    """Keeps the functions that this context invokes from being interrupted together with the calling thread.

    With `has_own_thread`, they also run in another thread, and not in the caller's.
    """
    if caller := _caller.get():
        guest.set(Guest())
        if has_own_thread:
            _caller.set((caller[0], None))


async def invoke(function: Callable[..., Any], *arguments: Any) -> Any:
    """Calls a user's function where its handler runs, and awaits its result if that is awaitable."""
    if (caller := _caller.get()) and caller[1]:
        job, done = _job(lambda: function(*arguments))
        caller[1].put(job)
        value = (await done)()
    elif caller:
        value = await in_thread(lambda: function(*arguments))
    else:
        value = function(*arguments)
    return await value if inspect.isawaitable(value) else value


def users_line() -> str:
    """Returns " at FILE:LINE" for the application's code that makes the current call, or "" if that is unknown."""
    caller, package = _caller.get(), os.path.dirname(os.path.dirname(__file__)) + os.sep
    frame: FrameType | None = sys._current_frames().get(caller[0]) if caller else sys._getframe()
    # The calling thread may still be waking the event loop.
    own = (package, os.path.dirname(asyncio.__file__) + os.sep) if caller else package
    while frame and frame.f_code.co_filename.startswith(own):
        frame = frame.f_back
    is_known = frame and not frame.f_globals["__name__"].startswith("asyncio")
    return f" at {frame.f_code.co_filename}:{frame.f_lineno}" if frame and is_known else ""
