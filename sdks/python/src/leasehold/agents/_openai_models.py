"""Runs each model call of the OpenAI Agents SDK as a step, so that a resumed agent does not pay for it again.

The library asks for a whole response. The step may still stream it from the provider, to pass the text on to the
execution's readers. A stream that may be incomplete raises `Doubtful`, and `ModelCalls.call` then repeats the call
without streaming. The text of an agent that another agent calls as a tool is never shown.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Any

import agents
import openai
from agents import Model, ModelResponse, ModelSettings
from agents.models._retry_runtime import provider_managed_retries_disabled
from agents.models.fake_id import normalize_response_id
from agents.usage import _extract_raw_usage_snapshot, _response_usage_to_usage, deserialize_usage, serialize_usage
from openai.types.responses import Response

from .._values import Json
from ..errors import Permanent, StepFailed
from ._model_calls import Write
from ._openai_errors import complete, unfinished, verdict_on
from ._openai_scope import ORIGINAL, Scope, original
from ._streams import Doubtful

_TIMEOUT = "leasehold_timeout"
"""The key in `extra_args` under which `moved_timeout` hides the time limit."""
_POSITIONAL = ("system_instructions", "input", "model_settings", "tools", "output_schema", "handoffs", "tracing")
"""The names of the positional parameters of `Model.stream_response`."""
_PLAIN = ("response_id", "request_id", "raw_usage", "checkpoint_reason", "end_turn")
"""The fields of a `ModelResponse` that are stored without conversion."""

Listen = Callable[[Any], Awaitable[None]]


def moved_timeout(settings: ModelSettings) -> ModelSettings:
    """Hides a time limit from the library, where it would include the pauses between the tries of a step."""
    if settings.timeout is None:
        return settings
    return replace(settings, timeout=None, extra_args={**(settings.extra_args or {}), _TIMEOUT: settings.timeout})


class Provider(agents.ModelProvider):
    """Wraps a model provider, so that models that are given by name are durable too."""

    def __init__(self, scope: Scope, provider: agents.ModelProvider) -> None:
        self._scope = scope
        self._provider = vars(self)[ORIGINAL] = original(provider)

    def get_model(self, model_name: str | None) -> Any:
        return durable_model(self._scope, self._provider.get_model(model_name))


def durable_model(scope: Scope, model: Model | str | None) -> Model | str | None:
    """Returns a copy whose calls are steps. The `Provider` does that for a name."""
    if not isinstance(model := original(model), Model):
        return model
    if type(model)._cleanup_on_run_end is not Model._cleanup_on_run_end:
        reason = f"{type(model).__name__} keeps a response open across calls, which cannot be stored in a step"
        raise Permanent(f"{reason}; use handoffs or agents as tools", category="step_refused")

    async def get_response(**named: Any) -> ModelResponse:
        return await _Call(scope, model, named).stored()

    async def stream_response(*arguments: Any, **named: Any) -> AsyncIterator[Any]:
        # Only an agent inside the step of a tool gets here, so its events are live.
        events, named = asyncio.Queue[Any](), dict(zip(_POSITIONAL, arguments, strict=False)) | named
        call = asyncio.create_task(_Call(scope, model, named, events.put).stored())
        call.add_done_callback(lambda _: events.put_nowait(None))
        try:
            while (event := await events.get()) is not None:
                yield event
            await call
        finally:
            call.cancel()

    own = copy.copy(model)
    vars(own).update({ORIGINAL: model}, get_response=get_response, stream_response=stream_response)
    return own


class _Call:
    """One call of a model. `listen` receives the stream's events if the library itself asked for a stream."""

    def __init__(self, scope: Scope, model: Model, named: Json, listen: Listen | None = None) -> None:
        self._scope, self._model, self._listen = scope, model, listen
        settings: ModelSettings = named["model_settings"]
        extra = dict(settings.extra_args or {})
        self._timeout: float | None = extra.pop(_TIMEOUT, None)
        if self._timeout:
            settings = replace(settings, extra_args=extra or None, timeout=self._timeout)
        self._settings = settings
        self._named: Json = named | {"model_settings": settings}
        remote = agents.HostedMCPTool | agents.ProgrammaticToolCallingTool
        self._has_effects = bool(named["conversation_id"]) or any(isinstance(tool, remote) for tool in named["tools"])
        """True if the provider may change a conversation or run a tool, so that a repeat is not harmless."""

    async def stored(self) -> ModelResponse:
        """Returns the stored response, or makes the call and stores it."""
        scope, model = self._scope, self._model
        endpoint = getattr(getattr(model, "_client", None), "base_url", None) or getattr(model, "base_url", None)
        # Identifies the model in the process's record of unreliable streams.
        key = None if scope.is_inner else (type(model), str(endpoint), str(getattr(model, "model", None)))
        try:
            # Turn off the client's own retries, whose pauses would occupy a worker slot. An agent that runs inside one
            # step keeps them, because a retry of that step would start the whole agent over.
            with provider_managed_retries_disabled(disabled=True) if scope.calls.steps else nullcontext():
                return _loaded(await scope.calls.models.call(scope.label("model"), self._ask, model=key))
        except StepFailed as failure:
            complete(failure)
            raise

    async def _ask(self, write: Write | None) -> tuple[Json, int, str]:
        """Makes one request to the provider. Returns the response as JSON, its tokens and its text."""
        scope, limit = self._scope, asyncio.timeout(self._timeout)
        if scope.has_lost_history:
            fault = (
                "resumes an agent whose session history has changed since it started; "
                "the model gets the current history"
            )
            scope.calls.ctx._lease.warn_once("", f"%s {fault}")
        listen = self._listen or (partial(_show, write) if write and not scope.is_inner else None)
        try:
            async with limit:
                response = await (self._streamed(listen) if listen else self._model.get_response(**self._named))
        except Doubtful as doubt:
            # The call cannot be repeated at once if a listener has seen its events, or if it may have had effects. A
            # `Doubtful` with a cause means that the model refused to stream, so nothing has happened yet.
            if self._listen or (self._has_effects and doubt.__cause__ is None):
                raise unfinished(doubt.tokens, has_effects=self._has_effects) from doubt
            raise
        except Exception as error:
            cause = agents.ModelTimeoutError(self._timeout or 0) if limit.expired() else error
            raise verdict_on(cause, has_effects=self._has_effects) from error
        return _dumped(response), response.usage.total_tokens, "" if scope.is_inner else _text(response)

    async def _streamed(self, listen: Listen) -> ModelResponse:
        """Streams a response to `listen`, and returns the whole response."""
        named, finish = self._named, _Finish(self._model)
        if self._settings.include_usage is None:  # The library asks only OpenAI itself for the usage of a stream.
            named = named | {"model_settings": replace(self._settings, include_usage=True)}
        items, end = [], None
        try:
            async for event in finish.model.stream_response(**named):
                await listen(event)
                if event.type == "response.output_item.done":
                    items.append(event.item)
                elif event.type in ("response.completed", "response.incomplete", "response.failed", "error"):
                    end = event
        except agents.ModelBehaviorError:
            if finish.is_missing:
                raise Doubtful from None
            raise
        except (NotImplementedError, openai.BadRequestError) as error:
            if isinstance(error, NotImplementedError) or error.param in ("stream", "stream_options"):
                raise Doubtful from error  # The model has refused to stream.
            raise
        return self._ended(end, items, is_cut=finish.is_missing)

    def _ended(self, end: Any, items: list[Any], *, is_cut: bool) -> ModelResponse:
        """Builds the response from the stream's last event, `end`. Raises if the stream failed or is incomplete."""
        response = getattr(end, "response", None)
        usage = _response_usage_to_usage(response.usage) if response and response.usage else agents.Usage(requests=1)
        if not end or is_cut:
            raise Doubtful(usage.total_tokens)
        # A provider marks a response after which the model wants another turn.
        mark = getattr(end, "_agents_control", None)
        turn: Json = {name: getattr(mark, name, None) for name in ("checkpoint_reason", "end_turn")}
        if getattr(mark, "rejected", False) or not (end.type == "response.completed" or turn["checkpoint_reason"]):
            error = agents.ModelBehaviorError(f"The model's stream has ended with `{end.type}`.")
            error._terminal_usage = usage
            raise error
        assert response
        # A budget needs the token count, so a stream without one is repeated where that is harmless.
        may_repeat = not (self._has_effects or self._listen or self._settings.include_usage is False)
        if not usage.total_tokens and self._scope.calls.budget is not None and may_repeat:
            raise Doubtful
        return ModelResponse._from_provider_output(
            output=response.output or items,
            usage=usage,
            response_id=normalize_response_id(response.id),
            request_id=getattr(response, "_request_id", None),
            raw_usage=_extract_raw_usage_snapshot(response) if self._settings.preserve_raw_usage else None,
            **turn,
        )


class _Finish:
    """Notices a Chat Completions stream that ends without a finish reason, and then sets `is_missing`.

    The library makes that check only for OpenAI's own servers. `model` is a copy whose raw chunks pass through here.
    """

    def __init__(self, model: Model) -> None:
        self.model, self.is_missing = model, False
        names = [name for name in ("_fetch_chat_response", "_fetch_response") if hasattr(model, name)]
        if names and not isinstance(model, agents.OpenAIResponsesModel):
            self.model = copy.copy(model)
            vars(self.model)[names[0]] = partial(self._fetch, getattr(model, names[0]))

    async def _fetch(self, fetch: Callable[..., Awaitable[Any]], /, *arguments: Any, **named: Any) -> Any:
        fetched = await fetch(*arguments, **named)
        return (fetched[0], _Chunks(fetched[1], self)) if isinstance(fetched, tuple) else fetched


class _Chunks:
    """Passes a stream's raw chunks through, and tells `_Finish` whether any had a finish reason."""

    def __init__(self, stream: Any, finish: _Finish) -> None:
        self._stream, self._finish = stream, finish

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    async def __aiter__(self) -> AsyncIterator[Any]:
        has_reason = False
        async for chunk in self._stream:
            has_reason = has_reason or any(choice.finish_reason for choice in chunk.choices or ())
            yield chunk
        self._finish.is_missing = not has_reason


async def _show(write: Write, event: Any) -> None:
    """Writes an event's text. Other events write "", which tells the caller that the stream has begun."""
    await write(event.delta if event.type == "response.output_text.delta" else "")


def _text(response: ModelResponse) -> str:
    parts = (part for item in response.output if item.type == "message" for part in item.content or ())
    return "".join(part.text or "" for part in parts if part.type == "output_text")


def _dumped(response: ModelResponse) -> Json:
    output = [item.to_dict(mode="json", warnings=False) for item in response._ordered_output()]
    return {"output": output, "usage": serialize_usage(response.usage)} | {
        key: getattr(response, key) for key in _PLAIN
    }


def _loaded(stored: Json) -> ModelResponse:
    # The provider's client does not validate either, so a response with new values stays readable.
    output = Response.model_construct(output=stored["output"]).output
    members: Json = {**stored, "output": output, "usage": deserialize_usage(stored["usage"])}
    return ModelResponse._from_provider_output(**members)
