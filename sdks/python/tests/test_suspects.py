"""A task that was reclaimed twice in a row starts apart from other such tasks, and does not block the rest."""

import threading

from conftest import PATIENCE, eventually, forward, polls, working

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
        for poll in polls(body):
            events.append("poll")
            if "carts" in poll["lanes"] and not may_answer.is_set():
                assert may_answer.wait(PATIENCE)
                events.append("response")
                return 200, {"items": [{"outcome": "polled", "answer": []}]}
        return forward(leasehold.url, path, body)

    worker = Worker(url=mock_server(relay), lease=600)
    worker.on("healthy")(lambda: None)

    @worker.actor
    class Cart(Actor, name="cart", lane="carts"):
        def add(self) -> None: ...

    @worker.on("t")
    async def handler():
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


def crash_with(client, runs, times):
    poll = {"worker_id": "dead", "worker_instance_id": "dead", "lanes": ["default"], "credits": len(runs)}
    for _ in range(times):
        claimed = client.call("poll_tasks", poll, lease_ttl_ms=60_000, capabilities=["leasehold.timeouts"])
        assert len(claimed["tasks"]) == len(runs)
        for run in runs:
            client.call("revoke_lease", execution_id=run.id)


def test_a_suspect_gets_work_done_by_its_own_worker_while_another_suspect_waits(leasehold):
    client = Client()
    events = []
    worker = Worker(slots=2)
    worker.on("other")(lambda: "done")

    @worker.on("t")
    def handler():
        events.append("start")
        events.append(client.submit("other").result(PATIENCE))

    runs = client.submit_many("t", [None, None], timeout=40)
    crash_with(client, runs, 4)
    with working(worker):
        assert [run.wait(PATIENCE) for run in runs] == ["completed", "completed"]
    assert events == ["start", "done", "start", "done"]


def test_new_suspects_can_wait_for_each_other(leasehold):
    client = Client()
    both = threading.Barrier(2)
    worker = Worker()
    worker.on("t")(lambda: both.wait(PATIENCE))

    runs = client.submit_many("t", [None, None], timeout=40)
    crash_with(client, runs, 2)
    with working(worker):
        assert {run.result(PATIENCE) for run in runs} == {0, 1}
