"""Makes an agent of the OpenAI Agents SDK durable: `DurableRunner().run(agent, input)` in place of `Runner.run`.

This adapter is experimental. It relies on private parts of that library, and supports only its version 0.30.
"""

from __future__ import annotations

from typing import Any, NoReturn, Unpack

# This import checks the library's version, so it must come before the imports of the library's private names.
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
from ._approvals import REJECTION, ask_approval
from ._calls import Calls
from ._handler_state import CallbackSteps, Shared, shared
from ._openai_copies import COPIES, Copies, refusal
from ._openai_errors import unwrapped
from ._openai_scope import Scope, as_json, original
from ._openai_sessions import id_of
from ._options import AgentOptions, checked

__all__ = ["AgentOptions", "DurableRunner"]

Input = str | list[agents.TResponseInputItem] | agents.RunState[Any]


class DurableRunner:
    """Runs each call of a model or a tool as a step of the current handler. Outside a handler it stores nothing.

    Hooks and other callbacks receive copies of your agents, so compare agents by name, not by identity.

    `leasehold.agents.named` explains how several agent runs in one handler find their stored steps.

    ## Features

    An unsupported feature fails the execution before that feature runs. Each call of a function tool, dynamic tool or
    MCP tool is a step. A waiting agent can still resume if an MCP server has renamed a tool in the meantime.

    * Tool results: Keep their class if it is defined at the top level of a module.
    * Handoffs: Their target agents are durable too.
    * Agents as tools: Durable, but their text is not streamed.
    * Hosted tools, programmatic tool calling: They are part of the model's call. A hosted MCP tool's request for
      approval waits for an approver, unless it has `on_approval_request`.
    * Input guardrails: Always finish before the model is called, even with `run_in_parallel`.
    * Sessions of all kinds: Reads, writes and compactions are steps. A compaction counts against the budget.
    * `previous_response_id`, `conversation_id`, checkpoints: Same as in a plain agent. `DurableRunner.run` accepts a
      `RunState` from one of its own results.
    * `ModelSettings.timeout`: It limits each try of the step.
    * `ModelSettings.retry`: Its policy gets an error only after the step has failed permanently or used up its retries.
      `usage.requests` does not count those retries.
    * WebSocket models, LiteLLM, AnyLLM, your own `Model`: Their calls are steps. Our tests do not cover LiteLLM and
      AnyLLM.
    * The Codex tool: Each call is a step. Its tokens do not count against the budget. `persist_session` is not
      supported, so keep the thread with `use_run_context_thread_id`.
    * A2A: Not part of an agent. Call `A2AClient` in a function tool or in `steps.run`. `A2AExecutor` always uses the
      plain runner.
    * Calls with a hosted MCP tool, a hosted program or a `conversation_id`: May have effects at the provider, so they
      are retried only after the status 429 or 503.
    * Streams: If a model rejects streaming, the call is repeated without it. If a stream is complete but reports no
      usage, the call is repeated only if you set `budget`.
    * Tracing: Same as in a plain agent. Each run of the handler makes a trace, and a stored call has no model span in
      it.
    * Local shell, computer, patch and custom tools, sandboxes, realtime agents, the hosted multi-agent model,
      `input_queue`, `run_streamed`, `run_sync`, a `RunState` of another runner: Not supported.
    * Voice pipelines: Always use the plain runner.

    ## Callbacks and sessions

    The adapter stores the results and context changes of guardrails, hooks, error handlers and other callbacks that
    make a decision, so the agent takes the same path after a resume. However, the following callbacks run again on each
    resume, so put their side effects in steps:

    * A callback that calls steps, changes its arguments, or sets a context value that cannot be stored.
    * A hook that changes its own object or an outer variable.
    * Instructions, input filters and output extractors.

    If you pass a `session`, Leasehold stores only the new conversation items, and the agent reads the earlier history
    from the session when it resumes. All workers must therefore have access to the same session. If items are deleted
    from the session while the agent waits, the model receives the remaining history, and the worker logs a warning.

    ## An agent inside a tool

    An inner agent resumes after a crash, and can wait for approvals, if it runs through `as_tool` without `on_stream`
    or a timeout. In any other tool or step, it starts over after a crash, and cannot wait for approvals. Calling the
    same tool with the same arguments gives the same idempotency key.

    ## The context

    The adapter tracks changes to dicts, lists, dataclasses and Pydantic models inside the context. Pydantic must be
    able to serialize a value that a tool adds, and the value's class must be at the top level of a module. Otherwise
    the worker logs a warning, and the first tool call after a resume fails.

    The adapter cannot revert the changes of parallel tools that run in threads, or whose context takes over 0.5 s per
    try to check for changes.

    ## Errors

    The adapter turns off retries in the provider's client, because its backoff would occupy a worker slot. An agent
    that runs inside a single step keeps those retries. Set `max_retries=0` yourself on clients that you create for
    compaction and sessions.

    The error of a failed model call or tool is rebuilt from the journal, with its HTTP status and error codes. Its
    other attributes are `None` unless their values appear in the error message.
    """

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
        """Finds the stored steps of this agent run, and returns the factory for its durable copies.

        A `RunState` continues an agent run of this handler, so it reuses that run's copies.
        """
        if isinstance(input, agents.RunState):
            copies: Copies | None = getattr(input._current_agent, COPIES, None)
            if not (copies and copies.scope.calls.shared is state):
                raise refusal(
                    "resuming from a RunState that another runner created",
                    "pass the original input or result.to_input_list() to run() instead",
                )
            return copies
        options, context = self._options, given.get("context")
        # An agent that runs inside a guardrail or a hook does not answer the user, so its text is not streamed.
        if isinstance(Steps.current(), CallbackSteps):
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
    """Runs the agent to its end, and waits for approvals whenever the library interrupts it for them."""
    calls = copies.scope.calls
    result = await Runner.run(agent, input, **options)
    options.pop("context", None)  # The state carries it, with the usage and the approvals.
    while result.interruptions:
        result = await Runner.run(agent, await _decided(calls, result), **options)
    calls.require_changes()
    if not result.checkpoint_reason:
        output = result.final_output
        await calls.models.publish(output if isinstance(output, str) else to_json(as_json(output)).decode())
        result._last_agent = original(result.last_agent)
    return result


async def _decided(calls: Calls, result: agents.RunResult) -> agents.RunState[Any]:
    """Waits for a decision on each tool call that needs approval, and returns the state from which to continue."""
    state = result.to_state()
    for call in result.interruptions:
        tool, id, arguments = str(call.name), str(call.call_id), call.arguments or ""
        while (approved := await ask_approval(calls, tool, id, arguments)) not in (None, arguments):
            pass  # That vote was on other arguments, so the next one asks again.
        if approved is None:
            state.reject(call, rejection_message=REJECTION)
        else:
            state.approve(call)
    return state
