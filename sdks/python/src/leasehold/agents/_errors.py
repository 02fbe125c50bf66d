"""Decides which errors of a provider are retried, and keeps the class of an error across its step.

The journal stores a failed step's category and reason, but not its exception. Applications and agent libraries still
expect to catch a class such as `BadRequestError`, also after a resume. So `note_class` appends a JSON description of
the exception to the reason. `restored` reads it, and builds a `StepFailed` that is also an instance of the original
class.
"""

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
"""The longest delay that a provider's `Retry-After` can cause, in seconds."""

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
"""Separates the note from the rest of the reason."""
_CODES = ("code", "type", "param", "request_id", "provider_error_code", "provider_error_type")
"""The attributes that hold a provider's codes and ids. They are stored if they match `_WORD`."""
_WORD = re.compile(r"[\w.\[\]-]{1,64}")
# The attributes in which `judged` keeps the provider's own error and the cost of the failed call.
_CAUSE, _TOKENS = "_leasehold_cause", "_leasehold_tokens"


def is_of_engine(error: BaseException) -> bool:
    """Returns true for an error that tells Leasehold what to do with the step, or comes from a call under the lease.

    Such an error must reach the step, and must not be shown to the model as a tool's result.
    """
    return any(
        isinstance(leaf, Delay | Permanent | Transient) or (isinstance(leaf, LeaseholdError) and leaf._lease_call)
        for leaf in leaves(error)
    )


def is_refusal(status: int | None, code: object = None) -> bool:
    """Returns true if a provider would refuse the same request again."""
    if isinstance(code, str) and code in FINAL_CODES:
        return True
    # A timeout (408), a conflict (409) and a rate limit (429) are temporary.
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
    """Returns the cost of a failed call and removes it from the error, so that outer steps do not count it again."""
    return int(vars(error).pop(_TOKENS, 0))


def _retry_after(headers: Mapping[str, str]) -> float:
    """Returns the seconds that the provider asks to wait, or 0. `Retry-After` holds either seconds or a date."""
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
    # Shorten the values until the note fits. If it never does, the error is stored without its class.
    for text_max in 1000, 200, 40:
        if len(note := _MARK + json.dumps(_described(cause, text_max), separators=(",", ":"))) <= NOTE_BYTES_MAX:
            vars(error)[NOTE] = note
            return


def _described(error: BaseException, text_max: int) -> Json:
    """Returns the note for an error: its class, arguments and attributes.

    A reason is not encrypted by default, so the note has only codes, and values that the message shows anyway.
    """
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
    """Adds the described class to a failure. It searches only the loaded classes, and never imports one."""
    if not (kind := next((kind for kind in _subclasses(Exception) if _identity(kind) == described["class"]), None)):
        return failure
    arguments = described["args"]
    if "group" in described:
        arguments = [arguments[0] or "", [_rebuilt(failure, member) for member in described["group"]]]
    return joined(failure, kind, tuple(arguments), described["members"])


def _identity(kind: type) -> str:
    """Names a class. The number of bases is included because Pydantic AI has classes that differ only in those."""
    return f"{kind.__module__}:{kind.__qualname__}:{len(kind.__bases__)}"


def _subclasses(kind: type[Exception]) -> Iterator[type[Exception]]:
    """Yields a class and all its descendants, except those that `_subclass` generated."""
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
    """Generates a class that inherits from a Leasehold error (`own`) and from another library's error (`kind`)."""
    bases = (own,) if issubclass(own, kind) else (own, kind)
    # A slot of the other class, such as the name of an AttributeError, would hide the member of the failure.
    members = dict.fromkeys(("name", "reason", "category") if issubclass(own, StepFailed) else ("category",))
    return type(kind.__name__, bases, {**members, "_is_joined": True, "__module__": __name__})
