"""The SDK needs a server of its own release or later, and says so."""

import asyncio

import pytest
from conftest import PATIENCE, forward, working

from leasehold import Client, Refused, Worker, __version__

MAJOR, MINOR = map(int, __version__.split(".")[:2])
TOO_OLD = (
    f"the server has version 0.5.2, but this SDK has version {__version__} "
    f"and needs a server of {MAJOR}.{MINOR} or later: upgrade the server first"
)

NO_ROUTE = 404, {"code": "route_not_found", "error": "no route"}
NO_FIELD = 400, {"code": "invalid_input", "error": "no field", "fault": {"cause": "unknown_field", "field": "name"}}
INVALID = 400, {"code": "invalid_input", "error": "invalid"}


def version(major, minor, patch=0):
    return 200, {"identity": {"version": {"major": major, "minor": minor, "patch": patch}}}


@pytest.fixture
def refused(mock_server):
    """Makes a call that the server refuses. Returns the error, and the paths of all requests."""

    def call(refusal, capabilities):
        def answer(path, _):
            paths.append(path)
            return capabilities if path == "/v1/capabilities" else refusal

        paths = []
        with Client(mock_server(answer)) as client, pytest.raises(Refused) as raised:
            client.create_budget("credit", tokens=1)
        return raised.value, paths

    return call


@pytest.mark.parametrize("refusal", [NO_ROUTE, NO_FIELD])
def test_a_client_blames_an_older_server_for_an_unknown_route_or_field(refused, refusal):
    error, paths = refused(refusal, version(0, 5, 2))
    assert (error.code, str(error), error.envelope["retryable"]) == ("server_too_old", TOO_OLD, False)
    assert paths == ["/v1/budgets", "/v1/capabilities"]


@pytest.mark.parametrize("capabilities", [version(MAJOR, MINOR), version(MAJOR + 1, 0), NO_ROUTE])
def test_a_refusal_stands_unless_the_server_is_known_to_be_older(refused, capabilities):
    error, paths = refused(NO_FIELD, capabilities)
    assert (error.cause, paths) == ("unknown_field", ["/v1/budgets", "/v1/capabilities"])


def test_another_refusal_costs_no_further_request(refused):
    error, paths = refused(INVALID, version(0, 5, 2))
    assert (error.code, paths) == ("invalid_input", ["/v1/budgets"])


def worker_behind(leasehold, mock_server, capabilities):
    """Returns a worker that gets these answers about the version, and the paths of its requests."""

    def answer(path, body):
        paths.append(path)
        return capabilities.pop(0) if path == "/v1/capabilities" else forward(leasehold.url, path, body)

    paths = []
    worker = Worker(url=mock_server(answer))
    worker.on("t")(lambda: "done")
    return worker, paths


def test_a_worker_stops_at_an_older_server_before_it_polls(leasehold, mock_server):
    worker, paths = worker_behind(leasehold, mock_server, [(429, b""), version(0, 5, 2)])
    with pytest.raises(Refused) as raised:
        asyncio.run(worker.serve())
    assert (raised.value.code, str(raised.value), "/v1/exchange" in paths) == ("server_too_old", TOO_OLD, False)


def test_a_worker_reads_the_version_through_an_outage_and_then_never_again(leasehold, mock_server, caplog):
    worker, paths = worker_behind(leasehold, mock_server, [*[(502, b"")] * 5, version(MAJOR, MINOR + 1)])
    with working(worker):
        assert Client().submit("t").result(PATIENCE) == "done"
    assert paths[: paths.index("/v1/exchange")].count("/v1/capabilities") == paths.count("/v1/capabilities") == 6
    assert caplog.text.count("The worker keeps trying") == 1


def test_an_outage_holds_up_neither_the_start_nor_the_stop_of_a_worker(mock_server):
    worker = Worker(url=mock_server(lambda *_: (502, b"")))
    worker.on("t")(lambda: None)

    async def application():
        async with asyncio.timeout(PATIENCE), worker.lifespan():
            pass

    asyncio.run(application())
