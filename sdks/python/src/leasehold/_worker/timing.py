"""Decides whether a claimed task with a time limit may still start.

The server counts a limit from the claim, so a task that has waited in this worker goes back to get its full time.
All times here are on the monotonic clock, which the lease keeper shares. The wall clock may be wrong.
"""

from __future__ import annotations

import asyncio
import math
from dataclasses import dataclass, field
from time import monotonic

from .._values import Json
from .stalls import Stalls

POLL_WAIT = 2
"""The seconds for which a poll waits for work. A shutdown waits for open polls, because a proxy may hide a disconnect.
"""

WAIT_MAX = 1
"""The seconds that a task may lose before its start, unless a tenth of its limit is less."""

FREEZE_MAX = 2
"""The seconds of a freeze after which the keeper gives unstarted tasks back. A healthy worker writes every second."""


class NotStarted(asyncio.CancelledError):
    """The task must go back to its queue. Its handler has not been called."""


@dataclass(slots=True)
class Delivery:
    """The response to one poll."""

    stalls: Stalls
    stalled_before: float
    """The total of `stalls` when the poll was sent. During any later stall, the response may have sat unread."""
    delay: float = 0
    """The seconds by which the network may have delayed it, for example because an earlier response was lost."""
    transit: float = 0
    """The seconds that the poll took beyond its wait for work. A slow store may have claimed a task that long ago."""
    arrived_at: float = field(default_factory=monotonic)
    started: int = 0
    """The number of its tasks with a time limit that have started."""

    @property
    def stalled(self) -> float:
        return self.stalls.total() - self.stalled_before


def has_time_limit(terms: Json) -> bool:
    return "attempt_timeout_at" in terms or "deadline_at" in terms or bool(terms.get("first_start"))


class Timing:
    """The time limits of one claimed task.

    The first task of a poll has two exemptions, so that a slow worker or server still makes progress. The time to
    load its journal and payload does not count as a wait. And if it `was_returned` before, it may lose up to half of
    its limit.
    """

    def __init__(self, terms: Json, claimed_at: int, delivery: Delivery, *, is_first: bool, was_returned: bool) -> None:
        def seconds_to(name: str) -> float:
            return float(max(terms.get(name, math.inf) - claimed_at, 0) / 1000)

        timeout = seconds_to("attempt_timeout_at")
        limit = min(timeout, seconds_to("deadline_at"))
        is_exempt = is_first and was_returned
        self.delivery = delivery
        self.is_first = is_first
        self._is_exempt = is_exempt
        self.waited = 0 if is_exempt else delivery.delay
        """The seconds that it has lost apart from stalls, such as those in which its calls were retried."""
        self.wait_max = limit / 2 if is_exempt else min(WAIT_MAX, limit / 10)
        """The most seconds that the task may lose before its start."""

        # The server's claim happened between this time and the arrival of the response.
        earliest_claim = delivery.arrived_at - delivery.stalled - self.waited
        self.timeout_at = delivery.arrived_at + timeout
        """The time by which its timeout has certainly passed on the server."""
        self.earliest_timeout = earliest_claim + timeout
        """The earliest time at which its timeout may pass on the server."""
        self.makes_up_wait = bool(terms.get("timeout_allows_prefetch"))
        """True if its renewals pause at the timeout for as long as it has waited for its start."""
        self.report_by = earliest_claim + limit
        """The time by which a report should reach the server, to be certain of meeting the time limit."""
        self.renew_until = earliest_claim + timeout / 2
        """Until the start, no renewal is sent after this time. One that arrived too late would time the task out."""
        self._start_by = math.inf if is_first else earliest_claim + limit / 2
        self._start_deadline = earliest_claim + seconds_to("start_by") if terms.get("first_start") else math.inf

        self.has_started = False
        self.is_late = False
        """True once it must go back. That is final, because the keeper may have given it back already."""
        self.extend_hold()

    def extend_hold(self) -> None:
        self.held_until = monotonic() + max(FREEZE_MAX, self.wait_max)
        """The time after which the keeper gives it back, unless it has started."""

    def require_start_by(self, time: float) -> None:
        """Sets an earlier limit for the start.

        It does not apply to a poll's first task that has gone back before, or a slow store would never let one start.
        """
        if not self._is_exempt:
            self._start_by = min(self._start_by, time)

    def excuse(self, seconds: float) -> None:
        """Allows for a wait that the worker has imposed, and that another claim would only repeat."""
        self._start_by += seconds

    def check(self) -> None:
        """Raises `NotStarted` if the task has not started and may no longer do so."""
        if self.has_started:
            return
        self.is_late |= self.waited + self.delivery.stalled > self.wait_max
        self.is_late |= monotonic() > min(self._start_by, self._start_deadline, self.held_until)
        if self.is_late:
            raise NotStarted
