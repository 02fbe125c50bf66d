"""The options that sends share with submits: keys, and the caller's transaction."""

import asyncio
import sqlite3
from collections.abc import Callable
from contextlib import closing
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import urllib3
from conftest import PATIENCE

from leasehold import Actor, Debounce, ExecutionFailed, Refused, Steps, SyncSteps, Worker
from leasehold.codec import Codec, Encryption
from leasehold.testing import Engine

CODEC = Codec(Encryption({"k": "1" * 64}, current="k"), public={"counter": ["count"]})


class Counter(Actor, name="counter"):
    count: int = 0
    note: str = ""

    def add(self, amount: int = 1) -> int:
        if amount < 0:
            raise ConnectionError("it is down")
        self.count += amount
        return self.count

    def pass_on(self, key: str) -> None:
        self.tell(Counter.at("b"), Counter.add, 100, idempotency_key=key)


def start(leasehold: Engine, codec: Codec | None = None) -> None:
    worker = Worker(codec=codec)
    worker.actor(Counter)
    leasehold.start(worker)


@pytest.mark.parametrize("codec", [None, CODEC])
def test_a_repeat_that_differs_is_named_or_refused(codec: Codec | None, caplog: pytest.LogCaptureFixture) -> None:
    with Engine(codec=codec) as engine:
        start(engine, codec)
        counter = engine.client.actor(Counter, 1)
        assert [counter.ask(Counter.add, 5, idempotency_key="k", refuse_different=True) for _ in range(2)] == [5, 5]
        assert not caplog.text
        assert counter.submit(Counter.add, 6, idempotency_key="k").differs == ["payload"]
        assert "the send of 'counter.add' was ignored as a duplicate" in caplog.text
        with pytest.raises(Refused, match="differs in payload") as refused:
            asyncio.run(
                engine.async_client.actor(Counter, 1).ask(Counter.add, idempotency_key="k", refuse_different=True)
            )
        assert (refused.value.code, counter.state().count) == ("idempotency_conflict", 5)


def test_the_error_of_a_repeated_ask_says_that_it_is_stored(leasehold: Engine) -> None:
    start(leasehold)
    errors = []
    for key in "k", "k", "other":
        with pytest.raises(ExecutionFailed, match="it is down") as failed:
            leasehold.client.actor(Counter, 1).ask(Counter.add, -1, idempotency_key=key)
        errors.append(failed.value)
    assert ["Use a new key to try again" in str(error) for error in errors] == [False, True, False]
    assert errors[0].reason == errors[1].reason


def test_steps_and_methods_send_once_under_a_key(leasehold: Engine) -> None:
    async def awaiting(steps: Steps) -> int:
        steps.tell("tell", Counter.at("b"), Counter.add, 10, idempotency_key="told")
        return await steps.ask("ask", Counter.at("b"), Counter.add, 1, undo=None, idempotency_key=7)

    def blocking(steps: SyncSteps) -> int:
        with pytest.raises(TypeError, match="undo=None"):
            steps.ask("undone", Counter.at("b"), Counter.add, 1, undo=Counter.add, idempotency_key=7)
        steps.tell("tell", Counter.at("b"), Counter.add, 10, idempotency_key="told")
        return steps.ask("ask", Counter.at("b"), Counter.add, 1, undo=None, idempotency_key=7)

    leasehold.stub("awaiting", awaiting)
    leasehold.stub("blocking", blocking)
    start(leasehold)
    assert [leasehold.client.submit(kind).result() for kind in ("awaiting", "blocking")] == [11, 11]
    for key in "one", "one", "two":
        leasehold.client.actor(Counter, "a").ask(Counter.pass_on, key)
    leasehold.advance()
    assert leasehold.client.actor(Counter, "b").state().count == 211


@pytest.mark.parametrize("codec", [None, CODEC])
def test_a_send_exists_exactly_if_its_transaction_commits(codec: Codec | None, tmp_path: Path) -> None:
    path = tmp_path / "store.db"
    with Engine(db=path, codec=codec) as engine, closing(sqlite3.connect(path, timeout=PATIENCE)) as connection:
        start(engine, codec)
        counter = engine.client.actor(Counter, 1)
        counter.tell(Counter.add, 100, within=connection)
        connection.rollback()
        with connection:
            counter.tell(Counter.add, 10, within=connection, idempotency_key="k")
            failing = counter.submit(Counter.add, -1, within=connection)
            last = engine.client.actor("counter", 1).submit("add", within=connection)
        assert (last.result(), failing.wait()) == (11, "failed")
        counter.tell(Counter.add, 10, idempotency_key="k", refuse_different=True)
        assert counter.ask(Counter.add, 0) == 11
        with pytest.raises(TypeError, match="use submit"):
            counter.ask(Counter.add, within=connection)
        with pytest.raises(ValueError, match="raw policy"):
            counter.tell(Counter.add, within=connection, policy={"a": 1})


CUT_EMOJI = "a\ud83d"

SHARED_OPTIONS: list[dict[str, Any]] = [
    {},
    *({"quota": quota} for quota in ("", "a b", "q")),
    *({"quota": "q", "quota_key": key} for key in ("", CUT_EMOJI, "k" * 256, "k" * 257, "a\0", "a\n")),
    {"quota_key": "k"},
    *({"fair_key": key} for key in ("", CUT_EMOJI, "ü" * 128, "ü" * 129, "a\n")),
    *({"idempotency_key": key} for key in ("", CUT_EMOJI, "k" * 257, "a\0")),
    *({"retention": time} for time in (0, 0.5, 1, 10**10)),
    *({"priority": priority} for priority in (-1, 9000, 9001)),
    *({"lane": lane} for lane in ("", "ü", "a b", "l" * 65)),
    *({"tags": tags} for tags in ({"org": "1"}, {"a.b": ""}, {"a.b": "v" * 1025}, {"a.b": CUT_EMOJI})),
    *({"requires": words} for words in ([], [""], ["a,b"], ["gpu"])),
    *({"retry_on": words} for words in ([], [""], ["c" * 257], ["a\0"])),
    *({"budgets": names} for names in ([], ["b", "b"], [f"b{number}" for number in range(65)])),
    *({limit: time} for limit in ("timeout", "deadline") for time in (0, 10**10)),
    *({"backoff": 0, "retries": retries} for retries in (0, 2**32 - 1)),
    *({"ordered_by": key} for key in ("", CUT_EMOJI, "k")),
    {"deadline": datetime.fromisoformat("2000-01-01T00:00Z")},
]

SUBMIT_OPTIONS: list[dict[str, Any]] = [
    *({"namespace": namespace} for namespace in ("", "a:b", "a b", "n" * 257)),
    *({"singleton": key} for key in ("k", "k" * 256)),
    {"ordered_by": "k", "delay": 1},
    {"ordered_by": "k", "singleton": "o"},
    {"ordered_by": "k", "spread": True},
    {"spread": True},
    {"delay": 10**10},
    {"debounce": Debounce("d", 5, at_most=0)},
    {"after_failure": ""},
]


def is_accepted(call: Callable[..., object], options: dict[str, Any]) -> bool:
    try:
        call(**options)
    except (Refused, TypeError, ValueError):
        return False
    return True


def test_http_and_a_transaction_accept_the_same_options(tmp_path: Path) -> None:
    path = tmp_path / "store.db"
    with Engine(db=path) as engine, closing(sqlite3.connect(path, timeout=PATIENCE)) as connection:
        submit = partial(engine.client.submit, "t", 1)
        tell = partial(engine.client.actor(Counter, 1).tell, Counter.add, on_failure="skip")
        engine.client.create_quota("q", max_concurrent=1)
        for name in "b", *(f"b{number}" for number in range(65)):
            engine.client.create_budget(name, tokens=1)
        unlike, accepted = [], 0
        for call, table in (submit, SHARED_OPTIONS + SUBMIT_OPTIONS), (tell, SHARED_OPTIONS):
            for options in table:
                with connection:
                    is_within = is_accepted(partial(call, within=connection), options)
                if is_within != is_accepted(call, options):
                    unlike.append((call.func.__name__, options, is_within))
                accepted += is_within
        assert unlike == []
        assert accepted > 40


def test_an_import_is_encrypted_and_an_export_decoded() -> None:
    items = [{"namespace": "default", "name": "counter", "key": key, "schema": 1} for key in "ab"]
    states = [item | {"state": {"count": 1, "note": "secret"}} for item in items]
    with Engine(codec=CODEC) as engine:
        assert engine.client.call("import_actors", items=states)["created"] == 2
        assert engine.client.call("import_actors", items=states[1:])["unchanged"] == 1
        exported = engine.client.call("export_actors")
        assert sorted(exported["items"], key=lambda item: item["key"]) == states
        stored = [urllib3.request("GET", f"{engine.url}/v1/actors/counter/state?key={key}").json() for key in "ab"]
        assert [sorted(one["state"]) for one in stored] == [["$leasehold", "count"]] * 2
        assert stored[0]["state"] != stored[1]["state"]
