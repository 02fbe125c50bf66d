"""Parallel runs with one prompt find their own steps. `test_parallel_agents.py` has the long version."""

import asyncio
from itertools import count

import pytest
from conftest import start
from pydantic_ai import Agent
from pydantic_ai.models.test import TestModel as Model

from leasehold import ExecutionFailed
from leasehold.agents.pydantic_ai import Durable


async def ask(customer, deps=None, model="m", prompt="Summarise my account", **settings):
    agent = Agent(Model(custom_output_text=customer, model_name=model), name="a", capabilities=[Durable()], **settings)
    return (await agent.run(prompt, deps=deps)).output


@pytest.mark.parametrize("differs", ["deps", "model", "instructions", "system_prompt"])
@pytest.mark.parametrize("is_blocked", [False, True])
def test_a_new_run_that_starts_first_does_not_keep_another_runs_answer(leasehold, differs, is_blocked):
    runs = count()

    async def handler(steps):
        is_first = next(runs) == 0
        has_answer = asyncio.Event()

        async def ann():
            if is_first:
                await steps.sleep("late", 60)
            answer = await ask("ann", **{differs: "ann"})
            has_answer.set()
            return answer

        async def bob():
            if is_blocked and not is_first:
                await has_answer.wait()
            return await ask("bob", **{differs: "bob"})

        return await asyncio.gather(ann(), bob())

    run = start(leasehold, handler)
    if is_blocked:
        with pytest.raises(ExecutionFailed, match="went to a run with different input"):
            run.result()
    else:
        assert run.result() == ["ann", "bob"]


@pytest.mark.parametrize(("step", "warning"), [(1, "different context or model"), (0, "equal input")])
def test_runs_that_only_their_order_tells_apart_keep_it_and_warn(leasehold, caplog, step, warning):
    clock = count(step=step)

    async def handler(steps):
        answers = await asyncio.gather(*(ask(customer, next(clock)) for customer in ("ann", "bob", "cy")))
        await steps.sleep("later", 60)
        return answers

    run = start(leasehold, handler)
    assert run.result() == ["ann", "bob", "cy"]
    assert sum(entry.get("name", "").endswith("/model") for entry in run.steps()) == 3
    assert warning in caplog.text


@pytest.mark.parametrize("changed", ["model", "prompt"])
def test_a_deploy_keeps_each_answer_with_its_customer(leasehold, changed):
    runs = count(1)

    async def handler(steps):
        run = next(runs)
        names = ["cy", "bob"] if run == 1 else ["ann", "bob", "cy"]
        answers = await asyncio.gather(*(ask(f"{name}{run}", name, **{changed: f"v{run}"}) for name in names))
        await steps.sleep("later", 60)
        return answers

    assert start(leasehold, handler).result() == ["ann2", "bob1", "cy1"]


def test_a_deploy_in_the_middle_of_a_loop_keeps_the_order_of_its_answers(leasehold):
    runs = count()

    async def handler(steps):
        model = "new" if next(runs) else "old"
        answers = []
        for day in "12":
            answers += await asyncio.gather(*(ask(name + day, name, model) for name in ("ann", "bob")))
            await steps.sleep(day, 60)
        return answers

    assert start(leasehold, handler).result() == ["ann1", "bob1", "ann2", "bob2"]
