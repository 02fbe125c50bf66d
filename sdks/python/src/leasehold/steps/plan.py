"""Decides what the next write of a run holds, and whether it parks.

A park travels in the same write as the run's last entries, which saves a request. It tells the server when to wake the
execution: once the journal has reached `until_length` entries, or at the time `wake_at`. A *source* is something that
can end a wait: a sleep, a backoff, a child or a topic.
"""

from __future__ import annotations

from typing import NamedTuple

from .._values import Json, present
from ..errors import Refused
from .entries import Entry, Misuse, Unstored, error_entry
from .state import RunState

AWAITED_MAX = 10
"""The most sources that a park names to operators."""


class Write(NamedTuple):
    """The entries and the park of one write."""

    entries: list[Entry]
    park: Json | None = None

    @property
    def may_end_lease(self) -> bool:
        """True if the server may end the lease with this write, because it parks or restarts."""
        return bool(self.park) or any("floor" in entry.members for entry in self.entries)


def next_write(run: RunState, *, is_quiet: bool) -> Write | None:
    """Returns the next write, if there is one. `is_quiet` says that the run can only wait, and may park."""
    if is_quiet:
        run.abandoned.record()
    entries = run.writes.take_batch()

    # The final error of a refused child or sleep ends the wait for it, so that write must not park.
    may_wait = is_quiet and not run.writes and not any(entry.is_final_error for entry in entries)
    park = _park_or_suspend(run, len(entries)) if may_wait else None
    lacks_journal = run.writes.requires_journal and not run.writes.has_journal
    return Write(entries, park) if entries or park or lacks_journal else None


def misuse_pause_ms(earlier: int) -> int:
    """Returns the pause after a misuse or a bug, which doubles with each `earlier` one in a row up to an hour."""
    return min(1000 << min(earlier, 16), 3_600_000)


def misuse_write(run: RunState, misuse: Misuse, forgets: list[Entry]) -> Write:
    """Returns the write that records a misuse and parks until new code may have been deployed.

    No entry ends this park, only its time or an operator.
    """
    entry = error_entry(None, str(misuse), "step_misused")
    if not isinstance(misuse, Unstored):
        entry.members["sleep_ms"] = misuse_pause_ms(run.journal.misuses)
    return Write([*forgets, entry], {"until_length": 2**64 - 1, "waits_for": [{"kind": "error", "name": ""}]})


def _park_or_suspend(run: RunState, written: int) -> Json | None:
    """Returns the park of an idle run whose write has `written` entries, unless the run suspends instead."""
    journal = run.journal
    waits = list(run.waiters.waits())

    # A suspension must be the only wait. Backoffs are the exception: the run parks for them first.
    if suspension := next((need for need in waits if need.kind == "suspension"), None):
        if sum(need.kind != "any" or need.sources[0][0] != "error" for need in waits) > 1:
            name = suspension.sources[0][1]
            run.end(
                Misuse(
                    f'step "{name}" suspends the execution, so it cannot run in parallel with another wait; '
                    "move one of them into a child"
                )
            )
            return None
        if len(waits) == 1:
            if not written:
                run.waiters.allow_suspension()
            return None

    sources = dict.fromkeys(source for need in waits if need.kind != "suspension" for source in need.sources)
    open = [(kind, name) for kind, name in sources if kind != "spawn" or not journal.ended_by(name)]
    # The server ends the park when the journal reaches a length. Any new entry may end a wait, except that a lone
    # `all` needs one for each open child.
    more = len(open) if len(waits) == 1 and waits[0].kind == "all" else 1
    awaited = [{"kind": kind, "name": name} for kind, name in open[:AWAITED_MAX]]
    return present(until_length=journal.length + written + more, wake_at=wake_at(run), waits_for=awaited)


def wake_at(run: RunState) -> int | None:
    """Returns the earliest time for which a branch waits."""
    waits = (need for need in run.waiters.waits() if need.kind == "any")
    names = (name for need in waits for kind, name in need.sources if kind in ("sleep", "error"))
    timers = filter(None, map(run.journal.records.get, names))
    return min((timer.wake_at for timer in timers if timer.wake_at is not None and not timer.ended_by), default=None)


def refuse(run: RunState, entries: list[Entry], refusal: Refused) -> bool:
    """Narrows a refused write down to one entry, and fails or parks its step. Returns false if it has no step."""
    if len(entries) > 1:
        run.writes.retry_one_by_one(entries)
    elif not entries or entries[0].members["kind"] == "gave_up" or not (name := entries[0].members.get("name")):
        return False
    elif entries[0].members["kind"] == "result" and "took_ms" in entries[0].members:
        run.end(Unstored.result(name, refusal))
    elif entries[0].members.get("category") == "step_refused":
        run.end(Misuse(f'neither the result nor the error of step "{name}" can be stored: {refusal}'))
    else:
        run.writes.replace_refused(run.refuse(name, refusal))
    return True
