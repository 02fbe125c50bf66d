"""Groups, start deadlines and delayed children, as far as the shared scenarios cannot show them."""

import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from conftest import PATIENCE, start

from leasehold import Child, Client, Schedule, Task, Worker
from leasehold.testing import Engine

LATER = datetime(2100, 1, 1, tzinfo=UTC)


def test_cancel_all_stays_in_the_namespace_of_its_client(leasehold):
    with Client(leasehold.url, namespace="staging") as staging:
        runs = [client.submit("t", group=7) for client in (staging, leasehold.client)]
        assert staging.cancel_all(group=7) == 1
        assert [run.status()["public_state"] for run in runs] == ["cancelled", "waiting"]


def test_cancel_all_keeps_its_cursor_through_an_outage(mock_server):
    answers = [(200, {"cancelled": 0, "next": "a"}), (200, {"cancelled": 2, "next": "b"})]
    answers += [(502, b"")] * 5 + [(200, {"cancelled": 3, "next": None})]
    requests = []

    def answer(_, body):
        requests.append((body.get("cursor"), body["wait_ms"]))
        return answers.pop(0)

    with Client(mock_server(answer)) as client:
        assert client.cancel_all(group="g") == 5
    assert requests == [(None, 0), ("a", 5000), *[("b", 5000)] * 6]


def test_call_is_refused_if_it_omits_the_namespace_of_its_client(mock_server):
    url = mock_server(lambda *_: (200, {}))
    with Client(url, namespace="staging") as staging, Client(url) as plain:
        plain.call("search_executions")
        staging.call("server_time_ms")
        staging.call("search_executions", namespace=None)
        staging.call("start_bulk", filter={"namespace": "prod"})
        with pytest.raises(ValueError, match="set namespace in the arguments"):
            staging.call("search_executions")
        with pytest.raises(ValueError, match="set namespace in filter"):
            staging.call("start_bulk", filter={"kind": "t"})


def test_a_handler_is_warned_of_a_submit_into_its_own_group(leasehold, caplog):
    def handler(group, steps):
        steps.run("next", lambda _: leasehold.client.submit("next", lane="other", group=group).id)

    start(leasehold, handler).result()
    for group, warnings in ("other", 0), ("own", 1), ("own", 1):
        leasehold.client.submit("t", group, group="own").result()
        assert caplog.text.count("submits into its own group") == warnings


def test_a_child_leaves_by_its_declaration_and_may_copy_the_tags_of_a_member(leasehold):
    worker = Worker()
    worker.on("child")(lambda ctx: ctx.group)

    def handler(steps, ctx):
        tasks = Task("child"), Task("child", group=None)
        return [steps.call(("child", at), task, tags=ctx.tags) for at, task in enumerate(tasks)]

    assert start(leasehold, handler, worker=worker).result() == [None, None]
    assert leasehold.client.submit("t", group="g").result() == ["g", None]


def test_a_child_starts_at_the_end_of_its_delay(leasehold):
    worker, started, due = Worker(), [], leasehold.now() + timedelta(hours=2)
    worker.on("child")(lambda name: started.append(name))

    def handler(steps):
        for name, delay in ("past", -5), ("duration", 3600), ("time", due):
            steps.spawn(name, "child", name, delay=delay, spread=name == "duration")
        with pytest.raises(ValueError, match="ordered_by cannot be combined with delay"):
            steps.call("ordered", "child", delay=1, ordered_by="k")

    start(leasehold, handler, worker=worker).result()
    for seconds, count in (3590, 1), (10, 2), (3600, 3):
        leasehold.advance(seconds)
        assert started == ["past", "duration", "time"][:count]


def test_within_carries_the_options_or_refuses_a_store_that_would_ignore_them(tmp_path):
    with Engine(db=tmp_path / "s.db") as engine, closing(sqlite3.connect(tmp_path / "s.db", PATIENCE)) as within:
        with within:
            late = engine.client.submit("t", within=within, start_within=5)
        assert late.wait() == "expired"
        with within:
            member = engine.client.submit("t", within=within, group="g")
        engine.client.cancel_all(group="g")
        engine.advance()
        assert member.status()["public_state"] == "cancelled"


def test_wrong_options_name_their_remedy(leasehold):
    client = leasehold.client
    for wrong, remedy in [
        (lambda: client.cancel_all(group=None), "1 to 256 bytes"),
        (lambda: client.submit("t", group="ü" * 129), "1 to 256 bytes"),
        (lambda: client.submit("t", start_within=0), "None for no limit"),
        (lambda: client.submit("t", start_by=60), "for a duration, use start_within"),
        (lambda: client.actor("cart", "k").tell("add", group="g"), "does not accept group"),
        (lambda: Task("t", start_by=LATER), "use start_within"),
        (lambda: Schedule("s", "t", every=60, start_by=LATER), "use start_within"),
        (lambda: Child("t", group="g"), "does not accept group"),
        (lambda: Child("t", delay=1), "start its handler with steps.sleep"),
    ]:
        with pytest.raises((TypeError, ValueError), match=remedy):
            wrong()
