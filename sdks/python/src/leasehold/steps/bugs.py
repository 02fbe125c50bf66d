"""Decides which failures of steps park their execution under `on_bug="park"`.

A handler may catch any failure, so the failure is stored and raised first. The journal marks it as a bug, which lets
any worker park for it after a crash. The parking write forgets it, so the next run tries the step again.
"""

from __future__ import annotations

from .._values import fitted
from .._worker.outcome import NOTE, REASON_BYTES_MAX, decisive, leaves
from ..errors import Permanent, StepFailed, Transient
from .journal import BUG_PREFIX
from .run import Run

PROGRAMMING_ERRORS = (NameError, AttributeError, ImportError, TypeError)


def is_deliberate(error: BaseException) -> bool:
    """Returns true for a failure that the application or the SDK has chosen to raise."""
    return isinstance(error, Permanent | Transient)


def is_programming_error(error: BaseException) -> bool:
    """Returns true for an error of a body that only new code can fix."""
    return all(isinstance(leaf, PROGRAMMING_ERRORS) and not is_deliberate(leaf) for leaf in leaves(error))


def marked_as_bug(reason: str, error: BaseException) -> str:
    """Returns the reason with its prefix. If that is too long, it loses frames and keeps the note at its end."""
    note: str = vars(decisive(error)).get(NOTE, "")
    return fitted(BUG_PREFIX + reason.removesuffix(note), REASON_BYTES_MAX - len(note)) + note


def is_uncaught_step_bug(run: Run, error: BaseException) -> bool:
    """Returns true if the handler has raised the bug of one of its own steps, and no deliberate failure beside it.

    A handler that has called another step since the failure may have compensated for it, and must not succeed later.
    """
    deliberate = [leaf for leaf in leaves(error) if is_deliberate(leaf)]
    return bool(deliberate) and all(
        isinstance(leaf, StepFailed) and leaf.name in run.outcomes.failed and run.journal.has_bug(leaf.name)
        for leaf in deliberate
    )
