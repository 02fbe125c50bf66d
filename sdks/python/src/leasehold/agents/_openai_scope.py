"""Names the steps of one run of the OpenAI Agents SDK, and stores the results of the application's callbacks.

A callback runs between steps, because it may call steps itself. Its result is stored afterwards.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, TypeVar

import agents
from pydantic_core import to_jsonable_python

from .._values import Json
from ..steps.api import Steps
from ._calls import Calls
from ._openai_usage import UsageMeter
from ._typed import UNSTORABLE, dumped, loaded

T = TypeVar("T")

ORIGINAL = "_leasehold_original"
"""The member of a copy that has the application's own object."""

_RESULTS: dict[str, Any] = {
    kind.__name__: kind
    for kind in (
        agents.GuardrailFunctionOutput,
        agents.RunErrorHandlerResult,
        agents.ToolGuardrailFunctionOutput,
        agents.ToolsToFinalOutputResult,
    )
}
"""The library's results that hold any value of the application."""

_inner: ContextVar[tuple[Scope, str] | None] = ContextVar("inner", default=None)


def original(part: T) -> T:
    found: T = getattr(part, "__dict__", {}).get(ORIGINAL, part)
    return found


async def called(callback: Callable[..., Any], /, *arguments: Any, **named: Any) -> Any:
    result = callback(*arguments, **named)
    return await result if inspect.isawaitable(result) else result


def as_json(value: object) -> Any:
    return to_jsonable_python(value, bytes_mode="base64", inf_nan_mode="strings", fallback=str)


def packed(value: Any) -> Json:
    """Returns JSON that keeps the value's classes if it can."""
    if _RESULTS.get(kind := type(value).__name__) is type(value):
        return {
            "class": kind,
            "fields": {one.name: packed(getattr(value, one.name)) for one in dataclasses.fields(value)},
        }
    with suppress(*UNSTORABLE):
        loaded(typed := dumped(value))
        return {"typed": typed}
    with suppress(*UNSTORABLE):
        return {"json": as_json(value)}
    return {"json": str(value)}


def unpacked(stored: Json) -> Any:
    if "class" in stored:
        return _RESULTS[stored["class"]](**{name: unpacked(field) for name, field in stored["fields"].items()})
    if "json" in stored:
        return stored["json"]
    try:
        return loaded(stored["typed"])
    except UNSTORABLE:
        return _untyped(stored["typed"])


def _untyped(typed: Any) -> Any:
    """Returns the content of a value whose class a later version of the application has changed."""
    with suppress(*UNSTORABLE):
        return loaded(typed)
    kind, content = typed
    if kind == "dict":
        return {str(_untyped(key)): _untyped(member) for key, member in content}
    return content if ":" in kind else list(map(_untyped, content))


class Scope:
    """One run, with the agents that it calls as tools."""

    def __init__(self, calls: Calls) -> None:
        self.calls = calls
        self.has_lost_history = False

    def label(self, text: str) -> str:
        inner = _inner.get()
        return f"{inner[1]}/{text}" if inner and inner[0] is self else text

    @property
    def is_inner(self) -> bool:
        return bool(self.label(""))

    @contextmanager
    def inside(self, label: str) -> Iterator[None]:
        """Puts the steps of an agent below the call of its tool."""
        outer = _inner.set((self, label))
        try:
            yield
        finally:
            _inner.reset(outer)

    def stored(self, text: str, callback: Any, state: Callable[..., object] | None = None) -> Any:
        """Returns a callback whose result is stored. `state` gets its arguments; see `once`."""
        if not callable(callback := original(callback)):
            return callback

        async def call(*arguments: Any, **named: Any) -> Any:
            return await self.once(
                text,
                lambda: called(callback, *arguments, **named),
                lambda: state and state(*arguments, **named),
                [*arguments, *named.values()],
            )

        vars(call)[ORIGINAL] = callback
        return call

    async def once(
        self, text: str, work: Callable[[], Awaitable[Any]], state: Callable[[], object], arguments: Sequence[object]
    ) -> Any:
        """As `Calls.once`, and in the body of a step as a call of a tool."""
        calls, label = self.calls, self.label(text)
        if not (calls.steps and Steps.current()):
            return await calls.tool(label, text, None, work)
        return await calls.once(label, text, work, state=state, pack=packed, unpack=unpacked, meter=_meter(arguments))


def _meter(arguments: Sequence[object]) -> UsageMeter | None:
    """Finds the run's usage. A callback gets the context itself, or an object that has it."""
    for argument in arguments:
        for context in argument, getattr(argument, "context", None):
            if isinstance(context, agents.RunContextWrapper):
                return UsageMeter(context.usage)
    return None
