"""The failures of steps for which a workflow waits for new code."""

import asyncio

import pytest
from conftest import eventually, journal, parked, start, start_parking, working

from leasehold import Child, Client, Permanent, StepFailed, Transient, Worker
from leasehold.steps import tries


@pytest.fixture
def worker(leasehold):
    """A worker outside the test kit, which would fail an execution in place of parking it."""
    return Worker(url=leasehold.url, step_defaults={"retries": 1, "backoff": 0})


def parks(run):
    """Waits until the execution has parked for new code, or has failed."""

    def has_parked():
        return any(entry.get("category") == "step_misused" for entry in run.steps())

    eventually(lambda: has_parked() or run.status()["public_state"] == "failed")
    return has_parked()


def typo(step):
    if step.retry_count < 2:
        raise NameError("adress")
    return step.retry_count


def test_only_a_programming_error_parks(leasehold, worker):
    cases = {
        "attribute": (AttributeError(), [], True),
        "type": (TypeError("x" * 9000), [], True),
        "subclass": (ModuleNotFoundError(), [], True),
        "group": (ExceptionGroup("", [NameError()]), [], True),
        "listed": (NameError(), [NameError], True),
        "unlisted": (NameError(), [ConnectionError], True),
        "value": (ValueError(), [], False),
        "permanent": (Permanent(category="TypeError"), [], False),
        "transient": (Transient(category="TypeError"), [], False),
        "imitated message": (Permanent(category="message_decode"), [], False),
    }

    @worker.on("t")
    async def handler(case, steps):
        def body(_):
            raise cases[case][0]

        await steps.run("ship", body, retry_on=cases[case][1] or None)

    with working(worker):
        outcomes = {case: parks(leasehold.client.submit("t", case)) for case in cases}
    assert outcomes == {case: expected for case, (_, _, expected) in cases.items()}


def test_a_handler_that_refunds_after_any_error_does_not_see_a_bug(leasehold, worker):
    refunds = []

    @worker.on("t")
    async def handler(steps):
        try:
            return await steps.run("ship", typo)
        except StepFailed:
            await steps.run("refund", refunds.append)

    with working(worker):
        assert parks(run := Client(leasehold.url).submit("t"))
        leasehold.advance(2)
        assert (run.result(), refunds) == (2, [])


def test_a_bug_that_an_older_worker_has_caught_and_followed_stays_caught(leasehold, monkeypatch):
    def handler(steps):
        try:
            steps.run("card", lambda _: effects.append("card") or None + 1, retries=1, backoff=0)
        except StepFailed:
            steps.run("invoice", lambda _: effects.append("invoice"))
        steps.sleep("later", 3600)

    effects = []
    with monkeypatch.context() as older:
        older.setattr(tries, "uncatchable_bugs", lambda _: set())
        run = start(leasehold, handler)
        leasehold.advance(60)
    run.result()
    assert effects == ["card", "card", "invoice"]


@pytest.mark.parametrize("options", [{"retries": 0}, {"retry_on": [ConnectionError]}], ids=["retries", "retry_on"])
def test_a_bug_of_a_step_without_retries_waits_for_a_promote(leasehold, options):
    def ship(step):
        keys.append(step.idempotency_key())
        if len(keys) == 1:
            raise NameError("adress")

    def handler(steps):
        steps.run("charge", lambda _: 5, undo=lambda cents: Child("refund", cents))
        steps.run("ship", ship, **options)

    keys, refunds = [], []
    leasehold.stub("refund", refunds.append)
    run = start_parking(leasehold, handler)
    assert 'step "ship" has a bug and allows no retry: NameError' in parked(leasehold, run, 7200)
    assert len(keys) == 1

    run.promote()
    run.result()
    assert (keys, refunds) == (keys[:1] * 2, [])


def test_a_sibling_that_an_undecodable_message_has_cancelled_goes_on_after_the_park(leasehold, worker):
    types = [int]

    @worker.on("t")
    async def handler(steps):
        sibling = asyncio.create_task(steps.receive("go", "go"))
        other = asyncio.create_task(steps.receive("other", "other"))
        try:
            return [await steps.receive("paid", "paid", returns=types[-1]), await sibling]
        except StepFailed:
            sibling.cancel()
            await other  # This wait stores that the sibling was given up.
            raise

    with working(worker):
        run = Client(leasehold.url).submit("t")
        run.send("paid", "card")
        eventually(lambda: "gave_up go" in journal(run))
        run.send("other")
        assert parks(run)
        types.append(str)
        run.send("go", 7)
        leasehold.advance(2)
        assert run.result() == ["card", 7]


def test_a_bug_of_a_plain_child_fails_a_test_at_once(leasehold):
    leasehold.stub("pack", lambda: None + 1)
    with pytest.raises(AssertionError, match="raise Permanent to fail on purpose: TypeError"):
        start(leasehold, lambda steps: steps.call("pack", "pack")).result()


@pytest.mark.parametrize("result", [lambda: int("x"), object], ids=["exception", "result"])
def test_on_bug_fail_refunds(leasehold, result):
    def handler(steps):
        steps.run("charge", lambda _: 5, undo=lambda cents: Child("refund", cents))
        return result()

    refunds = []
    leasehold.stub("refund", refunds.append)
    assert (start(leasehold, handler, worker=Worker(on_bug="fail")).wait(), refunds) == ("failed", [5])


def test_first_parks_for_an_undecodable_message(leasehold, worker):
    types = [int]

    @worker.on("t")
    async def handler(steps):
        return await steps.first("race", {"paid": steps.message("paid", types[-1]), "late": steps.timer(1)})

    run = Client(leasehold.url).submit("t")
    run.send("paid", "card")
    with working(worker):
        assert parks(run)
        types.append(str)
        leasehold.advance(2)
        assert run.result() == ["paid", "card"]
