"""Checks what a run leaves behind when it parks or completes.

An effect that nothing would undo parks the execution. Unread messages, and a run that took another path than an earlier
one, are only logged.
"""

from __future__ import annotations

from .._worker.outcome import Report
from .entries import DEFAULTS, INNER, SAVED_WAIT, Ending, Misuse, Restart
from .state import RunState


def unless_effect_is_left(run: RunState, ending: Ending) -> Ending:
    """Turns a completion or a restart into a park if an abandoned step took effect, and nothing has reversed it.

    That is a step with an undo which the handler has cancelled, or which has lost a race. An open ask counts too,
    because it is going to run. Call this when all entries of the run are stored.
    """
    if not (isinstance(ending, Restart) or (isinstance(ending, Report) and ending.is_success)):
        return ending

    records = run.journal.records
    abandoned = run.journal.given_up.keys() | run.outcomes.unseen()
    left = {name for name in abandoned if name in records and records[name].has_undo and not records[name].failure}
    left -= {name for record in records.values() for name in record.reverses}
    if not left:
        return ending
    remedy = "reverse it in a step with undoes, or cancel the execution to run its undos"
    return Misuse(f'step "{min(left)}" took effect after the handler stopped waiting for it; {remedy}')


def log_unread_messages(run: RunState) -> None:
    """Warns if a handler completes with unread messages."""
    lease = run.lease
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
