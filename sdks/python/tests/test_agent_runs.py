"""Parallel runs with one prompt find their own steps. `test_parallel_agents.py` has the long version."""

import asyncio
from contextlib import nullcontext
from itertools import count

import pytest
from conftest import start
from pydantic_ai import Agent
from pydantic_ai.models.test import TestModel as Model

from leasehold import Step, Worker
from leasehold.agents.pydantic_ai import Durable


async def ask(customer, deps=None, model="m", prompt="Summarise my account", **settings):
    agent = Agent(Model(custom_output_text=customer, model_name=model), name="a", capabilities=[Durable()], **settings)
    return (await agent.run(prompt, deps=deps)).output


async def look_up() -> str:
    return "found"


@pytest.mark.parametrize("differs", ["deps", "model", "instructions", "system_prompt", "description"])
@pytest.mark.parametrize("is_blocked", [False, True])
def test_a_new_run_that_starts_first_does_not_keep_another_runs_answer(leasehold, request, differs, is_blocked):
    if differs == "description":  # The runs have equal input, which only an older journal may have without names.
        request.getfixturevalue("old_journal")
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

    assert start(leasehold, handler).result() == ["ann", "bob"]


async def in_turn(names, order, work):
    """Runs a branch for each name. They get a lock in the given order, as they might after outside I/O."""
    done = {name: asyncio.Event() for name in order}

    async def branch(name):
        for earlier in order[: order.index(name)]:
            await done[earlier].wait()
        answer = await work(name)
        done[name].set()
        return answer

    return await asyncio.gather(*map(branch, names))


def resumed(leasehold, work):
    """Returns what `work` gives after a wait. It gets the number of the handler's run."""
    runs = count(1)

    async def handler(steps):
        answers = await work(next(runs))
        await steps.sleep("later", 60)
        return answers

    return start(leasehold, handler).result()


@pytest.mark.parametrize("order", ["bac", "cba", "bca"])
@pytest.mark.usefixtures("old_journal")
def test_branches_with_equal_input_keep_their_answers_in_any_order(leasehold, order):
    def work(run):
        return in_turn("abc", "abc" if run == 1 else order, lambda name: ask(f"{name}{run}"))

    assert resumed(leasehold, work) == ["a1", "b1", "c1"]


def test_conversations_keep_their_second_answers_in_any_order(leasehold):
    async def chat(name):
        agent = Agent(Model(custom_output_text=name), name="a", capabilities=[Durable()])
        first = await agent.run(f"I am {name}")
        return (await agent.run("Summarise my account", message_history=first.all_messages())).output

    assert resumed(leasehold, lambda run: in_turn("ab", "ab" if run == 1 else "ba", chat)) == ["a", "b"]


@pytest.mark.usefixtures("old_journal")
def test_branches_that_repeat_an_equal_input_in_another_order_park(leasehold):
    async def twice(name):
        return [await ask(name, tools=[look_up]) for _ in range(2)]

    with pytest.raises(AssertionError, match="may belong to a parallel run with equal input"):
        resumed(leasehold, lambda run: in_turn("ab", "ab" if run == 1 else "ba", twice))


@pytest.mark.parametrize(("collection", "has_argument"), [(list, False), (set, True), (set, False)])
@pytest.mark.usefixtures("old_journal")
def test_as_completed_does_not_shuffle_answers(leasehold, collection, has_argument):
    def branch(name, run):
        async def pair(argument):
            return name, await ask(f"{name}{run}", tools=[look_up])

        return pair(has_argument and name)

    async def work(run):
        return dict([await one for one in asyncio.as_completed(collection(branch(name, run) for name in "abcdefgh"))])

    if collection is list or has_argument:
        assert resumed(leasehold, work) == {name: f"{name}1" for name in "abcdefgh"}
    else:
        with pytest.raises(AssertionError, match="may belong to a parallel run with equal input"):
            resumed(leasehold, work)


@pytest.mark.parametrize("names", ["cba", "dabc", "c"])
@pytest.mark.usefixtures("old_journal")
def test_branches_that_have_moved_are_recognised_by_their_arguments(leasehold, names):
    def work(run):
        async def branch(name):
            return await ask(f"{name}{run}")

        return asyncio.gather(*map(branch, "abc" if run == 1 else names))

    assert resumed(leasehold, work) == [name + ("2" if name == "d" else "1") for name in names]


@pytest.mark.parametrize("hidden", [{}, {"tools": [look_up]}, {"instructions": look_up}])
@pytest.mark.usefixtures("old_journal")
def test_a_new_run_takes_only_a_sample_from_a_blocked_branch(leasehold, hidden):
    answers = []

    def work(run):
        has_answer = asyncio.Event()

        def branch(name):
            async def without_arguments():
                if (name, run) == ("b", 2):
                    await has_answer.wait()
                if (name, run) != ("a", 1):
                    answers.append(await ask(f"{name}{run}", **hidden))
                    has_answer.set()

            return without_arguments()

        return asyncio.gather(*map(branch, "ab"))

    with pytest.raises(AssertionError, match="a branch that has not reached the agent") if hidden else nullcontext():
        resumed(leasehold, work)
    assert answers == (["b1"] if hidden else ["b1", "b1", "b2"])


@pytest.mark.parametrize("changed", ["model", "prompt"])
def test_a_deploy_that_changes_and_moves_a_run_does_not_repeat_it(leasehold, changed):
    def work(run):
        return in_turn("ab" if run == 1 else "ba", "ab", lambda name: ask(f"{name}{run}", name, **{changed: f"v{run}"}))

    with pytest.raises(AssertionError, match="roll it back") if changed == "prompt" else nullcontext():
        assert sorted(resumed(leasehold, work)) == ["a1", "b1"]


@pytest.mark.parametrize("is_durable", [True, False])
@pytest.mark.parametrize(("is_equal", "first"), [(False, "ab"), (True, "ab"), (False, "a"), (True, "a")])
def test_the_tools_of_inner_agents_keep_their_keys_in_a_child(leasehold, caplog, is_durable, is_equal, first):
    keys = set()

    async def inner(name):
        def account() -> None:
            keys.add((name, Step.current().idempotency_key()))

        agent = Agent(Model(), name="inner", tools=[account], capabilities=[Durable()] if is_durable else [])
        await agent.run("Hi", deps=is_equal or name)

    async def both() -> None:
        if not Step.current().retry_count:
            await in_turn(first, first, inner)
            raise ConnectionError
        await in_turn("ab", "ba", inner)

    worker = Worker()

    @worker.on("child")
    async def child(steps):
        await asyncio.gather(ask("done", tools=[both]), steps.sleep("later", 60))

    async def handler(steps):
        await steps.call("child", "child")

    is_unsure = is_equal and first == "a"
    with pytest.raises(AssertionError, match="another inner agent") if is_unsure else nullcontext():
        start(leasehold, handler, worker=worker).result()
    assert sorted(name for name, *_ in keys) == (["a"] if is_unsure else ["a", "b"])
    assert len({key for _, key in keys}) == len(keys)
    assert "skipped the stored step" not in caplog.text


@pytest.mark.usefixtures("old_journal")
def test_a_deploy_that_renames_the_branches_keeps_their_order(leasehold):
    async def renamed(name):
        return await ask(name)

    def work(run):
        return asyncio.gather(*((ask if run == 1 else renamed)(f"{name}{run}") for name in "abc"))

    assert resumed(leasehold, work) == ["a1", "b1", "c1"]


@pytest.mark.parametrize("differs", ["deps", "model", "instructions"])
def test_runs_in_a_row_keep_their_answers_in_any_order(leasehold, differs):
    async def work(run):
        return {name: await ask(f"{name}{run}", **{differs: name}) for name in ("ab" if run == 1 else "ba")}

    assert resumed(leasehold, work) == {"a": "a1", "b": "b1"}


def test_runs_in_a_row_on_a_reloaded_object_keep_their_order(leasehold):
    async def work(run):
        order = {"is_paid": run > 1}
        first = await ask(f"first{run}", order)
        order["is_paid"] = True
        return [first, await ask(f"second{run}", order)]

    assert resumed(leasehold, work) == ["first1", "second1"]


@pytest.mark.parametrize("step", [1, 0])
@pytest.mark.usefixtures("old_journal")
def test_runs_keep_their_branches_even_with_a_changed_input(leasehold, step):
    clock = count(step=step)

    async def handler(steps):
        answers = await asyncio.gather(*(ask(customer, next(clock)) for customer in ("ann", "bob", "cy")))
        await steps.sleep("later", 60)
        return answers

    run = start(leasehold, handler)
    assert run.result() == ["ann", "bob", "cy"]
    assert sum(entry.get("name", "").endswith("/model") for entry in run.steps()) == 3


@pytest.mark.usefixtures("old_journal")
def test_runs_behind_a_semaphore_keep_their_answers_with_a_time_in_the_prompt(leasehold, caplog):
    clock = count()

    def work(run):
        limit = asyncio.Semaphore(2)

        async def branch(ticket):
            async with limit:
                return await ask(f"{ticket}{run}", prompt=f"It is {next(clock)}. Summarise {ticket}")

        return asyncio.gather(*map(branch, "abcd"))

    assert resumed(leasehold, work) == ["a1", "b1", "c1", "d1"]
    assert "responses to a different prompt" in caplog.text


@pytest.mark.parametrize("tickets", ["ab", "abcd"])
@pytest.mark.usefixtures("old_journal")
def test_branches_that_share_a_queue_park_rather_than_swap_answers_with_a_time_in_the_prompt(leasehold, tickets):
    clock = count()

    def work(run):
        queue = list(tickets)

        async def drain(_):
            taken = [queue.pop(0) for _ in range(len(tickets) // 2)]
            # With one ticket each, only the context tells the runs apart.
            deps = taken[0] if len(taken) == 1 else None
            return [await ask(ticket, deps, prompt=f"It is {next(clock)}. Summarise {ticket}") for ticket in taken]

        return in_turn("xy", "xy" if run == 1 else "yx", drain)

    with pytest.raises(AssertionError, match="a branch that has not reached the agent"):
        resumed(leasehold, work)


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
