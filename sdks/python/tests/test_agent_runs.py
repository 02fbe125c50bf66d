"""Parallel runs with one prompt find their own steps. `test_parallel_agents.py` has the long version."""

import asyncio
from itertools import count

import pytest
from conftest import start
from pydantic_ai import Agent
from pydantic_ai.models.test import TestModel as Model

from leasehold import ExecutionFailed
from leasehold.agents.pydantic_ai import Durable


async def ask(customer, deps=None, model="m"):
    agent = Agent(Model(custom_output_text=customer, model_name=model), name="shop", capabilities=[Durable()])
    return (await agent.run("Summarise my account", deps=deps)).output


@pytest.mark.parametrize("differs", ["deps", "model"])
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
