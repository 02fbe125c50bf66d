"""Runs each tool call of the OpenAI Agents SDK as a step, so that a resumed agent does not repeat its effects.

A function tool is replaced by a copy that opens the step and calls the real tool inside it. The decisions around the
call are stored too: guardrails, `is_enabled`, `needs_approval` and the tool lists of MCP servers.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Awaitable, Callable
from types import CellType, FunctionType
from typing import Any

import agents
from agents import FunctionTool, ItemHelpers, RunContextWrapper, Tool
from agents.agent_tool_state import get_agent_tool_state_scope, peek_agent_tool_run_result
from agents.exceptions import _AgentToolCheckpointError
from agents.mcp import MCPUtil
from agents.tool import (
    _DEFAULT_FAILURE_HANDLED_ATTR,
    _FailureHandlingFunctionToolInvoker,
    _invoke_function_tool_with_metadata,
    _is_programmatic_tool_context,
    set_function_tool_failure_error_function,
)
from agents.tool_context import ToolContext

from .._values import Json
from ..errors import Permanent
from ._approvals import nested_approval
from ._openai_errors import steering
from ._openai_scope import ORIGINAL, Scope, as_json, called, original, packed, unpacked
from ._openai_usage import UsageMeter

_LOCAL_TOOLS = (agents.ComputerTool, agents.CustomTool, agents.ApplyPatchTool, agents.LocalShellTool)
"""The tools that run on the worker but are not function tools. The adapter cannot store their calls."""
_OUTPUT = "leasehold.output"
"""The key of the packed output in a step's value. A plain string is stored without this wrapper."""

Invoke = Callable[[ToolContext[Any], str], Awaitable[Any]]
Adopt = Callable[[Json], Json]
"""Takes the arguments of `Agent.as_tool` with the agent as `self`, and returns the durable copies of some."""


class _Passing(_AgentToolCheckpointError):
    """Carries its cause past the library's handler, which would make it the tool's answer."""


def refuse_if_local(tool: Tool) -> None:
    if isinstance(tool, _LOCAL_TOOLS) or (isinstance(tool, agents.ShellTool) and tool.executor):
        reason = (
            f"calls of a {type(tool).__name__} are not stored, so each run would repeat them; "
            "use a function tool instead"
        )
        raise Permanent(reason, category="step_refused")


def _refuse_if_thread_in_memory(tool: FunctionTool, function: Any) -> None:
    if tool._is_codex_tool and _closure(function)["resolved_options"].persist_session:
        reason = "a new run would lose the thread of a Codex tool with persist_session; set use_run_context_thread_id"
        raise Permanent(f"{reason} instead", category="step_refused")


def durable_tool(scope: Scope, tool: Tool, adopt: Adopt) -> Tool:
    """Returns a copy of a tool that stores its outcomes. Other hosted tools are part of the model's call."""
    tool = original(tool)
    if isinstance(tool, agents.HostedMCPTool):
        hosted = copy.copy(tool)
        decide = scope.stored("hosted_mcp/approval", tool.on_approval_request)
        vars(hosted).update({ORIGINAL: tool}, on_approval_request=decide)
        return hosted
    if not isinstance(tool, FunctionTool):
        return tool
    return _Function(scope, tool, adopt).durable()


def stored_guardrails(scope: Scope, label: str, guardrails: list[Any] | None, state: Any = None) -> list[Any]:
    """Returns copies of guardrails whose verdicts are stored. Input guardrails finish before the model is called."""
    copies = [copy.copy(guardrail) for guardrail in guardrails or ()]
    for own in copies:
        own.name = own.get_name()
        own.guardrail_function = scope.stored(f"{label}/{own.name}", own.guardrail_function, state)
        if isinstance(own, agents.InputGuardrail):
            own.run_in_parallel = False
    return copies


class _Function:
    """Makes one function tool durable."""

    def __init__(self, scope: Scope, tool: FunctionTool, adopt: Adopt) -> None:
        self._scope, self._tool = scope, tool
        self._inner = copy.copy(tool)
        """The tool that runs. It handles its errors and its time limit inside the step."""
        self._is_flat = False
        """True for an agent as a tool whose model and tool calls are separate steps, with no step around them."""
        if isinstance(invoker := tool.on_invoke_tool, _FailureHandlingFunctionToolInvoker):
            function: Any = invoker._invoke_tool_impl
            if scope.calls.steps:
                _refuse_if_thread_in_memory(tool, function)
            if tool._is_agent_tool and "self" in (members := _closure(function)):
                members = members | adopt(members)
                function, self._inner._agent_instance = _with_closure(function, members), members["self"]
                self._is_flat = not (members["on_stream"] or tool.timeout_seconds)
            self._inner.on_invoke_tool = _FailureHandlingFunctionToolInvoker(
                _passing(function), invoker._on_handled_error, function_tool=self._inner
            )

    def durable(self) -> FunctionTool:
        """Returns the tool that the library sees. It leaves the time limit and error handling to `_inner`."""
        scope, tool, own = self._scope, self._tool, copy.copy(self._inner)
        vars(own)[ORIGINAL] = tool
        own.on_invoke_tool, own.timeout_seconds = self._invoke, None
        # An error that leaves the step ends the run, so the library must not turn it into a result for the model.
        set_function_tool_failure_error_function(own, None)
        own.is_enabled = scope.stored(f"{tool.qualified_name}/is_enabled", tool.is_enabled)
        own.tool_input_guardrails = self._guardrails("input_guardrail", tool.tool_input_guardrails)
        own.tool_output_guardrails = self._guardrails("output_guardrail", tool.tool_output_guardrails)
        if callable(tool.needs_approval):
            own.needs_approval = self._needs_approval
        return own

    def _guardrails(self, kind: str, guardrails: list[Any] | None) -> list[Any]:
        """Returns copies of a tool's guardrails that store their verdict for each call."""

        def durable(guardrail: Any) -> Any:
            async def check(data: Any) -> Any:
                label = f"{self._tool.name}/{data.context.tool_call_id}/{kind}/{guardrail.get_name()}"
                return await self._scope.once(
                    label, lambda: guardrail.run(data), lambda: repr(vars(data).get("output")), [data]
                )

            own = copy.copy(guardrail)
            own.name, own.guardrail_function = guardrail.get_name(), check
            return own

        return list(map(durable, guardrails or ()))

    async def _needs_approval(self, context: RunContextWrapper[Any], arguments: Json, id: str) -> bool:
        """Applies a tool's policy. As in the library, arguments that validation would change always need approval."""
        tool, label = self._tool, self._scope.label(f"{self._tool.name}/{id}/policy")

        async def asks() -> bool:
            prepare = getattr(tool.on_invoke_tool, "prepare_arguments", None)
            if prepare and (prepared := prepare(json.dumps(arguments), tool.name)) and not prepared.unchanged:
                return True
            assert callable(tool.needs_approval)
            return bool(await called(tool.needs_approval, context, arguments, id))

        return bool(await self._scope.calls.run(label, asks))

    async def _invoke(self, context: ToolContext[Any], arguments: str) -> Any:
        """Runs one call of the tool as a step, or returns its stored output."""
        scope, calls, name = self._scope, self._scope.calls, self._tool.name
        label = scope.label(f"{name}/{context.tool_call_id}")
        # Version 0.3.0 stored the whole inner agent as one step. If the journal has that step, it is used.
        if self._is_flat and calls.steps and not calls.has_step(label):
            with scope.inside(label):
                return await _unpassed(self._inner.on_invoke_tool(context, arguments))

        async def body() -> object:
            with scope.inside(label):
                call = _invoke_function_tool_with_metadata(
                    function_tool=self._inner, context=context, arguments=arguments
                )
                result = await _unpassed(call)
            if self._tool._is_agent_tool and context.tool_call:
                # An inner agent may have stopped to ask for approval, but a step's body cannot wait.
                paused = peek_agent_tool_run_result(context.tool_call, scope_id=get_agent_tool_state_scope(context))
                for waiting in getattr(paused, "interruptions", ()):
                    raise nested_approval(str(waiting.name))
            return self._dumped(context, result.output, is_error=result.is_sdk_generated_error)

        stored = await calls.tool(label, name, arguments, body, UsageMeter(context.usage))
        if not (isinstance(stored, dict) and _OUTPUT in stored):
            return stored
        context._custom_data = stored.get("data")
        setattr(context, _DEFAULT_FAILURE_HANDLED_ATTR, stored.get("is_error", False))
        return unpacked(stored[_OUTPUT])

    def _dumped(self, context: ToolContext[Any], output: Any, *, is_error: bool) -> object:
        """Returns the value to store for an output. The model sees the same text after it is read back."""
        is_error = is_error and self._tool.output_json_schema is not None
        if type(output) is str and not (is_error or context._custom_data):
            return output
        value, reads = packed(output), ItemHelpers._convert_tool_output
        is_json = self._tool.output_json_schema is not None or _is_programmatic_tool_context(context)
        if not is_json and reads(unpacked(value)) != reads(output):
            value = {"json": str(output) if isinstance(reads(output), str) else as_json(output)}
        data = {"data": as_json(context._custom_data)} if context._custom_data else {}
        return {_OUTPUT: value, **data} | ({"is_error": True} if is_error else {})


def _passing(function: Invoke) -> Invoke:
    """Wraps a tool's function so that errors meant for the step, such as `Delay`, are raised as `_Passing`."""

    async def invoke(context: ToolContext[Any], arguments: str) -> Any:
        try:
            return await function(context, arguments)
        except Exception as error:
            if cause := steering(error):
                raise _Passing("") from cause
            raise

    return invoke


async def _unpassed(call: Awaitable[Any]) -> Any:
    """Awaits a call, and raises the original error in place of a `_Passing`."""
    try:
        return await call
    except _Passing as passing:
        cause = passing.__cause__
    assert cause
    raise cause


def _closure(function: Any) -> Json:
    """Returns the variables in a function's closure, by name."""
    cells = getattr(function, "__closure__", None) or ()
    return {name: cell.cell_contents for name, cell in zip(function.__code__.co_freevars, cells, strict=True)}


def _with_closure(function: Any, members: Json) -> Any:
    """Copies a function with other closure variables. `Agent.as_tool` keeps its agent and arguments only there."""
    cells = tuple(CellType(members[name]) for name in function.__code__.co_freevars)
    return FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__, cells)


class McpLists:
    """Lists the tools of MCP servers in steps. A list is stored only if it differs from the one before."""

    def __init__(self, scope: Scope) -> None:
        last: dict[tuple[str, int], list[Json]] = {}

        class Stored(MCPUtil):
            @classmethod
            async def _list_tools_with_span(cls, server: Any, run_context: Any, agent: Any) -> Any:
                from mcp.types import Tool as Listed  # The library loads that package only on demand too.

                label = scope.label("mcp/tools")
                key = label, id(server)

                async def body() -> list[Json] | None:
                    tools = await MCPUtil._list_tools_with_span(server, run_context, agent)
                    listed = [tool.model_dump(mode="json", by_alias=True, exclude_unset=True) for tool in tools]
                    return None if listed == last.get(key) else listed

                if (stored := await scope.calls.run(label, body)) is not None:
                    last[key] = stored
                return [Listed.model_validate(tool) for tool in last.get(key, ())]

        self._util = Stored

    async def tools(self, agent: agents.Agent[Any], context: RunContextWrapper[Any]) -> list[Tool]:
        """Takes the place of `Agent.get_mcp_tools`."""
        config = agent.mcp_config
        has_prefixes = config.get("include_server_in_tool_names", False)
        return await self._util.get_all_function_tools(
            agent.mcp_servers,
            config.get("convert_schemas_to_strict", False),
            context,
            agent,
            failure_error_function=config.get("failure_error_function", agents.default_tool_error_function),
            include_server_in_tool_names=has_prefixes,
            reserved_tool_names=await agent._get_mcp_tool_reserved_names(context) if has_prefixes else None,
        )
