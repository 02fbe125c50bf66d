"""The counts of submits and of the compact exchange, and a proxy that blocks the exchange."""

import asyncio
import json
import threading
from itertools import groupby

import pytest
from conftest import PATIENCE, eventually, forward, start, working

from leasehold import Client, Refused, Task, Worker


def partitions(runs):
    return [partition for partition, _ in groupby(run.id.split("-")[0] for run in runs)]


def count(leasehold, **terms):
    return len(leasehold.client.call("search_executions", limit=1000, **terms)["items"])


def test_500_submits_lie_in_32_runs_and_their_repeat_doubles_none(leasehold, mock_server, monkeypatch):
    def losing(path, body):
        answer = forward(leasehold.url, path, body)
        bodies.extend([body] if body else [])
        # The first answer is lost. The second makes the client send some again, each alone.
        if len(bodies) == 2:
            return 200, [{"Error": {}} if at % 100 == 0 else one for at, one in enumerate(json.loads(answer[1]))]
        return (502, b"") if len(bodies) == 1 else answer

    monkeypatch.setattr("leasehold._placement.FRESH", 0)
    bodies = []
    runs = Client(mock_server(losing, is_raw=True)).submit_many("t", range(500))
    assert (1 < len(partitions(runs)) <= 32, count(leasehold), len(bodies)) == (True, 500, 7)
    times = [one["idempotency_key"][:14] for one in json.loads(bodies[0])["executions"]]
    assert (times, times[0][:3]) == (sorted(times), "~lh")


def test_a_users_key_and_a_mailbox_still_choose_the_partition(leasehold):
    client, keys = leasehold.client, [f"~lh{number}" for number in range(20)]
    client.submit_many("t", range(16))
    first = client.submit_many("t", keys, idempotency_keys=keys)
    assert [Client().submit("t", key, idempotency_key=key).id for key in keys] == [run.id for run in first]
    assert len(partitions(client.submit_many("t", range(64), ordered_by="k"))) == 1


@pytest.mark.parametrize("placement", [(200, {"partitions": [60_000]}), (404, b""), (403, b"")])
def test_submits_need_no_usable_partitions(leasehold, mock_server, placement):
    url = mock_server(lambda path, body: forward(leasehold.url, path, body) if body else placement, is_raw=True)
    Client(url).submit_many("t", range(16))
    assert count(leasehold) == 16


def test_a_task_costs_at_most_300_bytes_down_150_up_and_one_asyncio_task(leasehold, mock_server, monkeypatch):
    # A worker that the machine holds up gives its prefetched tasks back, and they travel again.
    monkeypatch.setattr("leasehold._worker.slots.EARNED_WAIT_MAX", PATIENCE)

    def counting(path, body):
        status, answer = forward(leasehold.url, path, body)
        if b'"renew"' not in (body or b""):  # Renewals count the time that a slow machine takes.
            sizes.append((len(answer), len(body or b"")))
        return status, answer

    def factory(loop, work, **options):
        names.append(getattr(work, "__qualname__", ""))
        return asyncio.Task(work, loop=loop, **options)

    async def handler(payload):
        asyncio.get_running_loop().set_task_factory(factory)
        return payload[::-1]

    task, sizes, names = Task("t", bytes, bytes), [], []
    payloads = [bytes([number % 256, 0x1E]) * 512 for number in range(512)]
    runs = leasehold.client.submit_many(task, payloads)
    worker = Worker(url=mock_server(counting, is_raw=True), slots=64)
    worker.on(task)(handler)
    with working(worker):
        eventually(lambda: names and not count(leasehold, state="waiting") + count(leasehold, state="active"))
    assert [run.result() for run in runs[::50]] == [payload[::-1] for payload in payloads[::50]]
    down, up = (sum(column) / 512 - 1024 for column in zip(*sizes, strict=True))
    assert down <= 300
    assert up <= 150
    assert {name for name in names if names.count(name) > 256} == {"Service._attempt"}


def test_a_large_worker_has_two_polls_open_and_claims_no_more_than_its_slots(leasehold, mock_server):
    def pairing(path, body):
        if b'"poll_tasks"' in (body or b""):
            items = json.loads(body.partition(b"\x1e")[0])["items"]
            credits.extend(item["poll_tasks"]["request"]["credits"] for item in items if "poll_tasks" in item)
            if len(credits) in (2, 3):
                both.wait(PATIENCE)
        return forward(leasehold.url, path, body)

    async def handler():
        started.append(1)
        if len(started) > 64:
            await asyncio.Event().wait()

    credits, started, both = [], [], threading.Barrier(2)
    leasehold.client.submit_many("t", range(160))
    worker = Worker(url=mock_server(pairing, is_raw=True), slots=64, prefetch=0)
    worker.on("t")(handler)
    with working(worker):
        eventually(lambda: len(started) == 128)
        assert (credits[:3], both.broken, count(leasehold, state="waiting")) == ([64, 32, 32], False, 32)


def blocked_worker(leasehold, mock_server, status, is_blocked):
    def proxy(path, body):
        paths.add(path)
        return (status, b"<html>") if path == "/v1/exchange" and is_blocked() else forward(leasehold.url, path, body)

    paths = set()
    worker = Worker(url=mock_server(proxy, is_raw=True))
    worker.on("t")(lambda number: -number)
    return worker, paths


def test_one_error_page_of_a_proxy_loses_no_result(leasehold, mock_server):
    def proxy(path, body):
        is_result = path == "/v1/exchange" and b'"completions":[[' in body.replace(b" ", b"")
        return pages.pop() if is_result and pages else forward(leasehold.url, path, body)

    pages = [(400, b"<html>")]
    worker = Worker(url=mock_server(proxy, is_raw=True))
    worker.on("t")(lambda number: -number)
    with working(worker):
        assert (Client().submit("t", 1).result(PATIENCE), pages) == (-1, [])


def test_a_proxy_that_forbids_the_exchange_stops_a_worker(leasehold, mock_server):
    worker, _ = blocked_worker(leasehold, mock_server, 403, lambda: True)
    with pytest.raises(Refused, match="any proxy in between lets /v1/exchange through"):
        asyncio.run(worker.serve())


@pytest.mark.parametrize(("status", "warning"), [(404, "lets /v1/exchange through"), (503, "returned HTTP 503")])
def test_a_worker_waits_for_the_exchange_and_takes_no_other_route(leasehold, mock_server, caplog, status, warning):
    worker, paths = blocked_worker(leasehold, mock_server, status, lambda: warning not in caplog.text)
    with working(worker):
        assert Client().submit("t", 1).result(PATIENCE) == -1
    assert not [path for path in paths if path.endswith(("/poll-tasks", "/complete"))]


@pytest.mark.parametrize("is_late", [False, True])
def test_a_cancellation_that_a_handler_leaves_behind_loses_no_result(leasehold, is_late):
    async def handler():
        cancel = asyncio.current_task().cancel
        return bool(asyncio.get_running_loop().call_soon(cancel) if is_late else cancel())

    assert start(leasehold, handler).result(PATIENCE) is True
