"""Generated defaults stay the same in all runs, and calls that would do the wrong thing are refused."""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from uuid import UUID, uuid4

import pytest
from conftest import parked, start, start_parking
from pydantic import BaseModel, Field, SecretStr

from leasehold import Client, Refused, Wait


class Order(BaseModel):
    id: UUID = Field(default_factory=uuid4)
    created_at: datetime = Field(default_factory=lambda: datetime.now(UTC))


def test_a_step_named_after_a_generated_default_runs_once(leasehold, caplog):
    charges = []

    def handler(orders: list[Order], steps):
        orders += [steps.receive("more", "order", returns=Order), *steps.close("rest", "order", returns=Order)]
        for order in orders:
            steps.run(("charge", order.id), lambda _, order=order: charges.append(order))
            steps.sleep(("pause", order.id), 3600)
        return [str(order.id) for order in orders]

    given = uuid4()
    run = leasehold.client.submit("t", [{}, {"id": str(given)}])
    for _ in range(3):
        run.send("order", {})
    start(leasehold, handler, [])

    assert run.result() == [str(order.id) for order in charges]
    assert (len({order.id for order in charges}), charges[1].id, caplog.messages) == (5, given, [])


def test_a_complete_payload_stores_no_defaults(leasehold):
    def handler(order: Order, steps):
        steps.run("charge", lambda _: None)

    run = start(leasehold, handler, Order())
    run.result()
    assert [entry["name"] for entry in run.steps()] == ["charge"]


def test_a_default_that_cannot_be_stored_parks_before_any_step(leasehold):
    class Account(BaseModel):
        password: SecretStr = Field(default_factory=lambda: SecretStr(uuid4().hex))

    def handler(account: Account, steps):
        steps.run("create", calls.append)

    calls = []
    with pytest.raises(AssertionError, match="a secret would be stored as asterisks"):
        start(leasehold, handler, {}).result()
    assert calls == []


def test_a_default_that_ignores_its_stored_value_parks_before_any_step(leasehold):
    @dataclass
    class Ticket:
        id: UUID = field(default_factory=uuid4, init=False)

    def handler(ticket: Ticket, steps):
        steps.run(("sell", ticket.id), calls.append)

    calls = []
    with pytest.raises(AssertionError, match="they are not read back"):
        start(leasehold, handler, {"id": str(uuid4())}).result()
    assert calls == []


def test_a_rejected_approval_does_not_pass_an_if(leasehold):
    def handler(steps):
        vote = steps.wait("ok", Wait.approval())
        with pytest.raises(TypeError, match="is_approved"):
            bool(vote)
        return vote.is_approved

    run = start(leasehold, handler)
    run.reject("ok", by="ann")
    assert run.result() is False


def test_call_refuses_to_leave_the_namespace_of_its_client(leasehold):
    other = leasehold.client.submit("t")
    with Client(leasehold.url, namespace="staging") as staging:
        with pytest.raises(ValueError, match="set namespace in filter to 'staging'"):
            staging.call("start_bulk", action="cancel", filter={"kind": "t"})
        assert staging.call("search_executions", namespace="staging")["items"] == []
        assert len(staging.call("search_executions", namespace=None)["items"]) == 1
    assert other.status()["public_state"] == "waiting"


def test_a_flow_member_cannot_take_two_results_as_its_payload(leasehold):
    flow = leasehold.client.flow("report")
    flow.add("sum", "t", takes=[flow.add("a", "t"), flow.add("b", "t")])
    with pytest.raises(Refused, match="sum takes the results of a and b"):
        flow.submit()


@pytest.mark.parametrize(
    ("value", "declared", "part"),
    [({7: 100}, dict[int, int], "a key of the type int"), ([{"due": Decimal(0)}], list[dict[str, Decimal]], "Decimal")],
)
def test_a_result_that_would_change_its_meaning_parks_until_its_type_is_declared(leasehold, value, declared, part):
    def handler(steps):
        return steps.run("prices", lambda step: keys.append(step.idempotency_key()) or value, **options) == value

    keys, options = [], {}
    run = start_parking(leasehold, handler)
    assert f"{part} would come back as a string" in parked(leasehold, run)

    options["returns"] = declared
    run.promote()
    assert (run.result(), keys) == (True, keys[:1] * 2)
