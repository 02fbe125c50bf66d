"""Races, time limits and parks with asyncio's own means and with threads."""

import asyncio
import socket
import sys
import threading
import time

import anyio
import pytest
from conftest import PATIENCE, eventually, journal, start, working

from leasehold import Client, Permanent, StepFailed, Worker
from leasehold.steps.writes import Writes


async def never(_=None):
    await asyncio.Event().wait()


def refuse(_):
    raise Permanent("sold out")


async def first_completed(*branches):
    done, pending = await asyncio.wait([*map(asyncio.create_task, branches)], return_when=asyncio.FIRST_COMPLETED)
    for task in pending:
        task.cancel()
    (winner,) = done
    return winner.result()


async def as_completed(*branches):
    return [await one for one in asyncio.as_completed([*map(asyncio.create_task, branches)])][0]  # noqa: RUF015


@pytest.mark.parametrize("race", [first_completed, as_completed])
@pytest.mark.parametrize("renders", [False, True])
def test_a_race_has_one_winner_on_every_run_and_replay(leasehold, race, renders):
    winners, mended = [], []

    async def handler(steps):
        is_stored = asyncio.Event()

        async def slow(_):
            if not winners:
                await (never() if race is first_completed else is_stored.wait())
            return "slow"

        async def fast():
            if renders:
                await asyncio.to_thread(time.sleep, 0.02)
            offer = await steps.run("fast", lambda _: "fast")
            is_stored.set()
            return offer

        winners.append(await race(steps.run("slow", slow), fast()))
        await steps.sleep("day", 86_400)
        await steps.run("mail", str if mended else refuse)

    run = start(leasehold, handler)
    assert run.wait() == "failed"
    mended.append(True)
    run.replay()
    assert (run.wait(), winners) == ("completed", ["fast"] * 3)


def test_the_earlier_message_wins_a_race_and_the_loser_takes_none(leasehold):
    async def handler(steps):
        await steps.receive("go", "go")
        won = await first_completed(steps.sleep("hour", 3600), steps.receive("a", "a"), steps.receive("b", "b"))
        await steps.sleep("day", 86_400)
        return won, await steps.receive("again", "a", timeout=1)

    run = start(leasehold, handler)
    for topic in "b", "a", "go":
        run.send(topic, topic)
    assert run.result() == ["b", "a"]


def test_a_run_that_reads_the_entries_of_its_successor_starts_no_other_path(leasehold):
    begun, reasons, paths = threading.Event(), [], []

    async def handler(steps, ctx):
        ctx.on_run_end(lambda: reasons.append(ctx.reason))
        work = steps.run("work", lambda _: "work" if ctx.attempt else begun.set() or never())
        branches = map(asyncio.create_task, (work, steps.sleep("hour", 3600)))
        done, _ = await asyncio.wait([*branches], return_when=asyncio.FIRST_COMPLETED)
        won = done.pop().result()
        await steps.run(("after", won), lambda _: paths.append(won))
        await steps.sleep("day", 86_400)

    run = start(leasehold, handler)
    eventually(lambda: begun.is_set() and run.steps())
    leasehold.client.call("revoke_lease", execution_id=run.id)
    eventually(lambda: "parked" in reasons)
    run.promote()
    eventually(lambda: "lease_lost" in reasons)
    assert paths == ["work"]


def test_threads_get_their_results_in_the_order_of_the_journal(leasehold, monkeypatch):
    monkeypatch.setattr("leasehold.steps.order.THREAD_PATIENCE", PATIENCE)
    seen = []

    def handler(steps):
        is_stored = threading.Event()

        def fast():
            seen.append(steps.run("fast", lambda _: "fast"))
            is_stored.set()

        steps.gather(lambda: seen.append(steps.run("slow", lambda _: is_stored.wait(PATIENCE) and "slow")), fast)
        for day in range(3):
            steps.sleep(("day", day), 86_400)

    start(leasehold, handler).result()
    assert seen == ["fast", "slow"] * 4


async def timeout(work, seconds):
    async with asyncio.timeout(seconds):
        return await work


async def fail_after(work, seconds):
    with anyio.fail_after(seconds):
        return await work


@pytest.mark.parametrize("limit", [asyncio.wait_for, timeout, fail_after])
@pytest.mark.parametrize("kind", ["body", "message"])
def test_a_time_limit_takes_its_fallback_on_every_run_and_replay(leasehold, limit, kind):
    paths, mended = [], []

    async def handler(steps):
        primary = steps.run("primary", str if paths else never) if kind == "body" else steps.receive("primary", "m")
        try:
            paths.append(await limit(primary, 0.05))
        except TimeoutError:
            paths.append(await steps.run("fallback", lambda _: "fallback"))
        await steps.sleep("day", 86_400)
        await steps.run("mail", str if mended else refuse)

    run = start(leasehold, handler)
    leasehold.advance()
    assert journal(run) == ["gave_up primary", "result fallback", "sleep day"]
    marker = leasehold.client.call("list_steps", execution_id=run.id)["items"][1]
    assert (marker["kind"], marker["name"]) == ("result", "leasehold.wait/fallback/1/2")
    run.send("m", "late")
    assert run.wait() == "failed"
    mended.append(True)
    run.replay()
    assert (run.wait(), set(paths)) == ("completed", {"fallback"})


def test_a_replay_keeps_a_failure_whose_fallback_was_created_before_it(leasehold):
    effects, fixed = [], []

    def card(_):
        effects.append("charged" if effects else "declined")
        if len(effects) == 1:
            raise Permanent("declined")

    async def handler(steps):
        invoice = steps.run("invoice", lambda _: effects.append("invoice"))
        try:
            await steps.run("card", card)
        except StepFailed:
            await invoice
        if not fixed:
            raise Permanent("a bug")

    run = start(leasehold, handler)
    assert run.wait() == "failed"
    fixed.append(True)
    run.replay()
    assert (run.wait(), effects) == ("completed", ["declined", "invoice"])


def test_a_fallback_keeps_its_place_in_a_race_and_a_child_can_be_awaited_again(leasehold):
    winners = []

    async def handler(steps):
        child, is_stored = steps.spawn("child", "nap"), asyncio.Event()

        async def limited():
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(child.result(), 0.05)
            await steps.run("remind", str)
            is_stored.set()
            return "reminded"

        winners.append(await as_completed(steps.run("other", lambda _: is_stored.wait()), limited()))
        return await child.result()

    leasehold.stub("nap", lambda steps: steps.sleep("day", 86_400) or "awake")
    assert (start(leasehold, handler).result(), winners) == ("awake", ["reminded"] * 2)


def test_a_step_that_was_given_up_needs_its_limit_in_new_code(leasehold, monkeypatch):
    monkeypatch.setattr("leasehold.steps.parking.HOLD_MAX", 0.01)
    limits = [None, 0.05, 0.05]

    async def handler(steps):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(steps.run("primary", never), limits.pop())
        await steps.sleep("day", 86_400)
        await steps.sleep("another", 86_400)

    with pytest.raises(AssertionError, match="an earlier run gave up on it"):
        start(leasehold, handler).result()
    assert limits == []


def test_a_blocked_loop_lets_no_limit_run_out_over_a_stored_step(leasehold):
    runs = []

    async def handler(steps):
        runs.append(1)
        primary = asyncio.create_task(steps.run("primary", str))
        await timeout(primary, 0 if len(runs) == 2 else PATIENCE)
        await steps.sleep("day", 86_400)

    assert (start(leasehold, handler).wait(), len(runs)) == ("completed", 3)


def test_a_limit_that_cancels_nothing_is_noticed(leasehold, caplog):
    limits = [PATIENCE, 0.01]

    async def handler(steps):
        gate = asyncio.Event()
        primary = asyncio.create_task(steps.run("primary", lambda _: gate.wait()))
        await asyncio.wait([primary], timeout=limits.pop())
        if not primary.done():
            await steps.run("fallback", lambda _: gate.set())
        await steps.sleep("day", 86_400)

    start(leasehold, handler).result()
    assert "skipped the stored step 'fallback'" in caplog.text


def test_a_replay_repeats_all_failures_of_a_group_and_the_steps_that_it_has_cancelled(leasehold):
    mended = []

    async def handler(steps):
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(steps.sleep("nap", 60))
                for name in "ab":
                    group.create_task(steps.run(name, str if mended else refuse))
        except ExceptionGroup:
            await steps.run("alert", str)
            raise

    run = start(leasehold, handler)
    assert run.wait() == "failed"
    mended.append(True)
    run.replay(force=True)  # The server cannot tell the alert from a refund.
    assert run.wait() == "completed"


@pytest.mark.parametrize("falls_back", [False, True])
def test_a_step_that_an_error_has_cancelled_goes_on_unless_a_fallback_ran(leasehold, monkeypatch, falls_back):
    monkeypatch.setattr("leasehold.steps.parking.HOLD_MAX", 0.01)
    mended = []

    async def handler(steps):
        async def grouped():
            async with asyncio.TaskGroup() as group:
                group.create_task(steps.run("book", str if mended else never))
                group.create_task(steps.sleep("nap", 60))
                await steps.run("check", str)
                if not mended:
                    raise OSError

        async def unrelated():
            if not mended:
                await asyncio.wait([task])
            await steps.run("mail", str)

        task = asyncio.create_task(grouped())
        error, _ = await asyncio.gather(task, unrelated(), return_exceptions=True)
        if error:
            if falls_back:
                await steps.run("fallback", str)
            raise Permanent("down")

    run = start(leasehold, handler)
    assert run.wait() == "failed"
    mended.append(True)
    run.replay()
    if falls_back:
        with pytest.raises(AssertionError, match="an earlier run gave up on it"):
            run.result()
    else:
        run.result()
    assert ("result book" in journal(run)) != falls_back


async def read_socket(_):
    near, far = socket.socketpair()
    with far:
        async with await anyio.abc.SocketStream.from_socket(near) as stream:
            threading.Timer(0.05, far.send, [b"x"]).start()
            await stream.receive()


@pytest.mark.parametrize(
    "work",
    [
        lambda ctx: ctx.progress(10),
        lambda _: asyncio.to_thread(time.sleep, 0.05),
        lambda _: anyio.to_thread.run_sync(time.sleep, 0.05),
        lambda _: asyncio.sleep(0.05),
        read_socket,
    ],
)
def test_a_park_waits_for_a_branch_that_can_go_on(leasehold, work):
    async def handler(steps, ctx):
        async def ask():
            await work(ctx)
            await steps.run("ask", str)

        await asyncio.gather(ask(), steps.receive("answer", "answer"))

    run = start(leasehold, handler)
    leasehold.advance()
    assert journal(run) == ["result ask"]


@pytest.mark.parametrize("work", [lambda: asyncio.sleep(3600), asyncio.Future])
def test_a_branch_that_a_park_cuts_off_is_logged_once_with_its_line(leasehold, caplog, monkeypatch, work):
    monkeypatch.setattr("leasehold.steps.parking.HOLD_MAX", 0.01)
    line = sys._getframe().f_lineno + 3

    async def endless():
        await work()

    async def handler(steps):
        async with asyncio.TaskGroup() as group:
            task = group.create_task(endless())
            await steps.sleep("a", 60)
            await steps.sleep("b", 60)
            task.cancel()

    start(leasehold, handler).result()
    (warning,) = caplog.messages
    assert f"interrupts an await or a timeout at {__file__}:{line};" in warning


@pytest.mark.parametrize("semaphore", [asyncio.Semaphore, anyio.Semaphore])
def test_a_semaphore_around_children_holds_no_park_off(leasehold, caplog, semaphore):
    async def handler(steps):
        limit = semaphore(2)

        async def one(number):
            async with limit:
                await steps.call(("child", number), "nap")

        async with anyio.create_task_group() as group:
            for number in range(5):
                group.start_soon(one, number)

    leasehold.stub("nap", lambda steps: steps.sleep("day", 86_400))
    assert (start(leasehold, handler).wait(), caplog.messages) == ("completed", [])


def test_a_lock_around_the_steps_of_threads_blocks_no_result(leasehold):
    def handler(steps):
        lock = threading.Lock()

        def one(name):
            with lock:
                return steps.run(name, lambda step: step.name)

        return steps.gather(lambda: one("a"), lambda: one("b"))

    assert start(leasehold, handler).result() == ["a", "b"]


@pytest.mark.parametrize(("timeout", "runs"), [(None, 1), (100, 2)])
def test_a_short_backoff_stays_in_its_run_if_the_timeout_has_room(leasehold, monkeypatch, timeout, runs):
    monkeypatch.setattr("leasehold.steps.parking.HOLD_MAX", PATIENCE)
    worker, ends = Worker(), []

    @worker.on("t")
    async def handler(steps, ctx):
        ctx.on_run_end(lambda: ends.append(ctx.reason))
        return await steps.run("api", lambda step: 1 / step.retry_count, backoff=0.01 if runs == 1 else 60)

    with working(worker):
        run = leasehold.client.submit("t", timeout=timeout)
        if runs == 2:
            eventually(lambda: ends)
            run.promote()
        assert Client().execution(run.id).result(PATIENCE) == 1
    assert ends == ["parked", None][-runs:]


def test_a_thread_has_its_hooks_and_a_stalled_run_is_logged(leasehold, caplog, monkeypatch):
    monkeypatch.setattr("leasehold.steps.parking.STALL", 0.02)
    lock = threading.RLock()

    def handler(steps, ctx):
        assert lock.acquire(timeout=PATIENCE)
        ctx.on_run_end(lock.release)
        ctx.on_run_end(lambda: 1 / 0)
        steps.sleep("nap", 60)

    with lock:
        run = start(leasehold, handler)
        eventually(lambda: f"{run.id} has spent a minute outside any step or wait" in caplog.text)
    run.result()
    assert (lock.acquire(blocking=False), caplog.text.count("an on_run_end hook")) == (True, 2)


def test_the_driver_rests_while_a_gather_takes_its_stored_results(leasehold, monkeypatch):
    rounds, take_batch = [], Writes.take_batch
    monkeypatch.setattr(Writes, "take_batch", lambda self: rounds.append(1) or take_batch(self))

    async def handler(steps):
        rounds.clear()
        await asyncio.gather(*[steps.run(("page", number), str) for number in range(100)])
        await steps.sleep("day", 86_400)
        return len(rounds)

    assert start(leasehold, handler).result() < 10
