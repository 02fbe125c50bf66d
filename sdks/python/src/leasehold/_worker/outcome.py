"""Converts a handler's or a step's result or exception into what the engine stores.

A result is checked against its type and the size limit. An exception becomes a reason with its traceback, a category,
and a class that says whether it is retried.
"""

from __future__ import annotations

import os
import traceback
from dataclasses import dataclass
from typing import Any

from .._values import Json, Misfit, encode, fitted, instant
from ..codec.envelope import Codec
from ..errors import REJECTED, Delay, Permanent, StepFailed, Transient
from .lease import Lease

RESULT_BYTES_MAX = 1 << 20
REASON_BYTES_MAX = 4096
GIVE_BACK_MS = 5000
"""The delay of a task that this worker cannot run now. `ever_later` doubles it up to `GIVE_BACK_MS_MAX`."""
GIVE_BACK_MS_MAX = 300_000

NOTE = "_leasehold_note"
"""The name of an exception's attribute with ASCII text, which is appended to the stored reason and never truncated."""

_OWN_CATEGORIES = (
    "actor_misused",
    "budget_exceeded",
    "extractor_payload_decode",
    "handler_result",
    "step_refused",
    "wait_refused",
)
"""The final errors that the SDK raises."""

_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep


@dataclass(frozen=True, slots=True)
class Report:
    """The call that ends a run."""

    operation: str
    arguments: Json
    size: int = 0
    error: BaseException | None = None
    """The exception behind a `fail`, for the log."""

    @property
    def is_success(self) -> bool:
        return self.operation in ("complete", "finish_messages")


GIVE_BACK = Report("give_back", {"started": True})


def later(lease: Lease, reason: str, pause_ms: int = GIVE_BACK_MS) -> Report:
    """Gives back a task that this worker cannot run now."""
    lease.log.warning("returning %s to the queue for %d s: %s", lease.id, pause_ms // 1000, reason)
    return Report("delay", {"delay_until": lease.claimed_at + pause_ms})


def ever_later(lease: Lease, reason: str) -> Report:
    """Like `later`, but doubles the delay each time, because each claim counts against the task's rate limit."""
    # The lease epoch counts the claims, so this is the number of earlier claims that did not end in a retry.
    returns = max(lease.task["lease_epoch"] - 1 - lease.task["retry_count"], 0)
    return later(lease, reason, min(GIVE_BACK_MS << min(returns, 16), GIVE_BACK_MS_MAX))


def completed(value: Any, declared: Any, codec: Codec) -> Report:
    """Returns the `complete` for a result, or a permanent `fail` if it does not fit its type or is too large."""
    if value is None and declared in (Any, None, type(None)):
        return Report("complete", {})
    try:
        result = encode(value, declared)
    except Misfit as error:
        return failed(Permanent(f"invalid result for this task: {error}", category="handler_result"))
    if (size := codec._size(len(result.data))) > RESULT_BYTES_MAX:
        remedy = "store it elsewhere and return a reference"
        reason = f"payload_too_large: the result is {size} bytes, but the limit is {RESULT_BYTES_MAX}; {remedy}"
        return failed(Permanent(reason, category="handler_result"))
    return Report("complete", result.member("result", "result_payload"), size)


def failed(error: BaseException, now: int = 0) -> Report:
    """Returns a `fail`, or a `delay` for `Delay`."""
    raised = error
    error = decisive(raised)
    if isinstance(error, Delay):
        try:
            return Report("delay", {"delay_until": instant(error.when, "Delay", now)})
        except ValueError as fault:
            error = raised = Permanent(str(fault), category="handler_result")
    if isinstance(error, Permanent | Transient):
        reason, category = str(error), getattr(error, "category", type(error).__name__)
    else:
        reason, category = _described(error), type(error).__name__
    note: str = vars(error).get(NOTE, "")
    failure = {
        "failure_reason": fitted(reason, REASON_BYTES_MAX - len(note)) + note,
        "failure_category": fitted(category, 256),
        "failure_class": "permanent" if isinstance(error, Permanent) else "transient",
    }
    return Report("fail", failure, REASON_BYTES_MAX, raised)


def failed_under(lease: Lease, error: BaseException) -> Report:
    """Like `failed`, but marks a message's rejection by its category, so that it does not pause the mailbox."""
    report = failed(error, lease.now())
    if lease.mailbox and report.operation == "fail" and is_rejection(error):
        report.arguments["failure_category"] = fitted(REJECTED + report.arguments["failure_category"], 256)
    return report


def is_rejection(error: BaseException) -> bool:
    """Returns true for the application's own `Permanent`, also if it comes out of a step or another actor's reply."""
    if isinstance(error := decisive(error), StepFailed):
        return error._is_rejection
    return isinstance(error, Permanent) and getattr(error, "category", None) not in _OWN_CATEGORIES


def decisive(error: BaseException) -> BaseException:
    """Returns the error that decides the outcome of an exception group: the first `Permanent`, or else the first."""
    return min(leaves(error), key=lambda leaf: not isinstance(leaf, Permanent))


def leaves(error: BaseException) -> list[BaseException]:
    """Returns the errors inside nested exception groups, or a list with just this error."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for inner in error.exceptions for leaf in leaves(inner)]
    return [error]


def raised_steps(error: BaseException) -> list[str]:
    """Returns the names of the steps whose failures this error contains."""
    return [name for leaf in leaves(error) if isinstance(leaf, StepFailed) for name in leaf._names()]


def _described(error: BaseException) -> str:
    """Returns `Class: message`, and then the innermost frames that fit."""
    trace = traceback.TracebackException.from_exception(error)
    head = fitted(f"{type(error).__name__}: {trace}", REASON_BYTES_MAX // 2)
    room, lines = REASON_BYTES_MAX - len(head.encode()) - 1, []
    frames = traceback.StackSummary.from_list([f for f in trace.stack if not f.filename.startswith(_PACKAGE)])
    for line in reversed(frames.format()):
        if (room := room - len(line.encode(errors="replace"))) < 0:
            break
        lines.append(line)
    return f"{head}\n{''.join(reversed(lines))}".rstrip()
