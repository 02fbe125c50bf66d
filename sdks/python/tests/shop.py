"""One agent in both libraries, on their real OpenAI clients. `shop.py LIBRARY URL BUDGET` is a worker."""

import asyncio
import json
import sys
from pathlib import Path

from openai import AsyncOpenAI

from leasehold import Step, Worker


def completion(request):
    """Plays the model. The prompt lists the tool calls of each turn, and the last turn repeats the tools' results."""
    messages = request["messages"]
    begin = max(at for at, message in enumerate(messages) if message["role"] == "user")
    turns, messages = json.loads(messages[begin]["content"]), messages[begin:]
    results = sorted(message["content"] for message in messages if message["role"] == "tool")
    if calls := next(iter(turns[sum(message["role"] == "assistant" for message in messages) :]), None):
        functions = [
            {"name": name, "arguments": json.dumps(arguments, separators=(",", ":"))} for name, arguments in calls
        ]
        deltas = [
            {"tool_calls": [{"index": at, "id": f"c{len(results) + at}", "type": "function", "function": function}]}
            for at, function in enumerate(functions)
        ]
    else:
        deltas = [{"content": "Done"}, *({"content": f" {result}"} for result in results)]
    head, end = (
        {"id": "r", "created": 1, "model": "m"},
        {"index": 0, "finish_reason": "tool_calls" if calls else "stop"},
    )
    usage = {"usage": {"prompt_tokens": 7, "completion_tokens": 3, "total_tokens": 10}}
    if not request.get("stream"):
        return (
            head
            | usage
            | {"object": "chat.completion", "choices": [end | {"message": {"role": "assistant", **deltas[0]}}]}
        )
    if not request.get("stream_options", {}).get("include_usage"):
        usage = {}
    chunks = [
        *({"choices": [{"index": 0, "delta": delta}]} for delta in deltas),
        {"choices": [end | {"delta": {}}]} | usage,
    ]
    return "".join(f"data: {json.dumps(head | chunk)}\n\n" for chunk in chunks).encode()


def note(text):
    with Path("effects").open("a") as effects:
        print(text, Step.current().idempotency_key(), file=effects)
    return text


async def slow() -> str:
    """Hangs at its first call."""
    note("slow")
    if Path("effects").read_text().count("slow") == 1:
        await asyncio.Event().wait()
    return "slow"


def look(item: str) -> str:
    return note(item)


async def refund(cents: int) -> str:
    return note(f"refund:{cents}")


def client(url):
    return AsyncOpenAI(base_url=url, api_key="none")


def pydantic_ai(url, *tools, context="ann", **options):
    from pydantic_ai import Agent, Tool
    from pydantic_ai.models.openai import OpenAIChatModel
    from pydantic_ai.providers.openai import OpenAIProvider

    from leasehold.agents.pydantic_ai import Durable

    Agent.instrument_all(False)
    model = OpenAIChatModel("m", provider=OpenAIProvider(openai_client=client(url)))
    tools = [slow, look, Tool(refund, requires_approval=True), *tools]
    agent = Agent(model, name="shop", tools=tools, capabilities=[Durable(**options)])

    async def ask(turns, steps=None):
        return (await agent.run(json.dumps(turns), deps=context)).output

    return ask


def openai_agents(url, *tools, context="ann", **options):
    from agents import Agent, OpenAIChatCompletionsModel, function_tool, set_tracing_disabled

    from leasehold.agents.openai_agents import DurableRunner

    set_tracing_disabled(True)
    tools = [
        function_tool(tool, needs_approval=tool is refund, failure_error_function=None)
        for tool in (slow, look, refund, *tools)
    ]
    agent = Agent("shop", model=OpenAIChatCompletionsModel("m", client(url)), tools=tools)
    runner = DurableRunner(**options)

    async def ask(turns, steps=None):
        return (await runner.run(agent, json.dumps(turns), context=context)).final_output

    return ask


if __name__ == "__main__":
    worker = Worker()
    worker.on("t")(globals()[sys.argv[1]](sys.argv[2], budget=sys.argv[3]))
    worker.run()
