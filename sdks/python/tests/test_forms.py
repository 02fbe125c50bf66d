"""What the SDK computes without a server."""

import asyncio
import base64
import json
import pickle
import re
import tomllib
from datetime import datetime
from uuid import UUID

import operations
import pytest
from pydantic import BaseModel

import leasehold
from leasehold import Client, Debounce, ExecutionFailed, Schedule, Step, Task, Worker, _inbox
from leasehold._values import loads_verbatim
from leasehold._worker.earning import may_wait
from leasehold._worker.lease import Lease
from leasehold.task import Request

ROOT = operations.ROOT
PROJECT = tomllib.loads((ROOT / "sdks/python/pyproject.toml").read_text())["project"]


def vectors(name):
    return json.loads((ROOT / f"tests/sdks/vectors/{name}.json").read_bytes())


def test_the_table_of_operations_is_current():
    assert operations.TABLE.read_text() == operations.table(), "run python tests/operations.py"


def test_the_version_is_that_of_the_workspace():
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert leasehold.__version__ == PROJECT["version"] == workspace


def test_no_dependency_is_pinned_below_its_next_major_version():
    for requirement in PROJECT["dependencies"]:
        least, bound = re.fullmatch(r"\w+>=(\d+)\.\d+,<(\d+)", requirement).groups()
        assert int(bound) == int(least) + 1


def test_rows_keys_partitions_and_lanes_equal_those_of_rust():
    for case in vectors("inbox_rows"):
        body = {"lane_id": case["lane"], "execution_kind": case["kind"], "execution_deadline_at": case["deadline_at"]}
        payload, policy = base64.b64decode(case["payload"]), case["policy"] and case["policy"].encode()
        row = _inbox.encode(
            case["partition"], UUID(case["uuid"]), case | body, payload, case["payload_encoding"], policy
        )
        assert row == base64.b64decode(case["row"])
    for case in vectors("partitions"):
        assert _inbox.partition_of(case["namespace"], case["key"], case["count"]) == case["partition"]
    for case in vectors("step_keys"):
        assert Step(case["name"], 0, case["execution_id"], case["created_at"], case["generation"]).key() == case["key"]
    for case in vectors("fair_lanes"):
        request = Request.of(Task("t", lane=case["lane"], fair_lanes=case["count"]), None, {"fair_by": case["key"]})
        assert request.body()["lane_id"] == case["chosen"]


@pytest.mark.parametrize("case", vectors("prefetch"))
def test_these_tasks_may_wait_in_an_earned_prefetch(case):
    task = {"id": "", "handle": "", "lease_expires_at": 0, "lease_ttl_ms": 0, "tags": {}} | case["task"]

    async def judge():  # A lease belongs to an event loop.
        return may_wait(Lease(task, None, None, None, None))

    assert asyncio.run(judge()) is case["may_wait"]


@pytest.mark.parametrize(
    "text",
    ['{"value": 1.10}', r'"a,\"value\":"', "9" * 5000, "1e999", r'"\ud800"', "[" * 5000 + '"]"' + "]" * 5000],
    ids=["nested", "quoted", "long", "infinite", "surrogate", "deep"],
)
def test_a_stored_value_keeps_its_text(text):
    answer = f'[{{"name":"\\"value\\":","value":{text}}},{{"value":null}}]'
    assert loads_verbatim(answer.encode()) == [{"name": '"value":', "value": text}, {"value": "null"}]


class Order(BaseModel):
    cents: int


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (lambda: Task("t", retrys=3), "did you mean 'retries'"),
        (lambda: Task("t", retries=-1), "retries must be a non-negative integer, got -1"),
        (lambda: Task("t", timeout="5s"), "in seconds or as a timedelta"),
        (lambda: Task("t", budgets=["my tokens"]), "is not a valid budget name"),
        (lambda: Client().submit(Task("t", Order), {"cents": "many"}), "cents: Input should be a valid integer"),
        (lambda: Client().submit("t", float("nan")), "invalid payload"),
        (lambda: Client().submit("t", delay=datetime(2030, 1, 1)), "has no time zone"),
        (lambda: Client().submit("t", singleton="a", replacing="a"), "pass only one"),
        (lambda: Client().call("read_stat"), "did you mean 'read_stats'"),
        (lambda: Client().execution("").status(), "needs a valid value for the argument execution_id"),
        (lambda: Client("localhost:7420"), "http://host:port"),
        (lambda: Client("http://ann:secret@localhost"), "^the server URL must not contain a user"),
        (lambda: Client("http://localhost", token="a\nb"), "not allowed in an HTTP header"),
        (lambda: Schedule("s", "t"), "needs either cron or every"),
        (lambda: Schedule("s", "t", every=5, debounce=Debounce("k", 1)), "unknown option 'debounce'"),
        (lambda: Worker(prefetch=-1), "prefetch must be an integer from 0 to 65536, got -1"),
        (lambda: Worker(prefetch=65_537), "prefetch must be .*, got 65537"),
        (lambda: Worker().on(print), "write @worker.on"),
        (lambda: Worker().on("t")(lambda order, context: None), "named steps and ctx"),
    ],
)
def test_a_mistake_is_named_before_anything_is_sent(mistake, message, monkeypatch):
    monkeypatch.setenv("LEASEHOLD_URL", "no address, so that nothing can be sent")
    with pytest.raises((TypeError, ValueError), match=message):
        mistake()


def test_an_error_crosses_a_process_pool():
    error = pickle.loads(pickle.dumps(ExecutionFailed("e", "failed", "KeyError", "no key")))
    assert (str(error), error.category) == ("e finished in the state failed: no key", "KeyError")
