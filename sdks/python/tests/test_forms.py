"""What the SDK computes without a server."""

import base64
import json
import pickle
import re
import tomllib
from uuid import UUID

import operations

import leasehold
from leasehold import ExecutionFailed, Step, _inbox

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
        assert Step(case["name"], 0, case["execution_id"], case["created_at"], case["generation"])._key() == case["key"]


def test_an_error_crosses_a_process_pool():
    error = pickle.loads(pickle.dumps(ExecutionFailed("e", "failed", "KeyError", "no key")))
    assert (str(error), error.category) == ("e finished in the state failed: no key", "KeyError")
