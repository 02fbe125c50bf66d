"""Agents that use Pydantic AI's features around the output."""

from dataclasses import replace

from pydantic_ai import Agent, ModelRetry, PromptedOutput, TextOutput
from pydantic_ai.capabilities import Hooks, ProcessEventStream
from pydantic_ai.messages import PartDeltaEvent

from twins.pydantic_ai_shop import Amount, agent_of, model_of, tools_of


async def answer_of(twin, agent, **options):
    output = (await agent.run(twin.prompt, **options)).output
    await twin.sleep()
    return output


async def typed_output(twin):
    kind = PromptedOutput(Amount) if twin.given.get("is_prompted") else Amount
    return (await answer_of(twin, agent_of(twin, output_type=kind))).cents


async def output_function(twin):
    def book(cents: int) -> Amount:
        twin.note(f"book:{cents}")
        if cents > 100:
            raise ModelRetry("Too much")
        return Amount(cents=cents)

    return (await answer_of(twin, agent_of(twin, output_type=book))).cents


async def hand_off(twin):
    inner = agent_of(twin, name="inner", model=model_of(twin, "inner"), tools=tools_of(twin))

    async def desk(question: str) -> str:
        return (await inner.run(question)).output

    return await answer_of(twin, agent_of(twin, output_type=desk))


async def judged_output(twin):
    """Its validator asks an agent that is not durable."""
    agent = agent_of(twin)

    @agent.output_validator
    async def check(text: str) -> str:
        if (await Agent(model_of(twin, "judge")).run(text)).output == "No":
            raise ModelRetry("Keep the secret")
        return text

    return await answer_of(twin, agent)


def mask(text: str) -> str:
    return text.replace("4111", "****")


async def masked(twin):
    async def after_run(ctx, *, result):
        return replace(result, output=mask(result.output))

    async def events(ctx, stream):
        async for event in stream:
            if not isinstance(event, PartDeltaEvent):
                yield event

    options = {
        "function": {"output_type": TextOutput(mask)},
        "hook": {"capabilities": [Hooks(after_run=after_run)]},
        "events": {"capabilities": [ProcessEventStream(events)]},
    }
    if twin.given["by"] == "run":
        return await answer_of(twin, agent_of(twin), **options["function"])
    return await answer_of(twin, agent_of(twin, **options[twin.given["by"]]))
