"""Steps that reverse others, steps whose errors are mapped, and children that nobody awaits."""

import asyncio
import sqlite3
from contextlib import closing, suppress
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from conftest import parked, start, start_parking

from leasehold import (
    Actor,
    Child,
    Delay,
    ExecutionFailed,
    Permanent,
    Step,
    StepFailed,
    Steps,
    SyncSteps,
    Task,
    Worker,
)
from leasehold.testing import Engine
from leasehold.transact import create_tables


class Stock(Actor, name="stock"):
    count: int = 10

    def take(self) -> None:
        self.count -= 1

    def put_back(self) -> None:
        self.count += 1


def test_a_step_that_reverses_another_drops_only_that_undo(leasehold: Engine) -> None:
    async def order(steps: Steps) -> None:
        for item in "tea", "cup":
            await steps.scope(item).run(("reserve", 1), lambda _, item=item: item, undo=lambda it: Child("release", it))
        await steps.scope("tea").run("release", lambda _: released.append("tea"), undoes=("reserve", 1))
        raise Permanent("the card is declined")

    released: list[str] = []
    leasehold.stub("release", released.append)
    assert start(leasehold, order, rerun=True).wait() == "failed"
    leasehold.advance()
    assert released == ["tea", "cup"]


def test_a_step_may_reverse_an_ask(leasehold: Engine) -> None:
    def order(steps: SyncSteps) -> None:
        steps.ask("reserve", Stock.at(1), Stock.take, undo=Stock.put_back)
        steps.run("release", lambda _: leasehold.client.actor(Stock, 1).tell(Stock.put_back), undoes="reserve")
        raise Permanent("the card is declined")

    worker = Worker()
    worker.actor(Stock)
    with pytest.raises(ExecutionFailed, match="declined"):
        start(leasehold, order, worker=worker).result()
    leasehold.advance()
    assert leasehold.client.actor(Stock, 1).state().count == 10


def test_a_workflow_does_not_complete_without_an_ask_that_it_has_abandoned(leasehold: Engine) -> None:
    async def order(steps: Steps) -> None:
        reserving = asyncio.create_task(steps.ask("reserve", Stock.at(1), Stock.take, undo=Stock.put_back))
        await asyncio.sleep(0)
        reserving.cancel()
        await steps.run("backorder", lambda _: None)

    worker = Worker()
    worker.actor(Stock)
    run, stock = start_parking(leasehold, order, worker=worker), leasehold.client.actor(Stock, 1)
    assert 'step "reserve" took effect' in parked(leasehold, run)
    assert stock.state().count == 9
    run.cancel()
    leasehold.advance()
    assert stock.state().count == 10


def test_a_wrong_undoes_is_refused_before_the_body_runs(leasehold: Engine) -> None:
    def order(options: dict[str, Any], steps: SyncSteps) -> None:
        steps.run("reserve", lambda _: None)
        with suppress(StepFailed):
            steps.run("broken", lambda _: 1 / 0, retries=0)
        steps.run("release", calls.append, **options, **{"undo": Child} if options["undoes"] == "reserve" else {})

    calls: list[Step] = []
    leasehold.stub("t", order)
    leasehold.start(Worker())
    for undone, fault in ("reserv", "no result"), ("broken", "no result"), ("reserve", "pass only one"):
        with pytest.raises(AssertionError, match=fault):
            leasehold.client.submit("t", {"undoes": undone}).result()
    assert calls == []


class Api:
    """A service that answers with these errors first."""

    def __init__(self, *errors: Exception) -> None:
        self.errors = list(errors)

    def call(self, step: Step) -> int:
        if self.errors:
            raise self.errors.pop(0)
        return step.retry_count


def by_status(error: Exception) -> Delay | Permanent | None:
    return {"429": Delay(3600), "401": Permanent("the token is revoked", category="revoked")}.get(str(error))


def test_on_error_maps_the_errors_of_all_bodies(leasehold: Engine) -> None:
    async def awaiting(steps: Steps) -> Any:
        return await steps.run("page", api.call)

    def blocking(steps: SyncSteps) -> Any:
        return steps.run("page", api.call)

    leasehold.stub("awaiting", awaiting)
    leasehold.stub("blocking", blocking)
    leasehold.start(Worker(step_defaults={"on_error": by_status}))
    for kind in "awaiting", "blocking":
        api, began = Api(OSError("429"), OSError("500")), leasehold.now()
        assert leasehold.client.submit(kind).result() == 1
        assert leasehold.now() - began > timedelta(hours=1)
        api = Api(OSError("401"))
        with pytest.raises(ExecutionFailed, match="revoked"):
            leasehold.client.submit(kind).result()


def test_a_wrong_on_error_is_named(leasehold: Engine) -> None:
    with pytest.raises(TypeError, match="must be a function"):
        Task("t", step_defaults={"on_error": 5})
    run = start(leasehold, lambda steps: steps.run("a", Api(OSError()).call, on_error=lambda _: 60, retries=0))
    with pytest.raises(AssertionError, match="on_error must return Delay, Permanent or None, got 60"):
        run.result()


@pytest.mark.parametrize("delays", [1, 3])
def test_a_second_delay_on_one_stored_error_is_named(
    leasehold: Engine, caplog: pytest.LogCaptureFixture, delays: int
) -> None:
    def sync(steps: SyncSteps) -> None:
        try:
            steps.run("page", Api(OSError("429")).call, retries=0)
        except StepFailed:
            if next(left, None) is not None:
                raise Delay(60) from None

    left = iter(range(delays))
    start(leasehold, sync).result()
    assert caplog.text.count("delays again on the stored error of step 'page'") == (delays > 1)


def test_a_refused_child_that_nobody_awaits_shows_in_its_parent(leasehold: Engine) -> None:
    async def awaiting(steps: Steps) -> None:
        steps.spawn("next", "page", detached=True, tags={"org": "1"})

    leasehold.stub("awaiting", awaiting)
    leasehold.stub("blocking", lambda steps: steps.spawn("next", "page", "x" * (8 << 20), detached=True) and None)
    leasehold.start(Worker())
    for kind in "awaiting", "blocking":
        run = leasehold.client.submit(kind)
        assert run.wait() == "completed"
        assert [(entry["name"], entry["category"]) for entry in run.steps()] == [("next", "step_refused")]
        assert "step_refused" in str(run.explain())


def test_an_invalid_payload_of_a_child_that_nobody_awaits_is_raised(leasehold: Engine) -> None:
    run = start(leasehold, lambda steps: steps.spawn("next", Task("page", int), "x", detached=True) and None)
    with pytest.raises(ExecutionFailed, match="invalid payload for 'page'"):
        run.result()


def test_a_chain_of_detached_pages_runs_to_its_end(leasehold: Engine) -> None:
    async def page(number: int, steps: Steps) -> None:
        pages.append(number)
        if number < 150:
            steps.spawn("next", "t", number + 1, detached=True)

    pages: list[int] = []
    start(leasehold, page, 1).result()
    leasehold.advance()
    assert pages == list(range(1, 151))


def test_the_row_of_a_body_that_committed_without_a_result_fails_its_step(leasehold: Engine, tmp_path: Path) -> None:
    def book(steps: SyncSteps) -> None:
        def plant(_: Exception) -> None:
            with closing(connect()) as connection, connection:
                connection.execute("INSERT INTO leasehold_steps VALUES (?, ?, 'unfinished 1')", rows[0])

        def body(tx: sqlite3.Connection) -> None:
            (execution,) = tx.execute("SELECT execution FROM leasehold_fences").fetchone()
            step = Step.current()
            rows.append((step and step._key(), execution))
            raise OSError

        steps.transact("book", connect, body, on_error=plant)

    rows: list[tuple[Any, str]] = []
    create_tables(connect := partial(sqlite3.connect, tmp_path / "shop.db"))
    with pytest.raises(ExecutionFailed, match="must not commit or roll back"):
        start(leasehold, book).result()
    assert len(rows) == 1
