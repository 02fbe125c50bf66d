"""What a worker declares, and which claimed tasks it does not start."""

import re
import threading
from uuid import uuid4

import pytest
from conftest import PATIENCE, eventually, start, working

from leasehold import Client, Schedule, Task, Worker


def state(run):
    return run.status()["public_state"]


def test_a_worker_declares_its_tasks_and_names_limits_that_an_execution_lacks(leasehold, caplog):
    worker = Worker()

    @worker.on(Task("fetch", int, lane="web", retries=3, quota=uuid4()))
    def fetch(page):
        """Fetches a page."""

    leasehold.start(worker)
    (task,) = eventually(lambda: leasehold.client.call("list_tasks")["items"])
    assert (task["lane_id"], task["description"]) == ("web", "Fetches a page.")
    assert (task["payload_schema"], task["policy"]["retry_policy"]) == ({"type": "integer"}, {"max_retries": 3})
    for _ in range(2):
        leasehold.client.submit("fetch", 1, lane="web").result()
    assert caplog.text.count("runs without the retries, quota that the task 'fetch' declares") == 1


def test_an_unknown_kind_has_ten_minutes_from_its_first_give_back(leasehold, caplog):
    worker, run = Worker(), leasehold.client.submit("remind", delay=900)
    worker.on("other")(lambda: None)
    leasehold.advance(900)
    with working(worker):
        eventually(lambda: state(run) in ("delayed", "failed"))
        assert state(run) == "delayed"
        eventually(lambda: re.search("to the queue.*in the lane .default", caplog.text))
        leasehold.client.call("reschedule_execution", execution_id=run.id, delay_ms=601_000)
        leasehold.advance(601)
        assert Client().execution(run.id).wait(PATIENCE) == "failed"


@pytest.mark.parametrize("limit", ["timeout", "quota"])
def test_a_task_with_a_limit_does_not_wait_in_a_worker(leasehold, limit):
    client, gate, quota = leasehold.client, threading.Event(), uuid4()
    client.create_quota(quota, rate=100)
    first, _ = client.submit_many("t", [None, None], priority=9)  # They fill the first poll, which is small.
    limited = client.submit("t", priority=5, **{limit: 3600 if limit == "timeout" else quota})
    plain = client.submit("t")
    start(leasehold, lambda: gate.wait(PATIENCE), worker=Worker(slots=1, prefetch=10))
    eventually(lambda: [*map(state, (first, plain, limited))] == ["active", "active", "waiting"])
    gate.set()
    assert limited.result()


def test_a_task_that_was_replaced_while_it_waited_does_not_start(leasehold, monkeypatch):
    monkeypatch.setattr("leasehold._worker.attempt.WAIT_MAX_MS", -1, raising=False)
    gate, begun = threading.Event(), []
    start(leasehold, lambda name: begun.append(name) or gate.wait(PATIENCE), "first", Worker(slots=1, prefetch=10))
    eventually(lambda: begun)
    old = leasehold.client.submit("t", "old", replacing="k")
    eventually(lambda: state(old) == "active")
    new = leasehold.client.submit("t", "new", replacing="k")
    gate.set()
    assert (new.result(), begun) == (True, ["first", "new"])


def test_tasks_with_half_their_reclaims_hold_their_leases_apart(leasehold):
    client, worker = leasehold.client, Worker()
    runs = client.submit_many("t", range(3), policy={"max_reclaim_count": 2})
    poll = {"worker_id": "dead", "worker_instance_id": "dead", "lanes": ["default"], "credits": 3}
    assert len(client.call("poll_tasks", poll, lease_ttl_ms=60_000)["tasks"]) == 3
    for run in runs:
        client.call("revoke_lease", execution_id=run.id)
    worker.on("t")(lambda: sum(run.status()["state_vector"]["ownership_state"] == "leased" for run in runs))
    leasehold.start(worker)
    assert [run.result() for run in runs] == [1, 1, 1]


def test_schedules_that_another_service_has_retired_are_logged(leasehold, caplog):
    for name in "invoices", "reports":
        worker = Worker()
        worker.on("t")(lambda: None)
        worker.schedules("shop", [Schedule(name, "t", every=3600, replace_unclaimed=True)])
        leasehold.start(worker)
    (warning,) = caplog.messages
    assert "invoices, which are retired" in warning
