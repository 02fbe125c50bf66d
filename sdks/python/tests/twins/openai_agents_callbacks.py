"""Agents of the OpenAI Agents SDK with handoffs, guardrails, hooks and other callbacks."""

import agents
from agents import Runner, function_tool

from leasehold import Steps
from twins.openai_agents_shop import Amount, Visit, agent_of, ask, model_of, result_of, tools_of, verdict


async def handoffs(twin):
    def on_handoff(context, amount):
        twin.note(f"handoff:{amount.cents}")
        if not amount.cents and not twin.asked:
            raise ValueError("no amount")
        context.context.customer = "ann"

    def instructions(context, agent):
        return f"Serve {context.context.customer}."

    till = agent_of(twin, "till", model="till", instructions=instructions)
    to_till = agents.handoff(
        till,
        on_handoff=on_handoff,
        input_type=Amount,
        input_filter=lambda data: data.clone(pre_handoff_items=()),
        failure_error_function=lambda context, error: f"Failed: {error}",
    )
    result = await result_of(twin, agent_of(twin, handoffs=[to_till]), context=Visit())
    return [result.final_output, result.last_agent is till]


async def nesting(twin):
    till = agent_of(twin, "till", model="till")
    config = {"nest_handoff_history": True, "run_handoff_input_guardrails": True}
    till.input_guardrails = [agents.InputGuardrail(lambda *_: verdict(not twin.note("check")))]
    return await ask(twin, agent_of(twin, handoffs=[till]), run_config=config)


async def screened(twin):
    """Has an input guardrail that asks a model, as in the library's manual."""

    async def screen(context, agent, input):
        judge = agent_of(twin, "judge", model="judge", tools=[], output_type=Amount)
        if twin.given.get("durable_judge"):
            amount = await ask(twin, judge, "Judge")
        else:
            amount = (await Runner.run(judge, "Judge")).final_output
        return verdict(amount.cents > 100, amount)

    agent = agent_of(twin, input_guardrails=[agents.InputGuardrail(screen)])
    try:
        result = await result_of(twin, agent)
        (checked,) = result.input_guardrail_results
        answer = [result.final_output, checked.output.output_info.cents]
    except agents.InputGuardrailTripwireTriggered as error:
        answer = ["blocked", error.guardrail_result.output.output_info.cents]
    await twin.sleep()
    return answer


async def guarded_by_the_run(twin):
    def check(context, agent, output):
        twin.note("check")
        return verdict("4111" in output)

    till = agent_of(twin, "till", model="till")
    config = {"output_guardrails": [agents.OutputGuardrail(check)]}
    answer = await ask(twin, agent_of(twin, handoffs=[till]), run_config=config)
    await twin.sleep()
    return answer


async def tool_guardrails(twin):
    outcome = agents.ToolGuardrailFunctionOutput

    def before(data):
        twin.note("before")
        is_closed = "jam" in data.context.tool_arguments and not twin.asked
        return outcome.reject_content("No jam") if is_closed else outcome.allow()

    def after(data):
        twin.note("after")
        return outcome.reject_content("Hidden")

    tools = tools_of(twin)
    tools["look"].tool_input_guardrails = [agents.ToolInputGuardrail(before)]
    tools["look"].tool_output_guardrails = [agents.ToolOutputGuardrail(after)]
    return await ask(twin, agent_of(twin, tools=list(tools.values())))


async def hooks(twin):
    class Audit(agents.RunHooks):
        async def on_tool_end(self, context, agent, tool, result):
            twin.note(f"audit:{result}")

        async def on_llm_end(self, context, agent, response):
            twin.note(f"tokens:{response.usage.total_tokens}")

    class Setup(agents.AgentHooks):
        """Keeps state, and changes its agent."""

        def __init__(self):
            self.seen = []

        async def on_start(self, context, agent):
            agent.tools.append(tools["look"])
            agent.model = model_of(twin)

        async def on_tool_start(self, context, agent, tool):
            self.seen.append(tool.name)

        async def on_tool_end(self, context, agent, tool, result):
            results.append(result)

    tools, setup, results = tools_of(twin), Setup(), []
    answer = await ask(twin, agent_of(twin, model="replaced", tools=[tools["refund"]], hooks=setup), hooks=Audit())
    return [answer, setup.seen, results]


async def hook_with_a_step(twin):
    class Audit(agents.RunHooks):
        async def on_tool_end(self, context, agent, tool, result):
            if twin.is_durable:
                await Steps.current().run(("audit", context.tool_call_id), lambda _: twin.note(f"audit:{result}"))
            else:
                twin.note(f"audit:{result}")

    return await ask(twin, agent_of(twin), hooks=Audit())


async def switches(twin):
    """Has callbacks that choose its path, and that would choose another after a vote."""

    def is_open(context, agent):
        return not twin.asked

    def stops(context, results):
        return agents.ToolsToFinalOutputResult(bool(twin.asked), results[0].output)

    tools = tools_of(twin)
    tools["look"].is_enabled = is_open
    till = agent_of(twin, "till", model="till", tools=list(tools.values()), tool_use_behavior=stops)
    return await ask(twin, agent_of(twin, handoffs=[agents.handoff(till, is_enabled=is_open)]))


async def error_handlers(twin):
    def give_up(failure):
        return twin.note(f"handled:{type(failure.error).__name__}")

    handlers = {"max_turns": give_up, "model_refusal": give_up}
    answer = await ask(twin, agent_of(twin), max_turns=2, error_handlers=handlers)
    await twin.sleep()
    return answer


async def filtered(twin):
    def shorten(data):
        return agents.run.ModelInputData(data.model_data.input[-3:], "Be brief.")

    def explain(error):
        return f"{error.kind} of {error.tool_name}"

    @function_tool
    def broken() -> str:
        raise ValueError(twin.note("broken"))

    config = {"call_model_input_filter": shorten, "tool_error_formatter": explain}
    return await ask(twin, agent_of(twin, tools=[broken, tools_of(twin)["refund"]]), run_config=config)
