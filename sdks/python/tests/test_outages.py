"""Finished work outlives an outage, a repeated poll recovers its tasks, and a surplus read comes back later."""

import asyncio
import threading
import time
from collections import Counter

import pytest
from conftest import PATIENCE, calls_in, eventually, forward, journal, polls, serve, working

from leasehold import Actor, AsyncClient, Client, ExecutionFailed, Permanent, Unreachable, Wait, Worker


def busy(subject, ms):
    return 429, {"error": "busy", "code": "resource_exhausted", "retry_after_ms": ms, "facts": {"subject": subject}}


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    with serve(tmp_path_factory.mktemp("outages"), store__kind="memory") as url:
        yield url


@pytest.mark.parametrize("fault", [(502, b""), busy("store", 50)], ids=["proxy", "full"])
def test_finished_work_is_reported_after_its_lease_has_run_out(url, mock_server, fault, caplog):
    is_down, runs, lane = threading.Event(), Counter(), f"outage-{fault[0]}"

    def answer(path, body):
        for poll in polls(body):
            poll["lease_ttl_ms"] = 600_000  # Stands for the server's grace.
        is_spared = fault[0] == 429 and path.endswith(("/frames", "/suspend"))
        return fault if is_down.is_set() and not is_spared else forward(url, path, body)

    def work(name):
        runs[name] += 1
        assert runs[name] == 1
        assert is_down.wait(PATIENCE)
        return name

    class Cart(Actor, name=lane, lane=f"{lane}-actors"):
        def add(self) -> str:
            return work("message")

    worker = Worker(url=mock_server(answer), lanes=[lane], lease=2)
    worker.actor(Cart)

    @worker.on("result")
    def result(ctx):
        ctx.emit(work("result"))
        return "result"

    @worker.on("failure")
    async def failure():
        raise Permanent(await asyncio.to_thread(work, "failure"))

    @worker.on("steps")
    async def branches(steps, ctx):
        async def quiet(_):
            await asyncio.to_thread(work, "quiet")

        async def talk(_):
            await ctx.emit(await asyncio.to_thread(work, "talk"))

        await asyncio.gather(steps.run("quiet", quiet), steps.run("talk", talk))
        return "steps"

    @worker.on("wait")
    def wait(steps):
        work("wait")
        steps.wait("review", Wait.operator())

    @worker.on("long")
    async def long():
        runs["long"] += 1
        if runs["long"] == 1:
            await asyncio.Event().wait()
        return "long"

    client = Client(url)
    with working(worker):
        tasks = {kind: client.submit(kind, lane=lane) for kind in ("result", "steps", "long", "failure", "wait")}
        tasks["message"] = client.execution(client.actor(Cart, "a").tell(Cart.add))
        eventually(lambda: len(runs) == 7)
        is_down.set()
        eventually(lambda: all(lease.has_lapsed for lease in list(worker._service._keeper.held.values())))
        is_down.clear()
        with pytest.raises(ExecutionFailed, match="failed: failure"):
            tasks.pop("failure").result(PATIENCE)
        waiting = tasks.pop("wait")
        eventually(lambda: waiting.status()["public_state"] == "suspended")
        assert [task.result(PATIENCE) for task in tasks.values()] == list(tasks)
    for kind, effect in ("long", "is cancelled"), ("result", "is kept until the server responds"):
        assert any(f"{tasks[kind].id} has expired" in line and f"{effect}." in line for line in caplog.messages)
    assert sorted(journal(tasks["steps"])) == ["result quiet", "result talk"]
    assert [name for name, count in runs.items() if count > 1] == ["long"]


@pytest.mark.parametrize(("kind", "count"), [("task", 1), ("task", 2), ("method", 1)])
def test_a_handler_that_returns_after_its_time_limit_is_not_completed(url, mock_server, kind, count):
    renewals = []

    def answer(path, body):
        renewals.append(calls_in(path, body).count("renew"))
        status, data = forward(url, path, body)
        # The server stands for one that defers the timeout after an outage.
        return status, data.replace(b'"terms":{', b'"terms":{"attempt_timeout_at":1,')

    lane = f"late-{kind}-{count}"
    worker = Worker(url=mock_server(answer), lanes=[lane])
    together = asyncio.Barrier(count)

    @worker.on("t")
    async def late():
        await together.wait()

    @worker.actor
    class Cart(Actor, name=lane, lane=f"{lane}-actors"):
        async def add(self) -> None: ...

    def submit():
        client = Client(url)
        if kind == "method":
            return client.execution(client.actor(Cart, "a").tell(Cart.add))
        return client.submit("t", lane=lane)

    with working(worker):
        runs = [submit() for _ in range(count)]
        eventually(lambda: sum(renewals) > count)
        for run in runs:
            status = run.status()
            assert (status["public_state"], status["current_attempt_index"]) == ("active", 0)
            run.cancel()
        eventually(lambda: not worker._service._tasks)


def test_unreported_outcomes_stop_the_claims_but_not_the_stop(url, mock_server, monkeypatch):
    monkeypatch.setattr("leasehold._worker.service.CANCEL_GRACE", 0.1)
    refused, runs = [], []

    def answer(path, body):
        if "complete" in calls_in(path, body):
            refused.append(path)
            return busy("node", 0)
        return forward(url, path, body)

    worker = Worker(url=mock_server(answer), lanes=["held"], slots=1)
    worker.on("t")(lambda: runs.append(None))
    for _ in range(8):
        Client(url).submit("t", lane="held")
    with working(worker):
        service = eventually(lambda: len(runs) >= 4 and worker._service)
        refused.clear()
        eventually(lambda: len(refused) > 12)
    assert (len(runs), service.attempts.is_closed) == (4, True)


def test_a_poll_without_an_answer_is_repeated_and_gets_its_task(url, mock_server):
    lost = []

    def answer(path, body):
        status, data = forward(url, path, body)
        if polls(body) and not lost and b'"execution_kind"' in data:
            lost.append(polls(body)[0]["request_id"])
            return 502, b""
        return status, data

    worker = Worker(url=mock_server(answer), lanes=["lost"], lease=600)
    worker.on("t")(lambda: "done")
    with working(worker):
        assert Client(url).submit("t", lane="lost").result(PATIENCE) == "done"
    assert lost[0].startswith("706f6c6c-")
    assert lost[0].endswith("00000001")


def test_a_surplus_read_is_sent_again_after_the_advised_pause(mock_server):
    times = []

    def answer(path, body):
        times.append(time.monotonic())
        return busy("read queue", 200) if len(times) == 1 else (200, {"server_time_ms": 7})

    assert Client(mock_server(answer)).call("server_time_ms") == {"server_time_ms": 7}
    assert times[1] - times[0] >= 0.2


def test_a_late_answer_does_not_advise_starting_a_server(mock_server):
    has_left = threading.Event()
    transport = AsyncClient(mock_server(lambda *_: (200, has_left.wait(PATIENCE))))._transport

    async def read():
        try:
            await transport.call("server_time_ms", {}, deadline=0.1)
        finally:
            has_left.set()
            await transport.close()

    with pytest.raises(Unreachable, match="in time; run `leasehold doctor`"):
        asyncio.run(read())
