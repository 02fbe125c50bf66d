"""The parts of the adapter for the OpenAI Agents SDK that have no plain twin."""

import asyncio
import sqlite3
from contextlib import closing
from dataclasses import dataclass
from datetime import date
from itertools import count

import agents
import pytest
from agents.extensions.experimental.hosted_multi_agent import OpenAIHostedMultiAgentModel
from agents.realtime import RealtimeAgent
from agents.sandbox import SandboxAgent
from agents.testing import ModelStep, ScriptedModel, assistant_message, function_call
from conftest import journal, start
from openai import AsyncOpenAI
from provider import Provider

from leasehold import ExecutionFailed, Transcript, Worker
from leasehold.agents._openai_scope import packed, unpacked
from leasehold.agents.openai_agents import DurableRunner
from leasehold.testing import Engine

agents.set_tracing_disabled(True)


@dataclass
class Receipt:
    cents: int


@pytest.fixture(scope="module")
def provider():
    with Provider() as provider:
        yield provider


def model_of(url):
    return agents.OpenAIChatCompletionsModel("main", AsyncOpenAI(base_url=url, api_key="none", max_retries=0))


@agents.function_tool(needs_approval=True)
def refund() -> str:
    return "refunded"


def test_what_no_step_can_hold_is_refused_by_name(leasehold, provider):
    play, runner = provider.play({"main": [{"text": "Done"}]}), DurableRunner()
    agent = agents.Agent("shop", model=model_of(play.url))
    hosted = OpenAIHostedMultiAgentModel("main", AsyncOpenAI(base_url=play.url, api_key="none"))
    state = agents.RunState(agents.RunContextWrapper(None), "Hi", agent)

    def with_tool(tool):
        return lambda: runner.run(agent.clone(tools=[tool]), "Hi")

    refused = {
        "LocalShellTool": with_tool(agents.LocalShellTool(executor=str)),
        "ShellTool": with_tool(agents.ShellTool(executor=str)),
        "ApplyPatchTool": with_tool(agents.ApplyPatchTool(editor=None)),
        "ComputerTool": with_tool(agents.ComputerTool(computer=None)),
        "CustomTool": with_tool(agents.CustomTool("sql", "", str)),
        "SandboxAgent": lambda: runner.run(agent.clone(handoffs=[SandboxAgent("box")]), "Hi"),
        "a sandbox": lambda: runner.run(agent, "Hi", run_config={"sandbox": {}}),
        "RealtimeAgent": lambda: runner.run(RealtimeAgent("voice"), "Hi"),
        "OpenAIHostedMultiAgentModel": lambda: runner.run(agent.clone(model=hosted), "Hi"),
        "input_queue": lambda: runner.run(agent, "Hi", run_config={"input_queue": agents.RunInputQueue()}),
        "RunState": lambda: runner.run(agent, state),
        "run_streamed": lambda: runner.run_streamed(agent, "Hi"),
        "run_sync": lambda: runner.run_sync(agent, "Hi"),
    }

    async def handler(name, steps):
        await refused[name]()

    leasehold.start(worker_of(handler))
    for name in refused:
        with pytest.raises(ExecutionFailed, match=name) as failed:
            leasehold.client.submit("t", name).result()
        assert failed.value.category == "step_refused"
    assert not play.bodies


def worker_of(handler):
    worker = Worker()
    worker.on("t")(handler)
    return worker


def test_an_agent_as_a_tool_that_is_one_step_cannot_wait(leasehold):
    inner = agents.Agent("inner", model=ScriptedModel([[function_call("refund", {}, call_id="r")]]), tools=[refund])
    model = ScriptedModel([[function_call("inner", {"input": "Hi"}, call_id="i")]])
    tool = inner.as_tool("inner", "")
    tool.timeout_seconds = 60

    async def handler(steps):
        await DurableRunner().run(agents.Agent("outer", model=model, tools=[tool]), "Hi")

    with pytest.raises(ExecutionFailed, match="refund needs approval inside a step"):
        start(leasehold, handler).result()


def test_a_run_goes_on_from_its_own_checkpoint(leasehold):
    paused = ModelStep(output=[], checkpoint_reason="deadline")
    agent = agents.Agent("shop", model=ScriptedModel([paused, [assistant_message("Done")]]))

    async def handler(steps):
        result = await DurableRunner().run(agent, "Hi")
        return [result.checkpoint_reason, (await DurableRunner().run(agent, result.to_state())).final_output]

    assert start(leasehold, handler, rerun=True).result() == ["deadline", "Done"]


def test_a_guardrail_runs_once_while_another_branch_starts_an_agent(leasehold):
    checks = []

    async def handler(steps):
        is_checking, has_answered = asyncio.Event(), asyncio.Event()

        async def check(context, agent, input):
            checks.append(input)
            is_checking.set()
            await has_answered.wait()
            return agents.GuardrailFunctionOutput(None, tripwire_triggered=False)

        async def ask(name, **members):
            await DurableRunner().run(
                agents.Agent(name, model=ScriptedModel([[assistant_message("A")]]), **members), name
            )

        async def other():
            if not checks:
                await is_checking.wait()
            await ask("other")
            has_answered.set()

        await asyncio.gather(ask("shop", input_guardrails=[agents.InputGuardrail(check)]), other())
        await steps.sleep("pause", 60)

    start(leasehold, handler).result()
    assert checks == ["shop"]


def test_a_result_whose_class_is_gone_is_read_as_json(monkeypatch):
    stored = packed({"all": [Receipt(5)], "due": date(2030, 1, 2)})
    monkeypatch.delitem(globals(), "Receipt")
    assert unpacked(stored) == {"all": [{"cents": 5}], "due": date(2030, 1, 2)}


def stored_bytes(path):
    """Returns the size of all rows of a store."""
    with closing(sqlite3.connect(path)) as store:
        tables = [name for (name,) in store.execute("select name from sqlite_master where type = 'table'")]
        values = (value for table in tables for row in store.execute(f'select * from "{table}"') for value in row)
        return sum(len(value) if isinstance(value, bytes | str) else 8 for value in values if value is not None)


@pytest.mark.parametrize("runs", [3, pytest.param(20, marks=pytest.mark.interop)])
def test_ten_times_the_runs_on_a_session_store_at_most_twelve_times_the_bytes(tmp_path, runs):
    turns = [
        [assistant_message(" ".join(f"word{at}" for at in range(60)), item_id=f"m{at}")] for at in range(runs * 10)
    ]
    agent, session = agents.Agent("shop", model=ScriptedModel(turns)), agents.SQLiteSession("ann", tmp_path / "chat")

    async def handler(at, steps):
        await DurableRunner(stream=False).run(agent, f"Question {at}", session=session)

    with Engine(db=tmp_path / "store") as engine:
        engine.start(worker_of(handler))
        empty, sizes = stored_bytes(tmp_path / "store"), []
        for at in range(1, runs * 10 + 1):
            engine.client.submit("t", at).result()
            if at in (runs, runs * 10):
                sizes.append(stored_bytes(tmp_path / "store") - empty)
    print("stored bytes:", sizes)
    assert len(asyncio.run(session.get_items())) == runs * 20
    assert sizes[1] <= 12 * sizes[0]


def user(text):
    return {"role": "user", "content": text}


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda items: [*items, *(user(f"Later {at}") for at in range(300))], ["Old", "Recent", "Hi"]),
        (lambda items: items[1:], ["Recent", "Hi"]),
        (lambda items: [], ["Hi"]),
    ],
    ids=["grown", "trimmed", "cleared"],
)
def test_a_session_may_change_while_a_vote_is_open(leasehold, provider, tmp_path, caplog, change, expected):
    play = provider.play({"main": [{"calls": [["refund", {}]]}, {"text": "Done"}]})
    session = agents.SQLiteSession("ann", tmp_path / "chat")

    async def rewrite(change):
        items = change(await session.get_items())
        await session.clear_session()
        await session.add_items(items)

    async def handler(steps):
        agent = agents.Agent("shop", model=model_of(play.url), tools=[refund])
        return (await DurableRunner().run(agent, "Hi", session=session)).final_output

    asyncio.run(rewrite(lambda _: [user("Old"), user("Recent")]))
    run = start(leasehold, handler)
    leasehold.advance()
    asyncio.run(rewrite(change))
    run.approve("shop/refund/c0/approval")
    assert run.result() == "Done"
    assert [message["content"] for message in play.bodies[-1]["messages"] if message["role"] == "user"] == expected
    assert ("session history has changed" in caplog.text) == ("Old" not in expected)


def test_a_repeated_try_adds_no_item_twice(leasehold, tmp_path):
    tries = count()

    class Flaky(agents.SQLiteSession):
        async def add_items(self, items):
            await super().add_items(items)
            if next(tries) == 0:
                raise ConnectionError("the answer is lost")

    agent = agents.Agent("shop", model=ScriptedModel([[assistant_message("Done")]]))
    session = Flaky("ann", tmp_path / "chat")

    async def handler(steps):
        await DurableRunner().run(agent, "Hi", session=session)

    start(leasehold, handler).result()
    assert [item["role"] for item in asyncio.run(session.get_items())] == ["user", "assistant"]


def test_a_rate_limit_holds_no_slot_under_a_time_limit_in_an_agent_as_a_tool(leasehold, provider, caplog):
    limited = {"status": 429, "retry_after": 300}
    play = provider.play(
        {"Hi": [{"calls": [["inner", {"input": "Ask"}]]}, {"text": "{results}"}], "Ask": [limited, {"text": "Done"}]}
    )

    async def handler(steps):
        inner = agents.Agent("inner", model=model_of(play.url), model_settings={"timeout": 30})
        agent = agents.Agent("shop", model=model_of(play.url), tools=[inner.as_tool("inner", "")])
        return (await DurableRunner().run(agent, "Hi")).final_output

    run = start(leasehold, handler)
    leasehold.advance(299)  # It returns only once no worker holds the execution.
    assert len(play.bodies) == 2
    assert (run.result(), len(play.bodies)) == ("Done", 4)
    assert "result shop/inner/c0/model" in journal(run)
    assert "interrupts an await" not in caplog.text


def test_a_model_that_may_not_stream_is_asked_without(leasehold, mock_server):
    def answer(_, request):
        if request.get("stream"):
            return 400, {
                "error": {"message": "Verify your organization.", "param": "stream", "code": "unsupported_value"}
            }
        return 200, {"choices": [{"message": {"role": "assistant", "content": "Done"}, "finish_reason": "stop"}]}

    url = mock_server(answer)

    async def handler(steps):
        return (await DurableRunner().run(agents.Agent("shop", model=model_of(url)), "Hi")).final_output

    run = start(leasehold, handler)
    assert run.result() == Transcript(run.follow()).text == "Done"


def test_the_trace_has_the_same_spans_as_in_plain(leasehold, provider):
    spans = []

    class Recorder(agents.TracingProcessor):
        def on_span_end(self, span):
            spans.append(span.span_data.type)

        on_trace_start = on_trace_end = on_span_start = shutdown = force_flush = lambda *_, **__: None

    async def handler(steps=None):
        play = provider.play({"main": [{"calls": [["look", {}]]}, {"text": "Done"}]})
        look = agents.function_tool(lambda: "tea", name_override="look")
        await DurableRunner().run(agents.Agent("shop", model=model_of(play.url), tools=[look]), "Hi")

    agents.set_trace_processors([Recorder()])
    agents.set_tracing_disabled(False)
    try:
        asyncio.run(handler())
        plain, spans[:] = spans[:], []
        start(leasehold, handler).result()
    finally:
        agents.set_tracing_disabled(True)
    assert spans == plain
    assert plain.count("generation") == 2
