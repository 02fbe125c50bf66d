"""Removing unused objects, and retiring a key."""

import json
import sqlite3
import threading
from datetime import UTC, datetime, timedelta

import pytest
import urllib3
from conftest import PATIENCE, eventually, serve, start

from leasehold import Actor, Client, ExecutionFailed, Permanent, Refused, Schedule, Task, Wait, Worker, method
from leasehold.codec import Codec, Encryption, Folder, Reencrypted, Usage, reencrypt, remove_unused, usage
from leasehold.testing import Engine

LARGE, MONTH, RARELY = "x" * 40_000, timedelta(days=30), "0 0 29 2 *"


class Shelf:
    """A user's own store, whose objects a test can age."""

    def __init__(self):
        self.objects, self.before_delete = {}, lambda: None

    def put(self, name, data):
        self.objects[name] = data, datetime.now(UTC)

    def get(self, name):
        return self.objects[name][0]

    def list(self):
        return [(name, time) for name, (_, time) in self.objects.items()]

    def delete(self, name):
        self.before_delete()
        self.objects.pop(name, None)

    def age(self, days=31):
        self.objects = {name: (data, time - timedelta(days=days)) for name, (data, time) in self.objects.items()}

    def names(self):
        return sorted(name for name in self.objects if "." not in name)


class Cart(Actor, name="cart"):
    text: str = ""
    count: int = 0

    @method(pure=True)
    def read(self) -> str:
        return self.text

    @method(pure=True)
    def refuse(self) -> None:
        raise Permanent("not today")

    @method(pure=True)
    def start(self, word: str) -> None:
        self.remind("tick", Cart.tick, word, every=timedelta(days=1))

    @method(pure=True)
    def tick(self, word: str) -> None:
        self.count += len(word)


def ring(*names, **options):
    return Codec(Encryption({name: name[-1] * 64 for name in names}, current=names[-1]), **options)


def put(client, text, key="ann"):
    version = stored(client, key)["version"]
    client.call("put_actor", name="cart", key=key, state={"text": text}, schema=1, if_version=version)


def stored(client, key="ann"):
    url = client._async._transport.servers().urls[0]
    return urllib3.request("GET", f"{url}/v1/actors/cart/state?key={key}").json()


def month_later(shelf, client, **options):
    shelf.age()
    return remove_unused(client, older_than=MONTH, **options)


@pytest.fixture
def shelf():
    return Shelf()


@pytest.fixture
def engine(shelf):
    with Engine(codec=Codec(store=shelf)) as engine:
        yield engine


def test_an_object_goes_a_period_after_its_mark_and_a_dry_run_changes_nothing(engine, shelf):
    put(client := engine.client, LARGE)
    names = shelf.names()
    put(client, "small")
    assert remove_unused(client, older_than=MONTH) == month_later(shelf, client, dry_run=True) == []
    assert month_later(shelf, client) == remove_unused(client, older_than=MONTH) == []
    assert month_later(shelf, client, dry_run=True) == names == shelf.names()
    assert (remove_unused(client, older_than=MONTH), shelf.objects) == (names, {})


def test_a_client_of_another_engine_removes_nothing(engine, shelf, tmp_path, caplog):
    put(engine.client, LARGE)
    engine.client.put_schedule(Schedule("report", "t", LARGE, cron=RARELY))
    with Engine(db=tmp_path / "db", codec=Codec(store=shelf)) as other:
        # Its own schedule has the very same object.
        other.client.put_schedule(Schedule("report", "t", LARGE, cron=RARELY))
        other.client.delete_schedule("report")
        assert [month_later(shelf, other.client, adopt=True) for _ in range(3)] == [[]] * 3
    assert "2 objects belong to another engine" in caplog.text
    assert engine.client.actor(Cart, "ann").state().text == LARGE
    assert engine.client.get_schedule("report")["execution"]["payload"] == LARGE


def test_a_fresh_backup_keeps_an_old_state_that_has_just_changed(shelf, tmp_path):
    with Engine(db=tmp_path / "live.db", codec=Codec(store=shelf)) as live:
        put(live.client, LARGE)
        shelf.age()
        (tmp_path / "backup.db").write_bytes(urllib3.request("POST", f"{live.url}/v1/admin/backup").data)
        put(live.client, "changed")
        assert remove_unused(live.client, older_than=MONTH) == []
    with Engine(db=tmp_path / "backup.db", codec=Codec(store=shelf)) as restored:
        assert restored.client.actor(Cart, "ann").state().text == LARGE
        assert month_later(shelf, restored.client, adopt=True) == []
        put(restored.client, "changed")
        assert [len(month_later(shelf, restored.client)) for _ in range(2)] == [0, 1]


def test_a_copy_of_the_store_removes_no_object_of_the_original(shelf, tmp_path):
    codec = Codec(store=shelf)
    with Engine(db=tmp_path / "live.db", codec=codec) as live:
        put(live.client, LARGE)
        (tmp_path / "copy.db").write_bytes(urllib3.request("POST", f"{live.url}/v1/admin/backup").data)
        put(live.client, LARGE + "later", "bob")
    with Engine(db=tmp_path / "copy.db", codec=codec) as copy:
        assert month_later(shelf, copy.client) == []
        put(copy.client, "changed")
        assert [month_later(shelf, copy.client) for _ in range(3)] == [[]] * 3

    # The original still owns its objects after a restart.
    with Engine(db=tmp_path / "live.db", codec=codec) as live:
        assert [live.client.actor(Cart, key).state().text for key in ("ann", "bob")] == [LARGE, LARGE + "later"]
        put(live.client, "changed")
        assert [len(month_later(shelf, live.client)) for _ in range(2)] == [0, 1]


def test_a_submit_during_the_deletes_keeps_its_object(engine, shelf):
    def submit():
        shelf.before_delete = lambda: None
        runs.append(engine.client.submit("t", LARGE, singleton="monthly", retention=1))

    runs, worker = [], Worker(codec=Codec(store=shelf))
    submit()
    runs.pop().cancel()
    engine.advance(60)
    engine.client.call("trim_retention")
    assert engine.client.call("search_executions")["items"] == []
    shelf.before_delete = submit
    assert month_later(shelf, engine.client) == month_later(shelf, engine.client) == []
    worker.on("t")(lambda text: len(text))
    engine.start(worker)
    assert [run.result() for run in runs] == [len(LARGE)]


@pytest.mark.parametrize("by", ["this", "released"])
def test_a_new_write_clears_the_mark(engine, shelf, by):
    put(client := engine.client, LARGE)
    put(client, "small")
    assert month_later(shelf, client) == []
    shelf.age(1)
    if by == "this":
        put(client, LARGE)
        put(client, "small")
    else:
        shelf.put(name := shelf.names()[0], shelf.get(name))
    assert [len(month_later(shelf, client)) for _ in range(2)] == [0, 1]


def test_the_mark_of_a_call_that_runs_at_the_same_time_is_not_due(engine, shelf):
    def list_while_another_marks():
        del shelf.list
        old = shelf.list()
        remove_unused(engine.client, older_than=MONTH)
        return old

    put(engine.client, LARGE)
    put(engine.client, "small")
    shelf.list = list_while_another_marks
    assert month_later(shelf, engine.client) == []


def test_objects_without_an_owner_go_only_after_an_adoption(engine, shelf, caplog):
    put(client := engine.client, LARGE)
    (used,) = shelf.names()
    shelf.objects = {used: shelf.objects[used], "notes.txt": (b"", datetime.now(UTC))}
    unused = json.loads(Codec(store=shelf).encode(b"1" * 40_000))["$leasehold"]["name"]
    assert month_later(shelf, client) == month_later(shelf, client) == []
    assert ("2 objects have no owner" in caplog.text, usage(client).unowned) == (True, 2)
    assert (month_later(shelf, client, adopt=True), usage(client).unowned) == ([], 0)
    assert (month_later(shelf, client), shelf.names(), "notes.txt" in shelf.objects) == ([unused], [used], True)


def test_a_transaction_takes_a_large_value_while_the_server_is_away(shelf, tmp_path, mock_server):
    with Engine(db=tmp_path / "db"):
        pass
    db = sqlite3.connect(tmp_path / "db")
    with Client(mock_server(lambda *_: (502, b"")), codec=Codec(store=shelf)) as client, db:
        client.submit("t", LARGE, within=db)
    db.close()
    assert len(shelf.objects) == 1


@pytest.mark.parametrize("chore", [usage, lambda client: remove_unused(client, older_than=0)])
def test_a_key_that_cannot_read_all_values_is_refused(chore, tmp_path):
    with serve(tmp_path, http__token="r" * 32) as url, Client(url, token="r" * 32) as root:
        for name, terms in ("a", {"scopes": ["read"]}), ("b", {"scopes": ["read", "payloads"], "namespace": "b"}):
            token = root.call("create_api_key", terms, name=name)["secret"]
            with Client(url, token=token, codec=ring("k1", store=Folder(tmp_path))) as limited, pytest.raises(Refused):
                chore(limited)


@pytest.mark.parametrize(("before", "text"), [("plain", "a"), ("plain", LARGE), ("k1", "a"), ("k1", LARGE)], ids=len)
def test_a_message_writes_an_equal_state_once_under_the_current_key(engine, shelf, before, text):
    with Client(engine.url, codec=Codec(store=shelf) if before == "plain" else ring("k1", store=shelf)) as old:
        put(old, text)
        put(old, text, "bob")
    worker = Worker(codec=(codec := ring("k1", "k2", store=shelf)))
    worker.actor(Cart)
    engine.start(worker)
    with Client(engine.url, codec=codec) as new:
        assert new.actor(Cart, "ann").ask(Cart.read) == text
        written = stored(new)
        assert (new.actor(Cart, "ann").ask(Cart.read), stored(new)) == (text, written)
        assert (new.actor(Cart, "nobody").ask(Cart.read), stored(new, "nobody")["state"]) == ("", None)
        with pytest.raises(ExecutionFailed, match="not today"):
            new.actor(Cart, "bob").ask(Cart.refuse)
        assert "state default/cart/ann" in usage(new).places["k2"]


def test_a_plain_state_that_cannot_be_encrypted_stays_and_blocks_nothing():
    worker = Worker(codec=(codec := ring("k1")))
    worker.actor(Cart)
    with Engine(codec=codec) as engine, Client(engine.url) as plain:
        put(plain, "x" * 900_000)
        engine.start(worker)
        engine.client.actor(Cart, "ann").submit(Cart.start, "a").result()
        assert reencrypt(engine.client) == Reencrypted(skipped=["state default/cart/ann"])


def test_usage_counts_each_kind_of_value_once(shelf):
    def signalled(_, steps):
        steps.wait("wait", Wait.callback(tell=lambda to: engine.client.signal(to[0], "done", 7)))

    def fail(_):
        raise Permanent("secret")

    async def emit(_, ctx):
        for _ in range(1001):
            await ctx.emit("a")

    def added():
        before, counted[0] = counted[0], usage(engine.client).keys["k1"]
        return counted[0] - before

    worker, counted = Worker(codec=(codec := ring("k1", store=shelf, reasons=True))), [0]
    for handler in signalled, fail, emit:
        worker.on(handler.__name__)(handler)
    with Engine(codec=codec) as engine:
        start(engine, lambda _, steps: steps.run("a", lambda _: LARGE), "payload", worker).wait()
        assert added() == 3
        engine.client.submit("emit").wait()
        assert added() == 1001
        engine.client.submit("fail", after_failure=Task("hook", lane="nobody")).wait()
        assert added() == 2
        engine.client.submit("signalled").wait()
        assert added() >= 2  # The journal has the signal and the address of the wait.
        flow = engine.client.flow("f")
        flow.add("last", "t", "b", after=flow.add("first", "t", b"\xff", lane="nobody"), results=True)
        flow.submit()
        assert added() == 2
        engine.client.submit("t", lane="nobody").send("topic", b"\xfe")
        assert added() == 1


def test_usage_names_missing_objects_and_never_hides_a_value_that_it_cannot_open(shelf):
    with Engine(codec=ring("k1", store=shelf)) as engine, Client(engine.url) as plain:
        put(engine.client, LARGE)
        assert usage(plain) == Usage({"?": 1}, {"?": ["state default/cart/ann"]})
        shelf.delete(name := shelf.names()[0])
        assert usage(engine.client) == Usage(missing=[name])
        assert reencrypt(engine.client) == Reencrypted(skipped=["state default/cart/ann"])


def test_reencrypt_keeps_digits_order_and_schema_and_leaves_a_state_on_which_a_method_runs():
    class Slow(Actor, name="slow"):
        count: int = 0

        def work(self) -> None:
            begun.set()
            done.wait(PATIENCE)

    begun, done, text = threading.Event(), threading.Event(), b'{"z":9007199254740993,"1":0.10000000000000000001}'
    worker = Worker(codec=(codec := ring("k1", public={"cart": ["z"]})))
    worker.actor(Slow)
    with Engine(codec=codec) as engine, Client(engine.url) as plain:
        urllib3.request(
            "PUT",
            f"{engine.url}/v1/actors/cart/state?key=ann",
            body=b'{"schema":3,"state":%s}' % text,
            headers={"Content-Type": "application/json"},
        )
        plain.call("put_actor", name="slow", key="a", state={"count": 1}, schema=1)
        engine.start(worker)
        run = engine.client.actor(Slow, "a").submit(Slow.work)
        assert begun.wait(PATIENCE)
        outcome = reencrypt(engine.client)
        done.set()
        assert (outcome, run.result()) == (Reencrypted(states=1, skipped=["state default/slow/a"]), None)
        assert reencrypt(engine.client) == Reencrypted()
        after = stored(plain)
        assert (after["schema"], after["state"]["z"]) == (3, 9007199254740993)
        assert codec.decode(json.dumps(after["state"], separators=(",", ":")).encode()) == text


@pytest.mark.parametrize("edited", [None, "0 0 1 1 *"])
def test_reencrypt_skips_a_schedule_that_is_edited_or_deleted_meanwhile(shelf, edited):
    with (
        Engine(codec=ring("k1", store=shelf)) as engine,
        Client(engine.url, codec=ring("k1", "k2", store=shelf)) as new,
    ):
        old = engine.client
        old.put_schedule(Schedule("report", "t", LARGE, cron=RARELY))

        def interrupt(name):  # The payload's object is read after the schedule.
            del shelf.get
            old.put_schedule(Schedule("report", "t", 1, cron=edited)) if edited else old.delete_schedule("report")
            return shelf.get(name)

        shelf.get = interrupt
        assert reencrypt(new) == Reencrypted(skipped=["schedule default/report"])
        assert [one["cron"] for one in old.call("list_schedules")["items"]] == ([edited] if edited else [])


def test_an_edit_of_a_public_field_alone_is_refused():
    with Engine(codec=ring("k1", public={"cart": ["text"]})) as engine:
        put(engine.client, "a")
        found = stored(engine.client)
        edit = {"state": found["state"] | {"text": "b"}, "if_version": found["version"]}
        answer = urllib3.request("PUT", f"{engine.url}/v1/actors/cart/state?key=ann", json=edit)
        assert (answer.json()["code"], stored(engine.client)) == ("invalid_input", found)


def test_a_key_is_retired_by_following_the_manual(tmp_path):
    def deploy(*names):
        for _, service, thread in engine._running:
            service.stop(at_once=True)
            thread.join(PATIENCE)
        engine._running.clear()
        codec = engine.client._async._transport.codec = ring(*names, store=Folder(tmp_path))
        worker = Worker(codec=codec)
        worker.actor(Cart)
        worker.on("size")(lambda given: len(given))
        worker.on(raw)(lambda given: len(given))
        worker.schedules("shop", [Schedule("declared", "size", "abc", cron=RARELY)])
        engine.start(worker)

    def definition(name):
        view = client.get_schedule(name)
        return view | {"version": None, "schedule": view["schedule"] | {"updated_at": None}}

    raw = Task("raw", bytes, int)
    with Engine(now=datetime(2030, 1, 1, tzinfo=UTC)) as engine:
        put(client := engine.client, "plain", "plain")
        deploy("k1")
        put(client, "small", "small")
        put(client, LARGE, "large")
        client.actor(Cart, "ann").ask(Cart.start, "four")
        (flow := client.flow("f")).add("last", "size", LARGE, after=flow.add("first", raw, b"\xff"))
        terms = {"overlap": "queue", "catch_up": "all", "jitter": 5, "time_zone": "Europe/Oslo", "cron": RARELY}
        client.put_schedule(Schedule("large", "size", LARGE, **terms))
        client.put_schedule(Schedule("flow", flow, every=timedelta(days=400)))
        client.pause_schedule("large")
        definitions = [definition("large"), definition("flow")]

        deploy("k1", "k2")
        eventually(lambda: "schedule default/shop:declared" in usage(client).places.get("k2", ()))
        assert reencrypt(client) == Reencrypted(states=3, schedules=2)
        assert [definition("large"), definition("flow")] == definitions
        assert usage(client).places["k1"][0] == "reminder default/cart/ann/tick"
        client.actor(Cart, "ann").ask(Cart.start, "four")
        client.call("set_retention", max_age_ms=3_600_000)
        engine.advance(timedelta(hours=2))
        client.call("trim_retention")
        assert (usage(client).keys, usage(client).missing) == ({"k2": 8}, [])

        deploy("k2")
        texts = [client.actor(Cart, key).ask(Cart.read) for key in ("plain", "small", "large")]
        assert texts == ["plain", "small", LARGE]
        runs = [client.execution(client.trigger_schedule(name)) for name in ("large", "shop:declared")]
        assert [run.result() for run in runs] == [len(LARGE), 3]
        client.trigger_schedule("flow")
        engine.advance(1)
        members = client.call("search_executions", kind="raw")["items"]
        assert [client.execution(one["id"]).result() for one in members] == [1]
        engine.advance(timedelta(days=1))
        assert client.actor(Cart, "ann").state().count == 4
