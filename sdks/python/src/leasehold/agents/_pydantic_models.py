"""Makes one model request for Pydantic AI inside a step, and decides whether its errors are retried.

The library has two forms of a request, whole and streamed. The step may use the other form than the library asked for:
it streams to pass text on to the execution's readers, and it asks for a whole response after a stream that may be
incomplete (`Doubtful`). It always stores the result in the form that the library asked for.
"""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass, replace
from json import JSONDecodeError
from typing import Any, TypeVar

from pydantic_ai import RunContext, durable_exec, exceptions
from pydantic_ai.agent import EventStreamHandler
from pydantic_ai.capabilities import ModelFallback
from pydantic_ai.exceptions import FallbackExceptionGroup, ModelAPIError, ModelHTTPError
from pydantic_ai.messages import (
    AgentStreamEvent,
    ModelResponse,
    PartDeltaEvent,
    PartStartEvent,
    TextPart,
    TextPartDelta,
)
from pydantic_ai.models import CompletedStreamedResponse, Model
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.models.wrapper import WrapperModel

from ..errors import StepFailed
from ._errors import MODEL_ERROR, is_of_engine, is_refusal, joined, judged
from ._model_calls import Write
from ._pydantic_checks import capabilities_of
from ._streams import Doubtful

T = TypeVar("T")

Operation = durable_exec.DurableOperation[Any, Any, Any]

_write: ContextVar[Write | None] = ContextVar("write", default=None)
"""The function that receives the text of the current request."""

_FINAL = (exceptions.ModelRequestRejectedError, exceptions.ModelQuotaExceededError)
"""The errors that a retry would only get again."""


def with_words(listener: EventStreamHandler[Any] | None) -> EventStreamHandler[Any]:
    """Returns a handler that writes the words of the current call, and passes all events on to the listener."""

    async def handle(ctx: RunContext[Any], events: AsyncIterable[AgentStreamEvent]) -> None:
        write = _write.get()

        async def written() -> AsyncIterator[AgentStreamEvent]:
            async for event in events:
                if write:
                    await write(_words_of(event))
                yield event

        rest = written()
        if listener:
            await listener(ctx, rest)
        # Read whatever the listener left unread, so that all the text is written.
        async for _ in rest:
            pass

    return handle


def _words_of(event: AgentStreamEvent) -> str:
    match event:
        case PartStartEvent(part=TextPart(content=text)) | PartDeltaEvent(delta=TextPartDelta(content_delta=text)):
            return text
    return ""


@dataclass
class Request:
    """One request. The library has an operation for each form, and `is_streamed` names the one that it has called."""

    whole: Operation
    streamed: Operation
    is_streamed: bool
    params: durable_exec.ModelRequestParams
    model: Model | None
    listener: EventStreamHandler[Any] | None
    """The application's `event_stream_handler`."""

    async def ask(self, write: Write | None) -> tuple[object, int, str]:
        """Makes the request. Returns the value to store, its tokens and its text. `write` receives the text."""
        if write and (self.is_streamed or (_streams_alike(self.model) and not self._is_job())):
            result = await self._stream(write)
        else:
            result = await self._whole()
            if write:
                await write(text_of(result))
        response: ModelResponse = getattr(result, "response", result)
        stored = self.streamed.result_codec.dump(result) if self.is_streamed else self.whole.result_codec.dump(response)
        return stored, tokens_of(response), text_of(response)

    def _is_job(self) -> bool:
        """Returns true for a background response, whose stream would hold a slot until its end."""
        settings = {**((self.model and self.model.settings) or {}), **(self.params.model_settings or {})}
        return bool(settings.get("openai_background"))

    async def _stream(self, write: Write) -> Any:
        outer = _write.set(write)
        try:
            result = await classified(lambda: self.streamed.handler(self.params))
        except NotImplementedError:
            if self.is_streamed:
                raise
            raise Doubtful from None  # The model has no stream, and nothing was sent.
        finally:
            _write.reset(outer)
        if _is_doubtful(response := getattr(result, "response", result)):
            raise Doubtful(tokens_of(response))
        return result

    async def _whole(self) -> ModelResponse:
        """Asks without a stream. If the library wanted one, the listener gets events made from the response."""
        response: ModelResponse = await classified(lambda: self.whole.handler(self.params))
        if self.listener and self.is_streamed:
            parameters = self.params.model_request_parameters
            events = CompletedStreamedResponse(response, model_request_parameters=parameters, replay_events=True)
            await self.listener(self.params.run_context, events)
        return response


def without_retries(params: durable_exec.ModelRequestParams, model: Model | None) -> durable_exec.ModelRequestParams:
    """Turns off the retries of the provider's client, whose pauses would hold a slot. An explicit setting wins."""
    if not (model and _takes_max_retries(model)):
        return params
    return replace(params, model_settings={"max_retries": 0, **(params.model_settings or {})})


def _takes_max_retries(model: Model) -> bool:
    """A model that ignores the setting would warn about it."""
    if isinstance(model, WrapperModel):
        return _takes_max_retries(model.wrapped)
    if isinstance(model, FallbackModel):
        return all(map(_takes_max_retries, model.models))
    return "max_retries" not in {*model._unsupported_settings(), *(model.settings or ())}


def text_of(response: ModelResponse) -> str:
    return "".join(part.content for part in response.parts if isinstance(part, TextPart))


def tokens_of(response: ModelResponse) -> int:
    """Includes the responses that a `FallbackModel` has discarded."""
    return response.usage.total_tokens + _tokens_of_attempts(response.failed_attempts)


def _tokens_of_attempts(attempts: Any) -> int:
    return sum(attempt.usage.total_tokens for attempt in attempts or () if attempt.usage)


def _is_doubtful(response: ModelResponse) -> bool:
    """Returns true if a stream may have been cut off, because it has no finish reason or no usage.

    On Chat Completions the library makes up a finish reason, so only the one in `provider_details` counts. A suspended
    response is not cut off, because the library continues it.
    """
    if response.state == "suspended":
        return False
    is_made_up = response.finish_reason in (None, "stop", "tool_call")
    has_no_end = is_made_up and "finish_reason" not in (response.provider_details or {})
    if not response.provider_url:  # A model of a test.
        return has_no_end and response.state == "incomplete"
    return has_no_end or not response.usage.total_tokens


def _streams_alike(model: Model | None) -> bool:
    """Returns false if a stream would change what the model does."""
    if isinstance(model, WrapperModel):
        return _streams_alike(model.wrapped)
    if isinstance(model, FallbackModel):
        # A fallback model applies its checks only to whole responses, so streaming would skip them.
        kinds = ("response_handlers", "content_filter", "output_token_limit", "empty_error_response")
        judges = any(getattr(getattr(model, "_predicates", None), kind, True) for kind in kinds)
        return not judges and all(map(_streams_alike, model.models))
    return not isinstance(model, FunctionModel) or model.stream_function is not None


def has_fallback(ctx: RunContext[Any], model_id: str | None, model_name: str) -> bool:
    """Returns true if `ModelFallback` has a further model, which should not wait for the retries of this one."""
    lasts = [one.models[-1] for one in capabilities_of(ctx) if isinstance(one, ModelFallback)]
    return any(last.model_name != model_name if isinstance(last, Model) else last != model_id for last in lasts)


async def classified(body: Callable[[], Awaitable[T]]) -> T:
    """Runs `body`, and converts the library's errors to `Transient` or `Permanent` for the step.

    An error that would only recur is not retried. A provider's HTTP status becomes part of the error's category.
    """
    try:
        return await body()
    except Exception as error:
        if is_of_engine(error):
            raise
        if durable_exec.is_non_retryable(error) and not _is_cut(error):
            raise judged(error, is_final=True, category=type(error).__name__) from error
        if isinstance(error, FallbackExceptionGroup):
            pauses = [getattr(one, "retry_after", None) or 0 for one in error.exceptions if not _is_final(one)]
            facts: Any = {"retry_after": min(pauses, default=0), "tokens": _tokens_of_attempts(error.attempts)}
            raise judged(error, is_final=not pauses, category=type(error).__name__, **facts) from error
        if isinstance(error, ModelAPIError):
            status = error.status_code if isinstance(error, ModelHTTPError) else None
            raise judged(error, status=status, retry_after=error.retry_after, is_final=_is_final(error)) from error
        raise


def _is_cut(error: BaseException) -> bool:
    """Returns true for a response that is not valid JSON. It was probably truncated, so a retry may succeed."""
    return isinstance(error, ModelAPIError) and isinstance(error.__cause__, JSONDecodeError)


def _is_final(error: BaseException) -> bool:
    if not isinstance(error, ModelAPIError):
        return True  # A response that a fallback has rejected.
    if isinstance(error, _FINAL) or durable_exec.is_non_retryable(error):
        return not _is_cut(error)
    return is_refusal(getattr(error, "status_code", None), error.provider_error_code)


def as_model_error(failure: StepFailed, model: str) -> StepFailed:
    """Gives a class to a failure that was stored without one, as by version 0.3.0."""
    category, _, status = failure.category.partition(":")
    if category != MODEL_ERROR or isinstance(failure, ModelAPIError):
        return failure
    cause = ModelHTTPError(int(status), model, failure.reason) if status else ModelAPIError(model, failure.reason)
    return joined(failure, type(cause), cause.args, vars(cause))
