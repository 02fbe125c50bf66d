"""Names the steps of one run of the OpenAI Agents SDK, and stores the results of the application's callbacks.

A callback runs between steps, because it may call steps itself. Its result is stored afterwards.

Callbacks are guardrails, hooks, error handlers and the like. They can decide what the agent does next, so they must
give the same result after a resume.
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
"""The library's result classes that can hold any value of the application. They are stored field by field."""

_inner: ContextVar[tuple[Scope, str] | None] = ContextVar("inner", default=None)
"""The scope and the label of the tool call inside which the current agent runs, if it runs as a tool."""


def original(part: T) -> T:
    """Returns the application's object of which `part` is a durable copy, or else `part` itself."""
    found: T = getattr(part, "__dict__", {}).get(ORIGINAL, part)
    return found


async def called(callback: Callable[..., Any], /, *arguments: Any, **named: Any) -> Any:
    """Calls a callback that may be either sync or async."""
    result = callback(*arguments, **named)
    return await result if inspect.isawaitable(result) else result


def as_json(value: object) -> Any:
    return to_jsonable_python(value, bytes_mode="base64", inf_nan_mode="strings", fallback=str)


def packed(value: Any) -> Json:
    """Converts a value to JSON that keeps its classes. If that fails, it falls back to plain JSON, and then to text."""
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
    """Reverses `packed`."""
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
        """True if the session no longer has the items that an earlier run of the handler read from it."""

    def label(self, text: str) -> str:
        """Returns a step's label. In an agent that runs as a tool, it begins with the label of that tool call."""
        inner = _inner.get()
        return f"{inner[1]}/{text}" if inner and inner[0] is self else text

    @property
    def is_inner(self) -> bool:
        """True inside an agent that runs as a tool."""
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
        """Wraps a callback so that its result is stored under the label `text`. Returns a non-callable unchanged.

        `state` receives the callback's arguments and describes them. If the callback changes that description, its
        result is not stored, and it runs again after each resume.
        """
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
        """Runs `work` and stores its result with `Calls.once`. Inside a step's body, it runs like an inner tool."""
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
