"""Decides which errors of a provider are retried, and keeps the class of an error across its step."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from email.utils import parsedate_to_datetime
from functools import lru_cache
from typing import Any, TypeVar

from .._values import Json
from .._worker.outcome import NOTE, leaves
from ..errors import Delay, LeaseholdError, Permanent, StepFailed, Transient

E = TypeVar("E", bound=Exception)

MODEL_ERROR = "model_error"

RETRY_AFTER_MAX = 86_400

FINAL_CODES = frozenset(
    {
        "billing_hard_limit_reached",
        "content_filter",
        "content_policy_violation",
        "context_length_exceeded",
        "insufficient_quota",
        "invalid_api_key",
        "invalid_prompt",
        "invalid_request_error",
        "model_not_found",
        "string_above_max_length",
    }
)
"""The codes of errors that would come again, whatever their status."""

NOTE_BYTES_MAX = 2500
_MARK = "\nleasehold.error "
_CODES = ("code", "type", "param", "request_id", "provider_error_code", "provider_error_type")
_WORD = re.compile(r"[\w.\[\]-]{1,64}")
_CAUSE, _TOKENS = "_leasehold_cause", "_leasehold_tokens"


def is_of_engine(error: BaseException) -> bool:
    """Returns true for an error that steers the step. It must not become a tool's answer."""
    return any(
        isinstance(leaf, Delay | Permanent | Transient) or (isinstance(leaf, LeaseholdError) and leaf._lease_call)
        for leaf in leaves(error)
    )


def is_refusal(status: int | None, code: object = None) -> bool:
    """Returns true if a provider would refuse the same request again."""
    if isinstance(code, str) and code in FINAL_CODES:
        return True
    return status is not None and 400 <= status < 500 and status not in (408, 409, 429)


def judged(
    error: Exception,
    *,
    status: int | None = None,
    code: object = None,
    headers: Mapping[str, str] | None = None,
    retry_after: float | None = None,
    is_final: bool | None = None,
    tokens: int = 0,
    category: str | None = None,
) -> Permanent | Transient:
    """Returns a model's error as a `Permanent` or a `Transient` that is of its own class too.

    `tokens` is what the failed call has cost.
    """
    category = category or (f"{MODEL_ERROR}:{status}" if status else MODEL_ERROR)
    verdict: Permanent | Transient
    if is_refusal(status, code) if is_final is None else is_final:
        verdict = Permanent(str(error), category=category)
    else:
        pause = _retry_after(headers or {}) if retry_after is None else retry_after
        verdict = Transient(str(error), category=category, retry_after=min(pause, RETRY_AFTER_MAX) if pause > 0 else 0)
    if not isinstance(error, BaseExceptionGroup):  # A step would judge a group by its members.
        verdict = joined(verdict, type(error), error.args, vars(error))
    vars(verdict).update({_CAUSE: error, _TOKENS: tokens})
    return verdict


def tokens_of(error: BaseException) -> int:
    """Returns the cost of a failed call, once. The error may pass further steps."""
    return int(vars(error).pop(_TOKENS, 0))


def _retry_after(headers: Mapping[str, str]) -> float:
    values = {name.lower(): value for name, value in headers.items()}
    with suppress(KeyError, ValueError):
        return float(values["retry-after-ms"]) / 1000
    with suppress(KeyError, ValueError):
        return float(values["retry-after"])
    with suppress(KeyError, ValueError):
        return parsedate_to_datetime(values["retry-after"]).timestamp() - time.time()
    return 0


def note_class(error: Exception) -> None:
    """Makes the stored reason of an error describe it, so that `restored` can rebuild it."""
    cause = vars(error).get(_CAUSE, error)
    if type(cause).__module__.startswith("leasehold.") or (cause is error and isinstance(error, BaseExceptionGroup)):
        return
    for text_max in 1000, 200, 40:
        if len(note := _MARK + json.dumps(_described(cause, text_max), separators=(",", ":"))) <= NOTE_BYTES_MAX:
            vars(error)[NOTE] = note
            return


def _described(error: BaseException, text_max: int) -> Json:
    """A reason is not encrypted by default, so this stores only codes, and values that the message shows anyway."""
    message = str(error)

    def shown(value: object) -> object:
        if isinstance(value, str):
            return value[:text_max] if value in message else None
        if isinstance(value, int | float | dict | list) and (isinstance(value, bool) or repr(value) in message):
            with suppress(TypeError, ValueError):
                return value if len(json.dumps(value)) <= text_max else None
        return None

    members = {
        name: value if name in _CODES and isinstance(value, str) and _WORD.fullmatch(value) else shown(value)
        for name, value in vars(error).items()
        if not name.startswith("_")
    }
    members = {name: value for name, value in members.items() if value is not None or not hasattr(type(error), name)}
    described: Json = {"class": _identity(type(error)), "args": list(map(shown, error.args)), "members": members}
    if isinstance(error, BaseExceptionGroup):
        described["group"] = [_described(member, text_max) for member in error.exceptions]
    return described


def restored(failure: StepFailed) -> StepFailed:
    """Returns a failure that is also of the class that its step has raised, if that class is loaded."""
    reason, mark, note = failure.reason.rpartition(_MARK)
    if mark:
        with suppress(ValueError, KeyError, TypeError):  # A message may imitate a note.
            described = json.loads(note)
            failure.reason, failure.args = reason, (reason,)
            return _rebuilt(failure, described)
    return failure


def _rebuilt(failure: StepFailed, described: Json) -> StepFailed:
    if not (kind := next((kind for kind in _subclasses(Exception) if _identity(kind) == described["class"]), None)):
        return failure
    arguments = described["args"]
    if "group" in described:
        arguments = [arguments[0] or "", [_rebuilt(failure, member) for member in described["group"]]]
    return joined(failure, kind, tuple(arguments), described["members"])


def _identity(kind: type) -> str:
    """Pydantic AI has classes of one name, which differ in their bases."""
    return f"{kind.__module__}:{kind.__qualname__}:{len(kind.__bases__)}"


def _subclasses(kind: type[Exception]) -> Iterator[type[Exception]]:
    yield kind
    for child in reversed(type.__subclasses__(kind)):
        if not getattr(child, "_is_joined", False):
            yield from _subclasses(child)


def joined(own: E, kind: type[Exception], arguments: tuple[Any, ...], members: Mapping[str, Any]) -> E:
    """Returns a copy of `own` that is a `kind` too, or `own` itself if that class allows no such subclass."""
    try:
        classes: tuple[Any, Any] = type(own), kind
        both = _subclass(*classes)
        error: E = both.__new__(both, *arguments)  # The constructors of the two families do not cooperate.
    except TypeError:
        return own
    BaseException.__init__(error, *arguments)
    vars(error).update({**members, **vars(own)})
    return error


@lru_cache(maxsize=256)
def _subclass(own: Any, kind: Any) -> Any:
    bases = (own,) if issubclass(own, kind) else (own, kind)
    # A slot of the other class, such as the name of an AttributeError, would hide the member of the failure.
    members = dict.fromkeys(("name", "reason", "category") if issubclass(own, StepFailed) else ("category",))
    return type(kind.__name__, bases, {**members, "_is_joined": True, "__module__": __name__})
