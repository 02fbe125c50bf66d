"""Handles the two kinds of tools that Pydantic AI's own support for durable execution does not pass to Leasehold.

* The tools of an agent that runs inside another agent's tool, if that inner agent is not durable. They would
  all share the outer step's idempotency key, so `with_inner_keys` gives each call its own.
* The tools of an application's own toolset class. They would run again after each resume, so `storing` stores their
  outcomes.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, fields
from typing import Any

from pydantic_ai import AbstractToolset, FunctionToolset, RunContext, ToolsetTool, WrapperToolset
from pydantic_ai._run_context import get_current_run_context
from pydantic_ai.exceptions import ModelRetry, ToolFailed
from pydantic_ai.messages import ModelResponse

from .. import _current
from ..steps.entries import Misuse
from ..steps.tries import Step
from ._context import Watch
from ._handler_state import Shared, shared
from ._inner import Agent, UnkeyedStep
from ._pydantic_usage import UsageMeter


@dataclass(frozen=True)
class _ToolStep(Step):
    """Gives the tools of an inner agent their own keys, even if that agent is not durable."""

    _run_id: str | None = field(repr=False)
    """The library's id of the outer agent's run. A call with another id comes from an inner agent."""
    _shared: Shared = field(repr=False, compare=False)
    _inner: dict[object, Step] = field(repr=False, compare=False, default_factory=dict)
    """The step of each inner call, so that asking twice gives the same key."""
    _agents: dict[object, Agent] = field(repr=False, compare=False, default_factory=dict)
    """The identity of each inner agent, by the library's id of its run."""

    def idempotency_key(self) -> str:
        return inner.idempotency_key() if (inner := self._inner_step()) else super().idempotency_key()

    def _inner_step(self) -> Step | None:
        """Returns the step of the inner agent's tool that is calling, or `None` if the caller is not such a tool."""
        ctx = get_current_run_context()
        if not ctx or ctx.run_id == self._run_id or not ctx.tool_name:
            return None
        if ctx.run_id not in self._agents:
            self._agents[ctx.run_id] = self._shared.inner_agent(self, [ctx.prompt, Watch(ctx.deps).digest()])
        if (call := (ctx.run_id, ctx.run_step, ctx.tool_call_id)) not in self._inner:
            self._inner[call] = self._shared.inner_step(self, ctx.tool_name, _arguments(ctx), self._agents[ctx.run_id])
        return self._inner[call]


def _arguments(ctx: RunContext[Any]) -> object:
    """Finds the arguments of the current tool call in the agent's messages."""
    responses = (message for message in reversed(ctx.messages) if isinstance(message, ModelResponse))
    calls = (call for response in responses for call in response.tool_calls if call.tool_call_id == ctx.tool_call_id)
    return next((call.args_as_dict() for call in calls), None)


async def with_inner_keys(shared: Shared, ctx: RunContext[Any], body: Callable[[], Awaitable[object]]) -> object:
    """Runs a tool's body with a `Step.current()` that gives the tools of inner agents their own idempotency keys."""
    if not (step := Step.current()) or isinstance(step, UnkeyedStep):
        return await body()
    members = {member.name: getattr(step, member.name) for member in fields(Step)}
    outer = _current.step.set(_ToolStep(**members, _run_id=ctx.run_id, _shared=shared))
    try:
        return await body()
    finally:
        _current.step.reset(outer)


class _Custom(WrapperToolset[Any]):
    """Stores the outcomes of a custom toolset. Its tools run between steps, because they may call steps."""

    async def call_tool(
        self, name: str, tool_args: dict[str, Any], ctx: RunContext[Any], tool: ToolsetTool[Any]
    ) -> Any:
        state = shared()
        run = state.runs.get(ctx.run_id) if state else None
        if not (run and run.calls.steps) or tool.tool_def.durable is False:
            return await self.wrapped.call_tool(name, tool_args, ctx, tool)

        # Describes what a call may change but a step cannot store. A call that changes it cannot be resumed.
        def unstored() -> object:
            return Watch(vars(self.wrapped)).digest(), len(ctx.pending_messages or ())

        async def work() -> tuple[str, object]:
            run.calls.require_context(name)
            try:
                return "result", await self.wrapped.call_tool(name, tool_args, ctx, tool)
            except (ModelRetry, ToolFailed) as error:
                return "retry" if isinstance(error, ModelRetry) else "failed", error.message

        # The label differs from a tool step's, whose value has another format.
        label = f"{name}/{ctx.tool_call_id}/outcome"
        refusal = Misuse(
            f"the tool {name!r} would run a second time, because it has changed its toolset, added a message or "
            "left a value that cannot be stored; set durable=False in its ToolDefinition to repeat it on each resume, "
            "and put its side effects in steps"
        )
        meter = UsageMeter(ctx.usage)
        kind, value = await run.calls.once(label, name, work, state=unstored, meter=meter, on_repeat=refusal)
        if kind == "result":
            return value
        raise ModelRetry(value) if kind == "retry" else ToolFailed(value)


def storing(leaf: AbstractToolset[Any]) -> AbstractToolset[Any]:
    """Wraps a toolset that the library would call again in each run of the handler."""
    is_known = isinstance(leaf, FunctionToolset) or type(leaf).call_tool.__module__.startswith("pydantic_ai.")
    return leaf if is_known else _Custom(leaf)
