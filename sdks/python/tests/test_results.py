"""The result comes with the end, also for a limited API key and behind a proxy that drops headers."""

import pytest
from conftest import PATIENCE, forward, start

from leasehold import ExecutionFailed, Permanent, ResultErased, StillRunning, Task, Worker
from leasehold.codec import Codec, Encryption
from leasehold.testing import Engine

STATE = ["Leasehold-State", "Leasehold-Erased"]


def route(path):
    """Returns the last part of a path, with the name of its parameter."""
    return path.rpartition("/")[2].partition("=")[0]


def refuse():
    raise Permanent("it is sold out", category="stock")


@pytest.mark.parametrize(("output", "value"), [(int, 7), (None, None), (bytes, b""), (bytes, b"\xff")])
def test_a_result_is_one_request(leasehold, mock_server, run_with, output, value):
    def counting(path, body):
        routes.append(route(path))
        return forward(leasehold.url, path, body, headers=STATE)

    routes, task, worker = [], Task("t", None, output), Worker()
    worker.on(task)(lambda: value)
    leasehold.start(worker)
    id = leasehold.client.submit(task).id
    assert run_with(lambda client: client.execution(id, task).result(PATIENCE), mock_server(counting)) == value
    assert routes == ["result?wait_ms"]


@pytest.mark.parametrize("headers", [STATE, STATE[:1], []], ids=["both headers", "only the state", "no header"])
def test_an_erased_result_is_an_error_and_an_empty_one_is_not(leasehold, mock_server, run_with, headers):
    url = mock_server(lambda path, body: forward(leasehold.url, path, body, headers=headers))
    id = start(leasehold, lambda: None).id
    assert run_with(lambda client: client.execution(id).result(PATIENCE), url) is None

    leasehold.client.call("erase_executions", execution_ids=[id])
    with pytest.raises(ResultErased, match=f"the result of {id} was erased"):
        run_with(lambda client: client.execution(id).result(PATIENCE), url)
    assert run_with(lambda client: client.execution(id).wait(PATIENCE), url) == "completed"


def test_a_result_passes_the_codec(run_with):
    codec = Codec(Encryption({"k": "1" * 64}, current="k"))
    with Engine(codec=codec) as engine:
        id = start(engine, lambda: "secret", worker=Worker(codec=codec)).id
        assert run_with(lambda client: client.execution(id).result(PATIENCE), engine.url, codec=codec) == "secret"


def test_a_failure_and_a_timeout_keep_their_causes(leasehold, run_with):
    failed, unserved = start(leasehold, refuse), leasehold.client.submit("t", lane="empty")
    with pytest.raises(ExecutionFailed, match="sold out") as failure:
        run_with(lambda client: client.execution(failed.id).result(PATIENCE), leasehold.url)
    assert failure.value.category == "stock"
    with pytest.raises(StillRunning, match=r"did not finish in time \(.+\)") as late:
        run_with(lambda client: client.execution(unserved.id).result(0), leasehold.url)
    assert late.value.execution.id == unserved.id


def test_a_result_outlasts_an_outage(mock_server, run_with):
    def answer(path, _):
        routes.append(route(path))
        return (503, {"code": "transport", "error": "away"}) if len(routes) == 2 else (200, 7, {STATE[0]: "completed"})

    async def twice(client):
        return [await client.execution("e").result() for _ in range(2)]

    routes = []
    assert (run_with(twice, mock_server(answer)), routes) == ([7, 7], ["result?wait_ms"] * 3)


def test_a_key_that_may_not_read_results_still_sees_the_failure(leasehold, mock_server, run_with):
    def limited(path, body):
        refusal = 403, {"code": "scope_missing", "error": "the key lacks payloads"}
        return refusal if "/result" in path else forward(leasehold.url, path, body)

    id = start(leasehold, refuse).id
    with pytest.raises(ExecutionFailed, match="sold out"):
        run_with(lambda client: client.execution(id).result(PATIENCE), mock_server(limited))


def test_an_empty_result_ends_the_wait_behind_a_proxy_that_drops_the_header(leasehold, mock_server, run_with):
    run = start(leasehold, lambda: b"")
    run.wait()
    url = mock_server(lambda path, body: forward(leasehold.url, path, body))
    assert run_with(lambda client: client.execution(run.id).result(0), url) is None
