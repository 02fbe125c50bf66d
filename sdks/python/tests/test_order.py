"""The order of a client's sends, ordered keys and fair lanes."""

import asyncio
import pickle
import sqlite3
import threading
from contextlib import closing

import pytest
from conftest import PATIENCE, eventually, forward, start

from leasehold import AsyncClient, Client, ExecutionFailed, Permanent, Refused, StillRunning, Worker
from leasehold.testing import Engine


@pytest.mark.parametrize("is_actor", [True, False])
def test_a_send_that_finds_no_room_fails_those_behind_it(mock_server, is_actor):
    def full(path, body):
        requests.append(body)
        return 429, {"code": "resource_exhausted", "error": "the mailbox is full", "facts": {"subject": "mailbox"}}

    async def flood():
        def send(n):
            return client.actor("log", 1).tell("add", n) if is_actor else client.submit("t", n, ordered_by=1)

        errors = await asyncio.gather(*map(send, range(600)), return_exceptions=True)
        assert ({error.code for error in errors}, len(requests)) == ({"resource_exhausted"}, 1)
        await asyncio.gather(send(0), return_exceptions=True)
        assert len(requests) == 2

    requests, client = [], AsyncClient(mock_server(full))
    asyncio.run(flood())


def test_sends_keep_their_order_over_a_lost_answer_and_a_malformed_neighbour(leasehold, mock_server):
    def relay(path, body):
        status, answer = forward(leasehold.url, path, body)
        return (losses.pop(), b"") if status == 200 and losses else (status, answer)

    async def flood():
        log = AsyncClient(mock_server(relay)).actor("log", 1)
        return await asyncio.gather(*(log.tell("add", priority=n) for n in (0, "high", 2)), return_exceptions=True)

    losses = [502]
    first, error, last = asyncio.run(flood())
    waiting = leasehold.client.call("describe_mailbox", name="log", key="1")["messages"]
    assert (type(error), [id[-36:] for id in waiting]) == (Refused, [first[-36:], last[-36:]])


def test_a_timeout_has_the_handle_and_the_cause(leasehold):
    log = Client().actor("log", 1)
    log.tell("add")
    with pytest.raises(StillRunning, match="mailbox") as late:
        log.ask("add", timeout=0, idempotency_key=7)
    again = log.submit("add", idempotency_key=7)
    assert (again.id, again.is_duplicate) == (late.value.execution.status()["id"], True)
    assert str(pickle.loads(pickle.dumps(late.value))) == str(late.value)
    run = start(leasehold, lambda steps: steps.sleep("nap", 3600))
    leasehold.advance()
    assert run.explain()["waiting"].startswith("sleeping until")


def test_only_a_message_loses_the_mark_of_a_rejection(leasehold):
    def refuse(step):
        raise Permanent(category="rejected:fraud")

    for run in start(leasehold, lambda steps: steps.run("a", refuse)), leasehold.client.submit("t", ordered_by=1):
        with pytest.raises(ExecutionFailed) as failed:
            run.result()
        assert failed.value.category == "rejected:fraud"


def test_a_transaction_and_a_parent_submit_into_the_same_mailbox(tmp_path):
    def parent(steps):
        steps.call("ordered", "note", 3, ordered_by="ü", mailbox="notes")
        return len({steps.spawn(("far", n), "other", spread=True).id().split("-")[0][:7] for n in range(12)})

    seen = []
    with Engine(db=tmp_path / "db") as engine, closing(sqlite3.connect(tmp_path / "db", timeout=60)) as connection:
        with connection:
            runs = engine.client.submit_many("note", range(3), ordered_by="ü", mailbox="notes", within=connection)
        engine.stub("note", seen.append)
        engine.stub("other", lambda: None)
        eventually(
            lambda: engine.advance() or engine.client.call("describe_mailbox", name="notes", key="ü")["count"] == 3
        )
        assert start(engine, parent).result() > 1
        assert (seen, runs[0].wait()) == ([0, 1, 2, 3], "completed")


def test_a_fair_lane_cuts_the_prefetch_to_the_slots(leasehold, caplog):
    gate, worker = threading.Event(), Worker(slots=2, prefetch=50)
    runs = leasehold.client.submit_many("t", range(10), fair_key="acme")
    leasehold.advance()
    worker.on("t")(lambda: gate.wait(PATIENCE))
    leasehold.start(worker)
    eventually(lambda: "at most 2 tasks" in caplog.text)
    eventually(lambda: [run.status()["public_state"] for run in runs].count("active") == 4)
    gate.set()
    assert all(run.result() for run in runs)
    assert caplog.text.count("uses fair scheduling") == 1
