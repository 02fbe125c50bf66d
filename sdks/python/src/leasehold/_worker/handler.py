"""Calls a user's handler with the arguments that it declares.

A handler may take a payload, `steps` and `ctx`, and may be an `async def` or a plain `def`. `Handler` inspects its
signature once. For each task it decodes the payload, enters the middleware, and calls the function on the event loop or
in a thread.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, ExitStack
from functools import cached_property
from typing import Any

from .. import _current
from .._io import drive
from .._values import Misfit, annotated_types, decode
from ..context import Context, SyncContext
from ..errors import Permanent, Transient
from ..steps.api import Steps
from ..steps.blocking import SyncSteps
from ..steps.entries import Misuse
from ..steps.state import RunState
from ..task import Task, as_task
from .earning import timing_thread
from .lease import Lease
from .outcome import Report, completed
from .threads import checkpoint, in_thread

Middleware = Callable[[Context | SyncContext], AbstractContextManager[object] | AbstractAsyncContextManager[object]]


class Undecodable(Transient):
    """The payload does not fit the handler. It is retried, because a worker with newer code may decode it."""


async def _finish_in_thread(lease: Lease, call: Callable[[], Any]) -> Any:
    """Runs a blocking handler without steps. If it finishes without noticing a shutdown, its result is kept."""
    results: list[Any] = []
    try:
        await in_thread(lambda: results.append(call()))
    except asyncio.CancelledError:
        if not (results and lease.reason and lease.keeps_result):
            raise
        # The handler finished its work, so take the interruption back and report the result.
        lease.reason = None
    return results[0]


class Handler:
    actor: str | None = None
    """The name of its actor, for a method."""
    schema = 1
    """The schema of that actor's state."""

    def __init__(self, task: Task[Any, Any] | str, function: Callable[..., Any], *, is_method: bool = False) -> None:
        self._task, self.function = task, function
        self.task = as_task(task)
        self.kind, self.options = self.task.kind, self.task.options
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(
                f"the handler of {self.kind!r} must not be a generator; return the result, and stream with ctx.emit"
            )
        self.is_async = any(
            map(inspect.iscoroutinefunction, (function, inspect.unwrap(function), type(function).__call__))
        )

        signature = inspect.signature(function)
        if is_method:
            signature = signature.replace(parameters=list(signature.parameters.values())[1:])
        self._gets_steps, self._takes_ctx = "steps" in signature.parameters, "ctx" in signature.parameters
        self.takes_steps = self._gets_steps or is_method  # Any method parks on a state that it cannot read.
        others = [parameter for name, parameter in signature.parameters.items() if name not in ("steps", "ctx")]
        self._payload = others[0] if others and others[0].kind != inspect.Parameter.VAR_KEYWORD else None
        try:
            positional, named = self._arguments(None, None, None)
            signature.bind(*positional, **named)
        except TypeError as error:
            advice = "a handler can take the payload first, and then parameters named steps and ctx"
            raise TypeError(f"the handler of {self.kind!r} cannot be called ({error}); {advice}") from None

    @cached_property
    def types(self) -> tuple[Any, Any]:
        """The types of payload and result. With a kind as text they are the annotations, read at the first task."""
        if not isinstance(self._task, str):
            return self._task.input, self._task.output
        return annotated_types(self.function, self._payload, {})

    def _arguments(self, payload: Any, steps: Any, ctx: Any) -> tuple[list[Any], dict[str, Any]]:
        """Returns the positional and the keyword arguments that the handler declares."""
        named = {"steps": steps} if self._gets_steps else {}
        if self._takes_ctx:
            named["ctx"] = ctx
        return [payload] if self._payload else [], named

    def _decode(self, data: bytes, read: Callable[[bytes, Any], Any] = decode) -> Any:
        try:
            return read(data, self.types[0]) if self._payload else None
        except Misfit as error:
            reason = f"invalid payload for {self.kind!r}: {error}"
            raise Undecodable(reason, category="extractor_payload_decode") from None

    def _publish(self, run: RunState | None, steps: object, ctx: object) -> None:
        """Sets what `Context.current()` and `Steps.current()` return.

        A pure method gets neither, because the later messages of its batch run in the same asyncio task.
        """
        if not (run and run.actor.activation and run.actor.activation.method.is_pure):
            _current.ctx.set(ctx)
            _current.steps.set(steps if self._gets_steps else None)

    def _bound(self, ctx: Context | SyncContext) -> Callable[..., Any]:
        """Returns the function to call. An actor's method overrides this to bind the actor."""
        return self.function

    async def report(
        self, lease: Lease, run: RunState | None, middleware: Sequence[Middleware], handlers: Mapping[str, Handler]
    ) -> Report:
        """Runs the handler, and returns the call that stores its result."""
        return completed(await self._value(lease, run, middleware), self.types[1], lease.codec)

    async def _value(self, lease: Lease, run: RunState | None, middleware: Sequence[Middleware]) -> Any:
        """Decodes the payload, and calls the handler inside its middleware."""
        try:
            payload = self._decode(lease.payload, run.defaults.read if run and self._gets_steps else decode)
        except Misuse as misuse:
            assert run
            await run.halt(Misuse(f"the payload: {misuse}"))

        steps, ctx = Steps(run) if run else None, Context(lease)
        if not self.is_async:
            return await self._in_thread(
                payload, SyncSteps(steps) if steps else None, SyncContext(ctx), run, middleware
            )

        self._publish(run, steps, ctx)
        positional, named = self._arguments(payload, steps, ctx)
        lease.start()
        if not middleware:
            try:
                return await self._bound(ctx)(*positional, **named)
            finally:
                await ctx._end_run()

        async with AsyncExitStack() as stack:
            stack.push_async_callback(ctx._end_run)
            for manager in (wrap(ctx) for wrap in middleware):
                if isinstance(manager, AbstractContextManager):
                    stack.enter_context(manager)
                else:
                    await stack.enter_async_context(manager)
            return await self._bound(ctx)(*positional, **named)

    async def _in_thread(
        self,
        payload: Any,
        steps: SyncSteps | None,
        ctx: SyncContext,
        run: RunState | None,
        middleware: Sequence[Middleware],
    ) -> Any:
        """Calls a plain `def` in a thread.

        Plain middleware runs there too, and async middleware runs on the event loop.
        """
        self._publish(run, steps, ctx)
        positional, named = self._arguments(payload, steps, ctx)
        managers = [wrap(ctx) for wrap in middleware]
        lease = ctx._lease

        def call() -> Any:
            lease.start()  # Another thread may have held the interpreter lock since this one got its job.
            with timing_thread(lease), ExitStack() as stack:
                stack.callback(lambda: drive(ctx._end_run()))
                for manager in managers:
                    if isinstance(manager, AbstractContextManager):
                        stack.enter_context(manager)
                return self._bound(ctx)(*positional, **named)

        async with AsyncExitStack() as stack:
            stack.push_async_callback(ctx._end_run)  # A middleware may fail before the thread starts.
            for manager in managers:
                if not isinstance(manager, AbstractContextManager):
                    lease.start()  # A middleware is part of the run, and may wait on purpose.
                    await stack.enter_async_context(manager)
            lease.is_in_thread = True
            checkpoint.set(lease.reveal_lapse)
            value = await (run.in_thread(call) if run else _finish_in_thread(lease, call))
        if inspect.iscoroutine(value):
            value.close()
            raise Permanent(f"the handler of {self.kind!r} returns a coroutine; declare it with async def")
        return value
