"""The failures of steps for which `on_bug="park"` waits for new code."""

import asyncio

import pytest
from conftest import eventually, journal, working

from leasehold import Client, Permanent, StepFailed, Transient, Worker


@pytest.fixture
def worker(leasehold):
    """A worker outside the test kit, which would fail an execution in place of parking it."""
    return Worker(url=leasehold.url, on_bug="park", step_defaults={"retries": 1, "backoff": 0})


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


def test_only_a_programming_error_that_may_be_retried_parks(leasehold, worker):
    cases = {
        "attribute": (AttributeError(), [], True),
        "type": (TypeError("x" * 9000), [], True),
        "subclass": (ModuleNotFoundError(), [], True),
        "group": (ExceptionGroup("", [NameError()]), [], True),
        "listed": (NameError(), [NameError], True),
        "unlisted": (NameError(), [ConnectionError], False),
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
        parked = {case: parks(leasehold.client.submit("t", case)) for case in cases}
    assert parked == {case: expected for case, (_, _, expected) in cases.items()}


def test_a_handler_that_has_compensated_or_chosen_an_error_fails(leasehold, worker):
    seen = set()

    @worker.on("t")
    async def handler(reaction, steps):
        try:
            await steps.run("ship", typo)
        except StepFailed as failure:
            seen.add((failure.category, failure.reason.splitlines()[0]))
            if reaction == "choose":
                raise Permanent("no shipping") from failure
            if reaction == "compensate":
                await steps.run("refund", lambda _: None)
            raise

    with working(worker):
        parked = [parks(leasehold.client.submit("t", reaction)) for reaction in ("log", "choose", "compensate")]
    assert parked == [True, False, False]
    assert seen == {("NameError", "NameError: adress")}


def test_a_sibling_that_the_bug_has_cancelled_goes_on_after_the_park(leasehold, worker):
    @worker.on("t")
    async def handler(steps):
        sibling = asyncio.create_task(steps.receive("go", "go"))
        other = asyncio.create_task(steps.receive("other", "other"))
        try:
            return [await steps.run("ship", typo), await sibling]
        except StepFailed:
            sibling.cancel()
            await other  # This wait stores that the sibling was given up.
            raise

    with working(worker):
        run = Client(leasehold.url).submit("t")
        eventually(lambda: "gave_up go" in journal(run))
        run.send("other")
        assert parks(run)
        run.send("go", 7)
        leasehold.advance(2)
        assert run.result() == [2, 7]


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
