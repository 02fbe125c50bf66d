"""The rules for starting and renewing a task with a time limit, on an injected clock."""

import asyncio
import math
from types import SimpleNamespace

import pytest

from leasehold._worker.keeper_process import Keeper
from leasehold._worker.pause import RenewalPause
from leasehold._worker.slots import CREDITS_MAX
from leasehold._worker.starts import Starts, Throttle
from leasehold._worker.timing import Delivery, NotStarted, Timing, has_time_limit


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=0.0, stalled=0.0)
    clock.monotonic = lambda: clock.now
    clock.total = lambda: clock.stalled
    monkeypatch.setattr("leasehold._worker.timing.monotonic", clock.monotonic)
    monkeypatch.setattr("leasehold._worker.keeper_process.time", clock)
    monkeypatch.setattr("leasehold._worker.pause.monotonic", clock.monotonic)
    return clock


def timing_of(clock, terms, place="later"):
    delivery = Delivery(clock, 0, arrived_at=0)
    return Timing(terms, 0, delivery, is_first=place != "later", was_returned=place == "first again")


def may_start(timing):
    try:
        timing.check()
    except NotStarted:
        return False
    return True


@pytest.mark.parametrize(
    ("terms", "place", "cause", "seconds"),
    [
        ({"attempt_timeout_at": 60_000}, "later", "blocked", 1),
        ({"attempt_timeout_at": 5000}, "later", "blocked", 0.5),
        ({"deadline_at": 5000}, "later", "blocked", 0.5),
        ({"attempt_timeout_at": 60_000}, "first", "blocked", 1),
        ({"attempt_timeout_at": 60_000}, "first again", "blocked", 30),
        ({"attempt_timeout_at": 60_000}, "later", "loading", 30),
        ({"start_by": 3000, "first_start": True}, "first again", "loading", 3),
    ],
)
def test_a_task_may_wait_for_so_long(clock, terms, place, cause, seconds):
    timing = timing_of(clock, terms, place)
    verdicts = []
    for waited in seconds - 0.01, seconds + 0.01:
        clock.now = waited
        clock.stalled = waited if cause == "blocked" else 0
        timing.extend_hold()
        verdicts.append(may_start(timing))
    assert verdicts == [True, False]


def test_the_first_task_starts_however_slowly_it_loads_unless_the_keeper_may_have_returned_it(clock):
    timing = timing_of(clock, {"attempt_timeout_at": 5000}, "first")
    clock.now = 60
    timing.extend_hold()
    assert may_start(timing)

    clock.now = timing.held_until + 0.01
    assert not may_start(timing)
    timing.extend_hold()
    assert not may_start(timing)


def test_a_start_deadline_applies_only_to_the_first_start(clock):
    timing = timing_of(clock, {"start_by": -1, "attempt_timeout_at": 60_000})
    clock.now = 0.1
    assert may_start(timing)
    assert not has_time_limit({"start_by": -1})


def test_polls_claim_as_many_as_have_started_until_nothing_blocks(clock):
    async def credits_after(stalls):
        starts = Starts()
        starts.stalls = clock
        throttle = Throttle(starts, 32)
        timing = timing_of(clock, {"attempt_timeout_at": 60_000})
        timing.delivery.started = 5
        throttle.note_return(timing)

        credits = []
        for seconds in stalls:
            clock.stalled += seconds
            await throttle.wait()
            credits.append(throttle.credits)
        return credits

    assert asyncio.run(credits_after([1.1, 1.1, 0, 0.1, 0])) == [5, 5, 10, 20, CREDITS_MAX]


def test_the_keeper_renews_a_started_task_at_its_limit_and_an_unstarted_one_only_well_before(clock):
    keeper = Keeper(30, 600, False, 25, -1)
    renewed = []

    def post(items):
        renewed.extend((clock.now, item["renew"]["execution_id"]) for item in items)
        return [{"outcome": "renewed"}] * len(items)

    keeper.post = post
    for line in "{}", "+ 1 started h", "s 1 10", "w 2 inf 5", "+ 2 unstarted h":
        keeper.learn(line)
    for now in 3, 6:
        clock.now = now
        keeper.renew_all(["2"])
    for now in 9.9, 10, 10.1, 20, 20.5, 21, 601:
        clock.now = now
        keeper.renew_timed_out()
    assert renewed == [(3, "unstarted"), *((now, "started") for now in (10, 10.1, 20, 21))]


def test_renewals_pause_for_the_lost_time_and_overlapping_retries_count_once(clock):
    pause = RenewalPause(timing_of(clock, {"attempt_timeout_at": 10_000}), 30, lambda: None)
    assert (pause.begins_at, pause.ends_at) == (9, 9)

    with pause.losing_time(2):
        clock.now = 3
    with pause.losing_time(1), pause.losing_time(2.5):  # These were sent earlier, and fail only now.
        clock.now = 5
        assert (pause.lost, pause.ends_at) == (4, math.inf)
    assert (pause.lost, pause.ends_at) == (4, 14)

    clock.now = 15
    with pause.losing_time(15):  # Its time was already up.
        assert not pause.is_on


def test_a_handler_that_has_returned_in_time_is_not_renewed_near_its_limit(clock):
    pause = RenewalPause(timing_of(clock, {"attempt_timeout_at": 10_000}), 30, lambda: None)
    pause.set_returned_in_time(True)
    assert (pause.begins_at, pause.ends_at) == (9, math.inf)


def test_renewals_pause_for_a_slow_response_and_for_the_wait_in_a_prefetch(clock):
    terms = {"attempt_timeout_at": 10_000, "timeout_allows_prefetch": True}
    timing = Timing(terms, 0, Delivery(clock, 0, transit=3, arrived_at=0), is_first=False, was_returned=False)
    pause = RenewalPause(timing, 30, lambda: None)
    clock.now = 0.25
    pause.make_up_wait()
    assert (pause.begins_at, pause.ends_at) == (4, 10.25)


@pytest.mark.parametrize("was_returned", [False, True])
@pytest.mark.parametrize(
    ("transit", "waited", "fits", "span"),
    [
        (0, 0, True, (3597, 3600)),
        (13, 1, True, (3586, 3601)),
        (20, 1, False, (3586, 3601)),
        (0, 60, False, (3597, 3612)),
    ],
)
def test_a_pause_fits_into_half_of_the_lease_or_the_task_goes_back_once(
    clock, transit, waited, fits, span, was_returned
):
    terms = {"attempt_timeout_at": 3_600_000, "timeout_allows_prefetch": True}
    delivery = Delivery(clock, 0, transit=transit, arrived_at=0)
    timing = Timing(terms, 0, delivery, is_first=True, was_returned=was_returned)
    pause = RenewalPause(timing, 30, lambda: None)
    clock.now = waited
    timing.extend_hold()
    assert may_start(timing) == (fits or was_returned)

    pause.make_up_wait()
    assert (pause.begins_at, pause.ends_at) == span
