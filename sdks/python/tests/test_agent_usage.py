"""The usage that tools and callbacks add to an agent's run is the same as in the plain agent."""

import asyncio
import runpy
from decimal import Decimal

import agents
import pytest
from agents.testing import ScriptedModel, assistant_message, function_call
from conftest import start
from pydantic_ai import Agent, RunContext, RunUsage, UsageLimitExceeded, UsageLimits
from pydantic_core import to_jsonable_python

from leasehold import Permanent, StepFailed
from leasehold.agents import _openai_version
from leasehold.agents.openai_agents import DurableRunner
from leasehold.agents.pydantic_ai import Durable

agents.set_tracing_disabled(True)


@pytest.mark.parametrize("limit", [15, 17])
def test_a_request_limit_counts_inner_agents_across_waits(leasehold, limit):
    limits = UsageLimits(request_limit=limit)

    async def delegate(ctx: RunContext) -> str:
        for _ in range(5):
            await Agent("test").run("Hi", usage=ctx.usage, usage_limits=limits)
        return "done"

    agent = Agent("test", name="shop", tools=[delegate], capabilities=[Durable(stream=False)])

    async def rounds(steps=None):
        usage = RunUsage()
        stopped = []
        for number in range(1, 5):
            try:
                await agent.run("Hi", usage=usage, usage_limits=limits)
            except UsageLimitExceeded:
                stopped.append(number)
            if steps:
                await steps.sleep(f"after {number}", 60)
        return [stopped, usage.requests, usage.total_tokens]

    plain = asyncio.run(rounds())
    assert plain[:2] == [[3, 4], limit]
    assert start(leasehold, rounds).result() == plain


@pytest.mark.parametrize("is_in_deps", [False, True])
def test_parallel_tools_and_an_output_function_count_once(leasehold, is_in_deps):
    async def first(ctx: RunContext) -> str:
        return (await Agent("test").run("Hi", usage=ctx.usage)).output

    async def second(ctx: RunContext) -> str:
        return await first(ctx) + await first(ctx)

    async def finish(ctx: RunContext, text: str) -> str:
        return await first(ctx)

    agent = Agent("test", name="shop", tools=[first, second], output_type=finish, capabilities=[Durable(stream=False)])

    async def handler(steps=None):
        usage = RunUsage()
        await asyncio.gather(*(agent.run(to, usage=usage, deps={"usage": is_in_deps and usage}) for to in "AB"))
        if steps:
            await steps.sleep("later", 60)
        return to_jsonable_python(usage)

    plain = asyncio.run(handler())
    assert plain["requests"] == 12
    assert start(leasehold, handler).result() == plain


@pytest.mark.parametrize("text", ["is broken", '{"requests": 100}'])
def test_an_error_that_imitates_stored_usage_is_kept_and_counts_nothing(leasehold, text):
    async def fail() -> str:
        raise Permanent(f"the log says:\nleasehold.usage {text}")

    agent = Agent("test", name="shop", tools=[fail], capabilities=[Durable(stream=False)])

    async def handler(steps):
        usage = RunUsage()
        with pytest.raises(StepFailed) as failure:
            await agent.run("Hi", usage=usage)
        await steps.sleep("later", 60)
        return [failure.value.reason, usage.requests]

    assert start(leasehold, handler).result() == [f"the log says:\nleasehold.usage {text}", 1]


def test_a_tool_needs_no_declared_type_for_a_result_that_only_the_model_reads(leasehold):
    async def prices():
        return {7: Decimal("1.50")}

    async def handler(steps):
        await Agent("test", name="shop", tools=[prices], capabilities=[Durable(stream=False)]).run("Hi")
        model = ScriptedModel([[function_call("prices", {}, call_id="c")], [assistant_message("Done")]])
        agent = agents.Agent("desk", model=model, tools=[agents.function_tool(prices)])
        return (await DurableRunner(stream=False).run(agent, "Hi")).final_output

    assert start(leasehold, handler).result() == "Done"


def test_openai_tools_and_guardrails_count_once(leasehold):
    both = asyncio.Barrier(2)

    @agents.function_tool
    async def delegate(context: agents.RunContextWrapper) -> str:
        context.usage.add(agents.Usage(requests=1, total_tokens=100))
        await both.wait()
        return "done"

    @agents.input_guardrail
    def check(context, agent, input):
        context.usage.add(agents.Usage(requests=1, total_tokens=5))
        return agents.GuardrailFunctionOutput(None, tripwire_triggered=False)

    model = ScriptedModel([[function_call("delegate", {}, call_id=id) for id in "ab"], [assistant_message("Done")]])
    agent = agents.Agent("shop", model=model, tools=[delegate], input_guardrails=[check])

    async def handler(steps):
        usage = (await DurableRunner().run(agent, "Hi")).context_wrapper.usage
        await steps.sleep("later", 60)
        return [usage.total_tokens, [entry.total_tokens for entry in usage.request_usage_entries]]

    assert start(leasehold, handler).result() == [205, [5, 100, 100]]


@pytest.mark.parametrize("version", ["0.29.2", "0.31.0"])
def test_an_unsupported_openai_release_is_named_at_import(monkeypatch, version):
    monkeypatch.setattr(agents, "__version__", version)
    with pytest.raises(ImportError, match=f"only openai-agents 0.30, but {version} is installed"):
        runpy.run_path(_openai_version.__file__)
