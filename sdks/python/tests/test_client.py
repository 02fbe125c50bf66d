import asyncio
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from uuid import uuid4

import pytest
from conftest import PATIENCE, eventually, forward, serve, start, working

from leasehold import (
    AsyncClient,
    AsyncExecution,
    AsyncFlowRun,
    Child,
    Client,
    Debounce,
    ExecutionFailed,
    LeaseholdError,
    OutcomeUnknown,
    Refused,
    Schedule,
    StillRunning,
    Task,
    Unreachable,
    Upstreams,
    Worker,
)
from leasehold.testing import Engine

double = Task("double", int, int)
worker = Worker()
worker.on(double)(lambda number: 2 * number)


@worker.on("report")
def report(upstreams: Upstreams):
    return [upstreams.payload, upstreams.results, upstreams.missing]


@worker.on("boom")
async def boom():
    raise KeyError("gone")


def test_a_wrong_address_is_one_sentence(mock_server):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{unused.getsockname()[1]}"
        for submit in lambda: Client(url).submit("t"), lambda: asyncio.run(AsyncClient(url).submit("t")):
            with pytest.raises(Unreachable, match=f"^no response from {url} .*LEASEHOLD_URL$") as raised:
                submit()
            assert raised.value.__cause__ is None
    for status in 200, 404:
        with pytest.raises(Refused, match="not from a Leasehold server; check LEASEHOLD_URL"):
            Client(mock_server(lambda *_, status=status: (status, b"<html>"))).submit("t")
    with pytest.raises(Unreachable, match="uses TLS"):
        Client(mock_server(lambda *_: (200, {})).replace("http", "https")).submit("t")


def test_a_wrong_token_is_one_sentence_and_ends_a_worker(tmp_path):
    with serve(tmp_path, http__token="0123456789abcdef0123", store__kind="memory") as url:
        assert Client(url, token="0123456789abcdef0123\r\n").submit("t").id
        with pytest.raises(Refused, match="rejected the token; set LEASEHOLD_TOKEN"):
            Client(url, token="wrong").submit("t")
        refused = Worker(url=url, token="wrong")
        refused.on("t")(lambda: None)
        with pytest.raises(SystemExit, match="rejected the token; set LEASEHOLD_TOKEN"):
            refused.run()


def test_a_read_token_opens_one_execution(tmp_path):
    with serve(tmp_path, http__token="0123456789abcdef0123", store__kind="memory") as url:
        run, other = Client(url, token="0123456789abcdef0123").submit_many("t", [1, 2])
        issued = run.read_token(ttl=timedelta(hours=1))
        run.cancel()
        reader = Client(url, token=issued["token"])
        assert [item.type for item in reader.execution(issued["id"]).follow()] == ["ended"]
        with pytest.raises(Refused):
            list(reader.execution(other.id).follow())


def test_a_missing_binary_is_one_sentence_and_nothing_is_downloaded(monkeypatch, tmp_path):
    monkeypatch.setenv("LEASEHOLD_BINARY", str(tmp_path / "none"))
    with pytest.raises(LeaseholdError, match=r"LEASEHOLD_BINARY is .*none, which is not an executable"):
        Engine()
    monkeypatch.delenv("LEASEHOLD_BINARY")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("sysconfig.get_path", lambda *_: str(tmp_path))
    with pytest.raises(LeaseholdError, match=r"install the package leasehold for \w+.*LEASEHOLD_BINARY"):
        Engine()


def test_a_long_wait_is_made_of_short_calls_and_an_unsafe_call_is_not_repeated(mock_server):
    paths = []

    def slow(path, _):
        paths.append(path.rpartition("/")[2])
        return (502, b"") if "cancel" in path else (204, b"") if len(paths) < 3 else (200, {"public_state": "failed"})

    run = Client(mock_server(slow)).execution("e")
    assert run.wait(timedelta(hours=1)) == "failed"
    with pytest.raises(OutcomeUnknown):
        run.cancel()
    assert paths == ["wait?timeout_ms=25000"] * 3 + ["cancel"]


def test_concurrent_submits_share_requests(mock_server):
    sizes = []

    def created(_, body):
        sizes.append(len(body["executions"]))
        return 200, [{"Created": {"id": str(one["payload"])}} for one in body["executions"]]

    async def submit(client):
        return await asyncio.gather(*[client.submit("t", number) for number in range(600)])

    assert [run.id for run in asyncio.run(submit(AsyncClient(mock_server(created))))] == list(map(str, range(600)))
    assert sizes == [500, 100]


def test_a_refusal_of_all_is_not_repeated_for_each_submit_and_an_unsendable_one_fails_alone(mock_server):
    paths = []
    refusing = mock_server(lambda path, _: paths.append(path) or (401, {"code": "unauthorized", "error": ""}))
    with pytest.raises(Refused, match="rejected the token"):
        Client(refusing).submit_many("t", range(2000))
    assert paths == ["/v1/executions/bulk"]

    async def submit(client):
        submits = client.submit("t"), client.submit("t", tags={"shop.user": object()})
        return await asyncio.gather(*submits, return_exceptions=True)

    good, bad = asyncio.run(submit(AsyncClient(mock_server(lambda *_: (201, {"Created": {"id": "e"}})))))
    assert (good.id, "cannot be sent as JSON" in str(bad)) == ("e", True)


def test_one_refused_submit_spoils_no_other(leasehold):
    def submit(number):
        try:
            return leasehold.client.submit(double, number, policy={"retrys": 1} if number % 10 == 0 else {})
        except Refused as refusal:
            return refusal

    leasehold.start(worker)
    with ThreadPoolExecutor(16) as threads:
        runs = list(threads.map(submit, range(60)))
    assert [number for number, run in enumerate(runs) if isinstance(run, Refused)] == list(range(0, 60, 10))
    assert (runs[59].result(), len(leasehold.client.call("search_executions", limit=100)["items"])) == (118, 54)


def test_a_client_survives_a_fork_and_warns_inside_a_loop(leasehold, python):
    forks = """
import os, leasehold
client = leasehold.Client()
run = client.submit("t")
child = os.fork()
assert all(client.execution(id).status()["id"] == id for id in [client.submit("t").id for _ in range(20)])
os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) if child else 0)
"""
    assert python("forks.py", forks=forks).end() == 0

    async def blocks():
        with pytest.warns(RuntimeWarning, match="use AsyncClient") as warned:
            Client().submit("t")
        assert warned[0].filename == __file__

    asyncio.run(blocks())


def test_failures_and_duplicates_are_told_apart(leasehold):
    leasehold.start(worker)
    client = leasehold.client
    with pytest.raises(ExecutionFailed) as failed:
        client.submit("boom", retries=2).result()
    assert (failed.value.state, failed.value.category) == ("failed", "KeyError")
    assert failed.value.reason.startswith(f"KeyError: 'gone'\n  File \"{__file__}\"")
    first, second = (client.submit(double, 1, idempotency_key=7, lane="nobody") for _ in range(2))
    assert (first.id, first.is_duplicate, second.is_duplicate) == (second.id, False, True)
    with pytest.raises(StillRunning, match="worker"):
        first.result()


def test_waiting_for_a_large_flow_that_has_ended_does_not_ask_for_each_member(leasehold, monkeypatch):
    leasehold.start(worker)
    flow = leasehold.client.flow("wide")
    for number in range(100):
        flow.add(f"member-{number}", double, number)
    run = flow.submit()
    assert run.wait() == "completed"

    waited, wait = [], AsyncExecution.wait
    monkeypatch.setattr(AsyncExecution, "wait", lambda self, timeout: waited.append(self.id) or wait(self, timeout))
    assert (run.wait(), len(waited)) == ("completed", 20)


def test_waiting_for_a_large_flow_survives_an_outage_between_two_members(leasehold, monkeypatch):
    leasehold.start(worker)
    flow = leasehold.client.flow("wide")
    for number in range(30):
        flow.add(f"member-{number}", double, number)
    run = flow.submit()
    outages, status = [Unreachable("the server is restarting")], AsyncFlowRun.status

    async def status_after_outage(self):
        if outages:
            raise outages.pop()
        return await status(self)

    monkeypatch.setattr(AsyncFlowRun, "status", status_after_outage)
    assert (run.wait(), outages) == ("completed", [])


def test_flows_schedules_and_limits_work_on_asyncio(leasehold):
    async def main(client):
        flow = client.flow("f")
        upstreams = [flow.add("a", double, 1), flow.add("b", "boom")]
        never = flow.add("never", double, 1, lane="nobody")
        either = flow.add("either", double, 5, any_of=[upstreams[0], never], cancel_rest=True)
        last = flow.add("last", "report", "own", after=upstreams, always=True, results=True)
        run = await flow.submit()
        assert await run.wait() == "failed"
        assert (await run[either].result(), await run[last].result()) == (10, ["own", {"a": 2}, {"b": "failed"}])

        assert (await client.put_schedule(Schedule("daily", flow, cron="@daily")))["outcome"] == "created"
        assert (await client.call("describe_flow", flow_id=await client.trigger_schedule("daily")))["node_count"] == 5
        with pytest.raises(LookupError, match="schedule 'dayly' not found"):
            await client.pause_schedule("dayly")

        await client.create_quota(quota := uuid4(), rate=1, per=timedelta(minutes=1))
        began = (await client.call("server_time_ms"))["server_time_ms"]
        runs = await client.submit_many(double, [1, 2, 3], quota=quota, quota_key="acme")
        assert [await run.result() for run in runs] == [2, 4, 6]
        assert (await client.call("server_time_ms"))["server_time_ms"] - began >= 120_000

    leasehold.start(worker)
    asyncio.run(main(leasehold.async_client))


def test_a_key_that_swallows_other_work_is_logged_or_refused(leasehold, mock_server, caplog):
    submit = leasehold.client.submit
    first, again = (submit("order", 1, idempotency_key="A-1") for _ in range(2))
    submit("cart", 1, singleton="ann"), submit("cart", 2, singleton="ann")
    removed = Client(mock_server(lambda *_: (200, {"Duplicate": {"id": "e", "differs": ["unknown"]}})))
    unknown = removed.submit("order", idempotency_key="A-1")
    assert not caplog.messages
    with pytest.raises(Refused, match="different kind"):
        submit("refund", 1, idempotency_key="A-1")
    with pytest.raises(Refused, match="different kind"):
        leasehold.client.submit_many("refund", [1, 2], idempotency_keys=["A-0", "A-1"])
    other = asyncio.run(AsyncClient().submit("order", 2, idempotency_key="A-1"))
    assert [first.id in message for message in caplog.messages] == [True]
    assert [run.differs for run in (again, unknown, other)] == [[], ["unknown"], ["payload"]]
    assert submit("order", 1, idempotency_key="A-1", refuse_different=True).id == first.id
    with pytest.raises(Refused) as refused:
        submit("order", 2, idempotency_key="A-1", refuse_different=True)
    assert refused.value.code == "idempotency_conflict"
    with pytest.raises(ValueError, match="cannot be combined with refuse_different"):
        submit("refund", 1, idempotency_key="A-1", refuse_different=True, within=object())


def test_many_payloads_need_a_key_each(leasehold):
    many = leasehold.client.submit_many
    for keys in {"idempotency_key": "k"}, *({"idempotency_keys": one} for one in ([7, "7"], [7], [7, None], "ab")):
        with pytest.raises(ValueError, match="idempotency_keys"):
            many(double, [1, 2], **keys)
    assert leasehold.client.call("search_executions")["items"] == []
    assert len({run.id for run in many(double, [1, 1], idempotency_key="k")}) == 1
    many(double, [1], idempotency_keys=["a"])
    runs = many(double, [1, 2], idempotency_keys=["a", "b"], refuse_different=True)
    leasehold.start(worker)
    assert [(run.is_duplicate, run.result()) for run in runs] == [(True, 2), (False, 4)]


def test_a_replacing_submit_is_repeated_only_under_a_token(mock_server):
    tokens = []

    def answer(path, body):
        tokens.append(body["policy"].get("submit_token"))
        return (502, b"") if body["payload"] == "lost" else (201, {"Created": {"id": "a"}})

    client = Client(mock_server(answer))
    client.submit("t", singleton="k")
    first, tokens[:] = tokens[0], []
    with pytest.raises(OutcomeUnknown):
        client.submit("t", "lost", replacing="k")
    assert tokens == [tokens[0]] * 4
    assert tokens[0] not in (None, first)


def test_the_submits_of_a_key_keep_their_order_while_they_read_the_time(mock_server):
    sent = []

    def answer(path, body):
        if body is None:
            return 200, {"server_time_ms": 5000}
        sent.extend(creates := body.get("executions", [body]))
        return 200, [{"Created": {"id": "a"}}] * len(creates) if "executions" in body else {"Created": {"id": "a"}}

    async def main():
        client, keys = AsyncClient(mock_server(answer)), [{"debounce": Debounce("k", 1)}, {"replacing": "k"}]
        await asyncio.gather(*(client.submit("t", number, **keys[number % 2]) for number in range(4)))

    asyncio.run(main())
    assert [(one["payload"], one.get("delay_until")) for one in sent] == [(0, 6000), (1, None), (2, 6000), (3, None)]


def test_a_window_that_is_rounded_up_is_logged(leasehold, caplog):
    leasehold.client.create_quota("api", rate=1, per=0.1)
    assert "allows 1 starts in 1 s" in caplog.text


def test_a_debounce_runs_with_the_options_of_its_last_submit(leasehold):
    first, last = (
        leasehold.client.submit("t", debounce=Debounce("doc", 60), lane=lane, tags={"shop.customer": lane})
        for lane in ("us", "eu")
    )
    assert (first.status()["public_state"], last.status()["lane_id"]) == ("cancelled", "eu")


def test_a_forced_replay_logs_what_it_would_have_been_refused_for(leasehold, caplog):
    def handler(steps):
        steps.run("create", str, undo=lambda _: Child("undo"))
        steps.run("firewall", str)
        steps.run("publish", lambda _: 1 / 0, retries=0)

    leasehold.stub("undo", lambda: None)
    run = start(leasehold, handler)
    leasehold.advance()
    with pytest.raises(Refused, match="firewall"):
        run.replay()
    run.replay(force=True)
    assert "firewall" in caplog.text


def test_clients_workers_and_their_keepers_use_a_given_proxy(leasehold, mock_server, caplog):
    renewed, targets = threading.Event(), []

    def relay(url, body):
        targets.append(url)
        if "renew" in str(body):
            renewed.set()
        return forward(leasehold.url, url.removeprefix(leasehold.url), body)

    proxy = mock_server(relay).replace("//", "//ann:secret@")
    worker = Worker(proxy=proxy, lease=1.5)
    worker.on("t")(lambda: renewed.wait(PATIENCE))
    with working(worker):
        assert Client(proxy=proxy).submit("t").result(PATIENCE)
        eventually(lambda: f"{leasehold.url}/v1/tasks" in targets)
    assert {f"{leasehold.url}/v1/{path}" for path in ("executions", "exchange", "batch", "tasks")} <= set(targets)
    with pytest.raises(ValueError, match=r"^the proxy option must have the form"):
        Client(proxy="socks5://127.0.0.1:1")
