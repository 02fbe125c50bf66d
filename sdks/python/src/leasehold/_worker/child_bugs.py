"""Makes the child of a workflow wait for a fix after a programming error, also if it has no steps.

A failed child fails its parent, whose undos then run. So without this, a bug in a child would refund every open order.
A park would create a journal, which no handler without steps may run. So the child is delayed instead, and tells
operators why in a progress report.
"""

from __future__ import annotations

from .._values import fitted
from ..errors import LeaseholdError, Permanent, StepFailed
from ..steps.bugs import is_programming_error
from ..steps.entries import FAIL_ON_PURPOSE, Unstored
from ..steps.journal import BUG_PREFIX
from ..steps.plan import misuse_pause_ms
from ..steps.state import Settings
from . import failures
from .handler import Undecodable
from .lease import Lease
from .outcome import REASON_BYTES_MAX, Report

_NEVER = 253_370_764_800_000
"""The time of a delay that only an operator ends."""


def is_bug_of_child(lease: Lease, error: BaseException) -> bool:
    """Returns true if a workflow has spawned the task, and only new code can fix its error."""
    is_bug = is_programming_error(error) or isinstance(error, Undecodable) or is_unstorable(error)
    return is_bug and bool(lease.terms.get("is_child"))


def is_unstorable(error: BaseException | None) -> bool:
    """Returns true if the handler has done its work, but its own result cannot be stored."""
    return isinstance(error, Permanent) and not isinstance(error, StepFailed) and error.category == "handler_result"


async def park_child(lease: Lease, failure: Report, settings: Settings) -> Report:
    """Reports the bug of a child without steps, and returns the delay that replaces its failure."""
    cause = failure.arguments["failure_reason"]
    has_run = is_unstorable(failure.error)
    reason = str(Unstored.child(cause)) if has_run else f"the handler failed; {FAIL_ON_PURPOSE}: {cause}"
    failures.log_failure(lease, failure, is_last=False)
    lease.log.error("%s has a bug, so it is parked until you deploy a fix: %s", lease.id, reason)
    if settings.on_misuse:
        settings.on_misuse(reason)
        return failure

    try:
        await lease.call("progress", {"message": fitted(BUG_PREFIX + reason, REASON_BYTES_MAX)})
    except LeaseholdError as error:
        lease.log.warning("cannot report why %s is parked: %s", lease.id, error)

    # Each claim raises the lease epoch, so this counts the earlier claims that began no new attempt.
    parks = max(lease.task["lease_epoch"] - lease.task["attempt_index"] - 1, 0)
    return Report("delay", {"delay_until": _NEVER if has_run else lease.now() + misuse_pause_ms(parks)})
