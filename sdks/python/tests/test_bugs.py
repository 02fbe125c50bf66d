"""The failures of steps for which `on_bug="park"` waits for new code."""

import asyncio
from contextlib import suppress

import pytest
from conftest import eventually, journal, working

from leasehold import Child, Client, Permanent, Refused, StepFailed, Transient, Worker


@pytest.fixture
def worker(leasehold):
    """A worker outside the test kit, which would fail an execution in place of parking it."""
    return Worker(url=leasehold.url, on_bug="park", step_defaults={"retries": 1, "backoff": 0})


def parks(run, times=1):
    """Waits until the execution has parked for new code, or has failed."""

    def has_parked():
        return sum(entry.get("category") == "step_misused" for entry in run.steps()) >= times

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


class Order:
    """Records the bodies that run. `ship` has a bug until `is_fixed` is set."""

    def __init__(self):
        self.effects = []
        self.ship_keys = []
        self.is_fixed = False

    def effect(self, step):
        self.effects.append(step.name)
        return step.name

    def ship(self, step):
        self.ship_keys.append(step.key())
        if not self.is_fixed:
            raise NameError("adress")
        return self.effect(step)

    async def join(self, steps):
        """Ships beside a branch that calls `label` after a message."""

        async def pack():
            await steps.receive("packed", "packed")
            return await steps.run("label", self.effect)

        return await asyncio.gather(steps.run("ship", self.ship), pack(), return_exceptions=True)


def undo(_):
    return Child("undo", None)


def submit_order(leasehold):
    """Sends the message for the parallel branch only once `ship` has failed permanently."""
    run = Client(leasehold.url).submit("t")
    eventually(lambda: any("[programming error]" in (entry.get("reason") or "") for entry in run.steps()))
    with suppress(Refused):  # An order without that branch may have failed already.
        run.send("packed")
    return run


@pytest.mark.parametrize(
    ("shape", "effects"),
    [
        ("finally", ["charge", "audit", "ship"]),
        ("log", ["charge", "log", "ship"]),
        ("join", ["charge", "load", "label", "audit", "ship"]),
    ],
)
def test_a_bug_parks_although_other_steps_follow_it(leasehold, worker, shape, effects):
    order = Order()

    @worker.on("t")
    async def handler(steps):
        await steps.run("charge", order.effect, undo=undo)
        try:
            if shape != "join":
                return await steps.run("ship", order.ship)
            await steps.run("load", order.effect)
            shipped, label = await order.join(steps)
            assert label == "label"
            if isinstance(shipped, StepFailed):
                raise shipped
            return shipped
        except StepFailed:
            if shape == "log":
                await steps.run("log", order.effect)
            raise
        finally:
            if shape != "log":
                assert await steps.run("audit", order.effect) == "audit"

    with working(worker):
        run = submit_order(leasehold)
        assert parks(run)
        leasehold.advance(3)
        assert parks(run, times=2)

        order.is_fixed = True
        leasehold.advance(3)
        assert run.result() == "ship"
    assert order.effects == effects
    assert len(set(order.ship_keys)) == 1


@pytest.mark.parametrize("case", ["undoes", "mixed", "join with undoes", "join without undos", "message"])
def test_a_handler_that_may_have_refunded_never_ships(leasehold, worker, case):
    order = Order()

    @worker.on("t")
    async def handler(steps):
        has_undos = case != "join without undos"
        await steps.run("reserve", order.effect, undo=undo if has_undos else None)
        await steps.run("charge", order.effect, undo=undo if has_undos and case != "mixed" else None)
        try:
            if "join" in case:
                raise (await order.join(steps))[0]
            await steps.run("ship", order.ship)
        except StepFailed:
            if case == "message":
                await steps.receive("decision", "packed")
            await steps.run("refund", order.effect, undoes="charge" if "undoes" in case else None)
            raise

    with working(worker):
        assert not parks(submit_order(leasehold))
    assert order.effects[-1] == "refund"
