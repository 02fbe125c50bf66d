"""The prefetch that a worker earns by default. The handlers' time is that of an injected clock."""

import asyncio
import json
import threading
from collections import Counter
from time import monotonic
from types import SimpleNamespace

import pytest
from conftest import PATIENCE, eventually, forward, working

from leasehold import Worker
from leasehold._worker.earning import Earning
from leasehold._worker.lease import Lease

SLOTS = 4

LIMITED = {
    "deadline": {"deadline": 3600},
    "at most once": {"policy": {"max_reclaim_count": 0}},
    "fair": {"fair_key": "acme"},
    "group": {"group": "acme"},
}


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=0.0)
    monkeypatch.setattr("leasehold._worker.earning.monotonic", lambda: clock.now)
    monkeypatch.setattr("leasehold._worker.slots.EARNED_WAIT_MAX", PATIENCE)
    return clock


class Relay:
    """Records the requests of a worker."""

    def __init__(self, leasehold, mock_server, *, change=lambda path, body: None, **options):
        self._url, self._change = leasehold.url, change
        self.polls, self.returns = [], []
        self.worker = Worker(url=mock_server(self._answer, is_raw=True), **{"slots": SLOTS, "lease": 600} | options)

    def _answer(self, path, body):
        if path == "/v1/exchange":
            items = json.loads(body.partition(b"\x1e")[0])["items"]
            self.polls += [item["poll_tasks"] for item in items if "poll_tasks" in item]
        elif path.endswith("/give-back"):
            self.returns.append(path)
        return self._change(path, body) or forward(self._url, path, body)

    def prefetches(self):
        return [poll["prefetch"] for poll in self.polls if "prefetch" in poll]

    def credits_max(self):
        return max(poll["request"]["credits"] for poll in self.polls)


def count(leasehold, state):
    return len(leasehold.client.call("search_executions", state=state, limit=1000)["items"])


def await_drain(leasehold):
    eventually(lambda: not count(leasehold, "waiting") and not count(leasehold, "active"))


def drain(leasehold, relay, handler):
    relay.worker.on("t")(handler)
    with working(relay.worker):
        await_drain(leasehold)


async def nothing():
    pass


@pytest.mark.parametrize("handler", [nothing, lambda: None], ids=["asyncio", "blocking"])
def test_quick_handlers_earn_a_prefetch_that_never_waits(leasehold, mock_server, clock, handler):
    leasehold.client.submit_many("t", [None] * 900)
    drain(leasehold, relay := Relay(leasehold, mock_server), handler)
    assert 64 < max(relay.prefetches()) <= 512
    assert {poll["request"]["max_wait_ms"] for poll in relay.polls if "prefetch" in poll} == {0}
    assert max(poll["request"]["credits"] - poll.get("prefetch", 0) for poll in relay.polls) == SLOTS
    assert (count(leasehold, "completed"), relay.returns) == (900, [])
    assert len(relay.polls) < 900 / SLOTS / 4


@pytest.mark.parametrize("is_async", [True, False])
def test_no_poll_exceeds_the_slots_with_slow_handlers(leasehold, mock_server, clock, is_async):
    def slow():
        clock.now += 0.03

    async def slow_on_loop():
        slow()

    leasehold.client.submit_many("t", [None] * 100)
    drain(leasehold, relay := Relay(leasehold, mock_server), slow_on_loop if is_async else slow)
    assert (relay.credits_max(), relay.prefetches()) == (SLOTS, [])


@pytest.mark.parametrize("options", [{"prefetch": 0}, {"prefetch": 3}, {"slots": 1}], ids=str)
def test_a_given_prefetch_and_a_single_slot_earn_nothing(leasehold, mock_server, clock, options):
    leasehold.client.submit_many("t", [None] * 60)
    drain(leasehold, relay := Relay(leasehold, mock_server, **options), nothing)
    assert (relay.credits_max(), relay.prefetches()) == (options.get("slots", SLOTS) + options.get("prefetch", 0), [])


def test_the_prefetch_follows_time_size_count_and_running_handlers(clock):
    class Claim:
        mailbox = group = None

        def __init__(self, size=0, thread_time=None):
            self.thread_time = thread_time
            self.task, self.terms = {"payload": bytes(size)}, {"max_reclaim_count": 10}

    def earned(tasks, seconds, *claimed):
        earning = Earning(SLOTS)
        for _ in range(tasks):
            earning.begin(claim := Claim(*claimed))
            clock.now += seconds
            earning.end(claim)
        return earning

    cases = [(7, 0), (600, 0), (100, 1 / 128), (100, 1 / 64), (100, 0, 1 << 20), (100, 1 / 64, 0, 0.001)]
    assert [earned(*case).prefetch for case in cases] == [7, 512, 25, 0, 4, 12]
    earning = earned(100, 0)
    for _ in range(SLOTS):
        earning.begin(Claim())
    assert earning.prefetch == 100
    clock.now += 0.03
    assert earning.prefetch == 0


def gated(relay, quick):
    """Registers a handler that waits for the returned gate from a certain task on. Also returns its payloads."""
    gate, begun, lock = threading.Event(), [], threading.Lock()

    @relay.worker.on("t")
    def handler(number):
        with lock:
            begun.append(number)
            is_long = len(begun) > quick
        assert not is_long or gate.wait(PATIENCE)

    return gate, begun


def test_a_queue_behind_long_handlers_goes_back_unstarted(leasehold, mock_server, clock, monkeypatch):
    monkeypatch.setattr("leasehold._worker.slots.EARNED_WAIT_MAX", 0.25)
    runs, relay = leasehold.client.submit_many("t", range(100)), Relay(leasehold, mock_server)
    gate, begun = gated(relay, 40)
    with working(relay.worker):
        eventually(lambda: relay.returns and count(leasehold, "waiting") == 60 - SLOTS)
        asked = len(relay.prefetches())
        assert (count(leasehold, "active"), len(begun)) == (SLOTS, 40 + SLOTS)
        gate.set()
        await_drain(leasehold)
    assert relay.prefetches()[asked] < 40  # It earns anew.
    assert sorted(begun) == list(range(100))
    assert {run.status()["current_attempt_index"] for run in runs} == {0}


def test_a_timeout_is_prefetched_and_counts_from_the_start(leasehold, mock_server, clock, monkeypatch):
    def start(lease):
        began = monotonic()
        real_start(lease)
        time_limits.append(lease.renewal_pause.ends_at - began)

    real_start = Lease.start
    time_limits = []
    monkeypatch.setattr(Lease, "start", start)
    leasehold.client.submit_many("t", range(100), timeout=600)
    gate, begun = gated(relay := Relay(leasehold, mock_server), 40)
    with working(relay.worker):
        eventually(lambda: len(begun) == 40 + SLOTS and count(leasehold, "active") > 2 * SLOTS)
        gate.set()
        await_drain(leasehold)
    assert count(leasehold, "completed") == 100
    assert 600 <= min(time_limits) < 601


def test_a_stop_gives_the_queue_back(leasehold, mock_server, clock):
    leasehold.client.submit_many("t", range(100))
    gate, begun = gated(relay := Relay(leasehold, mock_server), 40)
    with working(relay.worker):
        eventually(lambda: len(begun) == 40 + SLOTS and count(leasehold, "active") > 2 * SLOTS)
        relay.worker.stop()
        eventually(lambda: count(leasehold, "waiting") == 60 - SLOTS)
        gate.set()
        eventually(lambda: not relay.worker._service)
    assert (count(leasehold, "completed"), len(begun)) == (40 + SLOTS, 40 + SLOTS)


@pytest.mark.parametrize("limit", LIMITED)
def test_limited_tasks_are_never_prefetched(leasehold, mock_server, clock, limit):
    client, relay = leasehold.client, Relay(leasehold, mock_server, lanes=["default", "limited"])
    gate, begun = gated(relay, 40)
    client.submit_many("t", range(40), priority=9)
    client.submit_many("t", range(40, 80), lane="limited", **LIMITED[limit])
    with working(relay.worker):
        eventually(lambda: len(begun) == 40 + SLOTS and count(leasehold, "completed") == 40)
        assert len(client.call("search_executions", lane="limited", state="active")["items"]) <= SLOTS
        gate.set()
        await_drain(leasehold)
    assert (sorted(begun), relay.returns, bool(relay.prefetches())) == (list(range(80)), [], True)
    assert "prefetch" not in relay.polls[-1]


@pytest.mark.parametrize("limit", LIMITED)
def test_limited_tasks_do_not_starve_beside_a_plain_backlog(leasehold, mock_server, clock, limit):
    client, kinds = leasehold.client, Counter()
    relay = Relay(leasehold, mock_server, lanes=["default", "limited"])

    @relay.worker.on("t")
    async def handler(kind):
        kinds[kind] += 1
        if kind == "plain" and kinds["limited"] < 20:  # The plain backlog lasts until the others have run.
            await leasehold.async_client.submit("t", "plain")

    client.submit_many("t", ["plain"] * 100)
    with working(relay.worker):
        eventually(lambda: any(prefetch > SLOTS for prefetch in relay.prefetches()))
        client.submit_many("t", ["limited"] * 20, lane="limited", **LIMITED[limit])
        await_drain(leasehold)
    assert kinds["limited"] == 20


def test_a_limited_task_that_finds_no_slot_goes_back_at_once(leasehold, mock_server, clock):
    def careless(path, body):
        """Stands for a race, by a server that fills all credits with any task."""
        if path == "/v1/exchange":
            head, mark, tail = body.partition(b"\x1e")
            head = json.loads(head)
            for item in head["items"]:
                item.get("poll_tasks", {}).pop("prefetch", None)
            return forward(leasehold.url, path, json.dumps(head).encode() + mark + tail)
        return None

    relay = Relay(leasehold, mock_server, change=careless)
    gate, begun = gated(relay, 40)
    leasehold.client.submit_many("t", range(40), priority=9)
    leasehold.client.submit_many("t", range(40, 50), deadline=3600)
    with working(relay.worker):
        eventually(lambda: len(begun) == 40 + SLOTS and relay.returns)
        gate.set()
        await_drain(leasehold)
    assert sorted(begun) == list(range(50))


def test_the_repeat_of_a_lost_poll_recovers_its_prefetch(leasehold, mock_server, clock):
    def losing(path, body):
        if any(prefetch > 2 * SLOTS for prefetch in relay.prefetches()) and once.acquire(blocking=False):
            lost.append(forward(leasehold.url, path, body))
            return 502, b""
        return None

    lost = []
    once = threading.Lock()  # The relay handles requests concurrently.
    leasehold.client.submit_many("t", [None] * 100)
    drain(leasehold, relay := Relay(leasehold, mock_server, change=losing), nothing)
    assert (len(lost), count(leasehold, "completed")) == (1, 100)


def test_the_test_kit_waits_for_the_queue(leasehold, clock):
    async def handler():
        await asyncio.sleep(0)

    worker = Worker(slots=SLOTS)
    worker.on("t")(handler)
    leasehold.client.submit_many("t", [None] * 300)
    leasehold.start(worker)
    leasehold.advance()
    assert count(leasehold, "completed") == 300
