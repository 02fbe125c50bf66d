"""A parallel run needs a name unless its input identifies it, and adding the name repeats nothing."""

import asyncio
from contextlib import nullcontext
from itertools import count

import pytest
from conftest import parked, start, start_parking
from pydantic_ai import Agent
from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel
from test_agent_runs import in_turn, resumed

from leasehold import Step
from leasehold.agents import named
from leasehold.agents.pydantic_ai import Durable

NAME_IT = "start each run in its own `with leasehold.agents.named"


class Desk:
    """Answers tickets with an agent whose tool knows the ticket, and records the calls."""

    def __init__(self):
        self.model_calls = 0
        self.refunds = []

    def model(self, messages, _):
        self.model_calls += 1
        part = ToolCallPart("refund", {}, "c") if len(messages) == 1 else TextPart(messages[-1].parts[0].content)
        return ModelResponse([part])

    async def answer(self, ticket, *, is_named=False, prompt="Answer the ticket", **settings):
        async def refund() -> str:
            self.refunds.append((ticket, Step.current().idempotency_key()))
            return ticket

        model = FunctionModel(self.model)
        agent = Agent(model, name="desk", tools=[refund], capabilities=[Durable(stream=False)], **settings)
        with named(ticket) if is_named else nullcontext():
            return ticket, (await agent.run(prompt)).output

    def refunded(self):
        return sorted(ticket for ticket, _ in self.refunds)


def pool(desk, run, tickets, **options):
    """Two branches take tickets from one list. Outside I/O lets the other branch go first after the first run."""
    queue = list(tickets)

    async def drain(_):
        taken = [queue.pop(0) for _ in range(len(tickets) // 2)]
        return [await desk.answer(ticket, instructions=lambda _, t=ticket: t, **options) for ticket in taken]

    return in_turn("xy", "xy" if run == 1 else "yx", drain)


@pytest.mark.parametrize("tickets", ["ab", "abcd"])
def test_computed_instructions_need_a_name_before_the_first_call(leasehold, tickets):
    desk = Desk()
    with pytest.raises(AssertionError, match=f"a function computes its instructions; {NAME_IT}"):
        resumed(leasehold, lambda run: pool(desk, run, tickets))
    assert (desk.model_calls, desk.refunds) == (0, [])


def test_named_runs_keep_their_answers_in_any_branch(leasehold):
    desk = Desk()
    answers = resumed(leasehold, lambda run: pool(desk, run, "abcd", is_named=True))
    assert answers == [[["c", "c"], ["d", "d"]], [["a", "a"], ["b", "b"]]]
    assert (desk.model_calls, desk.refunded()) == (8, list("abcd"))


def after_parking(leasehold, work, reason):
    """Returns the result of `work`, which parks for `reason` until a deploy names its runs."""
    runs, is_named = count(1), False

    async def handler(steps):
        answers = await work(next(runs), is_named)
        await steps.sleep("later", 60)
        return answers

    execution = start_parking(leasehold, handler)
    assert reason in parked(leasehold, execution)
    is_named = True
    return execution.result()


def test_equal_input_parks_every_branch_until_the_runs_have_names(leasehold):
    desk, seen = Desk(), []

    def work(run, is_named):
        queue = list("ab" if run == 1 or is_named else "ba")

        async def branch(_):
            seen.append(await desk.answer(queue.pop(0), is_named=is_named))
            return seen[-1]

        return in_turn("xy", "xy", branch)

    answers = after_parking(leasehold, work, f"another run has equal input; {NAME_IT}")
    assert answers == [["a", "a"], ["b", "b"]]
    assert all(ticket == answer for ticket, answer in seen)
    assert (desk.model_calls, desk.refunded()) == (4, ["a", "b"])


def test_a_time_in_the_prompt_parks_until_the_runs_have_names(leasehold):
    desk = Desk()

    def work(run, is_named):
        return in_turn("ab", "ab", lambda ticket: desk.answer(ticket, is_named=is_named, prompt=f"{run} {ticket}"))

    assert after_parking(leasehold, work, f"differs from the stored input; {NAME_IT}") == [["a", "a"], ["b", "b"]]
    assert (desk.model_calls, desk.refunded()) == (4, ["a", "b"])


def test_equal_input_needs_no_name_in_one_branch_or_in_a_later_round(leasehold):
    desk = Desk()

    async def twice(ticket):
        return [await desk.answer(ticket + turn, prompt=ticket) for turn in "12"]

    async def work(_):
        return [await asyncio.gather(twice("a"), twice("b")) for _ in range(2)]

    assert resumed(leasehold, work) == [[[[t + turn] * 2 for turn in "12"] for t in "ab"]] * 2
    assert len(desk.refunds) == 8


@pytest.mark.usefixtures("old_journal")
@pytest.mark.parametrize("is_parallel", [False, True])
@pytest.mark.parametrize("is_equal", [False, True])
def test_adding_names_keeps_the_stored_runs(leasehold, is_parallel, is_equal):
    desk, runs = Desk(), count(1)

    async def handler(steps):
        run = next(runs)
        tickets = "ab" if run == 1 else "abc"

        def answer(ticket):
            return desk.answer(ticket, is_named=run > 1, prompt="Hi" if is_equal else ticket)

        answers = await in_turn(tickets, tickets, answer) if is_parallel else [await answer(one) for one in tickets]
        await steps.sleep("first", 60)
        await steps.sleep("second", 60)
        return answers

    assert start(leasehold, handler).result() == [[ticket, ticket] for ticket in "abc"]
    assert (desk.model_calls, desk.refunded()) == (6, list("abc"))


def test_a_new_named_run_leaves_an_unnamed_branch_its_steps(leasehold):
    desk = Desk()

    def work(run):
        async def branch(ticket):
            return (run > 1 or ticket == "a") and await desk.answer(ticket, is_named=ticket == "b", prompt=ticket)

        return in_turn("ab", "ba", branch)

    assert resumed(leasehold, work) == [["a", "a"], ["b", "b"]]
    assert desk.refunded() == ["a", "b"]


def test_a_named_run_that_is_inserted_takes_no_answer_to_another_prompt(leasehold):
    desk = Desk()

    async def work(run):
        if run > 1:
            await desk.answer("b", is_named=True, prompt="b")
        await desk.answer("a", prompt="a")

    with pytest.raises(AssertionError, match="is either new, or continues an unnamed run"):
        resumed(leasehold, work)
    assert desk.refunded() == ["a"]
