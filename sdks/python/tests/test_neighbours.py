"""A task that blocks or crashes its process does not use up the time limits of other tasks."""

import asyncio
import threading
import time
from collections import Counter

import pytest
from conftest import PATIENCE, eventually, forward, polls, working

from leasehold import Client, Worker

HOUR = 3600


def state(run):
    return run.status()["public_state"]


def attempts(run):
    return Client().call("list_attempts", execution_id=run.id)["attempts"]


class Neighbours:
    """A worker whose task `block` holds the event loop until the test sets `thaw`."""

    def __init__(self, **options):
        self.worker = Worker(**options)
        self.frozen = threading.Event()
        self.thaw = threading.Event()
        self.runs = Counter()
        self.worker.on("block")(self.block)
        self.worker.on("plain")(self.plain)
        self.worker.on("workflow")(self.workflow)
        self.worker.on("fails")(self.fails)

    async def block(self):
        self.frozen.set()
        self.thaw.wait(2 * PATIENCE)

    async def plain(self, ctx):
        self.runs[ctx.id] += 1
        return "größe"

    async def workflow(self, steps, ctx):
        return await self.plain(ctx)

    async def fails(self, ctx):
        raise ValueError(await self.plain(ctx))


def test_the_keeper_reports_finished_tasks_and_gives_unstarted_ones_back(leasehold):
    client = Client()
    neighbours = Neighbours()

    finished = [client.submit(kind, timeout=HOUR, priority=9) for kind in ("plain", "fails")]
    client.submit("block", priority=5)
    unstarted = [client.submit(kind, timeout=HOUR) for kind in ("plain", "workflow")]
    unstarted.append(client.submit("plain", start_within=HOUR))

    with working(neighbours.worker):
        assert neighbours.frozen.wait(PATIENCE)
        # On a loaded machine the first two may have gone back too.
        ends = [
            end if neighbours.runs[run.id] else "waiting"
            for run, end in zip(finished, ("completed", "failed"), strict=True)
        ]
        eventually(lambda: [*map(state, finished + unstarted)] == ends + ["waiting"] * 3)
        neighbours.thaw.set()
        assert [run.result(PATIENCE) for run in (finished[0], *unstarted)] == ["größe"] * 4
        assert finished[1].wait(PATIENCE) == "failed"

    assert neighbours.runs == {run.id: 1 for run in finished + unstarted}


def test_a_finished_workflow_is_reported_although_the_next_one_blocks(leasehold, monkeypatch):
    monkeypatch.setattr("leasehold._worker.timing.WAIT_MAX", PATIENCE)  # A loaded machine must not send it back.
    client = Client()
    neighbours = Neighbours()

    @neighbours.worker.on("blocking workflow")
    async def block(steps):
        await neighbours.block()

    run = client.submit("workflow", timeout=HOUR, priority=9)
    client.submit("blocking workflow")
    with working(neighbours.worker):
        assert neighbours.frozen.wait(PATIENCE)
        eventually(lambda: state(run) == "completed")
        neighbours.thaw.set()
    assert neighbours.runs == {run.id: 1}


@pytest.mark.parametrize("limit", ["timeout", "start_within"])
def test_a_task_whose_response_sat_unread_does_not_start_late(leasehold, mock_server, limit):
    client = Client()
    is_polling = threading.Event()
    is_submitted = threading.Event()
    is_claimed = threading.Event()

    def relay(path, body):
        if not polls(body):
            return forward(leasehold.url, path, body)
        is_polling.set()
        assert is_submitted.wait(PATIENCE)
        response = forward(leasehold.url, path, body)
        is_claimed.set()
        return response

    neighbours = Neighbours(url=mock_server(relay))
    with working(neighbours.worker):
        assert is_polling.wait(PATIENCE)
        asyncio.run_coroutine_threadsafe(neighbours.block(), neighbours.worker._service._loop)
        assert neighbours.frozen.wait(PATIENCE)
        run = client.submit("plain", **{limit: HOUR if limit == "timeout" else 1})
        is_submitted.set()
        assert is_claimed.wait(PATIENCE)
        time.sleep(1.2)  # The length of the freeze is the input.
        neighbours.thaw.set()
        end = run.wait(PATIENCE)

    if limit == "start_within":
        assert (end, neighbours.runs) == ("expired", {})
    else:
        (attempt,) = attempts(run)
        assert (end, neighbours.runs, attempt["lease_epoch"] > 1) == ("completed", {run.id: 1}, True)


BLOCKS = """
import ctypes, os, time, leasehold
worker = leasehold.Worker()

def block(ctx):
    waited_ms = ctx._lease.now() - ctx._lease.claimed_at
    ctypes.PyDLL(None).usleep(1_200_000)  # holds the interpreter lock
    return waited_ms

@worker.on("loop")
async def on_loop(ctx):
    return block(ctx)

worker.on("thread")(block)
"""


@pytest.mark.parametrize("kind", ["loop", "thread"])
def test_a_backlog_of_blocking_tasks_starts_each_with_its_time(leasehold, python, kind):
    runs = Client().submit_many(kind, [None] * 4, timeout=HOUR)
    python("-m", "leasehold", "work", work=BLOCKS)

    assert max(run.result(PATIENCE) for run in runs) < 3600
    assert [len(attempts(run)) for run in runs] == [1] * 4


@pytest.mark.parametrize("has_keeper", [True, False])
def test_a_hung_handler_times_out(leasehold, monkeypatch, has_keeper):
    monkeypatch.setattr("sys.frozen", not has_keeper, raising=False)
    neighbours = Neighbours(lease=HOUR if has_keeper else 6)
    neighbours.worker.on("hang")(lambda: neighbours.frozen.set() or neighbours.thaw.wait(2 * PATIENCE))
    with working(neighbours.worker):
        # No task starts within this limit, yet it must not go back for ever.
        run = Client().submit("block" if has_keeper else "hang", timeout=0.001)
        assert run.wait(PATIENCE) == "expired"
        assert neighbours.frozen.wait(PATIENCE)
        neighbours.thaw.set()


CRASHES = """
import asyncio, os, leasehold
worker = leasehold.Worker(lease=600)

@worker.on("plain")
async def wait():
    await asyncio.Event().wait()

@worker.on("poison")
async def crash():
    os._exit(3)
"""


def test_a_crash_times_no_task_out(leasehold, python):
    healthy = leasehold.client.submit("plain", timeout=300, priority=9)
    poison = leasehold.client.submit("poison", timeout=300, policy={"max_reclaim_count": 0})
    assert python("-m", "leasehold", "work", work=CRASHES).end() == 3

    dead = [lease["lease_id"] for lease in leasehold.client.call("advance_clock", wait_ms=0)["leases"]]
    assert len(dead) == 2
    leasehold.client.call("advance_clock", by_ms=601_000, lapse=dead)
    leasehold.start(Neighbours().worker)
    assert (healthy.wait(), poison.wait()) == ("completed", "failed")
