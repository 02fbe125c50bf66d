"""Agents that use Pydantic AI's further capabilities."""

from dataclasses import dataclass
from typing import ClassVar

from pydantic_ai import Agent, CancellationToken, FunctionToolset, RunContext
from pydantic_ai.capabilities import AbstractCapability, CapabilityState, Hooks, LocalWorkspace, SelectModel
from pydantic_ai.models.openai import OpenAICompaction

from leasehold.agents.pydantic_ai import Durable
from twins.pydantic_ai_shop import agent_of, model_of, tools_of


@dataclass
class Notebook(AbstractCapability):
    id: str = "notebook"
    notes: ClassVar[CapabilityState[list[str]]] = CapabilityState(list, tool_access="copy")

    def __post_init__(self):
        async def write(ctx: RunContext, text: str) -> str:
            self.notes(ctx).append(text)
            return "+".join(self.notes(ctx))

        self._tools = FunctionToolset([write], id="notebook")

    def get_toolset(self):
        return self._tools


@dataclass
class Diary(AbstractCapability):
    """Changes its workspace between steps."""

    async def before_run(self, ctx):
        before = await ctx.workspace.read_bytes("diary") if await ctx.workspace.exists("diary") else b""
        await ctx.workspace.write_bytes("diary", before + b"once")


async def capable(twin):
    second = model_of(twin, "second")
    capabilities = {
        "compaction": lambda: [OpenAICompaction(message_count_threshold=2)],
        "state": lambda: [Notebook()],
        "selection": lambda: [SelectModel(lambda ctx: second)],
        "workspace": lambda: [LocalWorkspace(twin.folder), Diary()],
    }[twin.given["has"]]()
    agent = agent_of(twin, tools=tools_of(twin), capabilities=capabilities, durable={"models": {"second": second}})
    output = (await agent.run(twin.prompt)).output
    await twin.sleep()
    return output + "".join(path.read_text() for path in twin.folder.glob("diary"))


async def durable_for_one_run(twin):
    agent = Agent(model_of(twin), name="shop", tools=tools_of(twin)[:2])
    result = await agent.run(twin.prompt, capabilities=[Durable(**twin.options)] if twin.is_durable else [])
    await twin.sleep()
    return result.output


async def cancellable(twin):
    return (await agent_of(twin).run(twin.prompt, cancellation_token=CancellationToken())).output


async def live(twin):
    """The plain twin has no provider for it."""
    if twin.is_durable:
        async with agent_of(twin).realtime("none:none").session():
            pass


async def in_flight(twin):
    async def mail():
        twin.note("mail")

    async def begin(ctx: RunContext) -> None:
        ctx.in_flight.start(mail, kind="mail", name="mail", id="mail")

    parts = {"tools": [begin]} if twin.given.get("in_tool") else {"capabilities": [Hooks(before_run=begin)]}
    output = (await agent_of(twin, **parts).run(twin.prompt)).output
    await twin.sleep()
    return output
