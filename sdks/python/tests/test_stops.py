"""A graceful shutdown or a burst of 429s changes no outcome."""

import asyncio
import json
import threading
from collections import Counter
from contextlib import suppress

from conftest import PATIENCE, calls_in, eventually, forward, working

from leasehold import Actor, Client, Interrupted, Worker


def test_a_shutdown_repeats_only_the_handlers_that_it_has_interrupted(leasehold, monkeypatch):
    monkeypatch.setattr("leasehold._worker.service.CANCEL_GRACE", PATIENCE)
    worker = Worker(grace=0)
    begun = []

    @worker.on("thread")
    def in_thread(how, ctx):
        begun.append(how)
        eventually(lambda: ctx._lease.reason)  # Stands for work that ends just after the grace period.
        if how == "catches":
            with suppress(Interrupted):
                ctx.progress(1)
        if how == "raises" and ctx.cancelled:
            raise RuntimeError("cancelled")
        if how == "returns" and ctx.cancelled:
            return "unfinished"
        return "first worker"

    @worker.on("loop")
    async def on_loop(how):
        begun.append(how)
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        if how == "raises":
            raise RuntimeError("cancelled")
        return "unfinished"

    finished = leasehold.client.submit("thread", "finishes")
    interrupted = leasehold.client.submit_many("thread", ["catches", "raises", "returns"])
    interrupted += leasehold.client.submit_many("loop", ["raises", "returns"])
    with working(worker):
        eventually(lambda: len(begun) == 6)

    for kind in "thread", "loop":
        leasehold.stub(kind, lambda _: "second worker")
    leasehold.start(Worker())
    assert [run.result() for run in interrupted] == ["second worker"] * 5
    assert finished.result() == "first worker"


def test_a_finished_handler_whose_frames_are_in_flight_at_the_shutdown_is_completed(
    leasehold, mock_server, monkeypatch
):
    monkeypatch.setattr("leasehold._worker.service.CANCEL_GRACE", PATIENCE)
    is_grace_over = threading.Event()

    def relay(path, body):
        if path.endswith("/frames"):
            worker.stop()
            assert is_grace_over.wait(PATIENCE)
        return forward(leasehold.url, path, body)

    worker = Worker(url=mock_server(relay), grace=0, slots=2)

    @worker.on("emit")
    async def emit(ctx):
        await ctx.emit("done")

    @worker.on("wait")
    async def wait():
        try:
            await asyncio.Event().wait()
        finally:
            is_grace_over.set()

    Client().submit("wait", priority=9)
    run = Client().submit("emit")
    asyncio.run(worker.serve())
    assert run.status()["public_state"] == "completed"


def test_a_429_on_each_kind_of_call_changes_no_outcome(leasehold, mock_server):
    tries = Counter()
    runs = Counter()

    def relay(path, body):
        calls = set(calls_in(path, body))
        tries.update(calls)
        if any(tries[call] <= 2 for call in calls):
            return 429, b"slow down", {"Retry-After": "0"}
        return forward(leasehold.url, path, body)

    worker = Worker(url=mock_server(relay))

    @worker.actor
    class Cart(Actor, name="cart"):
        def add(self) -> int:
            runs["method"] += 1
            return 7

    @worker.on("t")
    def workflow(steps, ctx):
        def body(_):
            runs["step"] += 1
            ctx.emit("working")
            ctx.progress(50)
            eventually(lambda: tries["renew"] > 2)

        steps.run("work", body)
        return ctx.attempt

    with working(worker):
        run = Client().submit("t", timeout=3600)
        assert Client().actor(Cart, "a").ask(Cart.add) == 7
        assert run.result(PATIENCE) == 0
        eventually(lambda: len(Client().call("list_workers")["items"]) == 2)
        tasks, actors = listed = Client().call("list_workers")["items"]
    assert actors["worker_instance_id"] == tasks["worker_instance_id"] + "-actors"
    assert [(one["lanes"], one["slots"]) for one in listed] == [
        (["default"], worker._slots),
        (["leasehold.actors"], worker._slots),
    ]
    assert runs == {"method": 1, "step": 1}
    assert "leasehold.timeouts" not in json.dumps(listed)
