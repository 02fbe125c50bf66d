"""Predicts whether the server will retry a failure, and logs it: as a warning if so, and otherwise as an error.

The worker needs the prediction before it reports, to choose the log level and to decide whether a workflow parks for a
bug fix.
"""

from __future__ import annotations

from .._options import retried_as
from ..errors import Permanent, Transient
from .handler import Handler, Undecodable
from .lease import Lease
from .outcome import Report, decisive


def match_retry_on(lease: Lease, handler: Handler, error: BaseException, report: Report) -> None:
    """Gives an error the category of its base class in `retry_on`, because the server only compares names.

    Warns if `retry_on` lists no such class.
    """
    if report.arguments["failure_class"] != "transient" or is_retryable(lease, report):
        return
    category = report.arguments["failure_category"]
    base = retried_as(decisive(error), category, handler.options.get("retry_on", ()))
    if base in lease.terms["retryable_categories"]:
        report.arguments["failure_category"] = base
    else:
        lease.warn_once(
            category, "%s is not retried, because retry_on does not include the error category %r", category
        )


def is_retryable(lease: Lease, report: Report) -> bool:
    """Returns false for a permanent error, and for one that `retry_on` excludes."""
    failure = report.arguments
    listed = lease.terms.get("retryable_categories")
    # The server retries an undecodable payload whatever is listed.
    is_listed = not listed or failure["failure_category"] in listed or isinstance(report.error, Undecodable)
    return failure["failure_class"] == "transient" and is_listed


def is_retried(lease: Lease, report: Report) -> bool:
    """Returns true if the error is retryable and the task has retries left."""
    has_retries: bool = lease.task["retry_count"] < lease.terms["max_retries"]
    return has_retries and is_retryable(lease, report)


def log_failure(lease: Lease, report: Report, *, is_last: bool) -> None:
    error = report.error
    subject = lease.id, lease.task["execution_kind"], error
    if report.arguments["failure_category"] == "deadlock":
        # The server runs it again, or passes the error to its asker.
        lease.log.info("%s (%s) was aborted to resolve a deadlock: %s", *subject)
    elif is_last:
        lease.log.error("%s (%s) failed: %s", *subject, exc_info=error)
    else:
        trace = None if isinstance(error, Permanent | Transient) else error
        lease.log.warning("%s (%s) failed: %s", *subject, exc_info=trace)
