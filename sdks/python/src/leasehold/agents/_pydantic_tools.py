"""Covers the tools that Pydantic AI does not hand to an engine: those of plain inner agents and of custom toolsets."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, fields
from typing import Any

from pydantic_ai import AbstractToolset, FunctionToolset, RunContext, ToolsetTool, WrapperToolset
from pydantic_ai._run_context import get_current_run_context
from pydantic_ai.messages import ModelResponse

from .. import _current
from ..errors import Permanent
from ..steps.api import Steps
from ..steps.tries import Step
from ._calls import Shared


@dataclass(frozen=True)
class _ToolStep(Step):
    """Gives the tools of an inner agent their own keys, even if that agent is not durable."""

    _run_id: str | None = field(repr=False)
    _shared: Shared = field(repr=False, compare=False)
    _inner: dict[object, Step] = field(repr=False, compare=False, default_factory=dict)

    def key(self) -> str:
        ctx = get_current_run_context()
        if not ctx or ctx.run_id == self._run_id or not ctx.tool_name:
            return super().key()
        if (call := (ctx.run_id, ctx.run_step, ctx.tool_call_id)) not in self._inner:
            self._inner[call] = self._shared.inner_step(self, ctx.tool_name, _arguments(ctx))
        return self._inner[call].key()


def _arguments(ctx: RunContext[Any]) -> object:
    responses = (message for message in reversed(ctx.messages) if isinstance(message, ModelResponse))
    calls = (call for response in responses for call in response.tool_calls if call.tool_call_id == ctx.tool_call_id)
    return next((call.args_as_dict() for call in calls), None)


async def with_inner_keys(shared: Shared, ctx: RunContext[Any], body: Callable[[], Awaitable[object]]) -> object:
    if not (step := Step.current()):
        return await body()
    members = {member.name: getattr(step, member.name) for member in fields(Step)}
    outer = _current.step.set(_ToolStep(**members, _run_id=ctx.run_id, _shared=shared))
    try:
        return await body()
    finally:
        _current.step.reset(outer)


class _Refused(WrapperToolset[Any]):
    async def call_tool(
        self, name: str, tool_args: dict[str, Any], ctx: RunContext[Any], tool: ToolsetTool[Any]
    ) -> Any:
        if Steps.current() and tool.tool_def.durable is not False:
            fault = f"each run would repeat the tool {name} of a {type(self.wrapped).__name__}"
            remedy = 'give the agent DynamicToolset(lambda ctx: toolset, id="...") in its place'
            raise Permanent(f"{fault}; {remedy}", category="step_refused")
        return await super().call_tool(name, tool_args, ctx, tool)


def refusing(leaf: AbstractToolset[Any]) -> AbstractToolset[Any]:
    """Refuses the calls of a toolset that the library would run outside any step."""
    is_known = isinstance(leaf, FunctionToolset) or type(leaf).call_tool.__module__.startswith("pydantic_ai.")
    return leaf if is_known else _Refused(leaf)
