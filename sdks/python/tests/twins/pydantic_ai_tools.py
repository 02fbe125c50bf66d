"""Agents that use Pydantic AI's features around tools."""

import asyncio
import threading
from dataclasses import dataclass, field
from datetime import date, timedelta

from pydantic_ai import (
    Agent,
    ApprovalRequired,
    BinaryContent,
    CallDeferred,
    DeferredToolRequests,
    DeferredToolResults,
    FunctionToolset,
    ModelRetry,
    RunContext,
    Tool,
    ToolFailed,
    ToolReturn,
    ToolsetTool,
)
from pydantic_ai.capabilities import AbstractCapability, Capability
from pydantic_ai.external_events import wait_for_external_event
from pydantic_ai.tools import ToolDefinition
from pydantic_ai.toolsets import AbstractToolset, CombinedToolset, DynamicToolset
from pydantic_core import SchemaValidator, core_schema

from twins.pydantic_ai_shop import Amount, Visit, agent_of, model_of, tools_of


class OutOfStock(Exception):
    def __init__(self, item):
        super().__init__(f"no {item} is left")
        self.item = item


async def many_tools(twin):
    async def fussy(cents: int) -> str:
        twin.note(f"fussy:{cents}")
        raise ModelRetry("Less") if cents > 100 else ToolFailed("Closed")

    async def photo() -> ToolReturn:
        twin.note("photo")
        return ToolReturn("A cat", content=[BinaryContent(b"\x89PNG\xff", media_type="image/png")])

    async def wire(ctx: RunContext, cents: int) -> str:
        if cents > 100 and not ctx.tool_call_approved:
            raise ApprovalRequired
        return twin.note(f"wire:{cents}")

    async def stock(item: str) -> str:
        raise OutOfStock(item)

    async def slow() -> str:
        await asyncio.Event().wait()

    async def remind(ctx: RunContext) -> str:
        ctx.enqueue("Be brief")
        return twin.note("remind")

    async def event() -> str:
        return await wait_for_external_event("reply", ask=lambda token: None, timeout=timedelta(milliseconds=10))

    tools = [*tools_of(twin), fussy, photo, wire, stock, Tool(slow, timeout=0.01), remind, event]
    try:
        return (await agent_of(twin, tools=tools, retries=3).run(twin.prompt)).output
    except OutOfStock as error:
        await twin.sleep()
        return error.item


async def external(twin):
    async def ask_browser() -> str:
        raise CallDeferred

    agent = agent_of(twin, tools=[ask_browser], output_type=[str, DeferredToolRequests])
    first = await agent.run(twin.prompt)
    await twin.sleep()
    results = DeferredToolResults(calls={call.tool_call_id: "Firefox" for call in first.output.calls})
    return (await agent.run(message_history=first.all_messages(), deferred_tool_results=results)).output


async def delegating(twin):
    """The inner agent is plain, or its tool is no step."""
    model, is_plain = model_of(twin, "inner"), twin.given["inner"] == "plain"
    tools = tools_of(twin)
    inner = Agent(model, tools=tools[:2]) if is_plain else agent_of(twin, name="inner", model=model, tools=tools)

    async def consult(question: str) -> str:
        return (await inner.run(question)).output

    return (await agent_of(twin, tools=[Tool(consult, durable=is_plain)]).run(twin.prompt)).output


@dataclass
class Cart:
    items: list = field(default_factory=list)
    facts: dict = field(default_factory=lambda: {"is_new": True})
    lock: object = None


async def shopping(twin):
    async def add(ctx: RunContext[Cart], cents: int) -> str:
        ctx.deps.items.append(Amount(cents=cents))
        ctx.deps.facts.pop("is_new", None)
        ctx.deps.facts["day"] = date(2001, 2, 3)
        return twin.note(f"add:{cents}")

    async def connect(ctx: RunContext[Cart]) -> str:
        ctx.deps.lock = threading.Lock()
        return twin.note("connect")

    async def buy(ctx: RunContext[Cart]) -> str:
        return twin.note(f"buy:{sorted(item.cents for item in ctx.deps.items)}:{bool(ctx.deps.lock)}")

    cart = Cart(items := [])
    agent = agent_of(twin, deps_type=Cart, tools=[add, connect, Tool(buy, requires_approval=True)])
    await agent.run(twin.prompt, deps=cart)
    return [len(items), repr(cart.facts)]


async def unlocking(twin):
    async def login(ctx: RunContext[Visit], name: str) -> str:
        ctx.deps.customer = name
        return twin.note(f"login:{name}")

    async def for_customers(ctx, tool):
        return tool if ctx.deps.customer else None

    look, _, refund = tools_of(twin)
    agent = agent_of(twin, deps_type=Visit, tools=[login, Tool(look, prepare=for_customers), refund])
    return (await agent.run(twin.prompt, deps=Visit())).output


class Till(AbstractToolset):
    id = "till"
    _definition = ToolDefinition(name="pay")

    def __init__(self, twin):
        self._twin = twin

    async def get_tools(self, ctx):
        validator = SchemaValidator(core_schema.any_schema())
        tool = ToolsetTool(toolset=self, tool_def=self._definition, max_retries=0, args_validator=validator)
        return {"pay": tool}

    async def call_tool(self, name, tool_args, ctx, tool):
        return self._twin.note(f"pay:{tool_args['cents']}")


class CountingTill(Till):
    _definition = ToolDefinition(name="pay", durable=False)
    _total = 0

    async def call_tool(self, name, tool_args, ctx, tool):
        self._total += tool_args["cents"]
        return f"total:{self._total}"


@dataclass
class Adding(AbstractCapability):
    toolset: AbstractToolset

    def get_wrapper_toolset(self, toolset):
        return CombinedToolset([toolset, self.toolset])


async def toolsets(twin):
    """Gets `pay` from the source that the row names."""
    _, pay, refund = tools_of(twin)
    functions = FunctionToolset([pay], id="till")
    sources = {
        "function": {"toolsets": [functions.filtered(lambda ctx, tool: True)]},
        "custom": {"toolsets": [Till(twin)]},
        "stateful": {"toolsets": [CountingTill(twin)]},
        "dynamic": {"toolsets": [DynamicToolset(lambda ctx: Till(twin), id="dynamic")]},
        "wrapper": {"capabilities": [Adding(functions)]},
        "deferred": {"capabilities": [Capability(id="till", description="Pays", tools=[pay], defer_loading=True)]},
        "run": {},
    }
    agent = agent_of(twin, tools=[refund], **sources[twin.given["source"]])
    return (await agent.run(twin.prompt, toolsets=[functions] if twin.given["source"] == "run" else None)).output


async def mcp(twin):
    """Its server renames a tool while the vote is open."""
    from fastmcp import FastMCP  # Only interop installs it.
    from pydantic_ai.mcp import MCPToolset

    def fetch() -> str:
        twin.effects.append(("fetch", None))
        return "page"

    server = FastMCP("web")
    server.tool(fetch, name="get" if twin.asked else "fetch")
    agent = agent_of(twin, tools=tools_of(twin), toolsets=[MCPToolset(server, id="web")])
    return (await agent.run(twin.prompt)).output
