"""A thread that never learns that its lease has expired during an outage keeps its work."""

import threading
from collections import Counter
from contextlib import suppress

import pytest
from conftest import PATIENCE, eventually, forward, polls, working

from leasehold import Actor, Client, Interrupted, Permanent, Worker


class Outage:
    """A worker whose handlers wait in `work` until their leases have expired on the worker's clock."""

    def __init__(self, url, mock_server):
        self.url = url
        self.is_down = False
        self.gate = threading.Event()
        self.runs = Counter()
        self.worker = Worker(url=mock_server(self.relay), lease=2)

    def relay(self, path, body):
        for poll in polls(body):
            poll["lease_ttl_ms"] = 600_000  # Stands for the server's grace.
        return (502, b"") if self.is_down else forward(self.url, path, body)

    def work(self, name):
        self.runs[name] += 1
        assert self.gate.wait(PATIENCE)
        return self.runs[name]

    def begin(self, handlers):
        eventually(lambda: len(self.runs) == handlers)
        leases = list(self.worker._service._keeper.held.values())
        self.is_down = True
        eventually(lambda: all(lease.has_lapsed for lease in leases))
        return leases


def test_only_threads_that_may_have_noticed_the_outage_run_again(leasehold, mock_server):
    outage = Outage(leasehold.url, mock_server)
    worker = outage.worker

    def fail_once(name):
        if outage.work(name) == 1:
            raise Permanent("the network is down")
        return outage.runs[name]

    @worker.actor
    class Cart(Actor, name="cart"):
        def add(self) -> int:
            return outage.work("method")

    @worker.on("notices")
    def notices(how, ctx):
        count = outage.work(how)
        with suppress(Interrupted):
            {"reads": lambda: ctx.cancelled, "emits": lambda: ctx.emit("x")}[how]()
        return count

    @worker.on("next step")
    def next_step(steps):
        count = outage.work("next step")
        return steps.run("a", lambda _: count)

    worker.on("plain")(lambda: outage.work("plain"))
    worker.on("step")(lambda steps: steps.run("a", lambda _: outage.work("step")))
    worker.on("timed step")(lambda steps: steps.run("a", lambda _: outage.work("timed step"), timeout=3600))
    worker.on("fails")(lambda: fail_once("fails"))
    worker.on("step fails")(lambda steps: steps.run("a", lambda _: fail_once("step fails")))

    client = Client()
    with working(worker):
        kept = [client.submit(kind) for kind in ("plain", "step", "timed step")]
        kept.append(client.execution(client.actor(Cart, "a").tell(Cart.add)))
        repeated = [client.submit(kind) for kind in ("fails", "step fails", "next step")]
        repeated += client.submit_many("notices", ["reads", "emits"])
        leases = outage.begin(handlers=9)
        outage.gate.set()
        eventually(lambda: all(lease.open_calls for lease in leases))
        outage.is_down = False

        assert [run.result(PATIENCE) for run in kept] == [1] * 4
        assert [run.result(PATIENCE) for run in repeated] == [2] * 5


@pytest.mark.parametrize("has_keeper", [True, False])
def test_a_thread_that_still_runs_after_the_outage_gets_its_lease_back(leasehold, mock_server, monkeypatch, has_keeper):
    monkeypatch.setattr("sys.frozen", not has_keeper, raising=False)
    outage = Outage(leasehold.url, mock_server)
    outage.worker.on("t")(lambda ctx: [outage.work("t"), ctx.cancelled])

    with working(outage.worker):
        run = Client().submit("t")
        (lease,) = outage.begin(handlers=1)
        assert lease.reason is None
        outage.is_down = False
        eventually(lambda: not lease.has_lapsed)
        outage.gate.set()
        assert run.result(PATIENCE) == [1, False]
