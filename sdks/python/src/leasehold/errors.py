"""The exceptions that callers catch, and those that handlers raise."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ._values import Duration, When, wait_ms

REJECTED = "rejected:"
"""Begins the stored category of a failure that lets the next message of its mailbox run."""


class LeaseholdError(Exception):
    """The base of the errors of a call."""

    _lease_call: str | None = None
    """The operation, if the worker made the call for a task. A handler's own clients set none."""

    def __reduce__(self) -> tuple[Any, ...]:
        # The default calls __init__ with the message alone, which breaks process pools.
        return type(self).__new__, (type(self), *self.args), self.__dict__


class Refused(LeaseholdError):
    """The server refused a call. `code` is a stable word to match, such as `execution_not_found`.

    `status` is the HTTP status. `envelope` is the body of the response, and `details` its facts for this code.
    A refused argument may have an exact `cause`, such as `unknown_field`, and the name of its `field`.
    The code `server_too_old` means that the server must be upgraded to this SDK's release.
    """

    def __init__(self, status: int, envelope: Mapping[str, Any]) -> None:
        super().__init__(envelope.get("message") or envelope.get("error"))
        self.status = status
        self.code: str = envelope.get("code") or ""
        self.details: Mapping[str, Any] = envelope.get("details") or {}
        self.envelope = envelope
        fault = envelope.get("fault") or {}
        self.cause: str | None = fault.get("cause")
        self.field: str | None = fault.get("field")


class Unreachable(LeaseholdError):
    """No server answered, and the call had no effect."""


class OutcomeUnknown(LeaseholdError):
    """The response was lost, or the server could not confirm the write. The call may have taken effect."""

    _has_response = False
    """True if the server responded and could not confirm the write, and false if the response was lost."""


class CodecError(LeaseholdError):
    """A stored value cannot be decoded: its key or its object is missing, or it was changed."""


class ExecutionFailed(LeaseholdError):
    """The execution `id` ended in the `state` `failed`, `cancelled`, `expired` or `skipped`.

    `category` and `reason` are those of its last error. Without an error, the category is the state.
    """

    def __init__(self, id: str, state: str, category: str, reason: str) -> None:
        super().__init__(f"{id} finished in the state {state}: {reason}")
        self.id, self.state, self.category, self.reason = id, state, category, reason


class ResultErased(LeaseholdError):
    """The execution `id` has completed, but its result was erased."""

    def __init__(self, id: str) -> None:
        super().__init__(f"the result of {id} was erased")
        self.id = id


class StillRunning(LeaseholdError, TimeoutError):
    """The caller's timeout passed. Nothing was cancelled."""

    execution: Any = None
    """The handle of the awaited execution, in the style of its client."""

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.args  # A handle stays in its process.


class Transient(Exception):
    """Fails a try under a `category` for `retry_on`. Any other exception does so under the name of its class.

    In the body of a step, `retry_after` is the least pause before the next try, such as a provider's `Retry-After`.
    """

    _retry_after_ms = 0

    def __init__(self, reason: str = "", *, category: str | None = None, retry_after: Duration | None = None) -> None:
        super().__init__(reason)
        self._retry_after_ms = wait_ms(retry_after or 0, "retry_after")
        self.category = category or ("handler_error" if type(self) is Transient else type(self).__name__)


class Permanent(Exception):
    """Raise it to fail a step or an execution without a retry. Callers can match its `category`."""

    def __init__(self, reason: str = "", *, category: str | None = None) -> None:
        super().__init__(reason)
        self.category = category or ("handler_error" if type(self) is Permanent else type(self).__name__)


class StepFailed(Permanent):
    """The final error of the step or child `name`, with the `reason` of its last try.

    A handler may catch it and go on. Otherwise the execution fails without a retry, and its undos run. `others` has the
    further failures of `Steps.all`.
    """

    def __init__(self, name: str, reason: str, category: str) -> None:
        super().__init__(reason, category=category)
        self.name, self.reason = name, reason
        self.others: Sequence[StepFailed] = ()
        self._choice: Sequence[str] = ()
        """The steps of the `first` or `receive` that this failure has decided."""
        # `_is_rejection` is true for an actor method's own `Permanent`, which does not pause its mailbox.
        self._tries, self._is_rejection = 0, False

    def __str__(self) -> str:
        more = f" and {len(self.others)} more" if self.others else ""
        tries = f" (after {self._tries} tries; the task's retries do not apply to steps)" if self._tries > 1 else ""
        head, newline, trace = self.reason.partition("\n")
        return f'step "{self.name}"{more} failed: {head}{tries}{newline}{trace}'

    def _names(self) -> list[str]:
        """Returns the steps that a replay must run again, with those of a choice that this failure decided."""
        return [self.name, *(other.name for other in self.others), *self._choice]


class BudgetExceeded(Permanent):
    """An amount breached the hard limit of `budget` in a `dimension`, such as `tokens`."""

    def __init__(self, budget: str, dimension: str) -> None:
        super().__init__(f"budget {budget} is out of {dimension}", category="budget_exceeded")
        self.budget, self.dimension = budget, dimension


class Delay(Exception):
    """Ends the run, and runs the handler again at `when`, a duration or a time. It uses no retry."""

    def __init__(self, when: When) -> None:
        super().__init__(when)
        self.when = when


class Interrupted(BaseException):
    """Unwinds the thread of a blocking handler whose run has ended. `ctx.reason` names the cause."""
