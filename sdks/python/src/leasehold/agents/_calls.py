"""Turns the calls of an agent into steps, whatever its library."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from hashlib import sha256
from typing import Any, TypedDict
from uuid import UUID

from pydantic_core import to_json

from .. import _current
from .._values import fitted
from .._worker.frames import FRAME_BYTES_MAX, Output, output
from ..context import Context, SyncContext
from ..errors import Permanent
from ..steps.api import Steps
from ..steps.tries import Step
from ..wait import Wait

REJECTION = "A person has not approved this call."
LABEL_BYTES_MAX = 120
SUBJECT_BYTES_MAX = 4096


class AgentOptions(TypedDict, total=False):
    """The options of `Durable` and `DurableRunner`."""

    budget: str | UUID | Callable[[Any], str | UUID]
    """Counts the `tokens` of each model call. A function gets the `deps` or the `context` of the agent's run."""
    reserve: int
    """The tokens that the budget must have left before a model call. The default is 1."""
    approval: Wait
    """The wait for a tool that needs approval. The default is `Wait.approval()`."""
    show_arguments: bool
    """Shows a tool's arguments in the subject of its approval, which is never encrypted. The default is true."""
    stream: bool
    """Sends the model's text to the execution's stream. The default is true."""


def checked(options: AgentOptions) -> AgentOptions:
    for name in options.keys() - AgentOptions.__optional_keys__:
        raise TypeError(f"{name!r} is no option of an agent")
    if options.get("reserve", 1) < 1:
        raise ValueError("reserve must be at least 1, or a spent budget would stop nothing")
    return options


def is_final(status: int) -> bool:
    """Returns true if a provider would refuse the same request again."""
    return 400 <= status < 500 and status not in (408, 409, 429)


def _digest(data: bytes) -> str:
    return sha256(data).hexdigest()[:16]


class Names(Counter[str]):
    def take(self, label: str) -> str:
        """Returns a name that is new and valid. A model chooses the ids in a label, and may repeat them."""
        if (clean := fitted(label, LABEL_BYTES_MAX - 17).replace("#", "_")) != label:
            label = f"{clean}~{_digest(label.encode(errors='surrogatepass'))}"
        self[label] += 1
        return label if self[label] == 1 else f"{label}#{self[label]}"


@dataclass
class Shared:
    """The state that all agents in one run of a handler share."""

    names: Names = field(default_factory=Names)
    runs: dict[str | None, Calls] = field(default_factory=dict)
    asking: asyncio.Lock = field(default_factory=asyncio.Lock)
    """An execution suspends for one approval at a time."""


def shared() -> Shared | None:
    """Returns none outside a handler, and in a thread of a body. Refuses a handler that cannot store the calls."""
    ctx, steps = Context.current(), _current.steps.get()
    if ctx and isinstance(steps, Steps) and asyncio._get_running_loop() is steps._run.loop:
        ctx._agents = ctx._agents or Shared()
        return ctx._agents
    if (ctx or SyncContext.current()) and not Step.current():
        raise Permanent("a durable agent needs an async def handler with the parameter steps", category="step_refused")
    return None


class Calls:
    """One run of an agent. In the body of a step, its calls belong to that step and only their usage counts."""

    def __init__(self, shared: Shared, name: str, options: AgentOptions, deps: object, prompt: object) -> None:
        ctx, steps, budget = Context.current(), Steps.current(), options.get("budget")
        assert ctx
        self._ctx, self._shared, self._options, self.names = ctx, shared, options, Names()
        self._name = shared.names.take(name) if steps else name
        self._steps = steps and steps.scope(self._name)
        self._budget = budget(deps) if callable(budget) else budget
        self._prompt = _digest(to_json(prompt, bytes_mode="base64", fallback=lambda value: type(value).__name__))

    @property
    def steps(self) -> Steps | None:
        return None if Step.current() else self._steps

    @property
    def streams(self) -> bool:
        return bool(self.steps) and self._options.get("stream", True)

    async def run(self, label: str, body: Callable[[], Awaitable[object]]) -> Any:
        return await (self.steps.run(self.names.take(label), lambda _: body()) if self.steps else body())

    async def model(self, label: str, ask: Callable[[], Awaitable[tuple[object, int]]]) -> Any:
        """Stores the response of `ask`, which also returns its tokens. A stored call is not counted again."""

        async def body() -> object:
            step = Step.current()
            # Outside a mailbox too, the readers must learn that a try's text is void.
            outer = output.set(output.get() or (Output(step.name, owes_mark=step.retry_count > 0) if step else None))
            try:
                return {"prompt": self._prompt, "response": await self._counted(ask)}
            finally:
                output.reset(outer)

        stored = await self.run(label, body)
        if stored["prompt"] != self._prompt:
            remedy = "make the prompt from steps, and start agents in the same order on each run"
            self._ctx._lease.warn_once("", f"%s gives agent %r responses to another prompt; {remedy}", self._name)
        return stored["response"]

    async def _counted(self, ask: Callable[[], Awaitable[tuple[object, int]]]) -> object:
        if self._budget is None:
            return (await ask())[0]
        async with self._ctx.reserve(self._budget, tokens=self._options.get("reserve", 1)) as reserved:
            response, tokens = await ask()
            await reserved._settle_paid(tokens=tokens)
        if not tokens:
            self._ctx._lease.warn_once("", "%s calls a model that reports no usage, so its budget limits nothing")
        return response

    async def emit(self, text: str) -> None:
        most = FRAME_BYTES_MAX // 8
        for at in range(0, len(text) if self._steps else 0, most):
            await self._ctx.emit(text[at : at + most])

    async def is_approved(self, tool: str, id: str, arguments: str) -> bool:
        if not self.steps:
            raise nested_approval(tool)
        wait, shows = self._options.get("approval", Wait.approval()), self._options.get("show_arguments")
        subject = tool if shows is False else f"{tool} {arguments}"
        if shows is None and self._ctx._lease.codec._layers and "subject" not in wait.options:
            remedy = "give the agent show_arguments=False, or True to accept that"
            self._ctx._lease.warn_once(
                tool, f"%s stores the arguments of %r unencrypted for its voters; {remedy}", tool
            )
        if (size := len(subject.encode(errors="replace"))) > SUBJECT_BYTES_MAX:
            subject = f"(cut from {size} bytes) {subject}"
        name = self.names.take(f"{tool}/{id}/approval")
        async with self._shared.asking:
            resumed = await self.steps.wait(name, replace(wait, options={"subject": subject, **wait.options}))
        return resumed.is_approved


def nested_approval(tool: str) -> Permanent:
    remedy = "give that tool to the outer agent, or run the inner one from the handler"
    return Permanent(f"{tool} needs approval inside a step, which cannot wait; {remedy}", category="wait_refused")
