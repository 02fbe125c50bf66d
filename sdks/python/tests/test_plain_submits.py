"""A submit without a key gets an id, unless retention could remove its execution before a repeat."""

import json
import os
from concurrent.futures import ThreadPoolExecutor
from uuid import UUID

import pytest
import urllib3
from conftest import forward

from leasehold import OutcomeUnknown, Task
from leasehold._ids import rising_uuid
from leasehold.codec import Codec, Encryption


class Relay:
    """Records creates. `change` may alter the placement, and `faults` the answers to the next requests that create."""

    def __init__(self, leasehold, mock_server):
        self._url, self.url = leasehold.url, mock_server(self._answer, is_raw=True)
        self.requests, self.creates, self.faults = [], [], []
        self.change = lambda placement: placement

    def _answer(self, path, body):
        status, answer = forward(self._url, path, body)
        self.requests.append(path.rpartition("/")[2])
        if path == "/v1/placement":
            return status, self.change(json.loads(answer))
        if body:
            self.creates += json.loads(body).get("executions") or [json.loads(body)]
        return self.faults.pop(0)(json.loads(answer)) if self.faults else (status, answer)


@pytest.fixture
def relay(leasehold, mock_server):
    return Relay(leasehold, mock_server)


def count(leasehold):
    return len(leasehold.client.call("search_executions", limit=1000)["items"])


def lose(_):
    return 502, b""


def doubt_first(answer):
    return 200, [{"Error": {"status": 503, "code": "outcome_unknown", "error": "the store is silent"}}, *answer[1:]]


def submit_16(**options):
    return lambda client: client.submit_many("t", range(16), **options)


def test_a_plain_submit_has_an_id_and_neither_key_nor_policy(leasehold, relay, run_with):
    async def submit(client):
        return [*await client.submit_many("t", range(40)), await client.submit("t", 40)]

    runs = run_with(submit, relay.url)
    assert relay.requests == ["placement", "bulk", "executions"]
    assert {frozenset(create) for create in relay.creates} == {frozenset(("execution_kind", "payload", "execution_id"))}
    assert [run.id for run in runs] == [create["execution_id"] for create in relay.creates]
    ids = [UUID(run.id[-36:]) for run in runs]
    assert (ids, {id.version for id in ids}) == (sorted(set(ids)), {7})
    assert abs((ids[0].int >> 80) - leasehold.client.call("server_time_ms")["server_time_ms"]) < 600_000


@pytest.mark.parametrize("options", [{"retention": 599}, {"refuse_different": True}, {"ordered_by": "k"}], ids=str)
def test_some_options_keep_the_generated_key(relay, run_with, options):
    async def submit(client):
        await client.submit_many("t", range(16), retention=600)
        await client.submit_many("t", range(16), **options)

    run_with(submit, relay.url)
    assert ["execution_id" in create for create in relay.creates] == [True] * 16 + [False] * 16
    assert len({create["idempotency_key"] for create in relay.creates[16:]}) == 16


def test_a_server_that_may_not_keep_ended_executions_gets_keys(leasehold, relay, run_with):
    relay.change = lambda placement: placement | {"keeps_ended": False}
    relay.faults = [lose]
    run_with(submit_16(), relay.url)
    assert (relay.requests, count(leasehold)) == (["placement", "bulk", "bulk"], 16)
    for create in relay.creates:
        assert (create["idempotency_key"][:3], create["policy"]) == ("~lh", {"dedup_window_ms": 600_000})
        assert create.keys() & {"partition_id", "execution_id"} == {"partition_id"}


@pytest.mark.parametrize(("fault", "repeat"), [(lose, "bulk"), (doubt_first, "executions")])
def test_a_repeat_reads_the_placement_and_doubles_nothing(leasehold, relay, run_with, fault, repeat):
    relay.faults = [fault]
    runs = run_with(submit_16(), relay.url)
    assert (relay.requests, count(leasehold)) == (["placement", "bulk", "placement", repeat], 16)
    assert (relay.creates[16], any(run.is_duplicate for run in runs)) == (relay.creates[0], False)


@pytest.mark.parametrize(("fault", "size"), [(lose, 16), (lose, 1), (doubt_first, 16)])
def test_nothing_is_repeated_once_retention_is_brief(relay, run_with, fault, size):
    async def submit(client):
        await client.submit_many("t", range(16))
        relay.change = lambda placement: placement | {"keeps_ended": False}
        relay.faults = [fault]
        with pytest.raises(OutcomeUnknown):
            await client.submit_many("t", range(size))
        await client.submit("t")

    run_with(submit, relay.url)
    assert ["execution_id" in create for create in relay.creates] == [True] * (16 + size) + [False]


def test_an_id_in_a_partition_that_the_store_lacks_gives_way_to_a_key(leasehold, relay, run_with):
    relay.change = lambda _: {"partitions": [60_000], "now_ms": 1, "keeps_ended": True}
    run_with(submit_16(), relay.url)
    assert (count(leasehold), "idempotency_key" in relay.creates[-1]) == (16, True)


def test_equal_payloads_are_encrypted_differently_and_each_repeat_alike(leasehold, relay, run_with):
    codec = Codec(Encryption({"k": "1" * 64}, current="k"))
    relay.faults = [doubt_first]
    runs = run_with(lambda client: client.submit_many("t", ["secret"] * 16), relay.url, codec=codec)
    assert len({str(create["payload"]) for create in relay.creates}) == 16
    assert ("execution_id" in relay.creates[0], relay.creates[16]) == (True, relay.creates[0])
    assert b"secret" not in urllib3.request("GET", f"{leasehold.url}/v1/executions/{runs[0].id}/context").data


def test_the_options_of_many_submits_are_built_once(leasehold, monkeypatch):
    task, calls = Task("t", retries=2), []
    monkeypatch.setattr("leasehold.task.policy_of", lambda options: calls.append(options) or {})
    leasehold.client.submit_many(task, range(50))
    assert (len(calls), count(leasehold)) == (1, 50)


def test_ids_rise_in_all_threads_also_when_the_clock_goes_back():
    with ThreadPoolExecutor(4) as threads:
        lists = list(threads.map(lambda _: [rising_uuid("a", 9 - n // 500) for n in range(1000)], range(4)))
    assert [sorted(ids) for ids in lists] == lists
    assert len({id for ids in lists for id in ids}) == 4000
    assert {(UUID(id).version, UUID(id).int >> 80, str(UUID(id)) == id) for id in lists[0]} == {(7, 9, True)}


def test_a_forked_process_does_not_follow_the_ids_of_its_parent():
    rising_uuid("forked", 9)
    if not (child := os.fork()):
        os._exit(UUID(rising_uuid("forked", 5)).int >> 80)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 5
