"""A client retries a 429, and sends a burst of submits through a bounded window."""

import asyncio
import json
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest
from conftest import PATIENCE, calls_in, forward, working

from leasehold import AsyncClient, Client, OutcomeUnknown, Refused, Unreachable, Worker
from leasehold._io import AsyncIo, BlockingIo

VECTORS = json.loads((Path(__file__).parents[3] / "tests/sdks/vectors/overload.json").read_text())
BUSY = {"status": 429, **VECTORS[0]["body"]}


@pytest.fixture
def pauses(monkeypatch):
    """Records the pauses of clients, and moves the clock of their retries instead of sleeping."""
    pauses = []

    async def sleep(io, seconds):
        if seconds:
            pauses.append(seconds)
        if isinstance(io, AsyncIo):
            await asyncio.sleep(0)

    monkeypatch.setattr(AsyncIo, "sleep", sleep)
    monkeypatch.setattr(BlockingIo, "sleep", sleep)
    monkeypatch.setattr("leasehold._overload.time", SimpleNamespace(monotonic=lambda: sum(pauses), time=lambda: 1e9))
    return pauses


def payloads(body):
    return [one["payload"] for one in body.get("executions") or body["items"]]


def created(number):
    return {"Created": {"id": str(number)}}


def burst(url, count, send):
    async def run():
        client = AsyncClient(url)
        return await asyncio.gather(*(send(client, number) for number in range(count)), return_exceptions=True)

    return asyncio.run(run())


@pytest.mark.parametrize("case", VECTORS, ids=lambda case: case["name"])
def test_the_shared_vectors(mock_server, run_with, pauses, monkeypatch, case):
    # The mock must add no Date header of its own.
    monkeypatch.setattr("http.server.BaseHTTPRequestHandler.send_response", lambda self, n: self.send_response_only(n))
    replies = [(429, case["body"], case["headers"]), (200, {})]
    url = mock_server(lambda *_: replies.pop(0))

    def cancel(client):  # This write is not repeated after a lost response.
        return client.execution("e").cancel()

    if case["is_retried"]:
        run_with(cancel, url)
        assert (replies, pauses) == ([], [pytest.approx(case["advice_ms"] / 1000, abs=0.05)])
    else:
        with pytest.raises(Refused, match="busy"):
            run_with(cancel, url)
        assert pauses == []


@pytest.mark.parametrize(("headers", "total"), [({}, 30), ({"Retry-After": "7"}, 28), ({"Retry-After": "3600"}, 0)])
def test_retries_end_within_the_deadline(mock_server, pauses, headers, total):
    with pytest.raises(Refused, match="rate limit") as refused:
        Client(mock_server(lambda *_: (429, b"", headers))).submit("t")
    assert refused.value.code == "resource_exhausted"
    assert total - 1 <= sum(pauses) <= total
    assert len(pauses) < 70


def test_a_wait_keeps_its_own_timeout(mock_server, pauses):
    with pytest.raises(Refused):
        Client(mock_server(lambda *_: (429, BUSY))).execution("e").result(0)
    assert pauses == []


def test_a_feed_waits_as_advised(mock_server, pauses):
    replies = [(429, b"", {"Retry-After": "5"}), (429, BUSY), (204, b"")]
    assert list(Client(mock_server(lambda *_: replies.pop(0))).execution("e").follow()) == []
    assert pauses == [5, 2]


@pytest.mark.parametrize("option", ["ordered_by", "replacing", "idempotency_key", "actor"])
def test_refused_items_are_resent_together_and_keep_their_order(mock_server, pauses, option):
    stored = []

    def accept_20(_, body):
        numbers = payloads(body)
        stored.extend(numbers[:20])
        if option == "actor":
            return 200, {"items": [{"execution_id": "e"} if n in stored else {"error": BUSY} for n in numbers]}
        return 200, [created(n) if n in stored else {"Error": BUSY} for n in numbers]

    def send(client, n):
        return client.actor("log", "k").tell("add", n) if option == "actor" else client.submit("t", n, **{option: "k"})

    results = burst(mock_server(accept_20), 1000, send)
    assert [result for result in results if isinstance(result, Exception)] == []
    assert (stored, set(pauses)) == (list(range(1000)), {2})


def test_a_commit_that_the_store_has_rolled_back_is_resent_in_bulk(mock_server, pauses):
    replies = [[{"Error": {"status": 500, "code": "retry_exhausted"}}] * 2, [created(0), created(1)]]
    runs = Client(mock_server(lambda *_: (200, replies.pop(0)))).submit_many("t", range(2))
    assert [run.id for run in runs] == ["0", "1"]


def test_a_refusal_after_a_lost_response_leaves_the_outcome_unknown(mock_server, pauses):
    replies = [(502, b"")]
    url = mock_server(lambda *_: replies.pop() if replies else (200, [{"Error": BUSY}] * 2))
    with pytest.raises(OutcomeUnknown):
        Client(url).submit_many("t", range(2))


def test_four_requests_overlap_and_an_outage_fails_the_waiting_submits_unsent(mock_server, pauses):
    together = threading.Barrier(4)
    seen = set()

    def down(_, body):
        if (first := payloads(body)[0]) not in seen:
            seen.add(first)
            together.wait(PATIENCE)
        return 502, b""

    results = burst(mock_server(down), 4000, lambda client, number: client.submit("t", number))
    assert seen == {0, 500, 1000, 1500}
    assert [type(result) for result in results] == [OutcomeUnknown] * 2000 + [Unreachable] * 2000


def test_unconfirmed_submits_do_not_fail_those_that_wait_behind_them(mock_server, pauses):
    together = threading.Barrier(4)
    seen = set()

    def respond(_, body):
        numbers = payloads(body)
        if numbers[0] >= 2000:
            return 200, list(map(created, numbers))
        if numbers[0] not in seen:
            seen.add(numbers[0])
            together.wait(PATIENCE)
        return 503, {"code": "outcome_unknown", "error": "the store is silent"}

    results = burst(mock_server(respond), 2500, lambda client, number: client.submit("t", number))
    assert [type(result) for result in results[:2000]] == [OutcomeUnknown] * 2000
    assert [result.id for result in results[2000:]] == list(map(str, range(2000, 2500)))


def test_a_long_retry_after_does_not_hold_a_report(leasehold, mock_server, pauses):
    refusals = [(429, b"", {"Retry-After": "25"})]
    reported = threading.Event()

    def relay(path, body):
        if "complete" in calls_in(path, body):
            if refusals:
                return refusals.pop()
            reported.set()
        return forward(leasehold.url, path, body)

    worker = Worker(url=mock_server(relay), lease=6)
    worker.on("t")(lambda: None)
    leasehold.client.submit("t")
    with working(worker):
        assert reported.wait(24)
    assert 25 not in pauses


@pytest.mark.parametrize("keys", ["aa", "ab"])
def test_a_refused_message_after_a_lost_response_has_an_unknown_outcome(mock_server, pauses, keys):
    replies = [(502, b"")]
    url = mock_server(lambda *_: replies.pop() if replies else (200, {"items": [{"error": BUSY}] * 2}))
    results = burst(url, 2, lambda client, n: client.actor("log", keys[n]).tell("add", n))
    assert [type(result) for result in results] == [OutcomeUnknown] * 2


@pytest.mark.parametrize("code", ["outcome_unknown", "transport", "timeout"])
def test_a_write_that_the_server_cannot_confirm_is_treated_as_a_lost_response(mock_server, pauses, code):
    unconfirmed = 503, {"code": code, "error": "broken pipe"}
    replies = [(200, created(7)), unconfirmed]
    client = Client(mock_server(lambda *_: replies.pop() if replies else unconfirmed))
    assert client.submit("t", idempotency_key="k").id == "7"
    with pytest.raises(OutcomeUnknown, match="broken pipe"):
        client.submit("t", idempotency_key="k")

    # A call that is not safe to repeat is sent once.
    replies += [(200, {}), unconfirmed]
    with pytest.raises(OutcomeUnknown, match="broken pipe"):
        client.execution("e").replay()
    assert len(replies) == 1


def test_a_message_that_the_server_cannot_confirm_has_an_unknown_outcome(mock_server, pauses):
    url = mock_server(lambda *_: (200, {"items": [{"error": {"status": 503, "code": "outcome_unknown"}}]}))
    with pytest.raises(OutcomeUnknown):
        Client(url).actor("log", "k").tell("add", 1)


def test_a_refused_retry_of_an_unconfirmed_item_has_an_unknown_outcome(mock_server, pauses):
    replies = [(200, [{"Error": {"status": 503, "code": "outcome_unknown"}}, created(1)])]
    with pytest.raises(OutcomeUnknown):
        Client(mock_server(lambda *_: replies.pop() if replies else (429, BUSY))).submit_many("t", range(2))


@pytest.mark.parametrize("is_actor", [False, True])
@pytest.mark.parametrize(("count", "refused"), [(1, "request"), (2, "request"), (2, "items")])
def test_a_cancelled_submit_is_not_retried(mock_server, monkeypatch, is_actor, count, refused):
    seen = []
    tasks = []

    def respond(_, body):
        numbers = [body["payload"]] if "payload" in body else payloads(body)
        seen.append(numbers)
        is_busy = len(seen) == 1
        if is_busy and refused == "request":
            return 429, BUSY
        if is_actor:
            return 200, {"items": [{"error": BUSY} if is_busy else {"execution_id": "e"} for _ in numbers]}
        items = [{"Error": BUSY} if is_busy else created(n) for n in numbers]
        return 200, items[0] if "payload" in body else items

    async def cancel_in_pause(_, seconds):
        if seconds:
            tasks[0].cancel()
            await asyncio.wait(tasks[:1])
        await asyncio.sleep(0)

    async def run():
        client = AsyncClient(mock_server(respond))

        def send(n):
            return client.actor("log", "k").tell("add", n) if is_actor else client.submit("t", n)

        tasks.extend(asyncio.ensure_future(send(n)) for n in range(count))
        await asyncio.wait(tasks)
        await asyncio.gather(*tasks[1:], send(9))

    monkeypatch.setattr(AsyncIo, "sleep", cancel_in_pause)
    asyncio.run(run())
    assert seen == ([[0], [9]] if count == 1 else [[0, 1], [1], [9]])


@pytest.mark.parametrize("is_down", [False, True])
def test_a_burst_to_many_actor_keys_keeps_32_requests_open(monkeypatch, is_down):
    opened = []
    open_keys = set()

    async def call(_, operation, body, **options):
        open_keys.add(body["key"])
        opened.append(len(open_keys))
        await asyncio.sleep(0)
        open_keys.remove(body["key"])
        if is_down:
            raise OutcomeUnknown("no response")
        return {"items": [{"execution_id": "e"} for _ in body["items"]]}

    monkeypatch.setattr("leasehold._transport.Transport.call", call)
    monkeypatch.setattr("leasehold.actors.sends.Sends.creates_max", 2)
    results = burst(None, 201, lambda client, n: client.actor("log", str(n)).tell("add", n))
    assert max(opened) == 32
    errors = [type(result) for result in results if isinstance(result, Exception)]
    assert errors == ([OutcomeUnknown] * 64 + [Unreachable] * 137 if is_down else [])
