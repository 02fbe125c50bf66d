"""The retry rule for HTTP 429. Such a call had no effect, so it is sent again after a pause."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Mapping
from email.utils import mktime_tz, parsedate_tz
from typing import TypeVar

from ._io import Io
from ._pauses import doubling_pauses
from ._values import Json
from .errors import LeaseholdError, Refused

T = TypeVar("T")

OVERLOAD_MAX = 30
"""The seconds for which a client retries a call that is refused for overload."""

_LASTING_LIMITS = ("store", "mailbox", "bulk_jobs", "backups", "key changes", "missing_node")
"""These refusals last until an operator acts or a long job ends, so the caller gets them immediately."""


def subject_of(refusal: Refused) -> str | None:
    """Returns the name of the limit that the call has reached."""
    return (refusal.envelope.get("facts") or {}).get("subject")


def is_overload(error: object) -> bool:
    """Returns true if a node or a proxy was too busy for a call, and a retry is likely to succeed soon."""
    return isinstance(error, Refused) and error.status == 429 and subject_of(error) not in _LASTING_LIMITS


def is_busy(error: object) -> bool:
    """Returns true for an overload, or for a commit that a slow store rolled back, as at the start of a burst."""
    return is_overload(error) or (isinstance(error, Refused) and error.code == "retry_exhausted")


def advised_pause(error: object) -> float:
    """Returns the seconds of the server's `Retry-After`, or 0."""
    return (error.envelope.get("retry_after_ms") or 0) / 1000 if isinstance(error, Refused) else 0


def retry_after_ms(headers: Mapping[str, str]) -> int | None:
    """Reads `Retry-After`. A date counts from the response's `Date`, because this machine's clock may be wrong."""
    text = headers.get("Retry-After", "").strip()
    if text.isdecimal():
        return int(min(float(text), 2**32) * 1000)
    if (until := _timestamp(text)) is None:
        return None
    now = _timestamp(headers.get("Date", "")) or time.time()
    return max(int((until - now) * 1000), 0)


def _timestamp(date: str) -> int | None:
    try:
        parts = parsedate_tz(date)
        return mktime_tz(parts) if parts else None
    except (ValueError, OverflowError):
        return None


class RetryWindow:
    """The pauses between the tries of one call, for `limit` seconds from the first refusal."""

    def __init__(self, limit: float) -> None:
        self._limit = limit
        self._end: float | None = None
        self._pauses = doubling_pauses(0.05, 1)

    async def wait(self, io: Io, advice: float) -> bool:
        """Waits for the next try, at least as advised. Returns false immediately if that would pass the limit."""
        now = time.monotonic()
        if self._end is None:
            self._end = now + self._limit
        pause = max(advice, next(self._pauses))
        if now + pause > self._end:
            return False

        await io.sleep(pause)
        return True


async def send_batch(
    io: Io, items: list[T], send: Callable[[list[T]], Awaitable[list[Json | LeaseholdError]]]
) -> list[Json | LeaseholdError]:
    """Sends a batch, and resends the items that a busy node has refused together and in order.

    Only the first request raises its error. The time limit starts again whenever an item gets through.
    """
    results = await send(items)
    window = RetryWindow(OVERLOAD_MAX)
    sent = len(items)
    while refused := [at for at, result in enumerate(results) if is_busy(result)]:
        if len(refused) < sent:
            window = RetryWindow(OVERLOAD_MAX)
        if not await window.wait(io, max(advised_pause(results[at]) for at in refused)):
            break

        sent = len(refused)
        try:
            later = await send([items[at] for at in refused])
        except LeaseholdError as error:
            return [error if is_busy(result) else result for result in results]
        for at, result in zip(refused, later, strict=True):
            results[at] = result
    return results
