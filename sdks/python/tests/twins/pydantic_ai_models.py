"""Agents that use Pydantic AI's features around the model."""

from pydantic_ai import ModelSettings, UsageLimits
from pydantic_ai.capabilities import Hooks, ModelFallback, NativeTool, ProcessHistory, RetryOnModelErrors
from pydantic_ai.exceptions import ModelContextWindowExceededError
from pydantic_ai.messages import ModelResponse, PartDeltaEvent, PartStartEvent
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.native_tools import WebSearchTool

import leasehold.agents
from twins.pydantic_ai_shop import agent_of, in_turns, model_of, tools_of


async def fallback_model(twin):
    def is_rude(response: ModelResponse) -> bool:
        return "No" in (response.text or "")

    judged = {"fallback_on": is_rude} if twin.given.get("judges") else {}
    model = FallbackModel(model_of(twin), model_of(twin, "second"), **judged)
    agent = agent_of(twin, model=model, tools=tools_of(twin), output_type=int if twin.given.get("is_typed") else str)
    return (await agent.run(twin.prompt)).output


async def fallback_capability(twin):
    second = model_of(twin, "second")
    agent = agent_of(twin, capabilities=[ModelFallback(second)], durable={"models": {"second": second}})
    answer = (await agent.run(twin.prompt)).output
    await twin.sleep()
    return answer


async def own_retries(twin):
    retry = RetryOnModelErrors(retry_on=ModelContextWindowExceededError, initial_delay=0.01)
    return (await agent_of(twin, capabilities=[retry]).run(twin.prompt)).output


async def catcher(twin):
    try:
        await agent_of(twin).run(twin.prompt)
    except ModelContextWindowExceededError as error:
        await twin.sleep()
        return [error.status_code, error.model_name, error.provider_error_code, error.body, error.message]


async def configured(twin):
    """Has the settings, the limits and the native tools that the row gives."""
    native = [NativeTool(WebSearchTool())] if twin.given.get("searches") else []
    settings = ModelSettings(**twin.given.get("settings", {}))
    agent = agent_of(twin, tools=tools_of(twin), model_settings=settings, capabilities=native)
    result = await agent.run(twin.prompt, usage_limits=UsageLimits(**twin.given.get("limits", {})))
    parts = [part.part_kind for message in result.all_messages() for part in message.parts]
    return {"output": result.output, "parts": parts, "tokens": result.usage.total_tokens}


async def impatient(twin):
    try:
        return (await agent_of(twin).run(twin.prompt, timeout=0.5)).output
    except TimeoutError:
        await twin.sleep()
        return "late"


async def conversation(twin):
    def last_three(messages):
        return messages[-3:]

    agent = agent_of(twin, capabilities=[ProcessHistory(last_three)], deps_type=str)
    agent.instructions(lambda ctx: f"Serve {ctx.deps}.")
    history, answers = [], []
    for prompt in "One", "Two", "One":
        result = await agent.run(prompt, message_history=history, deps="Ann")
        history = result.all_messages()
        answers.append(result.output)
        await twin.sleep()
    return answers


async def streamed(twin):
    async with agent_of(twin, tools=tools_of(twin)).run_stream(twin.prompt) as result:
        return "".join([text async for text in result.stream_text(delta=True, debounce_by=None)])


async def iterated(twin):
    async with agent_of(twin, tools=tools_of(twin)).iter(twin.prompt) as run:
        return [type(node).__name__ async for node in run]


async def listened(twin):
    """Returns the text of the last response as its listener has heard it."""

    async def listen(ctx, events):
        async for event in events:
            if isinstance(event, PartStartEvent):
                twin.kept["heard"] = event.part.content
            elif isinstance(event, PartDeltaEvent):
                twin.kept["heard"] += event.delta.content_delta

    agent = agent_of(twin, durable={"event_stream_handler": listen})
    await agent.run(twin.prompt, event_stream_handler=None if twin.is_durable else listen)
    return twin.kept["heard"]


async def repaired(twin):
    """A hook changes the arguments, and gets another result each time."""

    async def repair(ctx, *, request_context, response):
        for call in response.tool_calls:
            call.args = '{"cents":500}' if twin.asked else '{"cents":5}'
        return response

    agent = agent_of(twin, tools=tools_of(twin), capabilities=[Hooks(after_model_request=repair)])
    return (await agent.run(twin.prompt)).output


async def same_prompt(twin):
    async def ask(name):
        agent = agent_of(twin, model=model_of(twin, name), deps_type=str)
        return (await agent.run(twin.prompt, deps=name)).output

    return await in_turns(twin, ask)


async def named_runs(twin):
    async def ask(name):
        with leasehold.agents.named(name):
            return (await agent_of(twin, model=model_of(twin, name)).run(twin.prompt)).output

    return await in_turns(twin, ask)
