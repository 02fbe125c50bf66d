"""Follows the final errors of steps: from the body to the journal, to the handler, and to being forgotten.

The error after a step's last retry is first held back while other bodies run, then stored, and then raised in the
handler. If it ends the handler, the step is forgotten, so that a retry or a replay runs it again. If the handler
catches it and calls another step, it stays.
"""

from __future__ import annotations

from collections.abc import Sequence

from .entries import Entry


class Failures:
    """The failed steps of a run."""

    def __init__(self) -> None:
        self.held_back: dict[str, Entry] = {}
        """Final errors are queued only once no body runs, so that they follow the results of their siblings."""
        self.unraised: set[str] = set()
        """The steps whose final error has not reached the handler yet. No body starts while there is one."""
        self.seen: list[str] = []
        """The failed steps that the handler has seen since it last called a step."""
        self.last: Sequence[str] = ()
        """The steps of the last outcome that the handler has received, if that was a failure."""
        self._to_forget: set[str] | None = None

    def hold_back(self, name: str, error: Entry) -> None:
        """Keeps the final error of a body until the other bodies have ended."""
        self.held_back[name] = error
        self.unraised.add(name)

    def release(self) -> list[Entry]:
        """Returns the errors that were held back. Call it when no body runs."""
        errors = list(self.held_back.values())
        self.held_back.clear()
        return errors

    def discard(self, name: str) -> None:
        """Drops the unstored error of a step that the handler no longer awaits."""
        self.held_back.pop(name, None)

    def note_call_ended(self, name: str) -> bool:
        """Notes that the call of a step is over. Returns true if its error was keeping bodies from starting."""
        was_unraised = name in self.unraised
        self.unraised.discard(name)
        return was_unraised

    def note_seen(self, names: Sequence[str]) -> None:
        """Notes that the handler receives the failure of these steps."""
        self.last = names
        self.seen += names

    def note_success(self) -> None:
        """Notes that the handler receives a value."""
        self.last = ()

    def note_handled(self) -> None:
        """Notes that the handler calls another step, which shows that it has caught the failures so far."""
        self.seen.clear()

    def note_handler_failed(self, to_forget: set[str]) -> None:
        """Notes that the handler has failed. A retry or a replay should run these steps again."""
        self._to_forget = to_forget

    def take_to_forget(self) -> set[str] | None:
        """Returns those steps once, or `None` if the handler has not failed."""
        to_forget = self._to_forget
        self._to_forget = None
        return to_forget
