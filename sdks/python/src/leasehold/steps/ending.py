"""Logs what a run leaves behind when it parks or completes.

These are warnings about likely mistakes that the SDK cannot fix: an effect that will not be undone, unread messages, or
a run that took another path than an earlier one.
"""

from __future__ import annotations

from .entries import DEFAULTS, INNER, SAVED_WAIT
from .state import RunState


def log_leftovers(run: RunState) -> None:
    """Warns if a handler completes with unread messages, or without an abandoned step that took effect after all."""
    lease = run.lease
    records = run.journal.records
    for name in run.journal.given_up.keys() | run.abandoned.steps():
        if name in records and records[name].has_undo:
            fault = (
                "which took effect after the handler stopped waiting for it; "
                "its undo will not run, so reverse it yourself"
            )
            lease.log.warning("%s is completing without step %r, %s", lease.id, name, fault)

    for topic, count in run.journal.untaken_counts().items():
        remedy = "call steps.close to receive them and reject later ones"
        lease.log.warning(
            "%s is completing with %d unread message(s) on the topic %r; %s", lease.id, count, topic, remedy
        )


def log_other_path(run: RunState) -> None:
    """Warns of a stored result that this run has not reached. That suggests a race which the journal cannot order."""
    # Without parallel branches there is no race, so a skipped step just means that the code has changed.
    if not run.order.has_had_turns:
        return

    results = (name for name, record in run.journal.records.items() if record.kind == "result")
    passed = (name for name in results if name not in run.names and name not in run.journal.given_up)
    if name := next((name for name in passed if not name.startswith((SAVED_WAIT, DEFAULTS, INNER))), None):
        remedy = "unless you removed that step, the runs take different paths; race only steps, and cancel the losers"
        run.lease.warn_once("", f"%s skipped the stored step %r; {remedy}", name)
