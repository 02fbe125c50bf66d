"""Holds what a run must know if it is the method of a durable actor, or sends messages to actors.

A method holds up its actor's mailbox while it runs, and its state is stored only when it returns. So some steps are
forbidden in it, and the bodies of its steps must not change the state. This module connects those checks to the step
runtime.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from .._worker.outcome import failed
from ..errors import REJECTED, StepFailed

if TYPE_CHECKING:
    from ..actors.activation import Activation
    from ..actors.definition import Address
    from .state import RunState

_HOLDS_KEY = (
    "waiting for an approval, signal or topic would block the actor's other messages; "
    "save the request in the state and handle the reply in another method, or set holds_key"
)
_OVERTAKES = (
    "this ask would arrive before an earlier tell to the same actor, because tell only sends when the method returns; "
    "use ask for both to keep their order"
)


class ActorRun:
    """The part of a run's state that concerns actors."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self.messages: set[str] = set()
        """The names of the children that are messages in a mailbox."""
        self.activation: Activation | None = None
        """The worker sets it before it calls an actor's method."""

    def forbid(self, reason: str) -> None:
        """In an actor's method, fails the message permanently. Parking for the mistake would block the mailbox."""
        if self.activation:
            self._run.end(failed(self.activation.misuse(reason)))

    def check_holds_key(self) -> None:
        """Fails a method that waits for a signal or a message, unless it has set `holds_key`."""
        if self.activation and not self.activation.method.holds_key:
            self.forbid(_HOLDS_KEY)

    def check_order(self, name: str, to: Address[Any]) -> None:
        """Parks if a new ask would overtake an earlier tell to the same actor."""
        if self.activation and self.activation.has_told(to) and name not in self._run.journal.records:
            self._run.misuse(name, _OVERTAKES)

    def note_step_called(self) -> None:
        """Prepares a method for a step: queues the state's generated defaults, and renews the snapshot of the state."""
        if self.activation:
            self.activation.keep_defaults(self._run)
            # The method may have changed its state since a running body began. That body is not to blame.
            if self._run.bodies:
                self.activation.mark()

    def note_step_returned(self) -> None:
        """Notes that a step returns to a method, which may then change its state beside a running body."""
        if self.activation:
            self.activation.unmark()

    def read_rejections(self, failure: StepFailed) -> None:
        """Removes the prefix that marks a rejection from a failure's categories, and sets `_is_rejection` instead.

        Outside mailboxes the prefix is ordinary text, so it is left alone.
        """
        for one in failure, *failure.others:
            if (self._run.lease.mailbox or one.name in self.messages) and one.category.startswith(REJECTED):
                one.category = one.category.removeprefix(REJECTED)
                one._is_rejection = True
