"""Work that runs one at a time stays so while a handler outlasts its timeout."""

import asyncio
import threading
from contextlib import suppress
from typing import Any

import pytest
from conftest import PATIENCE, eventually, forward, working

from leasehold import Client, Context, Interrupted, SyncContext, SyncSteps, Transient, Worker
from leasehold.testing import Engine


class Jobs:
    """The first try notices its timeout, and then goes on until the test lets it end."""

    def __init__(self) -> None:
        self.effects: list[int] = []
        self.is_first = True
        self.timed_out, self.gate = threading.Event(), threading.Event()

    def blocking(self, number: int, ctx: SyncContext) -> None:
        if self.is_first:
            self.is_first = False
            with suppress(Interrupted):
                eventually(lambda: ctx.progress(1))
            self.timed_out.set()
            self.gate.wait(PATIENCE)
        self.effects.append(number)

    def with_steps(self, number: int, steps: SyncSteps, ctx: SyncContext) -> None:
        steps.run("write", lambda _: self.blocking(number, ctx))

    async def awaiting(self, number: int, ctx: Context) -> None:
        if self.is_first:
            self.is_first = False
            with suppress(asyncio.CancelledError):
                while True:
                    await ctx.progress(1)
                    await asyncio.sleep(0.01)
            self.timed_out.set()
            while not self.gate.is_set():
                with suppress(asyncio.CancelledError):
                    await asyncio.to_thread(self.gate.wait, PATIENCE)
        self.effects.append(number)


@pytest.mark.parametrize(
    ("style", "exclusive"),
    [
        ("blocking", {"ordered_by": "k"}),
        ("with_steps", {"ordered_by": "k"}),
        ("awaiting", {"ordered_by": "k"}),
        ("blocking", {"quota": "one"}),
    ],
)
def test_nothing_starts_beside_a_try_that_has_timed_out(leasehold: Engine, style: str, exclusive: Any) -> None:
    jobs = Jobs()
    leasehold.client.create_quota("one", max_concurrent=1)
    leasehold.stub("job", getattr(jobs, style))
    leasehold.start(Worker(lease=3600))
    client = Client()  # It skips no time, so the lease ends only if the worker gives it back.
    first = client.submit("job", 1, timeout=1, retries=9, backoff=0, **exclusive)
    assert jobs.timed_out.wait(PATIENCE)
    second = client.submit("job", 2, **exclusive)
    client.submit("job", 0).result(PATIENCE)  # Whatever could start has done so by now.
    jobs.gate.set()
    assert (first.wait(PATIENCE), second.wait(PATIENCE)) == ("completed", "completed")
    assert jobs.effects[:2] == [0, 1]
    assert "quota" in exclusive or jobs.effects == [0, 1, 1, 2]


@pytest.mark.parametrize("style", ["blocking", "with_steps", "awaiting"])
def test_a_cancelled_handler_keeps_its_quota_slot_until_it_returns(
    leasehold: Engine, mock_server: Any, style: str
) -> None:
    prolonged = []
    give_backs = []

    def relay(path: str, body: Any) -> Any:
        if path.endswith("/give-back") and not give_backs:
            give_backs.append(path)
            return 429, b""
        status, data = forward(leasehold.url, path, body)
        if "linger_ms" in (body or {}):
            prolonged.append(status)
        return status, data

    jobs = Jobs()
    worker = Worker(url=mock_server(relay), lease=3600, grace=PATIENCE)
    worker.on("job")(getattr(jobs, style))
    client = Client()
    client.create_quota("one", max_concurrent=1)
    with working(worker):
        first = client.submit("job", 1, quota="one")
        eventually(lambda: not jobs.is_first)
        first.cancel()
        assert eventually(lambda: prolonged) == [200]

        second = client.submit("job", 2, quota="one")
        client.submit("job", 0).result(PATIENCE)  # Whatever could start has done so by now.
        jobs.gate.set()
        assert second.wait(PATIENCE) == "completed"
    assert jobs.effects == [0, 1, 2]


def test_the_time_in_which_a_step_could_not_be_stored_is_not_counted(leasehold: Engine, mock_server: Any) -> None:
    leases: list[Any] = []
    has_failed = threading.Event()

    def relay(path: str, body: Any) -> Any:
        if path.endswith("/steps") and leases and not has_failed.is_set():
            has_failed.set()
            leases[0]._claimed -= 1000  # The outage takes that many seconds.
            return 503, b""
        status, data = forward(leasehold.url, path, body)
        if path.endswith("/renew"):
            return 200, {"expires_at": 2 * timeout_at}
        # The server stands for one that defers the timeout after a restart.
        return status, data.replace(b'"terms":{', b'"terms":{"attempt_timeout_at":%d,' % timeout_at)

    timeout_at = leasehold.client.call("server_time_ms")["server_time_ms"] + 600_000
    worker = Worker(url=mock_server(relay))
    worker.on("job")(lambda steps, ctx: steps.run("a", lambda _: leases.append(ctx._lease)))
    with working(worker):
        assert Client().submit("job").wait(PATIENCE) == "completed"
    assert has_failed.is_set()
    assert [lease.timeout_at for lease in leases] == [timeout_at]


@pytest.mark.parametrize("fails", [False, True])
def test_a_handler_that_ends_late_gives_its_lease_back_at_once(leasehold: Engine, fails: bool) -> None:
    def job(ctx: SyncContext) -> None:
        if ctx.retry_count == 0:
            eventually(lambda: leasehold.client.execution(ctx.id).status()["public_state"] != "active")
            if fails:
                raise Transient("too late")

    leasehold.stub("job", job)
    leasehold.start(Worker(lease=3600))
    assert Client().submit("job", timeout=1, backoff=0, retries=9, ordered_by="k").wait(PATIENCE) == "completed"
