"""Decides when a task with a timeout must not be renewed.

Only a renewal after the limit times a task out. So a worker makes up for time that the task has lost, for example to
the 429s of a proxy, by sending no renewal for that long. All times are on the monotonic clock.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic

from .timing import POLL_WAIT, WAIT_MAX, Timing

MARGIN = 1
"""The seconds before the limit at which a pause begins, so that no renewal is still on its way then."""


class RenewalPause:
    """The period around a task's timeout in which its lease is not renewed. It is empty unless time was lost.

    `on_change` tells the keeper, the helper process that sends the renewals.
    """

    def __init__(self, timing: Timing, lease_seconds: float, on_change: Callable[[], None]) -> None:
        # The margin alone must not let a short lease expire.
        self.begins_at = timing.earliest_timeout - min(MARGIN, lease_seconds / 3)
        self._limit = timing.timeout_at
        self._arrived_at = timing.delivery.arrived_at
        self._on_change = on_change
        self._has_returned_in_time = False

        self._wait_max = math.inf
        """The longest wait before the start that it can make up for without losing the lease."""
        if timing.makes_up_wait:
            self._fit_into(lease_seconds / 2, timing)

        self._periods: list[tuple[float, float]] = []
        """The finished periods of lost time, in order and without overlaps."""
        self._periods_total = 0.0
        self._open_waits = 0
        """The number of waits in progress. `_open_since` is when the earliest of them began."""
        self._open_since = math.inf

    def _fit_into(self, seconds: float, timing: Timing) -> None:
        """Keeps the pause for delays before the start within `seconds`, so that the lease survives it.

        The time is divided between `early`, by which the claim may have preceded the response, and the wait in this
        worker. A task that needs more of either is given back.
        """
        slack = seconds - MARGIN
        unread = timing.timeout_at - timing.earliest_timeout
        transit = timing.delivery.transit
        # Within a poll's wait for work, a slow response looks the same as a late claim.
        early = min(max(unread, transit + POLL_WAIT), slack - WAIT_MAX)
        self.begins_at = self._limit - early - MARGIN
        self._wait_max = slack - early

        covers_response = max(unread, transit) <= early
        timing.require_start_by(self._arrived_at + self._wait_max if covers_response else -math.inf)

    @property
    def lost(self) -> float:
        """The seconds that the task has lost so far."""
        return self._periods_total + max(monotonic() - self._open_since, 0)

    @property
    def ends_at(self) -> float:
        """The timeout plus the lost time. It is infinite during a retry, and while a timely result is reported."""
        extended_limit = self._limit + self._periods_total
        # A wait that began in time moves the limit as fast as the clock runs.
        if self._has_returned_in_time or self._open_since < extended_limit:
            return math.inf
        return extended_limit if self._periods else self.begins_at

    @property
    def is_on(self) -> bool:
        return self.begins_at <= monotonic() < self.ends_at

    def make_up_wait(self) -> None:
        """Counts the time before the start as lost, as far as the lease allows. The caller tells the keeper."""
        waited = min(monotonic() - self._arrived_at, self._wait_max)
        self._periods_total = max(self._periods_total, waited)
        self._periods = [(self._arrived_at, self._arrived_at + self._periods_total)]

    def set_returned_in_time(self, has_returned_in_time: bool) -> None:
        """While this is true the pause lasts, so that no renewal times out a task whose result is being reported."""
        if has_returned_in_time != self._has_returned_in_time:
            self._has_returned_in_time = has_returned_in_time
            self._on_change()

    @contextmanager
    def losing_time(self, since: float) -> Iterator[None]:
        """Counts the time from `since` to the end of the block. Overlapping waits count once."""
        while self._periods and self._periods[-1][1] > since:
            start, end = self._periods.pop()
            self._periods_total -= end - start
            since = min(since, start)
        self._open_since = min(self._open_since, since)
        self._open_waits += 1
        self._on_change()

        try:
            yield
        finally:
            self._open_waits -= 1
            if not self._open_waits:
                now = monotonic()
                self._periods.append((self._open_since, now))
                self._periods_total += now - self._open_since
                self._open_since = math.inf
                self._on_change()
