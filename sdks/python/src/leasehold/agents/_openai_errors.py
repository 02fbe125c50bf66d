"""Decides which errors of the OpenAI Agents SDK and its clients are retried.

A step retries a `Transient` and fails on a `Permanent`, so provider errors are converted to those. The library wraps a
tool's errors in `UserError`, so this module also unwraps them.
"""

from __future__ import annotations

import re
from typing import Any

import agents
import httpx2
import openai

from ..errors import Permanent, StepFailed, Transient
from ..steps.bugs import VERDICTS
from ._errors import is_of_engine, is_refusal, joined, judged

VERDICTS.extend(
    [
        agents.MaxTurnsExceeded,
        agents.ModelRefusalError,
        agents.InputGuardrailTripwireTriggered,
        agents.OutputGuardrailTripwireTriggered,
        agents.ToolInputGuardrailTripwireTriggered,
        agents.ToolOutputGuardrailTripwireTriggered,
    ]
)

_BROKEN = ("`response.failed`", "`response.error`", "`error`", "has no choices")
"""The phrases in a `ModelBehaviorError` that indicate a provider's failure. Any other such error is final."""

_UNSTARTED = (429, 503)
"""The statuses with which a provider has not begun the work."""

_FACTS = ("type", "param", "code")
"""The attributes of an error that `complete` puts back into its response body."""

_STATUSES: dict[str, tuple[int, type[openai.APIStatusError]]] = {
    "insufficient_quota": (429, openai.RateLimitError),
    "invalid_api_key": (401, openai.AuthenticationError),
    "model_not_found": (404, openai.NotFoundError),
}
"""The HTTP status and class for each error code. An error inside a stream has only its code."""


def verdict_on(error: Exception, *, has_effects: bool = False) -> Exception:
    """Returns the error as a `Transient` or a `Permanent`, depending on whether the call should be retried.

    `has_effects` means that the call can cause side effects at the provider. Such a call is retried only if the
    provider has certainly not begun it.
    """
    if is_of_engine(error):
        return error
    if type(error) is openai.APIError and is_refusal(None, error.code):
        error = _as_refusal(error)
    if isinstance(error, openai.APIStatusError):
        status, headers = error.status_code, error.response.headers
        is_final = (has_effects and status not in _UNSTARTED) or is_refusal(status, error.code)
        return judged(error, status=status, headers=headers, is_final=is_final)
    is_final = has_effects or isinstance(error, agents.UserError | TypeError | NotImplementedError)
    tokens = 0
    if isinstance(error, agents.ModelBehaviorError):
        code = re.search(r"\bcode='?(\w+)", error.message)
        is_broken = any(words in error.message for words in _BROKEN)
        is_final = is_final or not is_broken or is_refusal(None, code and code[1])
        tokens = error._terminal_usage.total_tokens if error._terminal_usage else 0
    return judged(error, is_final=is_final, tokens=tokens, category=type(error).__name__)


def unfinished(tokens: int, *, has_effects: bool) -> Exception:
    """Returns the error of a stream that has no end, and that cannot be repeated at once."""
    return judged(agents.ModelBehaviorError("The model's stream ended early."), is_final=has_effects, tokens=tokens)


def _as_refusal(error: openai.APIError) -> openai.APIStatusError:
    """Gives a refusal inside a stream the class that it has without one."""
    status, kind = _STATUSES.get(str(error.code), (400, openai.BadRequestError))
    response = httpx2.Response(status, json={"error": error.body}, request=error.request)
    return kind(f"Error code: {status} - {error.message}", response=response, body=error.body)


def complete(failure: StepFailed) -> None:
    """Gives a stored refusal a body and a response, which the library's policies of retries and many callers read."""
    members: dict[str, Any] = vars(failure)
    if isinstance(failure, openai.APIStatusError) and (status := failure.category.partition(":")[2]).isdigit():
        body = {"message": failure.reason.partition(" - ")[2]} | {key: members.get(key) for key in _FACTS}
        response = httpx2.Response(int(status), json={"error": body}, request=httpx2.Request("POST", ""))
        members.update(status_code=int(status), body=body, request=response.request, response=response)


def steering(error: BaseException) -> BaseException | None:
    """Returns the engine's error that `error` is or wraps, which must reach the step, or else `None`.

    A provider's final error in an inner agent does not count. The library handles it as it does in a plain agent.
    """
    error = (isinstance(error, agents.UserError) and not is_of_engine(error) and error.__cause__) or error
    is_foreign = isinstance(error, Permanent) and getattr(error, "_is_joined", False)
    return error if is_of_engine(error) and not is_foreign else None


def unwrapped(error: agents.UserError) -> BaseException:
    """Returns the engine's error that the library has wrapped around a tool. A failed step keeps both classes."""
    cause = error.__cause__
    if is_of_engine(error) or not (cause and is_of_engine(cause)):
        return error
    if isinstance(cause, StepFailed) and not isinstance(cause, agents.UserError | Transient):
        return joined(cause, agents.UserError, cause.args, vars(error))
    return cause
