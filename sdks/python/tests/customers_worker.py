"""Asks one question for three customers. `customers_worker.py LIBRARY URL` is a worker for any release."""

import asyncio
import sys

from openai import AsyncOpenAI

from leasehold import Step, Worker

PROMPT = "Summarise my account"

library, url = sys.argv[1:]
# Hundreds of calls start at once, which can exceed the default connect timeout on a loaded machine.
root = AsyncOpenAI(base_url=url, api_key="none", max_retries=0, timeout=None)
worker = Worker(slots=100, step_defaults={"backoff": 60})


async def pydantic_ai(client, model, tool, context):
    from pydantic_ai import Agent
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    from leasehold.agents.pydantic_ai import Durable

    chosen = OpenAIChatModel(model, provider=OpenAIProvider(openai_client=client))
    agent = Agent(chosen, name="shop", tools=[tool], capabilities=[Durable(stream=False)])
    result = await agent.run(PROMPT, deps=context)
    return result.output, result.usage.total_tokens


async def openai_agents(client, model, tool, context):
    import agents

    from leasehold.agents.openai_agents import DurableRunner

    agents.set_tracing_disabled(True)
    chosen = agents.OpenAIChatCompletionsModel(model, client)
    agent = agents.Agent("shop", model=chosen, tools=[agents.function_tool(tool)])
    result = await DurableRunner(stream=False).run(agent, PROMPT, context=context)
    return result.final_output, result.context_wrapper.usage.total_tokens


@worker.on("customers")
async def customers(case, steps):
    async def ask(customer):
        client = root.with_options(base_url=f"{url}/{case['id']}/{customer}")

        async def account() -> str:
            return await client.post("/tool", cast_to=str, body={"key": Step.current().idempotency_key()})

        own = {"model": "m", "context": "shared", case["differs"]: customer}
        answer = await globals()[library](client, own["model"], account, own["context"])
        await steps.run(customer, lambda _: client.post("/done", cast_to=str, body={}))
        return answer

    return await asyncio.gather(*map(ask, ["ann", "bob", "cy"]))


worker.run()
