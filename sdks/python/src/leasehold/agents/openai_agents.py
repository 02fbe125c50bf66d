"""Makes an agent of the OpenAI Agents SDK durable: `DurableRunner().run(agent, input)` in place of `Runner.run`.

This adapter is experimental. It relies on private parts of that library, and supports only its version 0.30.
"""

from __future__ import annotations

from typing import Any, NoReturn, Unpack

from . import _openai_version  # noqa: F401

# isort: split
import agents
from agents import Agent, Runner
from agents.run_config import RunOptions
from agents.run_internal.model_provider_lifecycle import (
    _close_runner_owned_model_provider,
    _normalize_run_config_for_runner,
)
from pydantic_core import to_json

from .._values import Json
from ..steps.api import Steps
from ._calls import REJECTION, AgentOptions, CallbackSteps, Calls, Shared, checked, shared
from ._openai_copies import COPIES, Copies, refusal
from ._openai_errors import unwrapped
from ._openai_scope import Scope, as_json, original
from ._openai_sessions import id_of

__all__ = ["AgentOptions", "DurableRunner"]

Input = str | list[agents.TResponseInputItem] | agents.RunState[Any]


class DurableRunner:
    """Runs each call of a model or a tool as a step of the current handler. Outside a handler it stores nothing."""

    def __init__(self, **options: Unpack[AgentOptions]) -> None:
        self._options = checked(options)

    async def run(self, agent: Agent[Any], input: Input, **options: Unpack[RunOptions[Any]]) -> agents.RunResult:
        """Takes the arguments of `Runner.run`. Returns after all approvals, so the result has no interruptions."""
        if not (state := shared()):
            return await Runner.run(original(agent), input, **options)
        config, owns_provider = _normalize_run_config_for_runner(options.get("run_config"))
        given: Json = {**options, "run_config": config}
        try:
            copies = await self._copies(state, agent, input, given)
            copies.checks_output = bool(config.output_guardrails)
            return await _finished(copies, copies.agent(agent), input, given | copies.options(given))
        except agents.UserError as error:
            if (cause := unwrapped(error)) is not error:
                raise cause from None
            raise
        finally:
            if owns_provider:
                await _close_runner_owned_model_provider(config.model_provider)

    def run_streamed(self, *arguments: object, **options: object) -> NoReturn:
        """Refuses. `run` sends the model's text to the execution's stream."""
        raise refusal(
            "run_streamed, because its events are not stored", "await run() instead, and read the execution's stream"
        )

    def run_sync(self, *arguments: object, **options: object) -> NoReturn:
        """Refuses. A durable agent needs an `async def` handler."""
        raise refusal("run_sync", "await run() in an async def handler")

    async def _copies(self, state: Shared, agent: Agent[Any], input: Input, given: Json) -> Copies:
        if isinstance(input, agents.RunState):
            copies: Copies | None = getattr(input._current_agent, COPIES, None)
            if not (copies and copies.scope.calls._shared is state):
                raise refusal("the RunState of another runner", "pass the input, or result.to_input_list()")
            return copies
        options, context = self._options, given.get("context")
        if isinstance(Steps.current(), CallbackSteps):  # The answer to a guardrail or a hook is not for the reader.
            options = {"stream": False, **options}
        if isinstance(context, agents.RunContextWrapper):
            context = context.context
        model = given["run_config"].model or getattr(agent, "model", None)  # A realtime agent has none.
        settings = [part for part in (getattr(model, "model", model), agent.instructions) if isinstance(part, str)]
        sources = (agent.instructions, agent.prompt, given["run_config"].call_model_input_filter)
        is_dynamic = any(source and not isinstance(source, str) for source in sources)
        history = id_of(given.get("session"))
        calls = await Calls.start(state, agent.name, options, context, input, history, settings, is_dynamic=is_dynamic)
        return Copies(Scope(calls))


async def _finished(copies: Copies, agent: Agent[Any], input: Input, options: Json) -> agents.RunResult:
    calls = copies.scope.calls
    result = await Runner.run(agent, input, **options)
    options.pop("context", None)  # The state carries it, with the usage and the approvals.
    while result.interruptions:
        result = await Runner.run(agent, await _decided(calls, result), **options)
    calls.require_changes()
    if not result.checkpoint_reason:
        output = result.final_output
        await calls.publish(output if isinstance(output, str) else to_json(as_json(output)).decode())
        result._last_agent = original(result.last_agent)
    return result


async def _decided(calls: Calls, result: agents.RunResult) -> agents.RunState[Any]:
    state = result.to_state()
    for call in result.interruptions:
        arguments = call.arguments or ""
        while (approved := await calls.approved(str(call.name), str(call.call_id), arguments)) not in (None, arguments):
            pass  # That vote was on other arguments, so the next one asks again.
        if approved is None:
            state.reject(call, rejection_message=REJECTION)
        else:
            state.approve(call)
    return state
