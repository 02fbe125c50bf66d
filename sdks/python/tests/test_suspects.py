"""A task that has used half its reclaims runs while its worker can claim no other such task."""

import threading

from conftest import PATIENCE, eventually, forward, working
from test_outages import polls

from leasehold import Actor, Client, Worker


def suspect(client, **options):
    run = client.submit("t", policy={"max_reclaim_count": 2}, **options)
    poll = {"worker_id": "dead", "worker_instance_id": "dead", "lanes": ["default"], "credits": 1}
    assert client.call("poll_tasks", poll, lease_ttl_ms=60_000, capabilities=["leasehold.timeouts"])["tasks"]
    client.call("revoke_lease", execution_id=run.id)
    return run


def test_a_suspect_waits_for_the_open_polls_without_losing_its_time(leasehold, mock_server):
    client = Client()
    events = []
    may_answer = threading.Event()

    def relay(path, body):
        for poll in polls(path, body):
            events.append("poll")
            if "carts" in poll["lanes"] and not may_answer.is_set():
                assert may_answer.wait(PATIENCE)
                events.append("response")
                return 200, {"tasks": []}
        return forward(leasehold.url, path, body)

    worker = Worker(url=mock_server(relay), lease=600)
    worker.on("healthy")(lambda: None)

    @worker.actor
    class Cart(Actor, name="cart", lane="carts"):
        def add(self) -> None: ...

    @worker.on("t")
    def handler(ctx):
        ctx.progress(1)  # A poll that was due would be sent by now.
        return list(events)

    def now():
        return client.call("server_time_ms")["server_time_ms"]

    run = suspect(client, timeout=3)
    beside = client.submit("healthy", priority=9)
    with working(worker):
        assert beside.wait(PATIENCE) == "completed"
        limit = now() + 3000
        eventually(lambda: now() > limit)
        may_answer.set()

        assert run.result(PATIENCE) == ["poll", "poll", "response"]
        assert client.submit("healthy").wait(PATIENCE) == "completed"


def test_polling_resumes_beside_a_suspect_that_runs_for_long(leasehold, monkeypatch):
    monkeypatch.setattr("leasehold._worker.suspects.APART_MAX", 0.1)
    worker = Worker()
    worker.on("t")(lambda: Client().submit("other").result(PATIENCE))
    worker.on("other")(lambda: "done")

    run = suspect(Client())
    with working(worker):
        assert run.result(PATIENCE) == "done"
