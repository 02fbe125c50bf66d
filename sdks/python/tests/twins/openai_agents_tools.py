"""Agents of the OpenAI Agents SDK with each kind of tool."""

import asyncio
from datetime import date

import agents
import mcp.types
from agents import RunContextWrapper, function_tool
from agents.mcp import MCPServer

from leasehold import Permanent
from twins.openai_agents_shop import Amount, Visit, agent_of, ask, result_of, tools_of


class Catalogue(MCPServer):
    """Renames its tool at the first vote."""

    name = "catalogue"

    def __init__(self, twin):
        super().__init__(require_approval=twin.given.get("require_approval"))
        self._twin = twin

    async def list_tools(self, run_context=None, agent=None):
        name = "find" if self._twin.asked and self._twin.given.get("renames") else "fetch"
        return [mcp.types.Tool(name=self._twin.note(name), input_schema={"type": "object"})]

    async def call_tool(self, tool_name, arguments, meta=None):
        return mcp.types.CallToolResult(content=[mcp.types.TextContent(text=self._twin.note(f"called:{tool_name}"))])

    connect = cleanup = list_prompts = get_prompt = None


async def with_mcp(twin):
    return await ask(twin, agent_of(twin, mcp_servers=[Catalogue(twin)]))


async def hosted(twin):
    def decide(request):
        twin.note(f"decided:{request.data.name}")
        return {"approve": not twin.asked}

    server = {"type": "mcp", "server_label": "docs", "connector_id": "connector_dropbox", "require_approval": "always"}
    remote = agents.HostedMCPTool(server, decide if twin.given.get("decides") else None)
    return await ask(twin, agent_of(twin, tools=[remote, tools_of(twin)["refund"]]))


async def searching(twin):
    tools = agents.tool_namespace(name="stock", description="The stock", tools=[tools_of(twin)["look"]])
    return await ask(twin, agent_of(twin, tools=[agents.WebSearchTool(), agents.ToolSearchTool(), *tools]))


async def delegating(twin):
    @function_tool
    def login(context: RunContextWrapper[Visit], name: str) -> str:
        context.context.customer = name
        return twin.note(f"login:{name}")

    def listen(event):
        if event["event"].type == "raw_response_event" and event["event"].data.type == "response.output_text.delta":
            twin.kept.setdefault("heard", []).append(event["event"].data.delta)

    inner, visit = agent_of(twin, "inner", model="inner", tools=[*tools_of(twin).values(), login]), Visit()
    tool = inner.as_tool("delegate", "Asks a colleague", on_stream=listen if twin.given.get("listens") else None)
    result = await result_of(twin, agent_of(twin, tools=[tool]), context=visit)
    if twin.given.get("listens"):
        return [result.final_output, twin.kept["heard"]]
    return [result.final_output, visit.customer, result.context_wrapper.usage.total_tokens]


async def delegating_first(twin):
    inner = agent_of(twin, "inner", model="inner")
    return await ask(twin, agent_of(twin, tools=[inner.as_tool("delegate", ""), tools_of(twin)["refund"]]))


async def programming(twin):
    @function_tool(allowed_callers=["programmatic"])
    def total() -> Amount:
        twin.note("total")
        return Amount(cents=9)

    return await ask(twin, agent_of(twin, tools=[agents.ProgrammaticToolCallingTool(), total]))


async def typed_results(twin):
    class Local:
        def __repr__(self):
            return "<local>"

    image = agents.ToolOutputImage(image_url="data:image/png;base64,AAAA")
    values = [Amount(cents=5), {"due": date(2030, 1, 2), "pair": (1, float("inf"))}, [Local(), {1: b"\xff"}], image]

    @function_tool
    def value(at: int):
        twin.note(f"value:{at}")
        return values[at]

    @function_tool
    def total() -> Amount:
        return Amount(cents=9)

    behavior = {"stop_at_tool_names": ["total"]}
    agent = agent_of(twin, tools=[value, total], tool_use_behavior=behavior, output_type=Amount)
    return (await ask(twin, agent)).cents


async def failing_tools(twin):
    @function_tool
    def told() -> str:
        raise ValueError(twin.note("told"))

    @function_tool(output_type=Amount)
    def typed() -> Amount:
        raise ValueError(twin.note("typed"))

    @function_tool(failure_error_function=None)
    def raised() -> str:
        raise ValueError("broken")

    @function_tool(failure_error_function=None)
    def final() -> str:
        raise Permanent(twin.note("final"), category="closed")

    @function_tool(timeout=0.01, timeout_behavior=twin.given.get("timeout", "error_as_result"))
    async def slow() -> str:
        await asyncio.Event().wait()

    tools = [told, raised, final, slow, *([typed] if twin.api == "responses" else [])]
    return await ask(twin, agent_of(twin, tools=tools))
