"""The options and warnings that keep a plausible program from a wrong result."""

from contextlib import nullcontext
from typing import Any

import pytest
from conftest import start

from leasehold import Client, Debounce, Refused, Steps, SyncContext, SyncSteps, Task, Wait, Worker, limit_id
from leasehold.codec import Codec, Encryption
from leasehold.testing import Engine


@pytest.mark.parametrize(
    ("options", "remedy"),
    [
        ({"any_of": ["a", "b"]}, "pass cancel_rest"),
        ({"takes": ["a", "b", "c"], "quorum": 2}, "pass cancel_rest"),
        ({"any_of": ["a", "b"], "cancel_rest": True}, ""),
        ({"takes": ["a", "b"], "quorum": 2}, ""),
        ({"takes": ["a", "b"], "results": True}, ""),
        ({"takes": "a", "after": ["b", "c"]}, ""),
    ],
)
def test_a_join_that_leaves_a_choice_open_is_refused(options: dict[str, Any], remedy: str) -> None:
    with pytest.raises(ValueError, match=remedy) if remedy else nullcontext():
        Client().flow("f").add("join", "t", **options)


def test_retries_that_skip_the_steps_of_a_task_are_named(caplog: pytest.LogCaptureFixture) -> None:
    worker = Worker()
    worker.on(Task("plain", retries=10))(lambda: None)
    worker.on(Task("same", retries=3))(lambda steps: None)
    worker.on(Task("own", retries=10, step_defaults={"retries": 1}))(lambda steps: None)
    Worker(step_defaults={"retries": 1}).on(Task("shared", retries=10))(lambda steps: None)
    assert caplog.messages == []
    for retries in 0, 10:
        Worker().on(Task("order", retries=retries))(lambda steps: None)
        assert f"retries={retries} on the task 'order' does not apply to its steps" in caplog.messages[-1]


def test_put_quota_creates_a_policy_or_replaces_its_limits(leasehold: Engine, caplog: pytest.LogCaptureFixture) -> None:
    def limits() -> list[int]:
        found = leasehold.client.call("read_quota_policy_limits", quota_policy_id=limit_id("api", "quota"))["policy"]
        return [found[name] for name in ("max_concurrent", "max_requests_per_window", "window_seconds")]

    assert leasehold.client.put_quota("api", max_concurrent=3, rate=6)["outcome"] == "created"
    assert limits() == [3, 6, 1]
    assert leasehold.client.put_quota("api", rate=2, per=10)["outcome"] == "updated"
    assert (limits(), caplog.messages) == ([0, 2, 10], [])


def test_put_quota_sets_a_total_and_lifts_what_it_omits(leasehold: Engine, caplog: pytest.LogCaptureFixture) -> None:
    def put(**limits: int) -> list[int]:
        leasehold.client.put_quota("api", max_concurrent=2, **limits)
        total = leasehold.client.call("list_quota_policies")["items"][0].get("total")
        return [total[name] for name in ("max_concurrent", "max_requests_per_window", "window_seconds") if total]

    assert put(total_max_concurrent=20, total_rate=9, per=5) == [20, 9, 5]
    assert put(total_rate=7, total_per=30) == [0, 7, 30]
    assert (put(), caplog.messages) == ([], [])


def test_a_workflow_ends_although_it_has_spent_its_budget(leasehold: Engine) -> None:
    def agent(steps: SyncSteps, ctx: SyncContext) -> str:
        steps.run("think", lambda _: ctx.spend("b", tokens=10))
        steps.sleep("pause", 60)
        return "delivered"

    leasehold.client.create_budget("b", tokens=10, finish_started=True)
    leasehold.stub("t", agent)
    leasehold.start(Worker())
    assert leasehold.client.submit("t", budgets=["b"]).result() == "delivered"


@pytest.mark.parametrize(("votes", "outcome"), [("rr", ["rejected", True, False]), ("raa", ["satisfied", False, True])])
def test_rejections_end_a_quorum_that_cannot_be_reached(leasehold: Engine, votes: str, outcome: list[Any]) -> None:
    async def review(steps: Steps) -> list[Any]:
        resumed = await steps.wait("board", Wait.quorum(2, ["0", "1", "2"], until_rejected=True))
        return [resumed.how, resumed.is_rejected, resumed.is_approved]

    run = start(leasehold, review)
    leasehold.advance()
    for approver, vote in enumerate(votes):
        (run.approve if vote == "a" else run.reject)(str(approver))
    assert run.result() == outcome


def test_a_found_handle_refuses_a_vote_that_may_be_meant_for_its_predecessor(leasehold: Engine) -> None:
    leasehold.stub("publish", lambda steps: steps.wait("editor", Wait.approval()).is_rejected)
    leasehold.start(Worker())
    first = leasehold.client.submit("publish", 1, debounce=Debounce("page", 1))
    leasehold.advance(2)
    second = leasehold.client.submit("publish", 2, debounce=Debounce("page", 1))
    leasehold.advance(2)
    found = leasehold.client.find("publish", singleton="page")
    assert found
    with pytest.raises(Refused, match="also waiting at 'editor'"):
        found.approve("editor")
    first.approve("editor")
    found.reject("editor")
    assert (first.result(), second.result()) == (False, True)


def test_a_task_that_waits_for_its_codec_returns_ever_more_rarely(caplog: pytest.LogCaptureFixture) -> None:
    with Engine(codec=Codec(Encryption({"k": "1" * 64}, current="k"))) as engine:
        start(engine, lambda payload: None, 1)
        engine.advance(700)
    pauses = [record.args[1] for record in caplog.records if "to the queue for" in record.msg and record.args]
    assert pauses == [5, 10, 20, 40, 80, 160, 300, 300]
