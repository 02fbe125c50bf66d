"""Bodies that outlast their callers, and the retries of steps."""

import asyncio
import sqlite3
import threading
import time

import pytest
from conftest import PATIENCE, eventually, journal, parked, start, start_parking

from leasehold import Child, ExecutionFailed, Permanent, Task, Worker
from leasehold.transact import create_tables


class Hotel:
    """A booking that ends when the test lets it."""

    def __init__(self, leasehold):
        self.effects, self.begun, self.gate = [], threading.Event(), threading.Event()
        leasehold.stub("undo", lambda: self.effects.append("undone"))

    def book(self, _=None):
        self.begun.set()
        self.gate.wait(PATIENCE)
        self.effects.append("booked")
        return "room"

    def in_thread(self, _):
        return asyncio.to_thread(self.book)


def undo(_):
    return Child("undo")


@pytest.fixture
def hotel(leasehold):
    return Hotel(leasehold)


@pytest.mark.parametrize("fails", [True, False])
def test_a_body_that_a_task_group_cancels_is_stored_and_undone_or_parks(leasehold, hotel, fails):
    async def handler(steps):
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(steps.run("book", hotel.in_thread, undo=undo))
                await asyncio.to_thread(hotel.begun.wait)
                raise Permanent("sold out")
        except ExceptionGroup:
            hotel.gate.set()
            if fails:
                raise
            await steps.run("apologize", str)

    run = start_parking(leasehold, handler)
    if not fails:
        assert 'step "book" took effect' in parked(leasehold, run, 0)
        assert hotel.effects == ["booked"]
        run.cancel()
    run.wait()
    leasehold.advance()
    assert hotel.effects == ["booked", "undone"]


def test_a_transaction_that_commits_after_its_cancellation_is_stored(leasehold, hotel, tmp_path):
    create_tables(database := lambda: sqlite3.connect(tmp_path / "shop.db"))

    async def handler(steps):
        task = asyncio.create_task(steps.transact("book", database, hotel.book))
        await asyncio.to_thread(hotel.begun.wait)
        task.cancel()
        await asyncio.wait([task])
        hotel.gate.set()

    run = start(leasehold, handler)
    assert (run.wait(), journal(run)) == ("completed", ["result book"])


@pytest.mark.parametrize("shape", ["own undo", "earlier undo", "plain child"])
def test_an_undo_waits_for_the_thread_of_a_cancelled_coroutine(leasehold, hotel, shape):
    cancelled, ended = threading.Event(), threading.Event()

    async def book(ctx):
        def work():
            hotel.begun.set()
            cancelled.wait(PATIENCE)
            asyncio.run_coroutine_threadsafe(ctx.emit("noticed by a closed stream"), loop)
            hotel.book()

        loop = asyncio.get_running_loop()
        ctx.on_run_end(ended.set)
        await asyncio.to_thread(work)
        await ctx.emit("booked")
        await ctx.progress(100)

    async def handler(steps, ctx):
        if shape == "own undo":
            await steps.run("book", lambda _: book(ctx), undo=undo)
        await steps.run("intent", str, undo=undo)
        await (steps.call("book", "book") if shape == "plain child" else steps.run("book", lambda _: book(ctx)))

    leasehold.stub("book", book)
    run = start(leasehold, handler)
    assert hotel.begun.wait(PATIENCE)
    run.cancel()
    if shape == "plain child":
        leasehold.client.execution(run.steps()[1]["child_id"]).wait()
    cancelled.set()
    assert ended.wait(PATIENCE)
    threading.Timer(0.2, hotel.gate.set).start()  # An early undo needs time to show.
    eventually(lambda: len(hotel.effects) == 2)
    assert hotel.effects == ["booked", "undone"]


def test_a_hung_thread_uses_a_retry_and_a_shielded_one_keeps_its_result(leasehold, hotel):
    def handler(steps):
        tries = steps.run("hung", lambda step: step.retry_count or hotel.gate.wait(PATIENCE), backoff=0)
        return tries, steps.run("book", hotel.book, undo=undo, retries=0)

    run = start(leasehold, handler, worker=Worker(step_defaults={"timeout": 0.1, "retries": 100}, grace=PATIENCE))
    assert hotel.begun.wait(PATIENCE)
    threading.Timer(0.3, hotel.gate.set).start()  # The timeout is a real timer.
    assert (run.result()[1], hotel.effects, run.steps()[0]["category"]) == ("room", ["booked"], "step_timeout")
    assert "error book" not in journal(run)


def test_the_grace_bounds_a_shield(leasehold, caplog):
    async def handler(steps):
        await steps.run("book", lambda _: asyncio.Event().wait(), undo=undo, timeout=0.01, retries=1)

    assert start(leasehold, handler, worker=Worker(grace=0.01)).wait() == "failed"
    assert caplog.text.count("did not finish within the grace period") == 2


@pytest.mark.parametrize(
    ("error", "retry_on"), [(ConnectionResetError, [ConnectionError]), (asyncio.CancelledError, [])]
)
def test_a_subclass_and_the_cancellation_of_a_library_are_retried(leasehold, error, retry_on):
    def fail_once(facts):
        if not facts.retry_count:
            raise error

    async def handler(steps, ctx):
        await steps.run("api", fail_once, retry_on=retry_on)
        fail_once(ctx)

    worker, task = Worker(), Task("t", retries=1, retry_on=retry_on)
    worker.on(task)(handler)
    leasehold.start(worker)
    assert leasehold.client.submit(task).wait() == "completed"


def test_a_step_overrides_its_task_and_that_its_worker_and_the_error_counts_the_tries(leasehold):
    worker = Worker(step_defaults={"retries": 9, "backoff": 0})

    @worker.on(Task("t", step_defaults={"retries": 1}))
    def handler(retries, steps):
        steps.run("api", lambda _: 1 / 0, retries=retries)

    leasehold.start(worker)
    for retries, tries in (None, 2), (2, 3):
        with pytest.raises(ExecutionFailed, match=f"after {tries} tries; the task's retries do not apply to steps"):
            leasehold.client.submit("t", retries).result()


@pytest.mark.parametrize("shape", ["gather", "threads", "busy", "race"])
def test_a_body_that_a_lost_worker_has_cut_off_is_undone_although_a_sibling_has_failed(leasehold, hotel, shape):
    tries, winners = [], []

    def book(step):
        tries.append(step.idempotency_key())
        return len(tries) > 1 or hotel.book()

    def sold_out():
        hotel.begun.wait(PATIENCE)
        raise Permanent("sold out")

    def in_threads(steps):
        steps.gather(lambda: steps.call("car", "car"), lambda: steps.run("book", book, undo=undo))

    async def handler(steps):
        async def room():
            if shape == "busy":
                await steps.run("quote", str)
                await asyncio.to_thread(time.sleep, 0.02)
            await steps.run("book", lambda step: asyncio.to_thread(book, step), undo=undo)

        branches = [asyncio.create_task(room(), name="room"), asyncio.create_task(steps.call("car", "car"), name="car")]
        if shape == "race":
            done, _ = await asyncio.wait(branches, return_when=asyncio.FIRST_COMPLETED)
            winners.extend(task.get_name() for task in done)
        await asyncio.gather(*branches)

    leasehold.stub("car", sold_out)
    run = start(leasehold, in_threads if shape == "threads" else handler)
    eventually(lambda: any(entry["kind"] == "ended" for entry in run.steps()))
    leasehold.client.call("revoke_lease", execution_id=run.id)
    assert run.wait() == "failed"
    leasehold.advance()
    seen = list(hotel.effects), tries[1:], list(winners)
    hotel.gate.set()
    assert seen == (["undone"], tries[:1], ["car"] if shape == "race" else [])


@pytest.mark.parametrize("falls_back", [False, True])
def test_a_failure_lifts_a_giving_up_unless_a_fallback_has_followed(leasehold, falls_back):
    async def handler(steps):
        begun, gate = asyncio.Event(), asyncio.Event()

        async def body(_):
            begun.set()
            await gate.wait()

        sibling, cancelled = (asyncio.create_task(steps.run(name, body)) for name in ("sibling", "cancelled"))
        await begun.wait()
        cancelled.cancel()
        await asyncio.wait([cancelled])
        gate.set()
        await sibling
        if falls_back:
            await steps.run("fallback", str)
        raise Permanent("sold out")

    run = start(leasehold, handler)
    assert run.wait() == "failed"
    kinds = [entry["kind"] for entry in run.steps()]
    assert kinds == ["gave_up", "result", "result" if falls_back else "forget"]

    # Unlike `run.steps()`, the operation also returns the fallback's marker.
    stored = leasehold.client.call("list_steps", execution_id=run.id)["items"]
    entries = [(entry["kind"], entry.get("name")) for entry in stored]
    last = [("result", "leasehold.wait/fallback/1/3"), ("result", "fallback")] if falls_back else [("forget", None)]
    assert entries == [("gave_up", "cancelled"), ("result", "sibling"), *last]
