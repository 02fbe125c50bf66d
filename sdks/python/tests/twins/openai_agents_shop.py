"""The agents of the common rows in the OpenAI Agents SDK, and the parts that its other agents share."""

import asyncio
from dataclasses import dataclass

import agents
from agents import Agent, RunContextWrapper, Runner, function_tool
from pydantic import BaseModel

from leasehold import Delay, Transient
from leasehold.agents.openai_agents import DurableRunner

agents.set_tracing_disabled(True)


class Amount(BaseModel):
    cents: int


@dataclass
class Visit:
    customer: str | None = None


def model_of(twin, name="main"):
    kind = agents.OpenAIChatCompletionsModel if twin.api == "chat" else agents.OpenAIResponsesModel
    return kind(name, twin.client)


def agent_of(twin, name="shop", *, model="main", **members):
    members.setdefault("tools", list(tools_of(twin).values()))
    return Agent(name, model=model_of(twin, model), model_settings=twin.given.get("settings", {}), **members)


def tools_of(twin):
    async def look(item: str) -> str:
        return twin.note(f"look:{item}")

    def pay(cents: int) -> str:
        return twin.note(f"pay:{cents}")

    async def refund(cents: int) -> str:
        return twin.note(f"refund:{cents}")

    async def consult(context: RunContextWrapper, question: str) -> str:
        inner = agent_of(twin, "inner", model="inner", tools=[tools["look"], tools["pay"]])
        result = await result_of(twin, inner, question)
        context.usage.add(result.context_wrapper.usage)
        return result.final_output

    async def busy() -> str:
        if twin.is_durable and not twin.kept.get("was busy"):
            twin.kept["was busy"] = True
            raise Delay(60) if twin.given["raises"] == "Delay" else Transient("busy")
        return twin.note("busy")

    functions = look, pay, refund, consult, busy
    tools = {one.__name__: function_tool(one, needs_approval=one is refund) for one in functions}
    return tools


async def result_of(twin, agent, prompt=None, **options):
    """Runs an agent to its end. A plain one is resumed after each vote, as the library's manual shows."""
    prompt = prompt or twin.prompt
    if twin.is_durable:
        return await DurableRunner(**twin.options).run(agent, prompt, **options)
    result = await Runner.run(agent, prompt, **options)
    options.pop("context", None)
    while result.interruptions:
        state = result.to_state()
        for call in result.interruptions:
            if twin.vote():
                state.approve(call)
            else:
                state.reject(call, rejection_message="A person has not approved this call.")
        result = await Runner.run(agent, state, **options)
    return result


async def ask(twin, agent, prompt=None, **options):
    result = await result_of(twin, agent, prompt, **options)
    twin.usage = result.context_wrapper.usage
    return result.final_output


def verdict(is_bad, info=None):
    return agents.GuardrailFunctionOutput(info, tripwire_triggered=is_bad)


async def shop(twin):
    return await ask(twin, agent_of(twin))


async def structured(twin):
    return await ask(twin, agent_of(twin, output_type=Amount))


async def branches(twin):
    agent, has_begun = agent_of(twin), asyncio.Event()

    async def branch(name):
        if name != ("Ann" if twin.runs == 1 else "Bob"):
            await has_begun.wait()
        has_begun.set()
        return await ask(twin, agent, name)

    answers = await asyncio.gather(branch("Ann"), branch("Bob"))
    await twin.sleep()
    return answers


async def login(twin):
    @function_tool
    def login(context: RunContextWrapper[Visit], name: str) -> str:
        context.context.customer = name
        return twin.note(f"login:{name}")

    def is_enabled(context, agent):
        return context.context.customer is not None

    @function_tool(needs_approval=True, is_enabled=is_enabled if twin.given.get("enables") else True)
    def refund(context: RunContextWrapper[Visit], cents: int) -> str:
        return twin.note(f"refund:{cents}:{context.context.customer}")

    return await ask(twin, agent_of(twin, tools=[login, refund]), context=Visit())


async def guarded(twin):
    check = agents.output_guardrail(lambda context, agent, output: verdict("4111" in output))
    try:
        return await ask(twin, agent_of(twin, output_guardrails=[check]))
    except agents.OutputGuardrailTripwireTriggered:
        return "blocked"
