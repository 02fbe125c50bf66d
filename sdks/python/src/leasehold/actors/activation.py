"""Collects the changes that one call of a durable actor's method makes, and detects its misuse.

The state, the messages that the method sends and the changes to its reminders are stored together when the method
returns, and dropped if it raises. A method with steps may run several times, and later runs skip the bodies of finished
steps. A change inside a body would thus be lost, so it fails the message.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple

from .._values import Composed, Json, Misfit, Verbatim, encode, present
from .._worker.outcome import failed
from .._worker.threads import users_line
from ..errors import Permanent
from ..steps.branches import current_body
from ..steps.entries import DEFAULTS
from ..task import Request
from .definition import MESSAGE_BYTES_MAX, Address, Method
from .state import STATE_BYTES_MAX, State, Stored, dump

if TYPE_CHECKING:
    from ..context import Context, SyncContext
    from ..steps.state import RunState

_OUTSIDE = "which is skipped when the method resumes; return a value from the step, and make the change outside it"

current: ContextVar[Activation | None] = ContextVar("activation", default=None)
"""The activation of the method in which the caller runs."""


class Ended(NamedTuple):
    """The outcome of one message, with the state that it leaves. The counts let a batch stay within its limits."""

    message: Composed
    stored: Stored
    tells: int = 0
    reminders: int = 0
    tells_itself: bool = False


class Activation:
    """One call of an actor's method. Its tells, reminders and state are stored together when the method returns."""

    def __init__(self, method: Method, stored: Stored, run: RunState, sent_at: int) -> None:
        lease = run.lease
        self.method = method
        self.lease = lease
        self.address = Address(method.actor.model, lease.task["actor"]["key"])
        self.sent_at = sent_at

        # The defaults, such as a `uuid4`, that an earlier run of this message generated for the state.
        drawn = run.journal.records.get(DEFAULTS)
        self.state = State(method.actor, stored, drawn.value if drawn else None)
        self._has_checked_defaults = drawn is not None

        self._told: set[Address[Any]] = set()
        """The actors that the method has sent a tell to."""
        self.ctx: Context | SyncContext | None = None
        self.fault: Permanent | None = None
        """The first misuse. It fails the message, also if the method catches it."""
        self.is_over = False
        self._tells_itself = False
        self._forgets_all = False
        self._tells: list[Json] = []
        self._reminders: list[Composed] = []
        self._mark: bytes | None = None
        """A snapshot of the state, kept while only bodies run. Later runs skip a body, so a change is misuse."""
        self._describe: Callable[[Any], bytes] = dump
        """The function that takes the snapshot."""

        object.__setattr__(self.state.actor, "__activation__", self)
        if unknown := ", ".join(self.state.unknown):
            lease.warn_once(
                unknown,
                "%s: the stored actor state has fields that this code does not declare, which are preserved: %s",
                unknown,
            )

    def context(self) -> Context | SyncContext:
        if not self.ctx:
            # Only the first message of a batch has a lease. This one leaves the batch, and starts the next.
            raise self.misuse("ctx is not available in a batched call")
        return self.ctx

    def misuse(self, reason: str, line: str | None = None) -> Permanent:
        """Records a misuse, and returns the error for the first one."""
        text = f"{self.method.kind}{users_line() if line is None else line}: {reason}"
        self.fault = self.fault or Permanent(text, category="actor_misused")
        return self.fault

    def tell(self, request: Request, to: Address[Any] | None = None) -> None:
        self._check_caller("tells")
        self._tells.append(request.body())
        self._tells_itself |= to == self.address
        if to:
            self._told.add(to)

    def has_told(self, to: Address[Any]) -> bool:
        return to in self._told

    def keep_defaults(self, run: RunState) -> None:
        """Keeps the defaults that another run would generate differently, before the first step can use them."""
        if not self._has_checked_defaults:
            self._has_checked_defaults = True
            if drawn := self.state.unstable_defaults():
                run.defaults.keep(DEFAULTS, drawn)

    def remind(self, change: Json, request: Request | None) -> None:
        """Sets a reminder, or removes it if `request` is `None`. An exact repeat of the last change is dropped."""
        self._check_caller("changes a reminder")
        new = Composed(change | present(message=request and request.body()))
        if not self._reminders or self._reminders[-1].data != new.data:
            self._reminders.append(new)

    def delete(self) -> None:
        self._check_caller("deletes the state")
        self.state.reset()
        self._reminders = []
        self._forgets_all = True

    def _check_caller(self, deed: str) -> None:
        """Rejects a change after the method has returned, or inside a step's body. `deed` describes the change."""
        if self.is_over:
            raise RuntimeError(
                f"{self.method.kind} {deed} after the method has returned; await that work in the method"
            )
        if current_body.get():  # The body goes on, so that its result and its undo are stored.
            self.misuse(f"the method {deed} in the body of a step, {_OUTSIDE}")

    def check_send(self, to: Address[Any], namespace: str | None, *, waits: bool) -> None:
        """Refuses a client's send that would outlive a failure, or would wait for this very message."""
        own = self.lease.task["namespace"]
        if waits and to == self.address and (namespace or own) == own:
            raise self.misuse(
                "the method asks its own actor through a client, which would deadlock; call the other method directly"
            )
        if not current_body.get():
            raise self.misuse(
                f"a message sent to {to} through a client would be repeated on each run; use self.tell or steps.ask"
            )

    def mark(self) -> None:
        """Takes the snapshot with which `end_body` compares the state."""
        self._mark = self._snapshot()

    def unmark(self) -> None:
        self._mark = None

    def compare_by(self, describe: Callable[[Any], bytes] | None) -> None:
        """Limits the check of the state to a part of it, for bodies whose other changes are stored with their step."""
        self._describe = describe or dump
        self._mark = None

    def end_body(self, run: RunState, name: str, line: str) -> None:
        """Ends the run if the body of the step `name` has changed the state, or has caused another misuse."""
        if self._mark is not None and self._mark != self._snapshot():
            self.misuse(f'the state changes in the body of step "{name}", {_OUTSIDE}', line)
        if self.fault:
            run.end(failed(self.fault))

    def _snapshot(self) -> bytes:
        try:
            return self._describe(self.state.actor)
        # The state need only be serialisable when the method returns, so the error's text serves as the snapshot.
        except Misfit as error:
            return str(error).encode()

    def end(self, id: str, value: Any) -> Ended:
        """Returns the message's outcome. Raises `Permanent` if the result or the state cannot be stored."""
        subject = "result"
        codec = self.lease.codec
        try:
            result = encode(value, self.method.task.output)
            if not result.is_json:
                raise Misfit("an actor method cannot return bytes; return a JSON value")
            if (size := codec._size(len(result.data))) > MESSAGE_BYTES_MAX:
                raise Misfit(
                    f"payload_too_large: it is {size} bytes, but the limit is {MESSAGE_BYTES_MAX}; "
                    "store it elsewhere and return a reference"
                )
            subject = "state"
            stored = self.state.result(codec)
        except Misfit as error:
            reason = f"the {subject} of {self.method.kind} cannot be stored: {error}"
            raise Permanent(reason, category="handler_result") from None

        if (size := codec._size(len(stored.data or b""))) > STATE_BYTES_MAX // 2:
            text = (
                f"%s stores %d bytes of state in %s, over half of the limit of {STATE_BYTES_MAX}; "
                "split the state across more actor keys"
            )
            self.lease.warn_once(self.address, text, size, self.address)

        message = present(
            execution_id=id,
            result=None if value is None else Verbatim(result.data),
            tells=self._tells or None,
            forget_all=self._forgets_all or None,
            reminders=self._reminders or None,
        )
        return Ended(Composed(message), stored, len(self._tells), len(self._reminders), self._tells_itself)
