"""Copies the agents and settings of one run of the OpenAI Agents SDK, and makes the copies durable.

The adapter replaces each model, tool, handoff, guardrail, hook and session with a version that stores its outcome in a
step. It must do that on copies, because other executions use the application's own objects at the same time. Throughout
this file, `own` is the copy.
"""

from __future__ import annotations

import copy
import weakref
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

import agents
from agents import Agent, Handoff, RunConfig, RunContextWrapper, Tool
from agents.sandbox import SandboxAgent

from .._values import Json
from ..errors import Permanent
from ._openai_errors import steering
from ._openai_models import Provider, durable_model, moved_timeout
from ._openai_scope import ORIGINAL, Scope, called, original
from ._openai_sessions import Session
from ._openai_tools import McpLists, durable_tool, refuse_if_local, stored_guardrails

T = TypeVar("T")

COPIES = "_leasehold_copies"
"""The member of a copy that has the `Copies` of its run."""


def refusal(what: str, remedy: str) -> Permanent:
    """Returns the permanent error for a feature that cannot be made durable."""
    return Permanent(f"a durable agent does not support {what}; {remedy}", category="step_refused")


class _FailedHandoff(Exception):
    """Carries the stored message of a failed handoff to `_message`, which returns it to the model."""


class Copies:
    """Creates and remembers the durable copies for one run of an agent."""

    def __init__(self, scope: Scope) -> None:
        self.scope = scope
        self.checks_output = False
        """True if the run has guardrails for the output of all its agents."""
        self._agents: dict[int, Agent[Any]] = {}
        """The copies, by the `id()` of the original. Handoffs can form cycles, so each agent is copied only once."""
        self._lists = McpLists(scope)

    def options(self, options: Json) -> Json:
        """Takes the options of a run, or of an agent as a tool. Returns the copies of those that need one."""
        scope, own = self.scope, dict[str, Any]()
        if (config := options.get("run_config")) is not None:
            own["run_config"] = self._config(config)
        if (session := options.get("session")) is not None:
            own["session"] = Session(scope, session)
        if isinstance(hooks := options.get("hooks"), agents.lifecycle.RunHooksBase):
            own["hooks"] = self._hooks(agents.lifecycle.RunHooksBase, hooks)
        if handlers := options.get("error_handlers"):
            own["error_handlers"] = {kind: scope.stored(f"errors/{kind}", one) for kind, one in handlers.items()}
        return own

    def _config(self, config: RunConfig) -> RunConfig:
        if config.sandbox is not None:
            raise refusal("a sandbox, because its files are not stored", "run that agent with Runner inside one step")
        if config.input_queue is not None:
            raise refusal(
                "an input_queue, because its input is not stored", "use steps.receive between runs of the agent"
            )
        return replace(
            config,
            model=durable_model(self.scope, config.model),
            model_provider=Provider(self.scope, config.model_provider),
            model_settings=config.model_settings and moved_timeout(config.model_settings),
            input_guardrails=stored_guardrails(self.scope, "input_guardrail", config.input_guardrails, _state),
            output_guardrails=stored_guardrails(self.scope, "output_guardrail", config.output_guardrails, _state),
        )

    def agent(self, agent: Agent[Any]) -> Agent[Any]:
        """Returns the durable copy of an agent, and also copies the agents to which it can hand off."""
        scope, agent = self.scope, original(agent)
        if id(agent) in self._agents:
            return self._agents[id(agent)]
        if isinstance(agent, SandboxAgent) or not isinstance(agent, Agent):
            raise refusal(f"the class {type(agent).__name__}", "run it with its own runner inside one step")
        own = self._agents[id(agent)] = copy.copy(agent)
        vars(own).update({ORIGINAL: agent, COPIES: self}, get_all_tools=partial(self._tools, own, list(agent.tools)))
        if type(agent).get_mcp_tools is Agent.get_mcp_tools:
            vars(own)["get_mcp_tools"] = partial(self._lists.tools, own)
        own.tools, own.handoffs = list(agent.tools), list(agent.handoffs)
        self._adopt(own)
        own.input_guardrails = stored_guardrails(scope, "input_guardrail", agent.input_guardrails, _state)
        own.output_guardrails = stored_guardrails(scope, "output_guardrail", agent.output_guardrails, _state)
        own.tool_use_behavior = scope.stored("tool_use_behavior", agent.tool_use_behavior)
        own.hooks = agent.hooks and self._hooks(agents.lifecycle.AgentHooksBase, agent.hooks)
        return own

    def _adopt(self, own: Agent[Any]) -> None:
        """Copies the parts of an agent that are no copies yet. A hook may add or replace them before any turn."""
        if not self._owns(own.model):
            own.model = self._marked(durable_model(self.scope, own.model))
        own.model_settings = moved_timeout(own.model_settings)
        own.tools[:] = map(self._tool, own.tools)
        own.handoffs[:] = [self.agent(to) if isinstance(to, Agent) else self._handoff(to) for to in own.handoffs]

    def _marked(self, part: T) -> T:
        """Marks a copy as belonging to this run, so that `_adopt` does not copy it again."""
        if part is not original(part):
            vars(part)[COPIES] = self
        return part

    def _owns(self, part: object) -> bool:
        return getattr(part, "__dict__", {}).get(COPIES) is self

    async def _tools(self, own: Agent[Any], known: list[Tool], context: RunContextWrapper[Any]) -> list[Tool]:
        """Takes the place of `Agent.get_all_tools`, which begins each turn.

        `known` holds the original agent's tools as last seen, to notice when the application changes them.
        """
        if not self.scope.is_inner:
            self.scope.calls.models.holds_text = self.checks_output or bool(own.output_guardrails)
        if list(map(id, tools := original(own).tools)) != list(map(id, known)):  # The application has changed them.
            known[:] = own.tools[:] = tools
        self._adopt(own)
        enabled = await type(own).get_all_tools(own, context)
        for tool in enabled:
            refuse_if_local(tool)
        return list(map(self._tool, enabled))

    def _tool(self, tool: Tool) -> Tool:
        return tool if self._owns(tool) else self._marked(durable_tool(self.scope, tool, self._inner))

    def _inner(self, arguments: Json) -> Json:
        """Takes the arguments of `Agent.as_tool`, with the agent as `self`, and returns their durable replacements."""
        own = self.options(arguments) | {"self": self.agent(arguments["self"])}
        return own | {"resolve_run_config": lambda outer: own.get("run_config", outer)}

    def _handoff(self, handoff: Handoff[Any, Any]) -> Handoff[Any, Any]:
        """Returns a copy of a handoff that stores its outcome, and leads to the durable copy of its target."""
        if self._owns(handoff):
            return handoff
        scope, handoff = self.scope, original(handoff)
        target: Any = handoff._agent_ref and handoff._agent_ref()

        async def invoke(context: RunContextWrapper[Any], arguments: str) -> Agent[Any]:
            chosen = target

            async def work() -> str | None:
                nonlocal chosen
                try:
                    chosen = await handoff.on_invoke_handoff(context, arguments)
                except Exception as error:
                    if steering(error) or not handoff.failure_error_function:
                        raise
                    return str(await called(handoff.failure_error_function, context, error))
                return None

            # No step can store an agent, so a handoff that chooses another one runs again.
            if (
                message := await scope.once(f"{handoff.tool_name}/handoff", work, lambda: id(chosen), [context])
            ) is not None:
                raise _FailedHandoff(message)
            return self.agent(chosen)

        own = copy.copy(handoff)
        vars(own).update({ORIGINAL: handoff, COPIES: self})
        own.on_invoke_handoff, own.failure_error_function = invoke, handoff.failure_error_function and _message
        own.is_enabled = scope.stored(f"{handoff.tool_name}/is_enabled", handoff.is_enabled)
        if isinstance(target, Agent):
            own._agent_ref = weakref.ref(self.agent(target))
        return own

    def _hooks(self, base: type, hooks: Any) -> Any:
        """Returns a copy of a hooks object whose overridden `on_*` methods are not repeated after a resume."""
        hooks, group = original(hooks), "hooks" if base is agents.lifecycle.RunHooksBase else "agent_hooks"

        async def call(name: str, /, *arguments: Any, **named: Any) -> None:
            async def work() -> None:
                await getattr(hooks, name)(*arguments, **named)

            def state() -> object:
                return _state(vars(hooks), *_variables(getattr(hooks, name)), *values)

            values = [*arguments, *named.values()]
            # Parallel tools end in any order, so the step of a tool hook is named after its call.
            place = f"/{getattr(values[0], 'tool_call_id', '')}" if name.startswith("on_tool") else ""
            await self.scope.once(f"{group}/{name}{place}", work, state, values)

        own = copy.copy(hooks)
        vars(own)[ORIGINAL] = hooks
        for name, default in vars(base).items():
            if name.startswith("on_") and getattr(getattr(hooks, name), "__func__", None) is not default:
                vars(own)[name] = partial(call, name)
        return own


def _message(context: RunContextWrapper[Any], error: Exception) -> str:
    """The `failure_error_function` of a copied handoff. The application's own function has already run."""
    if not isinstance(error, _FailedHandoff):
        raise error
    return str(error)


def _variables(function: object) -> Iterator[object]:
    """Yields the variables in a function's closure. They may be local variables of the handler."""
    for cell in getattr(function, "__closure__", None) or ():
        with suppress(ValueError):  # It is not assigned yet.
            yield cell.cell_contents


def _state(*arguments: Any) -> list[object]:
    """Describes what a callback can reach, to notice one that changes it."""

    def described(value: Any) -> object:
        if not isinstance(value, Agent):
            return None if isinstance(value, RunContextWrapper | agents.FunctionTool) else repr(value)
        members = [*vars(value).values(), *value.tools, *value.handoffs, *original(value).tools]
        return list(map(id, members)), repr(value.model_settings)

    return list(map(described, arguments))
