"""Calls a user's handler with the arguments that it declares."""

from __future__ import annotations

import base64
import inspect
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, AsyncExitStack, ExitStack
from functools import cached_property
from typing import Any, get_type_hints

from .._io import drive
from .._values import Misfit, decode, varying_field
from ..context import Context, SyncContext
from ..errors import Permanent
from ..steps.api import Steps
from ..steps.blocking import SyncSteps
from ..steps.run import Run
from ..task import Task, as_task
from .lease import Lease
from .threads import in_thread

Middleware = Callable[[Context | SyncContext], AbstractContextManager[object] | AbstractAsyncContextManager[object]]


class Undecodable(Permanent):
    """The payload does not fit the handler."""


class Handler:
    def __init__(self, task: Task[Any, Any] | str, function: Callable[..., Any]) -> None:
        self._task, self.function = task, function
        self.task = as_task(task)
        self.kind, self.options = self.task.kind, self.task.options
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"the handler of {self.kind!r} yields; return its result, and stream with ctx.emit")
        self.is_async = any(
            map(inspect.iscoroutinefunction, (function, inspect.unwrap(function), type(function).__call__))
        )
        signature = inspect.signature(function)
        self.takes_steps, self._takes_ctx = "steps" in signature.parameters, "ctx" in signature.parameters
        others = [parameter for name, parameter in signature.parameters.items() if name not in ("steps", "ctx")]
        self._payload = others[0] if others and others[0].kind != inspect.Parameter.VAR_KEYWORD else None
        try:
            positional, named = self._arguments(None, None, None)
            signature.bind(*positional, **named)
        except TypeError as error:
            advice = "it may take the payload first, and then parameters named steps and ctx"
            raise TypeError(f"the handler of {self.kind!r} cannot be called ({error}); {advice}") from None

    @cached_property
    def types(self) -> tuple[Any, Any]:
        """The types of payload and result. With a kind as text they are the annotations, read at the first task."""
        if not isinstance(self._task, str):
            return self._task.input, self._task.output
        target = inspect.unwrap(self.function)
        wanted = {"return": inspect.signature(self.function).return_annotation}
        wanted["payload"] = self._payload.annotation if self._payload else Any

        # Only these two are resolved, because the others may name types that exist only for a type checker.
        def holder() -> None: ...

        holder.__annotations__ = {name: hint for name, hint in wanted.items() if hint is not inspect.Parameter.empty}
        hints = get_type_hints(holder, getattr(target, "__globals__", {}), include_extras=True)
        return hints.get("payload", Any), hints.get("return", Any)

    def _arguments(self, payload: Any, steps: Any, ctx: Any) -> tuple[list[Any], dict[str, Any]]:
        named = {"steps": steps} if self.takes_steps else {}
        if self._takes_ctx:
            named["ctx"] = ctx
        return [payload] if self._payload else [], named

    async def __call__(self, lease: Lease, run: Run | None, middleware: Sequence[Middleware]) -> Any:
        data = base64.b64decode(lease.task["payload"])
        try:
            payload = decode(data, self.types[0]) if self._payload else None
        except Misfit as error:
            reason = f"the payload does not fit {self.kind!r}: {error}"
            raise Undecodable(reason, category="extractor_payload_decode") from None
        if run and self._payload and (field := varying_field(data, payload, self.types[0])):
            remedy = "send it with the payload, or make it in a step"
            lease.warn_once("", f"the payload of %s lacks %s, whose default is new on each run; {remedy}", field)
        steps, ctx = Steps(run) if run else None, Context(lease)
        if not self.is_async:
            return await self._in_thread(
                payload, SyncSteps(steps) if steps else None, SyncContext(ctx), run, middleware
            )
        positional, named = self._arguments(payload, steps, ctx)
        if not middleware and not self._takes_ctx:
            return await self.function(*positional, **named)
        async with AsyncExitStack() as stack:
            stack.push_async_callback(ctx._end_run)
            for manager in (wrap(ctx) for wrap in middleware):
                if isinstance(manager, AbstractContextManager):
                    stack.enter_context(manager)
                else:
                    await stack.enter_async_context(manager)
            return await self.function(*positional, **named)

    async def _in_thread(
        self, payload: Any, steps: SyncSteps | None, ctx: SyncContext, run: Run | None, middleware: Sequence[Middleware]
    ) -> Any:
        positional, named = self._arguments(payload, steps, ctx)
        managers = [wrap(ctx) for wrap in middleware]

        def call() -> Any:
            with ExitStack() as stack:
                stack.callback(lambda: drive(ctx._end_run()))
                for manager in managers:
                    if isinstance(manager, AbstractContextManager):
                        stack.enter_context(manager)
                return self.function(*positional, **named)

        async with AsyncExitStack() as stack:
            stack.push_async_callback(ctx._end_run)  # A middleware may fail before the thread starts.
            for manager in managers:
                if not isinstance(manager, AbstractContextManager):
                    await stack.enter_async_context(manager)
            value = await (run.in_thread(call) if run else in_thread(call))
        if inspect.iscoroutine(value):
            value.close()
            raise Permanent(f"the handler of {self.kind!r} returns a coroutine; declare it with async def")
        return value
