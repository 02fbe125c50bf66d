"""What steps mean in Python. The scenarios in tests/sdks hold the rules of all languages."""

import asyncio
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest
from conftest import PATIENCE, eventually, parked, start, start_parking
from pydantic import BaseModel, Field

from leasehold import Delay, ExecutionFailed, Interrupted, Permanent, StepFailed, Task, Wait, Worker


def test_a_sleep_of_30_days_waits_for_no_real_time(leasehold):
    async def handler(steps):
        await steps.sleep("month", timedelta(days=30))
        return "awake"

    began, real = leasehold.now(), time.monotonic()
    run = start(leasehold, handler)
    leasehold.advance(timedelta(days=29))
    assert run.status()["public_state"] == "delayed"
    assert run.result() == "awake"
    assert leasehold.now() - began >= timedelta(days=30)
    assert time.monotonic() - real < 60


class Hold(BaseModel):
    at: datetime
    amount: Decimal = Field(alias="Amount")


def test_a_value_has_one_type_on_the_first_run_and_on_later_ones(leasehold):
    hold, seen = Hold(at=datetime(2030, 1, 1, tzinfo=UTC), Amount=Decimal("1.10")), []

    def handler(steps):
        typed = steps.run("typed", lambda _: hold, returns=Hold)
        seen.append(
            [
                typed,
                steps.run("plain", lambda _: (hold.at, {"1": 2})),
                steps.run("raw", lambda _: b"\xff", returns=bytes),
            ]
        )
        steps.sleep("park", 1)

    start(leasehold, handler).result()
    assert seen == [[hold, ["2030-01-01T00:00:00Z", {"1": 2}], b"\xff"]] * 2


@pytest.mark.parametrize("value", [object(), float("nan"), b"1"], ids=["object", "nan", "bytes"])
def test_a_value_that_cannot_be_stored_parks(leasehold, value):
    run = start_parking(leasehold, lambda steps: steps.run("odd", lambda _: value))
    assert 'step "odd" has taken effect, but its result cannot be stored' in parked(leasehold, run)


def test_a_payload_that_does_not_fit_fails_with_the_name_of_its_field(leasehold):
    def handler(hold: Hold):
        pass

    with pytest.raises(ExecutionFailed, match="Amount: Field required") as failed:
        start(leasehold, handler, {"at": "2030-01-01T00:00:00Z"}).result()
    assert failed.value.category == "extractor_payload_decode"


def test_parallel_steps_do_not_depend_on_their_order(leasehold):
    bodies, names = [], ["a", "b", "c"]

    async def handler(steps):
        names.reverse()
        async with asyncio.TaskGroup() as group:
            tasks = {
                name: group.create_task(steps.run(name, lambda step: bodies.append(step.name) or step.name))
                for name in names
            }
        await steps.sleep("park", 1)
        return {name: task.result() for name, task in tasks.items()}

    assert start(leasehold, handler).result() == {"a": "a", "b": "b", "c": "c"}
    assert sorted(bodies) == ["a", "b", "c"]


@pytest.mark.parametrize("is_async", [True, False])
def test_a_park_passes_except_exception_and_cannot_be_swallowed(leasehold, is_async):
    seen, unwound = [], threading.Event()

    async def on_loop(steps, ctx):
        try:
            await steps.sleep("park", 60)
        except Exception:
            seen.append("caught")
        except asyncio.CancelledError:
            with pytest.raises(asyncio.CancelledError):
                await steps.run("late", seen.append)
            seen.append(ctx.reason)
            unwound.set()
            return "swallowed"
        return "slept"

    def in_thread(steps, ctx):
        try:
            steps.sleep("park", 60)
        except Exception:
            seen.append("caught")
        except Interrupted:
            with pytest.raises(Interrupted):
                steps.run("late", seen.append)
            seen.append(ctx.reason)
            unwound.set()
            return "swallowed"
        return "slept"

    assert start(leasehold, on_loop if is_async else in_thread).result() == "slept"
    assert unwound.wait(60)
    assert seen == ["parked"]


def test_a_failure_in_a_task_group_is_final_and_a_replay_repeats_only_that_step(leasehold):
    tries = []

    def body(step):
        tries.append(step.name)
        if tries == ["good", "bad"]:
            raise Permanent("declined", category="card")

    async def handler(steps):
        async with asyncio.TaskGroup() as group:
            for name in "good", "bad":
                group.create_task(steps.run(name, body))

    run = start(leasehold, handler)
    with pytest.raises(ExecutionFailed, match='step "bad" failed: declined') as failed:
        run.result()
    run.replay()
    assert (failed.value.category, run.result(), tries) == ("card", None, ["good", "bad", "bad"])


def test_a_body_runs_in_the_thread_of_its_handler_and_rerun_repeats_only_the_code_between(leasehold):
    outside, inside = [], []

    def handler(steps):
        outside.append(own := threading.get_ident())
        for page in range(3):
            steps.run(("page", page), lambda _: inside.append(threading.get_ident() == own))

    start(leasehold, handler, rerun=True).result()
    assert (len(outside), inside) == (4, [True] * 3)


def test_misuse_fails_the_test_at_once_and_names_the_line(leasehold):
    lines = []

    async def twice(steps):
        for _ in range(2):
            lines.append(sys._getframe().f_lineno + 1)
            await steps.run("page", lambda _: 1)

    with pytest.raises(AssertionError, match="used twice") as raised:
        start(leasehold, twice).result()
    assert f"{__file__}:{lines[0]}" in str(raised.value)

    def in_own_pool(steps):
        with ThreadPoolExecutor() as threads:
            threads.submit(steps.sleep, "nap", 1).result()

    leasehold.stub("t", in_own_pool)
    with pytest.raises(AssertionError, match=r"steps\.gather"):
        leasehold.client.submit("t").result()


def test_a_message_that_does_not_fit_fails_only_its_step(leasehold):
    async def handler(steps):
        with pytest.raises(StepFailed) as failed:
            await steps.receive("first", "n", returns=int)
        return failed.value.category, await steps.receive("second", "n", returns=int)

    run = start(leasehold, handler)
    run.send("n", "seven")
    run.send("n", 7)
    assert run.result() == ["message_decode", 7]


@pytest.mark.parametrize("keys", [["a"], ["a", "b"]])
def test_a_wait_tells_of_its_waitpoints_and_begins_anew_if_that_fails(leasehold, keys):
    told = []

    def tell(waitpoints):
        told.append(waitpoints)
        if len(told) == 1:
            raise OSError("the mail server is down")

    def handler(steps):
        resumed = steps.wait("hook", Wait.some_of(len(keys), keys, tell=tell))
        return [(signal.key, signal.value()) for signal in resumed.signals]

    run = start(leasehold, handler)
    end = time.monotonic() + PATIENCE
    while len(told) < 2 and time.monotonic() < end:
        leasehold.advance(5)
    for waitpoint in told[1]:
        leasehold.client.signal(waitpoint, "done", {"n": 1})
    assert (run.result(), len(told)) == ([[key, {"n": 1}] for key in keys], 2)


def test_many_children_wake_their_parent_once(leasehold):
    square, runs, parked = Task("square", int, int), [], threading.Event()

    async def handler(steps):
        runs.append(1)
        return sum(await steps.all([steps.spawn(("child", n), square, n) for n in range(200)]))

    async def child(number):
        # The parent would not park at all if every child finished first.
        if number == 199:
            assert await asyncio.to_thread(parked.wait, PATIENCE)
        return number * number

    leasehold.stub(square, child)
    run = start(leasehold, handler)
    eventually(lambda: run.status()["public_state"] in ("delayed", "waiting_children"))
    parked.set()
    assert (run.result(), len(runs)) == (sum(n * n for n in range(200)), 2)


def test_a_sleep_for_the_time_left_wakes_and_every_overdue_wait_ends(leasehold):
    due, delays = leasehold.now() + timedelta(hours=1), [Delay(-1)]

    def handler(steps):
        if delays:
            raise delays.pop()
        steps.sleep("until", due - leasehold.now())
        steps.sleep("late", -5)
        assert steps.receive("paid", "paid", timeout=timedelta(seconds=-1)) is None
        for number, timeout in enumerate([-5, due - timedelta(days=1)]):
            assert steps.wait(("vote", number), Wait.approval(timeout=timeout)).is_timed_out
        child = steps.spawn("child", "unserved", lane="other", deadline=-5, timeout=-5)
        with pytest.raises(StepFailed):
            child.result()
        return child.id()

    assert leasehold.client.execution(start(leasehold, handler).result()).wait() == "expired"


@pytest.mark.parametrize("change", ["arguments", "no timeout"])
def test_stored_steps_keep_their_outcomes_under_other_arguments(leasehold, change):
    async def handler(steps):
        when = datetime(2030, 1, 1) if deployed == "arguments" else 60
        await steps.sleep("nap", when)
        outcomes = [
            await steps.run("charge", lambda _: 7, backoff=when),
            await steps.receive("paid", "paid", timeout=None if deployed == "no timeout" else when),
            (await steps.wait("vote", Wait.approval(timeout=when))).how,
        ]
        await steps.receive("go", "go")
        with pytest.raises(ValueError, match="has no time zone"):
            await steps.sleep("new", datetime(2030, 1, 1))
        return outcomes

    deployed = None
    run = start(leasehold, handler)
    leasehold.advance(timedelta(hours=1))
    deployed = change
    run.send("go")
    assert run.result() == [7, None, "timed_out"]


def test_a_default_tells_a_timeout_from_a_message_without_a_value(leasehold):
    def handler(steps):
        steps.receive("unclear", "confirmed", timeout=3600, **options)
        steps.receive("endless", "confirmed")
        return [steps.receive(name, "confirmed", timeout=3600, default="lapsed") for name in ("sent", "unsent")]

    options = {}
    run = start_parking(leasehold, handler)
    for _ in range(3):
        run.send("confirmed")
    assert "would look the same as the timeout" in parked(leasehold, run)

    options["default"] = None
    assert run.result() == [None, "lapsed"]


def test_an_await_before_carried_is_named(leasehold):
    async def handler(default, steps):
        await steps.carried(default)

    for submit in lambda: start(leasehold, handler, []), lambda: leasehold.client.submit("t"):
        with pytest.raises(AssertionError, match="remove the await"):
            submit().result()


def test_untaken_messages_are_logged_and_a_closed_topic_cannot_be_awaited(leasehold, caplog):
    def handler(waits, steps):
        steps.receive("go", "go")
        rest = steps.close("rest", "item", returns=int)
        return steps.receive("more", "item") if waits else rest

    runs = start(leasehold, handler, False), leasehold.client.submit("t", True)
    for topic in "item", "itme", "item", "go":
        runs[0].send(topic, 7)
    assert runs[0].result() == [7, 7]
    assert "is completing with 1 unread message(s) on the topic 'itme'" in caplog.text
    runs[1].send("go")
    with pytest.raises(AssertionError, match="waits on the closed topic"):
        runs[1].result()


def test_close_leaves_an_unreadable_message_even_if_later_code_could_read_it(leasehold, caplog):
    types = [int]

    def handler(steps):
        steps.receive("go", "go")
        rest = steps.close("rest", "item", returns=types[-1])
        types.append(int | str)
        steps.sleep("flush", 600)
        return rest

    run = start(leasehold, handler, worker=Worker(on_bug="fail"))
    for value in 1, "two", 3:
        run.send("item", value)
    run.send("go")
    assert run.result() == [1, 3]
    assert caplog.text.count("skipped message") == caplog.text.count("1 unread message(s) on the topic 'item'") == 1


def test_a_result_that_loses_its_class_is_named_once(leasehold, caplog):
    class Deposit(BaseModel):
        cents: int

    def handler(steps):
        steps.run("typed", lambda _: Deposit(cents=1), returns=Deposit)
        steps.run("plain", lambda _: [{"cents": 1}])
        return [steps.run(name, lambda _: [Deposit(cents=1)]) for name in ("first", "second")]

    run = start(leasehold, handler)
    assert run.result() == [[{"cents": 1}]] * 2
    assert caplog.messages == [
        f"{run.id} gets the Deposit of step 'first' back as plain JSON; pass its type as returns="
    ]


def test_a_key_of_a_spend_that_is_given_by_name_is_refused(leasehold):
    def handler(ctx):
        try:
            ctx.spend("minutes", key="bill", minutes=10)
        except TypeError as error:
            return str(error)

    assert "as in ctx.spend(budget, step.idempotency_key()" in start(leasehold, handler).result()
