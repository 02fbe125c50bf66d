"""The keys of an actor share requests, and a worker's poll travels with a finish."""

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import parse_qs, urlsplit

import pytest
from conftest import PATIENCE, eventually, forward, working

from leasehold import Actor, AsyncClient, Client, Refused, Worker
from leasehold._io import drive
from leasehold.codec import Codec, Encryption
from leasehold.testing import Engine

FULL = {"status": 429, "code": "resource_exhausted", "error": "the mailbox is full", "facts": {"subject": "mailbox"}}


class Log(Actor, name="log"):
    count: int = 0

    async def add(self, amount: int) -> int:
        self.count += amount
        return self.count


def serving(**options):
    worker = Worker(**options)
    worker.actor(Log)
    return worker


def keys_of(path, body):
    (key,) = parse_qs(urlsplit(path).query)["key"]
    return [item.get("key", key) for item in body["items"]]


def stored(path, body):
    return 200, {"items": [{"execution_id": key, "public_state": "waiting"} for key in keys_of(path, body)]}


def at_once(url, sends, verb="tell", **options):
    """Sends each amount to its key in one turn of the event loop. Returns the answers and errors."""

    async def send():
        client = AsyncClient(url, **options)
        calls = [getattr(client.actor(Log, key), verb)(Log.add, amount) for key, amount in sends]
        return await asyncio.gather(*calls, return_exceptions=True)

    return asyncio.run(send())


@pytest.mark.parametrize("codec", [None, Codec(Encryption({"k": "1" * 64}, current="k"))])
def test_asks_of_different_keys_share_a_request_and_keep_their_order(mock_server, codec):
    def counting(path, body):
        bodies.extend([body] if body else [])
        return forward(engine.url, path, body)

    bodies, sends = [], [(key, amount) for amount in (1, 10) for key in "abc"]
    with Engine(codec=codec) as engine:
        engine.start(serving(codec=codec))
        assert at_once(mock_server(counting), sends, "ask", codec=codec) == [1, 1, 1, 11, 11, 11]
    assert [[item.get("key") for item in body["items"]] for body in bodies] == [[None, None, "b", "c", "b", "c"]]


def test_threads_share_a_request_behind_an_open_one(mock_server, monkeypatch):
    def holding(path, body):
        requests.append(keys_of(path, body))
        assert gate.wait(PATIENCE)
        return stored(path, body)

    monkeypatch.setattr("leasehold.actors.sends.GATHER_MAX", PATIENCE)
    requests, gate, client = [], threading.Event(), Client(mock_server(holding))
    sends = client._async._sends_to("log")
    with ThreadPoolExecutor(16) as threads:
        ids = threads.map(lambda key: client.actor(Log, key).tell(Log.add, 1), range(16))
        eventually(lambda: requests and len(requests[0]) + len(sends._waiting) == 16)
        gate.set()
        assert list(ids) == list(map(str, range(16)))
    assert len(requests) <= 2


def test_slow_keys_hold_back_only_their_own_sends(mock_server, run_with):
    def holding(path, body):
        requests.append(keys_of(path, body))
        assert "quick" in path or gate.wait(PATIENCE)
        return stored(path, body)

    async def send(client):
        def tell(key):
            return client.actor(Log, key).tell(Log.add, 1)

        with ThreadPoolExecutor(3) as threads:
            is_blocking = not asyncio._get_running_loop()
            slow = []
            for key, sent in ("a", 1), ("b", 2), ("a", 2):
                slow.append(threads.submit(drive, tell(key)) if is_blocking else asyncio.create_task(tell(key)))
                while len(requests) < sent:
                    await client._transport.io().sleep(0.001)
            assert await tell("quick") == "quick"
            assert requests == [["a"], ["b"], ["quick"]]
            gate.set()
            return [one.result() if is_blocking else await one for one in slow]

    requests, gate = [], threading.Event()
    assert run_with(send, mock_server(holding)) == ["a", "b", "a"]


def test_a_tell_does_not_travel_with_the_ask_of_another_key(mock_server):
    def answer(path, body):
        waits[keys_of(path, body)[0]] = body["wait_ms"]
        return 200, {"items": [{"execution_id": "e", "public_state": "completed", "result": 1}]}

    async def send(client):
        return await asyncio.gather(client.actor(Log, "a").ask(Log.add, 1), client.actor(Log, "b").tell(Log.add, 1))

    waits = {}
    assert (asyncio.run(send(AsyncClient(mock_server(answer)))), waits) == ([1, "e"], {"a": 100, "b": 0})


def test_a_failing_key_fails_only_its_own_sends(mock_server):
    def answer(path, body):
        requests.append(set(keys := keys_of(path, body)))
        if set(keys) == {"full"}:
            return 429, FULL
        return 200, {"items": [{"error": FULL} if key == "full" else {"execution_id": key} for key in keys]}

    requests = []
    answers = at_once(mock_server(answer), [("a", 1), *[("full", 1)] * 200, ("a", 1), ("b", 1)])
    assert ({error.code for error in answers[1:201]}, answers[0], answers[201:]) == ({FULL["code"]}, "a", ["a", "b"])
    assert requests.count({"full"}) == 1


def test_a_key_whose_partition_moves_gets_its_retries(mock_server):
    def answer(path, body):
        requests.append(keys_of(path, body))
        moving = {"status": 503, "code": "partition_unavailable", "error": "it moves"}
        replies = [(200, {"items": [{"execution_id": "a"}, {"error": moving}]}), (503, moving), stored(path, body)]
        return replies[len(requests) - 1]

    requests = []
    assert (at_once(mock_server(answer), [("a", 1), ("b", 1)]), requests) == (["a", "b"], [["a", "b"], ["b"], ["b"]])


def test_a_malformed_message_fails_no_other_key(leasehold):
    async def send(client):
        calls = [client.actor("log", key).tell("add", priority=n) for key, n in zip("abc", (0, "high", 2), strict=True)]
        return await asyncio.gather(*calls, return_exceptions=True)

    assert [type(answer) for answer in asyncio.run(send(AsyncClient(leasehold.url)))] == [str, Refused, str]


def operations(body):
    return [name for item in json.loads(body.partition(b"\x1e")[0])["items"] for name in item]


def test_the_poll_of_a_hot_key_travels_with_its_finish(leasehold, mock_server, monkeypatch):
    def counting(path, body):
        if path == "/v1/exchange":
            requests.append(operations(body))
        return forward(leasehold.url, path, body)

    monkeypatch.setattr("leasehold._worker.service.FINISH_WAIT", PATIENCE)
    monkeypatch.setattr("leasehold._worker.batch.QUIET_WAIT_MAX", PATIENCE)
    requests = []
    last = at_once(leasehold.url, [("hot", 1)] * 20)[-1]
    with working(serving(url=mock_server(counting, is_raw=True), lease=600)):
        assert Client(leasehold.url).execution(last).result(PATIENCE) == 20
    assert requests[:20] == [["poll_tasks"], *[["finish_messages", "poll_tasks"]] * 19]


def test_a_slow_method_keeps_no_free_slot_from_polling(leasehold):
    class Door(Actor, name="door"):
        def enter(self, waits: bool) -> bool:
            entered.set()
            return not waits or gate.wait(PATIENCE)

    entered, gate, client, worker = threading.Event(), threading.Event(), Client(leasehold.url), Worker()
    worker.actor(Door)
    slow = [client.actor(Door, "slow").submit(Door.enter, True) for _ in range(2)]
    with working(worker):
        assert entered.wait(PATIENCE)
        assert client.actor(Door, "other").ask(Door.enter, False, timeout=PATIENCE)
        assert slow[0].status()["public_state"] == "active"
        gate.set()
        assert slow[1].result(PATIENCE)
