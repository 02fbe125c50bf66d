"""The agents of the common rows in Pydantic AI."""

import asyncio
from dataclasses import dataclass

from pydantic import BaseModel
from pydantic_ai import Agent, DeferredToolResults, NativeOutput, RunContext, Tool, ToolDenied
from pydantic_ai.capabilities import HandleDeferredToolCalls
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.openai import OpenAIProvider

from leasehold import Delay, Transient
from leasehold.agents.pydantic_ai import REJECTION, Durable


class Amount(BaseModel):
    cents: int


class Blocked(Exception):
    pass


def model_of(twin, name="main", **options):
    kind = OpenAIChatModel if twin.api == "chat" else OpenAIResponsesModel
    return kind(name, provider=OpenAIProvider(openai_client=twin.client), **options)


def agent_of(twin, *, name="shop", model=None, capabilities=(), durable=None, **options):
    """The plain agent asks for its votes in the library's own way."""

    def vote(ctx, requests):
        votes = {call.tool_call_id: twin.vote() or ToolDenied(REJECTION) for call in requests.approvals}
        return DeferredToolResults(approvals=votes) if votes else None

    own = Durable(**twin.options, **durable or {}) if twin.is_durable else HandleDeferredToolCalls(vote)
    return Agent(model or model_of(twin), name=name, capabilities=[*capabilities, own], **options)


def tools_of(twin):
    def look(item: str) -> str:
        return twin.note(f"look:{item}")

    async def pay(cents: int) -> str:
        return twin.note(f"pay:{cents}")

    async def refund(cents: int) -> str:
        return twin.note(f"refund:{cents}")

    return [look, pay, Tool(refund, requires_approval=True)]


async def shop(twin):
    async def consult(ctx: RunContext, question: str) -> str:
        inner = agent_of(twin, name="inner", model=model_of(twin, "inner"), tools=tools_of(twin)[:2])
        return (await inner.run(question, usage=ctx.usage)).output

    async def busy() -> str:
        if twin.is_durable and not twin.kept:
            twin.kept["has_raised"] = True
            raise Delay(60) if twin.given["raises"] == "Delay" else Transient("busy")
        return twin.note("busy")

    result = await agent_of(twin, tools=[*tools_of(twin), consult, busy]).run(twin.prompt)
    twin.usage = result.usage
    return result.output


async def structured(twin):
    return (await agent_of(twin, output_type=NativeOutput(Amount)).run(twin.prompt)).output


async def in_turns(twin, ask):
    """Ann asks first in the first run, and Bob in all later ones."""
    first, has_asked = "Ann" if twin.runs == 1 else "Bob", asyncio.Event()

    async def branch(name):
        if name != first:
            await has_asked.wait()
        try:
            return await ask(name)
        finally:
            has_asked.set()

    answers = await asyncio.gather(branch("Ann"), branch("Bob"))
    await twin.sleep()
    return answers


async def branches(twin):
    agent = agent_of(twin)

    async def ask(name):
        return (await agent.run(name)).output

    return await in_turns(twin, ask)


@dataclass
class Visit:
    customer: str | None = None


async def login(twin):
    async def login(ctx: RunContext[Visit], name: str) -> str:
        ctx.deps.customer = name
        return twin.note(f"login:{name}")

    async def refund(ctx: RunContext[Visit], cents: int) -> str:
        return twin.note(f"refund:{cents}:{ctx.deps.customer}")

    agent = agent_of(twin, deps_type=Visit, tools=[login, Tool(refund, requires_approval=True)])
    return (await agent.run(twin.prompt, deps=Visit())).output


async def guarded(twin):
    agent = agent_of(twin)

    @agent.output_validator
    def check(text: str) -> str:
        if "4111" in text:
            raise Blocked
        return text

    try:
        return (await agent.run(twin.prompt)).output
    except Blocked:
        return "blocked"
