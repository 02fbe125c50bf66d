"""Makes an agent of Pydantic AI durable: `Agent(..., name="support", capabilities=[Durable()])`."""

from __future__ import annotations

import json
from collections.abc import AsyncIterable, Awaitable, Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any, Self, TypeVar, Unpack

from pydantic import TypeAdapter
from pydantic_ai import (
    AbstractToolset,
    AgentRunResult,
    DeferredToolRequests,
    DeferredToolResults,
    ModelRetry,
    RunContext,
    ToolApproved,
    ToolDenied,
    durable_exec,
)
from pydantic_ai._run_context import get_current_run_context
from pydantic_ai.agent import AbstractAgent, EventStreamHandler
from pydantic_ai.capabilities import AbstractCapability, CapabilityOrdering, CombinedCapability, OutputContext
from pydantic_ai.exceptions import ContentFilterError, ToolRetryError, UsageLimitExceeded
from pydantic_ai.messages import AgentStreamEvent, TextPart, UserPromptPart
from pydantic_ai.models import Model
from pydantic_ai.usage import RequestUsage

from ..errors import Permanent, StepFailed
from ..steps.api import Steps
from ..steps.bugs import VERDICTS
from ..steps.tries import Step, step_of
from ._approvals import REJECTION, ask_approval
from ._calls import Calls
from ._handler_state import Shared, shared
from ._model_calls import Write
from ._options import AgentOptions, checked
from ._pydantic_checks import checks_output, filters_events, has_validators
from ._pydantic_models import Operation, Request, as_model_error, classified, has_fallback, with_words, without_retries
from ._pydantic_refusals import refuse_background_work
from ._pydantic_tools import storing, with_inner_keys
from ._pydantic_usage import UsageMeter

__all__ = ["AgentOptions", "Durable"]

T = TypeVar("T")

VERDICTS.extend([ContentFilterError, UsageLimitExceeded])

_USAGE = TypeAdapter(RequestUsage)

_branch: ContextVar[str] = ContextVar("branch", default="")
"""The prefix of the step names of work that the library runs in parallel with the agent's main loop."""


@dataclass
class _Run:
    """The adapter's state for one run of an agent."""

    calls: Calls
    shared: Shared
    is_inner: bool
    """True if another agent started this one. Its text is then not the answer to the user, and is not streamed."""
    has_handed_off: bool = False
    """True once its output function has run another agent."""


def _run_of(ctx: RunContext[Any] | None) -> _Run | None:
    """Returns the state of the agent run that `ctx` belongs to, or `None` outside a handler."""
    return state.runs.get(ctx.run_id) if ctx and (state := shared()) else None


class Durable(durable_exec.BaseDurabilityCapability[Any]):
    """Runs each call of a model or a tool as a step of the current handler. Outside a handler it stores nothing.

    Pass any additional model instances as `models`. `name` defaults to the agent's name. This class passes
    `DurableEngineSuite`, the conformance tests of Pydantic AI 2.84.

    `leasehold.agents.named` explains how several agent runs in one handler find their stored steps.

    ## Features

    An unsupported feature fails the execution before that feature runs. Each call of a function tool, dynamic tool or
    MCP tool is a step. A waiting agent can still resume if an MCP server has renamed a tool in the meantime.

    * `run`, `iter`, message history, usage limits, structured output, `CallDeferred`: Same as in a plain agent. Native
      and prompted output go to the stream as text.
    * `run_stream`: Gets each response once it is stored. The `event_stream_handler` of `Durable` gets it live,
      including failed tries.
    * Output functions and validators: Their outcome is stored. One that calls steps or returns a value that cannot be
      stored runs again on each resume.
    * Tool hooks: Get the tool's result as JSON.
    * `requires_approval`, `ApprovalRequired`: Waits for approval.
    * Thinking, native tools: Stored with the response. Thinking does not go to the stream.
    * Compaction, token counting, workspaces, capability state: Stored. A compaction counts against the budget.
    * Background responses: Each poll is a step, and the worker slot is free between polls. The text arrives all at
      once.
    * `FallbackModel`: Is one step. It is retried unless all its models rejected the request. If it checks responses,
      their text arrives all at once.
    * `ModelFallback`: Asks the next model at once. Only the last model has the step's retries.
    * `RetryOnModelErrors`, `on_model_request_error`: Get an error only after the step has failed permanently or used up
      its retries.
    * `timeout` of a run: Starts again on each resume.
    * Instructions, `prepare`, other hooks, tools with `durable=False`: Run again on each resume. Put their side effects
      in steps.
    * Your own subclass of `AbstractToolset`: Results are stored, but calls have no retries or idempotency key. Return
      the toolset from a `DynamicToolset` to make each call a full step. After a call that changes the toolset or
      returns a value that cannot be stored, a resume parks the execution, unless the tool has `durable=False`.
    * Toolsets passed to `run`: Not supported. Give them to the agent.
    * `wait_for_external_event`, `cancellation_token`: Not supported. To wait, use `steps.wait` in the handler. To stop
      the agent, cancel the execution.
    * `ctx.in_flight`: Not supported, in tools and in hooks. Await the work in a tool.
    * `BatchModelRequests`: Follows the library's rules for durable agents. Our tests do not cover it.
    * Realtime sessions: Not supported. Run them inside one step.
    * Direct requests, embeddings, conversation stores: Not part of an agent. Call them in `steps.run`.

    ## An agent inside a tool

    An inner agent resumes after a crash, and can wait for approvals, if it runs in an output function or in a tool with
    `durable=False`. In any other tool or step, it starts over after a crash, and cannot wait for approvals. Calling the
    same tool with the same arguments gives the same idempotency key.

    If you pass `usage=ctx.usage` to an inner agent, its requests count toward the outer agent's usage limits, including
    after a resume. `ctx.usage` may omit the tokens of an interrupted or retried tool call. Use a budget to count those
    tokens too.

    ## The context

    The adapter tracks changes to dicts, lists, dataclasses and Pydantic models inside the context. Pydantic must be
    able to serialize a value that a tool adds, and the value's class must be at the top level of a module. Otherwise
    the worker logs a warning, and the first tool call after a resume fails.

    The adapter cannot revert the changes of parallel tools that run in threads, or whose context takes over 0.5 s per
    try to check for changes.

    ## Errors

    The adapter turns off retries in the provider's client, because its backoff would occupy a worker slot. An agent
    that runs inside a single step keeps those retries. Set `max_retries=0` yourself on clients that you create for
    compaction and sessions. Do the same for a model that has its own `max_retries` setting, or does not support that
    setting.

    The error of a failed model call or tool is rebuilt from the journal, with its HTTP status and error codes. Its
    other attributes are `None` unless their values appear in the error message.
    """

    engine_spec = durable_exec.DurabilityEngineSpec(
        engine_name="Leasehold",
        durable_unit_noun="step",
        durable_container_noun="handler",
        codec=durable_exec.JSON_CODEC,
        serialization_failure=lambda error: Permanent(f"the value cannot be stored: {error}", category="step_refused"),
        toolset_lifecycles={"function": "enter-always", "mcp": "enter-in-durable-unit", "dynamic": "enter-never"},
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
    )
    """Describes Leasehold to Pydantic AI. Only that library uses the members of this class."""

    _records_wrapper_toolset_leaves = True

    def __init__(
        self,
        *,
        name: str | None = None,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[Any] | None = None,
        **options: Unpack[AgentOptions],
    ) -> None:
        self._options, self._listener = checked(options), event_stream_handler
        super().__init__(name=name, models=models, event_stream_handler=with_words(event_stream_handler))

    @property
    def in_durable_context(self) -> bool:
        """True inside a handler."""
        return shared() is not None

    @property
    def has_wrap_run_event_stream(self) -> bool:
        """Makes the library ask for streams only if the application listens. Otherwise a step streams by itself."""
        return self._listener is not None

    def wrap_run_event_stream(
        self, ctx: RunContext[Any], *, stream: AsyncIterable[AgentStreamEvent]
    ) -> AsyncIterable[AgentStreamEvent]:
        """Passes the events to the application's `event_stream_handler`, if it has one."""
        return super().wrap_run_event_stream(ctx, stream=stream) if self._listener else stream

    def for_agent(self, agent: AbstractAgent[Any, Any]) -> AbstractCapability[Any]:
        """Binds a copy to the agent."""
        return CombinedCapability([_Publisher(), super().for_agent(agent)])

    def get_durable_operation_backend(self) -> _Backend:
        """Returns the object that turns each of the library's operations into a step."""
        return _Backend(self)

    def get_default_run_id(self) -> str | None:
        """Returns an id for the agent's run that is the same on each run of the handler."""
        state, steps = shared(), Steps.current()
        return step_of(steps._run, state.names.take(f"{self.name}/run"))._key() if state and steps else None

    def get_default_conversation_id(self, run_id: str) -> str | None:
        """Derives the conversation's id from that of the run, so that it is stable too."""
        return durable_exec.conversation_id_from_run_id(run_id) if self.in_durable_context else None

    def get_wrapper_toolset(self, toolset: AbstractToolset[Any]) -> AbstractToolset[Any] | None:
        """Stores the outcome of each tool call."""
        durable = super().get_wrapper_toolset(toolset) or toolset
        return durable.visit_and_replace(storing) if self.in_durable_context else durable

    async def for_run(self, ctx: RunContext[Any]) -> Self:
        """Finds the steps of one run of the agent."""
        if (state := shared()) and ctx.run_id not in state.runs:
            history = [len(ctx.messages), ctx.messages[-1].run_id if ctx.messages else None]
            parts = (part for message in ctx.messages for part in message.parts)
            texts = [part.content for part in parts if isinstance(part, UserPromptPart | TextPart)]
            settings = _settings(ctx)
            fixed = [part for part in settings if isinstance(part, str)]
            is_dynamic = len(fixed) < len(settings)
            calls = await Calls.start(
                state, self.name, self._options, ctx.deps, ctx.prompt, history, fixed, texts, is_dynamic=is_dynamic
            )
            state.runs[ctx.run_id] = _Run(calls, state, is_inner=get_current_run_context() is not None)
        return self

    async def durable_sleep(self, seconds: float) -> None:
        """Waits without a slot, such as between the polls of a background response."""
        if (run := _run_of(get_current_run_context())) and (steps := run.calls.steps):
            await steps.sleep(run.calls.names.take(f"{_branch.get()}sleep"), max(seconds, 0))
        else:
            await super().durable_sleep(seconds)

    async def dispatch_concurrent_unit(self, ctx: RunContext[Any], key: str) -> durable_exec.UnitRunner | None:
        """Gives each concurrent unit its own names of steps, so that their order does not matter."""
        if not (run := _run_of(ctx)) or not run.calls.steps:
            return None
        branch = run.calls.names.take(_branch.get() + key.replace(ctx.run_id or "", ""))

        async def runner(body: Callable[[], Awaitable[T]]) -> T:
            outer = _branch.set(f"{branch}/")
            try:
                return await body()
            finally:
                _branch.reset(outer)

        return runner

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Any], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        """Waits for a vote on each call of a tool that needs approval."""
        if not (run := _run_of(ctx)) or not requests.approvals:
            return None
        results = DeferredToolResults()
        for call in requests.approvals:
            arguments = call.args_as_json_str()
            if (approved := await ask_approval(run.calls, call.tool_name, call.tool_call_id, arguments)) is None:
                results.approvals[call.tool_call_id] = ToolDenied(REJECTION)
            else:
                changed = None if approved == arguments else json.loads(approved)
                results.approvals[call.tool_call_id] = ToolApproved(override_args=changed)
        return results

    async def wrap_output_process(
        self,
        ctx: RunContext[Any],
        *,
        output_context: OutputContext,
        output: Any,
        handler: Callable[[Any], Awaitable[Any]],
    ) -> Any:
        """Stores the outcome of an output function and of the validators."""
        run = _run_of(ctx)
        if not (run and run.calls.steps and (output_context.has_function or has_validators(ctx))) or ctx.partial_output:
            return await handler(output)
        calls, name = run.calls, output_context.function_name or "output validator"
        raised: list[Exception] = []

        async def work() -> tuple[str | None, object]:
            calls.require_context(name)
            try:
                return None, await handler(output)
            except (ModelRetry, ToolRetryError) as error:
                if not isinstance(cause := error if isinstance(error, ModelRetry) else error.__cause__, ModelRetry):
                    raise
                raised.append(error)
                return cause.message, None

        label = f"{output_context.tool_call.tool_call_id}/output" if output_context.tool_call else "output"
        runs = len(run.shared.runs)
        retry, result = await calls.once(label, name, work, meter=UsageMeter(ctx.usage))
        run.has_handed_off = output_context.tool_call is not None and len(run.shared.runs) > runs
        if retry is not None:
            raise raised[0] if raised else ModelRetry(retry)
        return result


class _Publisher(AbstractCapability[Any]):
    """Streams the final output if its text was withheld until the agent's checks had passed.

    It wraps all other capabilities, because those may be the checks.
    """

    def get_ordering(self) -> CapabilityOrdering:
        return CapabilityOrdering(position="outermost")

    @classmethod
    def get_serialization_name(cls) -> None:
        return None

    async def wrap_run(
        self, ctx: RunContext[Any], *, handler: Callable[[], Awaitable[AgentRunResult[Any]]]
    ) -> AgentRunResult[Any]:
        if (run := _run_of(ctx)) and run.calls.steps:
            refuse_background_work(ctx)
        result = await handler()
        if run:
            run.calls.require_changes()
        if (run := _run_of(ctx)) and isinstance(result.output, str) and not (run.is_inner or filters_events(ctx)):
            await run.calls.models.publish(result.output, is_held=run.has_handed_off)
        return result


class _Parameters:
    """Passes an operation's parameters to `execute` as its cache key, because `execute` does not otherwise get them."""

    def project(self, params: object) -> tuple[object, ...]:
        return (params,)


class _Backend(durable_exec.JournalCallableOperationBackend[dict[str, Any]]):
    """Receives each durable operation of the library, such as a model request or a tool call, and runs it as a step."""

    def __init__(self, durable: Durable) -> None:
        config = durable_exec.RoleBasedOperationConfig[dict[str, Any]](model={}, event={}, capability={}, tool={})
        super().__init__(agent_name="", default_model_id=durable.default_model_id, config=config)
        self._durable = durable
        self._requests: dict[bool, Operation] = {}
        """The whole (`False`) and the streamed (`True`) form of a request.

        The library makes a backend for each model.
        """

    def bind(self, operation: Operation) -> durable_exec.BoundDurableOperation[Any, Any, Any]:
        if isinstance(operation.operation_id, durable_exec.ModelRequestId):
            self._requests[operation.operation_id.streaming] = operation
        return super().bind(replace(operation, cache_identity=_Parameters()))

    def execution_attempt(self) -> int:
        return 1 + (step.retry_count if (step := Step.current()) else 0)

    async def execute(
        self,
        *,
        operation_id: durable_exec.DurableOperationId,
        name: str,
        body: Callable[[], Awaitable[Any]],
        cache_key: tuple[Any, ...],
        config: object,
    ) -> object:
        (params,) = cache_key
        ctx = params.ctx if hasattr(params, "ctx") else params.run_context
        if not (run := _run_of(ctx)):
            return await body()
        if isinstance(operation_id, durable_exec.ToolsetCallToolId):
            label = f"{_branch.get()}{params.name}/{ctx.tool_call_id}"
            return await run.calls.tool(
                label,
                params.name,
                params.tool_args,
                lambda: with_inner_keys(run.shared, ctx, lambda: classified(body)),
                UsageMeter(ctx.usage),
            )
        prefix = f"{_branch.get()}{ctx.tool_name}/{ctx.tool_call_id}/" if ctx.tool_call_id else _branch.get()
        if not isinstance(operation_id, durable_exec.ModelRequestId | durable_exec.ModelCompactMessagesId):
            return await run.calls.run(prefix + name.lstrip("_"), lambda: classified(body))
        try:
            if isinstance(operation_id, durable_exec.ModelRequestId):
                return await self._request(run, f"{prefix}model", operation_id, params)
            return await _compact(run, f"{prefix}compact", body)
        except StepFailed as failure:
            raise as_model_error(failure, operation_id.model_name) from None

    async def _request(
        self, run: _Run, label: str, id: durable_exec.ModelRequestId, params: durable_exec.ModelRequestParams
    ) -> object:
        """Runs a model request as a step."""
        ctx = params.run_context
        model = ctx.model if isinstance(ctx.model, Model) and ctx.model.model_name == id.model_name else None
        forms = self._requests[False], self._requests[True]
        if run.calls.steps:
            params = without_retries(params, model)
        request = Request(*forms, id.streaming, params, model, self._durable._listener)
        # A label other than "model" means that a tool or parallel work made the request, so it is not the answer.
        run.calls.models.holds_text = run.is_inner or label != "model" or checks_output(ctx) or filters_events(ctx)
        stored = await run.calls.models.call(
            label,
            request.ask,
            model=(model and model.base_url, id.model_name),
            retries=0 if has_fallback(ctx, id.model_id, id.model_name) else None,
            needs_stream=id.streaming,
            replaces_last=params.attempt > 1,
        )
        # Version 0.3.0 has stored each response in the form of a stream's result.
        return stored if id.streaming else stored.get("response", stored)


async def _compact(run: _Run, label: str, body: Callable[[], Awaitable[Any]]) -> object:
    """Runs a compaction of the history as a model step, so that it counts against the budget."""

    async def ask(_: Write | None) -> tuple[object, int, str]:
        result = await classified(body)
        return result, _USAGE.validate_python(result["usage"]).total_tokens, ""

    return await run.calls.models.call(label, ask, model=None)


def _settings(ctx: RunContext[Any]) -> list[object]:
    """Returns the model's name and the agent's instructions, which the library does not expose publicly."""
    instructions = [getattr(part, "instruction", part) for part in getattr(ctx.agent, "_instructions", ())]
    prompts = [*getattr(ctx.agent, "_system_prompts", ()), *getattr(ctx.agent, "_system_prompt_functions", ())]
    return [ctx.model.model_name, *instructions, *prompts]
