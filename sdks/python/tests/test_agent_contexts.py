"""The changes that tools make to the context of an agent: in failed tries, in parallel, and in an actor's state."""

import asyncio
import copy
import json
import threading
from collections import deque
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from types import SimpleNamespace

import agents
import pytest
import shop
from conftest import eventually, start, working

from leasehold import Actor, ExecutionFailed, StepFailed, Steps, Worker, method
from leasehold.agents._context import Watch
from leasehold.agents._edits import bounded, edits_between, repeats
from leasehold.agents.openai_agents import DurableRunner


@dataclass
class Account:
    cents: int = 0
    notes: list[int] = field(default_factory=list)

    def add(self, cents):
        self.cents += cents
        self.notes.append(cents)
        return "added"


@pytest.fixture
def url(mock_server):
    return mock_server(lambda _, request: (200, shop.completion(request)))


@pytest.fixture(params=[shop.pydantic_ai, shop.openai_agents])
def agent(request, url):
    return partial(request.param, url)


def calls(*names):
    return [[name, {}] for name in names]


def played(leasehold, agent, tools_of, turns):
    """Returns the context as each run of the handler that got past the agent has seen it."""
    seen = []

    async def handler(steps):
        account = Account()
        try:
            await agent(*tools_of(account, steps), context=account)(turns)
        except StepFailed:
            account.notes.append("failed")
        seen.append((account.cents, account.notes))
        await steps.sleep("later", 60)

    # The worker of the test kit would begin a new run for each try.
    worker = Worker(url=leasehold.url, step_defaults={"backoff": 0, "retries": 1})
    worker.on("t")(handler)
    with working(worker):
        run = leasehold.client.submit("t", None)
        eventually(lambda: run.status()["public_state"] == "delayed" and seen)
        # `wait` would give up before this worker's claim, because the kit does not know its lane.
        leasehold.advance(60)
        eventually(lambda: run.status()["public_state"] == "completed")
    return seen


@pytest.mark.parametrize(
    ("errors", "expected"),
    [([ConnectionError()], (6, [1, 5])), ([ConnectionError()] * 2, (1, [1, "failed"]))],
    ids=["retried", "final"],
)
def test_a_failed_try_leaves_no_change(leasehold, agent, errors, expected):
    errors = list(errors)

    def tools_of(account, steps):
        def one() -> str:
            return account.add(1)

        async def flaky() -> str:
            account.add(5)
            if errors:
                raise errors.pop()
            return "added"

        return one, flaky

    assert played(leasehold, agent, tools_of, [calls("one"), calls("flaky")]) == [expected] * 2


@pytest.mark.parametrize("fails_first", [True, False])
def test_a_tool_that_only_reads_is_retried_beside_one_that_writes(leasehold, agent, fails_first):
    errors, has_added, has_failed = [ConnectionError()], asyncio.Event(), asyncio.Event()

    def tools_of(account, steps):
        async def one() -> str:
            account.add(1)
            has_added.set()
            if fails_first:
                await has_failed.wait()
            return "added"

        async def flaky() -> str:
            await has_added.wait()
            while not fails_first and len(steps._run.bodies) > 1:
                await asyncio.sleep(0)
            if errors:
                has_failed.set()
                raise errors.pop()
            return "read"

        return one, flaky

    assert played(leasehold, agent, tools_of, [calls("flaky", "one")]) == [(1, [1])] * 2


@pytest.mark.parametrize("fault", ["fails first", "fails last", "loses its lease"])
@pytest.mark.parametrize(
    ("tea_script", "jam_script", "expected"),
    [
        ("call add", "call add", {"cents": 6, "items": ["jam", "tea"]}),
        ("add call", "call", {"cents": 5, "items": ["tea"]}),
        ("list call", "call list", {"items": ["jam", "tea"]}),
        ("mark call", "call mark", {"last": "tea"}),
        ("open call note", "open call note", {"notes": ["jam", "tea"]}),
        ("add call", "call add", None),
    ],
)
def test_a_change_beside_a_parallel_tool_is_made_once(leasehold, agent, fault, tea_script, jam_script, expected):
    errors = [ConnectionError()]
    both = asyncio.Barrier(2)
    initial = {"cents": 0, "items": [], "last": "none"}

    async def handler(steps):
        cart = copy.deepcopy(initial)

        async def follow(script, item, cents, call):
            for action in script.split():
                if action == "call":
                    await call()
                if action == "add":
                    cart["cents"] += cents
                if action in ("add", "list"):
                    cart["items"].append(item)
                if action == "open":
                    notes = cart.setdefault("notes", [])
                if action == "note":
                    notes.append(item)
                if action == "mark":
                    cart["last"] = item
            return "added"

        async def reliable():
            await both.wait()
            while fault == "fails first" and len(steps._run.bodies) > 1:
                await asyncio.sleep(0)

        async def flaky():
            if not errors:
                return
            error = errors.pop()
            await both.wait()
            if fault != "fails first":
                await stored(steps, "shop/jam/c1")
            if fault == "loses its lease":
                id = steps._run.lease.task["execution_id"]
                await asyncio.to_thread(leasehold.client.call, "revoke_lease", execution_id=id)
            raise error

        async def jam() -> str:
            return await follow(jam_script, "jam", 1, reliable)

        async def tea() -> str:
            return await follow(tea_script, "tea", 5, flaky)

        await agent(tea, jam, context=cart)([calls("tea", "jam")])
        await steps.sleep("later", 60)
        return cart

    run = start(leasehold, handler)
    if expected:
        assert run.result() == initial | expected
    else:
        with pytest.raises(ExecutionFailed, match=r"tea may have changed its context twice \('cents', 'items'\)"):
            run.result()


def test_many_edits_are_stored_briefly_and_a_repeat_is_still_noticed():
    watch = Watch(context := {"rows": []})
    before = watch._snapshot()
    context["rows"] += range(1000)
    edits = [edit for _, edit in edits_between(before, watch._snapshot(), is_certain=True)]
    assert len(json.dumps(bounded(edits))) < 100
    assert repeats(edits[0], bounded(edits))


async def stored(steps, name):
    while name not in steps._run.journal.records:
        await asyncio.sleep(0)


@pytest.mark.parametrize("adds_first", [False, True])
def test_a_tool_in_a_thread_fails_only_if_it_appends_its_item_twice(leasehold, agent, adds_first):
    errors = [ConnectionError()]
    has_begun = threading.Event()

    async def handler(steps):
        items = []

        def jam() -> str:
            has_begun.wait()
            items.append("jam")
            return "added"

        def tea() -> str:
            if adds_first or not errors:
                items.append("tea")
            has_begun.set()
            if errors:
                eventually(lambda: "shop/jam/c1" in steps._run.journal.records)
                raise errors.pop()
            return "added"

        await agent(tea, jam, context={"items": items})([calls("tea", "jam")])
        return items

    run = start(leasehold, handler)
    if adds_first:
        with pytest.raises(ExecutionFailed, match="tea may have changed its context twice"):
            run.result()
    else:
        assert run.result() == ["jam", "tea"]


def test_parallel_tools_that_all_fail_are_undone_and_retried(leasehold, agent):
    errors = [ConnectionError(), ConnectionError()]
    both = asyncio.Barrier(2)

    def tools_of(account, steps):
        async def flaky() -> str:
            account.add(5)
            if errors:
                await both.wait()
                raise errors.pop()
            return "added"

        return [flaky]

    assert played(leasehold, agent, tools_of, [calls("flaky", "flaky")]) == [(10, [5, 5])] * 2


def test_a_stored_value_replaces_a_different_initial_one_unless_its_object_is_shared(leasehold, agent):
    clock = count()
    statistics = {"calls": 0}

    async def handler(steps):
        context = {"due": next(clock), "statistics": statistics}
        statistics["calls"] += 10

        async def postpone() -> str:
            context["due"] += 100
            statistics["calls"] += 1
            return "postponed"

        await agent(postpone, context=context)([calls("postpone"), calls("postpone")])
        await steps.sleep("later", 60)
        return context

    assert start(leasehold, handler).result() == {"due": 200, "statistics": {"calls": 22}}


def test_a_resume_does_not_overwrite_the_change_of_another_executions_running_tool():
    first = Watch(before_restart := {"calls": 0}, "ann")
    with first.body():
        before_restart["calls"] += 1
        changes = first.changes()

    resumed = Watch(statistics := {"calls": 0}, "ann")
    with Watch(statistics, "bob").body():
        statistics["calls"] += 10
        resumed.repeat(changes, "tool")
        resumed.overwrite()
    assert statistics == {"calls": 10}


def test_a_retry_does_not_drop_a_value_that_a_parallel_tool_has_set_too(leasehold, agent):
    errors = [ConnectionError()]

    async def handler(steps):
        context = {"sent": False}
        has_set = asyncio.Event()

        async def mail() -> str:
            if errors:
                context["sent"] = True
                has_set.set()
                while not any("/text/" in name for name in steps._run.journal.records):
                    await asyncio.sleep(0)
                raise errors.pop()
            return "skipped"

        async def text() -> str:
            await has_set.wait()
            context["sent"] = True
            return "sent"

        await agent(mail, text, context=context)([calls("mail", "text")])

    with pytest.raises(ExecutionFailed, match="may have undone a parallel tool's change"):
        start(leasehold, handler).result()


def test_a_stored_change_to_a_missing_object_fails_the_agent(leasehold, agent):
    orders = [None, {"cents": 0}]

    async def handler(steps):
        context = {"order": orders.pop()}

        async def price() -> str:
            context["order"]["cents"] = 5
            return "priced"

        await agent(price, context=context)([calls("price")])
        await steps.sleep("later", 60)

    with pytest.raises(ExecutionFailed, match=r"price changed 'order' .* is now missing"):
        start(leasehold, handler).result()


def test_a_reloaded_context_keeps_the_latest_stored_value():
    first = Watch(context := {"level": 0})
    later = Watch(reloaded := {"level": 2})
    for level in 1, 2:
        with first.body():
            context["level"] = level
            later.repeat(first.changes(), "tool", level)
    assert (later.overwrite(), reloaded) == (set(), {"level": 2})


def test_a_hook_beside_a_tool_shares_its_changes(leasehold, url):
    seen, has_begun = [], asyncio.Event()

    class Hooks(agents.RunHooks):
        async def on_tool_end(self, context, agent, tool, result):
            if tool.name == "quick":
                context.context.add(1)

    @agents.function_tool
    async def quick() -> str:
        return str(await has_begun.wait())

    @agents.function_tool
    async def slow(context: agents.RunContextWrapper[Account]) -> str:
        has_begun.set()
        while not context.context.cents:
            await asyncio.sleep(0)
        return context.context.add(5)

    model = agents.OpenAIChatCompletionsModel("m", shop.client(url))
    agent, prompt = agents.Agent("shop", model=model, tools=[quick, slow]), json.dumps([calls("quick", "slow")])
    agents.set_tracing_disabled(True)

    async def handler(steps):
        seen.append(account := Account())
        await DurableRunner().run(agent, prompt, context=account, hooks=Hooks())
        await steps.sleep("later", 60)

    assert (start(leasehold, handler).wait(), seen) == ("completed", [Account(6, [1, 5])] * 2)


def test_all_that_is_watched_is_put_back_in_place():
    rows, tags, account = {"a": [1, 2], "b": ([3],)}, {"x"}, Account()
    context = SimpleNamespace(rows=rows, tags=tags, account=account, queue=deque([1]), gone=1, _own=1)
    expected = copy.deepcopy(context)

    def change():
        with Watch(context).body():
            rows.pop("a").clear()
            rows["b"][0].append(4)
            tags.add("y")
            account.add(5)
            context.queue.pop()
            context.account, context.new, context._own = None, 1, 2
            del context.gone
            raise ConnectionError

    with pytest.raises(ConnectionError):
        change()
    expected._own = 2
    assert (context, list(rows)) == (expected, ["a", "b"])
    assert (context.rows is rows, context.tags is tags, context.account is account) == (True, True, True)


def test_a_failed_try_takes_nothing_from_another_execution_with_the_same_object():
    orders, mine = {}, Account()

    def change():
        with Watch({"orders": orders, "account": mine}).body():
            mine.add(5)
            with Watch({"orders": orders}).body():
                orders["bob"] = 1
            raise ConnectionError

    with pytest.raises(ConnectionError):
        change()
    assert (orders, mine) == ({"bob": 1}, Account())


@pytest.mark.parametrize(("begins", "order"), [(0, [1, 0, 2]), (1, [0, 1, 2])], ids=["swapped", "has the first"])
def test_stored_changes_lead_to_the_same_end(begins, order):
    first, stored = Watch(context := {"level": 0}), []
    for level in 1, 2, 0:
        with first.body():
            context["level"] = level
            stored.append(first.changes())
    later = Watch(context := {"level": begins})
    for at in order:
        later.repeat(stored[at], "tool")
    assert context == {"level": 0}


@pytest.mark.parametrize("shape", ["field", "wrapped", "self"])
def test_the_state_of_an_actor_is_a_context(leasehold, agent, shape, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    errors, worker = [ConnectionError()], Worker()

    @worker.actor
    class Chat(Actor, name="chat"):
        account: Account = Account()
        others: int = 0

        @method(holds_key=True)
        async def say(self, turns: list, steps: Steps) -> None:
            async def flaky() -> str:
                self.account.add(5)
                if errors:
                    raise errors.pop()
                return "added"

            async def stray() -> str:
                self.others += 1
                return self.account.add(1)

            context = {"field": self.account, "wrapped": {"account": self.account}, "self": self}[shape]
            await agent(flaky, stray, context=context)(turns)
            if not turns[-1]:
                await steps.run("own", lambda _: self.account.add(1))

    leasehold.start(worker, rerun=True)
    chat = leasehold.client.actor("chat", "ann")
    run = chat.submit("say", [calls("flaky"), [["refund", {"cents": 5}]], calls("flaky")])
    leasehold.advance(60)
    run.approve("shop/refund/c1/approval")
    run.result()
    assert chat.state()["account"] == {"cents": 10, "notes": [5, 5]}
    # A change that no step stores is still noticed.
    turns = [calls("flaky"), []] if shape == "self" else [calls("stray")]
    with pytest.raises(ExecutionFailed, match="the state changes in the body of step"):
        chat.submit("say", turns).result()
