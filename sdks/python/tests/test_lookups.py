"""Limits by name, executions by key, and the feed of events."""

import json
from contextlib import closing
from itertools import islice

import pytest
from conftest import eventually, start
from operations import ROOT

from leasehold import Client, ExecutionFailed, Refused, limit_id


@pytest.mark.parametrize("of", ["budget", "quota"])
def test_names_have_the_ids_of_every_sdk(of):
    for case in json.loads((ROOT / "tests/sdks/vectors/limit_names.json").read_bytes()):
        if case[of]:
            assert limit_id(case["name"], of) == case[of]
        else:
            with pytest.raises(ValueError, match=f"is not a valid {of} name"):
                limit_id(case["name"], of)


def test_limits_go_by_name(leasehold, caplog):
    client = leasehold.client
    client.create_budget("tokens", tokens=9)
    client.create_quota("seats", max_concurrent=1)
    start(leasehold, lambda _, ctx: [ctx.spend(name, tokens=4) for name in ("tokens", "typo")]).result()
    assert [(one["name"], one["usage"]) for one in client.call("list_budgets")["items"]] == [("tokens", {"tokens": 4})]
    limits = client.submit("t", budgets=["tokens"], quota="seats").explain()["limits"]
    assert [limit.get("name") for limit in limits] == ["tokens", "seats"]
    assert "budget typo" in caplog.text


def test_a_missing_limit_and_a_quota_of_zero_are_refused(leasehold):
    client = leasehold.client
    with pytest.raises(Refused, match=f"create the budget {limit_id('tokns', 'budget')}"):
        client.submit("t", budgets=["tokns"])
    flow = client.flow("f")
    flow.add("a", "t", quota="seets")
    with pytest.raises(Refused, match="create the quota"):
        flow.submit()
    for limit in "max_concurrent", "rate", "total_max_concurrent", "total_rate":
        with pytest.raises(ValueError, match="must be at least 1"):
            client.put_quota("seats", **{limit: 0})


def test_a_reservation_waits_for_a_missing_budget_and_gets_nothing_from_an_empty_one(leasehold, caplog):
    def handler(_, ctx):
        with ctx.reserve("credit", tokens=1000):
            return "spent"

    run = start(leasehold, handler)
    eventually(lambda: "budget credit does not exist" in caplog.text)
    leasehold.client.create_budget("credit", tokens=0)
    with pytest.raises(ExecutionFailed, match="out of tokens"):
        run.result()


def test_a_key_finds_its_execution(leasehold):
    client = Client(leasehold.url, namespace="shop")
    for key in {"singleton": 7}, {"idempotency_key": 7}:
        assert client.find("cart", **key) is None
        assert client.submit("cart", **key).id == client.find("cart", **key).id
    with pytest.raises(ValueError, match="has the kind 'cart'"):
        client.find("order", idempotency_key=7)


def test_events_begin_at_the_call_and_resume_at_a_cursor(leasehold):
    client, wanted = leasehold.client, {"family": "completion", "kind": ["a", "b"]}
    client.submit("a").cancel()
    with closing(client.events(**wanted)) as events:
        for kind in "other", "b":
            (run := client.submit(kind)).cancel()
        event = next(events)
    assert (event.type, event.execution_id, event.details["outcome"]) == ("completed", run.id, "cancelled")
    with closing(client.events(cursor=event.cursor, checkpoints=True, **wanted)) as events:
        assert next(events).type == "checkpoint"
        assert next(one.id for one in events if one.id) == event.id
    with pytest.raises(Refused, match="cursor"):
        client.events(cursor="damaged")


def test_a_broken_feed_loses_and_repeats_no_event(mock_server):
    def feed(path, _):
        paths.append(path)
        events = [{"item": "event", "type": "held", "id": id} for id in ids[: len(paths)]]
        items = [{"item": "checkpoint", "cursor": f"c{len(paths)}"}, *events]
        return 200, "".join(f"data: {json.dumps(item)}\n\n" for item in items).encode()

    ids, paths = ["1-5-9-0", "1-5-9", "2-5-1", "1-5-10"], []
    with closing(Client(mock_server(feed)).events()) as events:
        assert [event.id for event in islice(events, 4)] == ids
    assert [path.partition("=")[2] for path in paths] == ["", "c1", "c2", "c3"]


def test_a_limit_that_exists_with_other_numbers_is_logged(leasehold, caplog):
    for most in 600, 600, 60:
        assert not caplog.messages
        leasehold.client.create_quota("mail", rate=most)
        leasehold.client.create_budget("tokens", tokens=most)
    assert len(caplog.messages) == 2
