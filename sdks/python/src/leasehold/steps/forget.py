"""Decides which steps run again after the handler has failed.

A stored failure would fail every retry and replay in the same way. So the run's last write *forgets* the failures that
ended the handler. A failure stays if the workflow has already acted on it, with a fallback or with a step that `undoes`
another.

To forget a step is to append an entry that makes later runs ignore its outcome. A step that the handler stopped
awaiting has a `gave_up` entry, which keeps it pending in later runs unless that entry is lifted.
"""

from __future__ import annotations

from .._values import FALLBACK
from .entries import Entry, forget_entries, lift_entry
from .state import RunState


def forget_failures(run: RunState, fatal: set[str]) -> list[Entry]:
    """Returns the entries that make a retry or a replay run the `fatal` steps again, and those that they have cut off.

    Call it when all other entries of the run are stored.
    """
    records = run.journal.records
    given_up = run.journal.given_up
    fallbacks = run.fallbacks

    # A failure that never reached the handler is forgotten too.
    unseen = {name for name in run.outcomes.undelivered() if name in records and records[name].failure}
    fatal = fallbacks.without_compensated(fatal)
    unseen = fallbacks.without_compensated(fallbacks.without_handled(unseen))

    # `acted` is the last step that stays in force. It may be the fallback of an abandoned step.
    ignored = fatal | unseen | given_up.keys() | {name for name in records if name.startswith(FALLBACK)}
    acted = max((record.seq for name, record in records.items() if name not in ignored), default=0)
    acted = max(acted, fallbacks.last_uncalled_marker())

    # A step stays given up if a fallback has acted, so that the next run takes the same path.
    # A sibling that was called earlier is no fallback, even if it is stored later.
    lifted = {
        name: one.seq
        for name, one in given_up.items()
        if name in fatal
        or run.abandoned.is_unfollowed(name)
        or run.abandoned.is_caused_by(name, fatal)
        or (one.error or one).seq > acted
    }

    # An abandoned step may have a late result. Forgetting that would drop its undo.
    late_results = {name for name in given_up if name in records and records[name].kind == "result"}
    names = (fatal | unseen) - late_results - (given_up.keys() - lifted.keys())
    return [*map(lift_entry, lifted.values()), *forget_entries(names)]
