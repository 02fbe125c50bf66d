"""The adapters for agents on the real libraries. The model is a local server."""

import asyncio
import json
import time
from functools import partial
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from uuid import uuid4

import agents
import pytest
import shop
from agents.testing import ScriptedModel, assistant_message, function_call
from conftest import eventually, journal, parked, start, start_parking
from provider import Provider
from pydantic_ai import Agent, ModelHTTPError
from pydantic_ai.capabilities import AbstractCapability, durable_operation
from pydantic_ai.models.openai import OpenAIResponsesModel
from pydantic_ai.providers.openai import OpenAIProvider
from test_docs import snippets

from leasehold import ExecutionFailed, Permanent, StepFailed, Transcript, Wait, Worker
from leasehold._worker.lease import Lease
from leasehold.agents._approvals import REJECTION
from leasehold.agents._names import Names
from leasehold.agents.openai_agents import DurableRunner
from leasehold.agents.pydantic_ai import Durable
from leasehold.codec import Codec, Encryption
from leasehold.testing import Engine

BUDGET, LOOK, REFUND = str(uuid4()), ["look", {"item": "tea"}], ["refund", {"cents": 5}]

agents.set_tracing_disabled(True)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("effects").touch()


@pytest.fixture
def model(mock_server):
    def answer(_, request):
        model.calls += 1
        return model.faults.pop() if model.faults else (200, shop.completion(request))

    model = SimpleNamespace(calls=0, faults=[], url=mock_server(answer))
    return model


@pytest.fixture(params=[shop.pydantic_ai, shop.openai_agents])
def agent(request, model):
    return partial(request.param, model.url)


def effects():
    return sorted(line.split()[0] for line in Path("effects").read_text().splitlines())


def spent(client):
    return client.call("get_budget_status", budget_id=BUDGET)["usage"].get("tokens", 0)


def subjects(client):
    return [item["subject"] for item in client.call("list_approvals")["items"]]


def text(run):
    return Transcript(run.follow()).text


def category(run):
    with pytest.raises(ExecutionFailed) as failed:
        run.result()
    return failed.value.category


@pytest.mark.interop
def test_kills_among_parallel_tools_and_during_an_approval_repeat_no_stored_call(leasehold, agent, model, python):
    client, program = leasehold.client, partial(python, shop.__file__, agent.func.__name__, model.url, BUDGET)
    client.create_budget(BUDGET, tokens=1000)
    run = client.submit("t", [[["slow", {}], LOOK, ["look", {"item": "jam"}]], [REFUND]])
    with program():  # Its end is a SIGKILL.
        eventually(lambda: {"result shop/look/c1", "result shop/look/c2"} <= set(journal(run)) and "slow" in effects())
    client.call("revoke_lease", execution_id=run.id)
    with program():
        assert eventually(lambda: subjects(client)) == ['refund {"cents":5}']
    assert effects() == ["jam", "slow", "slow", "tea"]
    run.approve("shop/refund/c3/approval")
    with program():
        eventually(lambda: run.status()["public_state"] == "completed")
    assert (run.result(), model.calls, spent(client)) == ("Done jam refund:5 slow tea", 3, 30)
    assert effects() == ["jam", "refund:5", "slow", "slow", "tea"]
    assert len(set(Path("effects").read_text().splitlines())) == 4, "both tries have one key"


def test_each_call_happens_and_counts_once_over_many_runs(leasehold, agent, model, caplog):
    leasehold.client.create_budget(BUDGET, tokens=1000)
    turns = [[LOOK, REFUND, ["refund", {"cents": 9}]], [LOOK]]
    run = start(leasehold, agent(budget={"ann": BUDGET}.get), turns, rerun=True)
    for vote, call, cents in (run.approve, "c1", 5), (run.reject, "c2", 9):
        leasehold.advance()
        assert subjects(leasehold.client) == [f'refund {{"cents":{cents}}}']
        vote(f"shop/refund/{call}/approval")
    assert run.result() == text(run) == f"Done {REJECTION} refund:5 tea tea"
    assert (effects(), model.calls, spent(leasehold.client)) == (["refund:5", "tea", "tea"], 3, 30)
    names = "look/c0 look/c3 model model#2 model#3 refund/c1 refund/c1/approval refund/c2/approval"
    names += " refund/c1/arguments refund/c2/arguments"
    assert sorted(journal(run)) == sorted(f"result shop/{name}" for name in names.split())
    assert not caplog.messages


@pytest.mark.parametrize("stop_work", ["none", "suspend"])
def test_a_spent_budget_stops_the_next_call_and_keeps_the_paid_one(leasehold, agent, model, stop_work):
    leasehold.client.create_budget(BUDGET, tokens=15, stop_work=stop_work)
    run = start(leasehold, agent(budget=BUDGET), [[LOOK], [LOOK]])
    leasehold.advance()
    assert (model.calls, spent(leasehold.client)) == (2, 15)
    leasehold.client.call("reset_budget", budget_id=BUDGET)
    if stop_work == "none":
        assert category(run) == "budget_exceeded"
        run.replay()
    assert (run.result(), model.calls, spent(leasehold.client)) == ("Done tea tea", 3, 10)


def test_a_rate_limit_parks_the_agent_without_a_slot(leasehold, agent):
    limited = [{"status": 429, "retry_after": 300}, {"text": "Done"}]
    with Provider() as provider:
        play, worker = provider.play({"m": limited}), Worker(slots=1)
        worker.on("other")(lambda: "ran")
        run = start(leasehold, agent.func(play.url), [], worker=worker)
        leasehold.advance(299)
        assert (len(play.bodies), run.status()["public_state"]) == (1, "delayed")
        assert leasehold.client.submit("other", None).result() == "ran"
        leasehold.advance(2)
        assert (len(play.bodies), run.status()["public_state"], run.result()) == (2, "completed", "Done")


def test_a_default_client_leaves_the_retries_to_the_step(leasehold, agent):
    with Provider() as provider:
        play = provider.play({"m": [{"status": 429, "code": "insufficient_quota"}]})
        assert (category(start(leasehold, agent.func(play.url), [])), len(play.bodies)) == ("model_error:429", 1)


def test_an_agent_in_a_step_keeps_the_retries_of_its_client_and_does_not_begin_again(leasehold, agent):
    async def handler(steps):
        return await steps.run("whole", lambda _: agent.func(play.url)([]))

    with Provider() as provider:
        play = provider.play({"m": [{"calls": [LOOK]}, {"status": 429, "retry_after": 0.001}, {"text": "Done"}]})
        assert (start(leasehold, handler).result(), len(play.bodies), effects()) == ("Done", 3, ["tea"])


@pytest.mark.interop
def test_fifty_words_a_second_take_at_most_fifteen_requests_a_second(leasehold, agent, monkeypatch):
    """Counts each call of the worker, even those that would share a request."""
    times, repeat = [], Lease.repeat_uncoded

    def counted(*arguments):
        times.append(time.monotonic())
        return repeat(*arguments)

    monkeypatch.setattr(Lease, "repeat_uncoded", counted)
    leasehold.client.create_budget(BUDGET, tokens=1000)
    with Provider() as provider:
        play = provider.play({"m": [{"text": "word " * 200, "pace": 0.02}]})
        run = start(leasehold, agent.func(play.url, budget=BUDGET), [])
        assert run.result() == text(run) == "word " * 200
    rate = len(times) / (times[-1] - times[0])
    print(f"{len(times)} calls, {rate:.1f} a second")
    assert len(times) > 5
    assert rate <= 15


def test_a_fault_of_the_application_in_a_model_step_has_only_the_usual_retries(leasehold, model):
    async def listen(ctx, events):
        raise KeyError("typo")

    run = start(leasehold, shop.pydantic_ai(model.url, event_stream_handler=listen), [])
    assert (category(run), model.calls) == ("KeyError", 4)


def test_the_retries_of_a_task_apply_to_its_model(leasehold, agent, model):
    model.faults = [(503, {})] * 3
    run = start(leasehold, agent(), [], worker=Worker(step_defaults={"retries": 1}))
    assert (category(run), model.calls) == ("model_error:503", 2)


@pytest.mark.parametrize("options", [{"show_arguments": True}, {"show_arguments": False}], ids=str)
def test_with_encryption_only_a_subject_can_show_arguments(model, options):
    codec, shows = Codec(Encryption({"k": "0" * 64}, current="k")), options["show_arguments"]
    with Engine(db="store", codec=codec) as engine:
        turns = [[["look", {"item": "a-secret-item"}], REFUND]]
        run = start(engine, shop.pydantic_ai(model.url, **options), turns, worker=Worker(codec=codec))
        engine.advance()
        assert subjects(engine.client) == ['refund {"cents":5}' if shows else "refund"]
        run.approve("shop/refund/c1/approval")
        assert run.result() == text(run) == "Done a-secret-item refund:5"
    stored = b"".join(path.read_bytes() for path in Path().glob("store*") if path.is_file())
    assert (b"a-secret-item" in stored, b'cents":5' in stored.replace(b"\\", b"")) == (False, shows)
    assert model.calls == 2


def test_with_encryption_an_approval_parks_until_show_arguments_is_set_unless_it_was_asked(model):
    codec, options = Codec(Encryption({"k": "0" * 64}, current="k")), {}

    async def handler(steps):
        answer = await shop.pydantic_ai(model.url, **options)([[REFUND]])
        await steps.sleep("later", 60)
        return answer

    with Engine(db="store", codec=codec) as engine:
        run = start_parking(engine, handler, worker=Worker(codec=codec))
        assert "unencrypted; set show_arguments=True" in parked(engine, run)
        stored = b"".join(path.read_bytes() for path in Path().glob("store*") if path.is_file())
        assert (subjects(engine.client), b'cents":5' in stored.replace(b"\\", b"")) == ([], False)

        options["show_arguments"] = True
        engine.advance(3600)
        assert subjects(engine.client) == ['refund {"cents":5}']

        options.clear()
        run.approve("shop/refund/c0/approval")
        assert (run.result(), model.calls) == ("Done refund:5", 2)


def test_parallel_agents_ask_in_turn_and_a_timeout_denies(leasehold, agent):
    ask = agent(approval=Wait.approval(timeout=60))

    async def handler(steps):
        return await asyncio.gather(ask([[REFUND]]), ask([[REFUND, LOOK]]))

    assert start(leasehold, handler).result() == [f"Done {REJECTION}", f"Done {REJECTION} tea"]


def test_an_agent_in_a_tool_belongs_to_that_step_and_counts(leasehold, agent):
    async def consult(turns: str) -> str:
        return await agent(budget=BUDGET)(json.loads(turns))

    leasehold.client.create_budget(BUDGET, tokens=1000)
    run = start(leasehold, agent(consult, budget=BUDGET), [[["consult", {"turns": "[]"}]]], rerun=True)
    assert (run.result(), text(run), spent(leasehold.client)) == ("Done Done", "Done Done", 30)
    assert category(leasehold.client.submit("t", [[["consult", {"turns": json.dumps([[REFUND]])}]]])) == "wait_refused"


def test_it_runs_outside_a_handler_but_not_in_one_without_steps(leasehold, agent):
    async def handler():
        return await agent()([])

    assert asyncio.run(agent()([])) == "Done"
    assert category(start(leasehold, handler)) == "step_refused"
    with pytest.raises(TypeError, match="has no option 'buget'"):
        agent(buget=BUDGET)


def test_a_missing_usage_parks_until_reserve_says_what_it_counts_as(leasehold, agent, model):
    model.faults = [(200, shop.completion({"messages": [{"role": "user", "content": "[]"}]}) | {"usage": None})] * 2
    options = {"stream": False, "budget": BUDGET}

    async def handler(steps):
        return [await agent(**options)([]) for _ in range(2)]

    leasehold.client.create_budget(BUDGET, tokens=1000)
    run = start_parking(leasehold, handler)
    assert "does not report token usage" in parked(leasehold, run)
    assert model.calls == 1

    options["reserve"] = 100
    assert (run.result(), model.calls, spent(leasehold.client)) == (["Done", "Done"], 2, 100)


def test_a_changed_prompt_is_logged(leasehold, agent, caplog):
    ask, runs = agent(stream=False), count()

    async def handler(steps):
        return await ask([[], next(runs)])

    run = start(leasehold, handler, rerun=True)
    assert (run.result(), text(run)) == ("Done", "")
    assert "responses to a different prompt" in caplog.text


def test_a_branch_that_had_not_started_takes_no_answer_of_another(leasehold, agent, model):
    ask, runs = agent(), count()

    async def handler(steps):
        is_first, has_asked = next(runs) == 0, asyncio.Event()

        async def ann():
            if is_first:
                await steps.sleep("late", 60)
            answer = await ask([[LOOK]])
            has_asked.set()
            return answer

        async def bob():
            if not is_first:
                await has_asked.wait()
            return await ask([])

        return await asyncio.gather(ann(), bob())

    assert (start(leasehold, handler).result(), model.calls) == (["Done tea", "Done"], 3)


@pytest.mark.usefixtures("old_journal")
def test_branches_whose_prompts_all_change_keep_their_order_and_repeat_nothing(leasehold, agent, model, caplog):
    ask, runs = agent(), count()

    async def handler(steps):
        spare = [[], next(runs)]
        answers = await asyncio.gather(ask([[LOOK], *spare]), ask(spare))
        await steps.sleep("later", 60)
        return answers

    assert (start(leasehold, handler).result(), model.calls, effects()) == (["Done tea", "Done"], 3, ["tea"])
    assert "responses to a different prompt" in caplog.text


def test_output_functions_in_parallel_branches_run_once(leasehold):
    booked, both = [], asyncio.Barrier(2)

    async def book(cents: int) -> int:
        booked.append(cents)
        await both.wait()
        return cents

    agent = Agent("test", name="shop", output_type=book, capabilities=[Durable()])

    async def handler(steps):
        await asyncio.gather(agent.run("Ann"), agent.run("Bob"))
        await steps.sleep("later", 60)

    assert (start(leasehold, handler).wait(), len(booked)) == ("completed", 2)


def test_a_stored_error_shows_no_more_than_its_message(leasehold):
    class Declined(AttributeError):  # That class has a slot `name`, as a failure has.
        def __init__(self):
            super().__init__("declined with 51")
            self.number, self.card = 51, "4111-secret"

    async def charge() -> str:
        raise Declined

    agent = Agent("test", name="shop", tools=[charge], capabilities=[Durable()])

    async def handler(steps):
        try:
            await agent.run("Hi")
        except Declined as error:
            return [isinstance(error, StepFailed), error.name.split("/")[1], error.category, error.number, error.card]

    run = start(leasehold, handler, worker=Worker(on_bug="fail"))  # An AttributeError would park.
    assert run.result() == [True, "charge", "Declined", 51, None]
    assert "secret" not in json.dumps(run.steps())


def test_a_failure_that_was_stored_without_its_class_is_still_a_models_error(leasehold, model):
    def refuse(step):
        raise Permanent("refused", category="model_error:400")

    async def handler(steps):
        if next(runs) == 0:
            with pytest.raises(StepFailed):
                await steps.run("shop/model", refuse)
            await steps.sleep("upgrade", 60)
        with pytest.raises(ModelHTTPError) as raised:
            await shop.pydantic_ai(model.url)([])
        return raised.value.status_code

    runs = count()
    assert (start(leasehold, handler).result(), model.calls) == (400, 0)


def test_a_background_response_holds_no_slot_between_its_polls(leasehold):
    queued = {"id": "b", "extra": {"status": "queued", "background": True}}
    script = {"m": [queued], "/responses/resp_b": [queued, {"id": "b", "text": "Done"}]}
    with Provider() as provider:
        play = provider.play(script)
        chosen = OpenAIResponsesModel("m", provider=OpenAIProvider(openai_client=shop.client(play.url)))
        agent = Agent(chosen, name="shop", model_settings={"openai_background": True}, capabilities=[Durable()])

        async def handler(steps):
            return (await agent.run("Hi")).output

        run = start(leasehold, handler)
        leasehold.advance()
        assert (run.status()["public_state"], len(play.bodies)) == ("delayed", 1)
        assert (run.result(), text(run), len(play.bodies), play.unscripted) == ("Done", "Done", 3, [])


def test_any_id_of_a_call_gives_a_valid_name_of_its_own():
    names = list(map(Names().take, ["a", "a", "a#2", "a\0", "\ud800", "é" * 300, "é" * 301]))
    assert len(set(names)) == 7
    assert all(len(name.encode()) <= 120 and "\0" not in name for name in names)


def test_pydantic_ai_keeps_its_own_streams_and_the_id_of_its_run(leasehold):
    heard, ids = [], set()

    async def listen(ctx, events):
        ids.add(ctx.run_id)
        heard.extend([event.event_kind async for event in events])

    agent = Agent("test", name="shop", tools=[shop.look], capabilities=[Durable(event_stream_handler=listen)])

    async def handler(steps):
        async with agent.run_stream("Hi") as result:
            return await result.get_output()

    run = start(leasehold, handler, rerun=True)
    assert run.result() == text(run) == '{"look":"a"}'
    assert (heard.count("function_tool_call"), len(ids), effects()) == (1, 1, ["a"])


def test_pydantic_ai_units_keep_their_results_in_any_order(leasehold):
    order = ["a", "b"]

    class Echoes(AbstractCapability):
        id = "echoes"

        @durable_operation("echo")
        async def echo(self, key: str) -> str:
            return key

        async def before_run(self, ctx):
            units = {key: await Durable.from_agent(agent).dispatch_concurrent_unit(ctx, key) for key in "ab"}
            order.reverse()
            assert [await units[key](partial(self.echo, key)) for key in order] == order

    agent = Agent("test", name="shop", capabilities=[Echoes(), Durable()])

    async def handler(steps):
        await agent.run("Hi")

    assert start(leasehold, handler, rerun=True).wait() == "completed"


def test_openai_handoffs_sessions_and_policies_are_durable(leasehold):
    async def is_large(context, arguments, id):
        return shop.note("policy") and arguments["cents"] == 900

    # Validation turns the text into 900, behind the policy's back.
    calls = [function_call("refund", {"cents": cents}, call_id=id) for id, cents in (("small", 5), ("large", "900"))]
    turns = [[function_call(f"transfer_to_{to}", {}, call_id=to)] for to in ("desk", "till")]
    model = ScriptedModel([*turns, calls, [assistant_message("Done")]])
    till = agents.Agent("till", model="named", tools=[agents.function_tool(shop.refund, needs_approval=is_large)])
    desk = agents.Agent("desk", model=model, handoffs=[agents.handoff(till)])
    door, session = agents.Agent("door", model=model, handoffs=[desk]), agents.SQLiteSession("ann")
    till.handoffs = [door]
    config = {"model_provider": SimpleNamespace(get_model={"named": model}.get)}

    async def handler(steps):
        return (await DurableRunner().run(door, "Hi", session=session, run_config=config)).final_output

    run = start(leasehold, handler, rerun=True)
    leasehold.advance()
    run.reject("door/refund/large/approval")
    assert (run.result(), effects(), len(asyncio.run(session.get_items()))) == ("Done", ["policy", "refund:5"], 10)


@pytest.mark.parametrize("at", [0, 1])
def test_the_manual(leasehold, model, monkeypatch, at):
    monkeypatch.setenv("OPENAI_BASE_URL", model.url)
    monkeypatch.setenv("OPENAI_API_KEY", "none")
    chosen = ["openai-chat:m", agents.OpenAIChatCompletionsModel("m", shop.client(model.url))][at]
    work = {"model": chosen, "bank": SimpleNamespace(refund=lambda cents, key: shop.refund(cents))}
    exec(snippets("docs/agents.md")[at], work)
    leasehold.client.create_budget("tokens", tokens=1_000_000)
    leasehold.start(work["worker"])
    run = leasehold.client.submit("answer", json.dumps([[REFUND]]))
    leasehold.advance()
    run.approve("support/refund/c0/approval")
    assert run.result() == "Done refund:5"
