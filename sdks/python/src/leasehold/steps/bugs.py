"""Decides which failures of steps park their execution under `on_bug="park"`, and what that park forgets.

The failure is stored first. The journal marks it as a bug, which lets any worker park for it after a crash. The parking
write forgets it, so the next run tries the step again. The bug of a body never reaches the handler, which might refund
after any error. An undecodable message does, and parks only if the handler does not catch it.

Here a park waits for a deploy that fixes the code, instead of failing the workflow and running its undos. A *bug* is an
error such as `NameError` that only new code can fix.
"""

from __future__ import annotations

from .._values import fitted
from .._worker.outcome import NOTE, REASON_BYTES_MAX, decisive, leaves
from ..errors import Permanent, StepFailed, Transient
from .entries import Entry, StepBug, forget_entries, lift_entry
from .journal import BUG_PREFIX
from .state import RunState

PROGRAMMING_ERRORS = (NameError, AttributeError, ImportError, TypeError)

VERDICTS: list[type[BaseException]] = []
"""The errors with which a library ends work on purpose, such as a tripped guardrail. The agent adapters add them."""


def is_deliberate(error: BaseException) -> bool:
    """Returns true for a failure that the application, the SDK or an agent's library has chosen to raise."""
    return isinstance(error, (Permanent, Transient, *VERDICTS))


def is_programming_error(error: BaseException) -> bool:
    """Returns true for an error of a body that only new code can fix."""
    return all(isinstance(leaf, PROGRAMMING_ERRORS) and not is_deliberate(leaf) for leaf in leaves(error))


def marked_as_bug(reason: str, error: BaseException) -> str:
    """Returns the reason with the prefix that marks a bug.

    If that is too long, it loses stack frames. The error's *note*, text that an adapter has appended, stays whole.
    """
    note: str = vars(decisive(error)).get(NOTE, "")
    return fitted(BUG_PREFIX + reason.removesuffix(note), REASON_BYTES_MAX - len(note)) + note


def uncatchable_bugs(run: RunState) -> set[str]:
    """Returns the bugs of bodies, except those that an earlier run has caught and followed with another step."""
    records = run.journal.records
    bugs = {name for name, record in records.items() if record.is_bug and record.kind == "failed"}
    followed = run.fallbacks.last_inherited_step(without=bugs)
    return {name for name in bugs if records[name].seq > followed}


def is_uncaught_step_bug(run: RunState, error: BaseException) -> bool:
    """Returns true if the handler has raised the bug of one of its own steps, and no deliberate failure beside it.

    A handler that has called another step since the failure may have compensated for it, and must not succeed later.
    """
    deliberate = [leaf for leaf in leaves(error) if is_deliberate(leaf)]
    return bool(deliberate) and all(
        isinstance(leaf, StepFailed) and leaf.name in run.failures.seen and run.journal.has_bug(leaf.name)
        for leaf in deliberate
    )


def resume_siblings(run: RunState, bug: StepBug) -> list[Entry]:
    """Returns the entries that let the steps go on which were cancelled only because of this bug."""
    failed = run.fallbacks.without_handled(set(bug.failed))
    given_up = run.journal.given_up.items()
    return [lift_entry(one.seq) for name, one in given_up if run.abandoned.is_caused_by(name, failed)]


def forget_bugs(run: RunState, bug: StepBug) -> list[Entry]:
    """Returns the entries that forget this run's bugs. Other failures stay, as does the timeout of a `receive`."""
    failed = run.fallbacks.without_handled({*bug.failed, *run.outcomes.undelivered()})
    return forget_entries({*filter(run.journal.has_bug, failed), *uncatchable_bugs(run)})
