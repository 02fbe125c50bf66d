"""The codec by itself. test_codec_peers.py has the cases that all SDKs share, and test_codec_upkeep.py the chores."""

import asyncio
import base64
import json
import re
import sqlite3
from contextlib import closing
from types import SimpleNamespace
from uuid import uuid4

import pytest
import urllib3
from conftest import serve, start
from operations import ROOT

from leasehold import Client, Permanent, Refused, Task, Unreachable, Wait, Worker
from leasehold.codec import Codec, CodecError, Encryption, Folder
from leasehold.codec.calls import Coder
from leasehold.codec.canonical import canonical
from leasehold.codec.envelope import _unkeyed_digest
from leasehold.codec.places import REQUESTS, Place
from leasehold.testing import Engine

VECTORS = json.loads((ROOT / "tests/sdks/vectors/envelopes.json").read_text())
ENCRYPTION = Encryption(VECTORS["keys"], current="new")
TEXT = "x" * 40_000
SPELLINGS = {
    "same": {"cents": 20, "text": TEXT},
    "reordered": {"text": TEXT, "cents": 20},
    "float": {"cents": 20.0, "text": TEXT},
    "other": {"cents": 21, "text": TEXT},
}


def kinds_of_codec(path):
    return {"none": Codec(), "store": Codec(store=Folder(path)), "both": Codec(ENCRYPTION, store=Folder(path))}


def as_payload(codec, text):
    create = {"idempotency_key": "k", "input_payload": base64.b64encode(text.encode()).decode()}
    encoded = Coder(codec, may_block=True).request(create, REQUESTS["create_execution"])
    return base64.b64decode(encoded["input_payload"])


@pytest.mark.parametrize("case", VECTORS["cases"])
def test_envelopes_have_the_same_bytes_in_all_sdks_and_no_byte_may_change(case, tmp_path):
    layers = [Encryption(VECTORS["keys"], current=case["key"])] if case["key"] else []
    data, stored = (case["value"] * case["times"]).encode(), case["stored"].encode()
    assert Codec(*layers, store=Folder(tmp_path)).encode(data, case["salt"].encode()) == stored
    reader = Codec(ENCRYPTION, store=Folder(tmp_path))
    assert reader.decode(stored) == data
    for at in range(15, len(stored)) if layers else ():
        with pytest.raises(CodecError):
            reader.decode(stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :])
    for path in tmp_path.iterdir():
        path.write_bytes(b"1")
        with pytest.raises(CodecError, match="was changed"):
            reader.decode(stored)


@pytest.mark.parametrize("data", [text.encode() for text in VECTORS["no_envelopes"]])
def test_a_value_that_only_begins_like_an_envelope_stays_as_it_is(data):
    assert Codec().encode(data) == Codec().decode(data) == Codec(ENCRYPTION).decode(data) == data


@pytest.mark.parametrize("text", VECTORS["repeat"]["spellings"])
def test_the_order_of_members_does_not_change_the_digests_of_a_payload(text):
    assert json.loads(as_payload(Codec(ENCRYPTION), text))["digests"][0] == VECTORS["repeat"]["digest"]


@pytest.mark.parametrize("case", VECTORS["canonical"], ids=lambda case: case["json"][:20])
def test_json_has_one_canonical_spelling_in_all_sdks(case):
    assert canonical(case["json"].encode()).decode() == case["canonical"]


@pytest.mark.parametrize("case", VECTORS["digests"])
def test_digests_are_those_of_the_canonical_spelling(case):
    assert json.loads(as_payload(Codec(ENCRYPTION), case["value"]))["digests"][0] == case["keyed"]
    assert _unkeyed_digest(case["value"].encode()) == case["unkeyed"]


def test_a_payload_also_lists_the_digests_that_version_0_3_has_stored():
    canonical_ones, released = (ENCRYPTION.digests(text, b"k") for text in (b'{"a":1,"b":20}', b'{"a":1,"b":20.0}'))
    assert json.loads(as_payload(Codec(ENCRYPTION), '{"b":20.0,"a":1}'))["digests"] == canonical_ones + released
    assert json.loads(as_payload(Codec(ENCRYPTION), '{"b":20,"a":1}'))["digests"] == canonical_ones


def test_only_a_codec_without_layers_writes_a_digest_without_a_key(tmp_path):
    case, own = VECTORS["stored_payload"], SimpleNamespace(name="own", encode=lambda data, _: {"data": data.hex()})
    text = case["value"] * case["times"]
    assert as_payload(Codec(store=Folder(tmp_path)), text).decode() == case["stored"]
    for layer in ENCRYPTION, own:
        assert b"sha256:" not in as_payload(Codec(layer, store=Folder(tmp_path)), text)


@pytest.mark.parametrize("spread", [False, True])
@pytest.mark.parametrize(
    ("before", "after", "change", "count"),
    [
        ("none", "none", "reordered", 1),
        ("both", "both", "reordered", 1),
        ("none", "both", "same", 1),
        ("none", "store", "same", 1),
        ("store", "store", "reordered", 1),
        ("store", "both", "same", 1),
        ("both", "both", "float", 1),
        ("none", "store", "other", 2),
        ("store", "store", "other", 2),
    ],
)
def test_a_replay_charges_again_only_for_another_large_payload(before, after, change, count, spread, tmp_path, caplog):
    def pay(_, steps):
        steps.run("charge", lambda step: charges.append(step.idempotency_key()))
        raise Permanent("no stock")

    codecs, charges, payload = kinds_of_codec(tmp_path), [], SPELLINGS["same"]
    worker = Worker(codec=codecs[before])
    worker.on("pay")(pay)
    with Engine(codec=codecs["both"]) as engine:
        run = start(engine, lambda steps: steps.call("pay", "pay", payload, spread=spread), worker=worker)
        assert run.wait() == "failed"
        engine._running[0][0]._codec, payload = codecs[after], SPELLINGS[change]
        run.replay()
        assert (run.wait(), len(set(charges))) == ("failed", count)
    assert ("payload predates encryption" in caplog.text) == (before != after == "both")


@pytest.mark.parametrize(
    ("before", "after"), [("none", "none"), ("both", "both"), ("store", "store"), ("none", "store"), ("none", "both")]
)
def test_a_repeat_in_another_spelling_is_the_same_submit_and_the_same_flow(before, after, leasehold, tmp_path):
    def submit(client, change):
        return client.submit("t", SPELLINGS[change], idempotency_key="k", refuse_different=True)

    def flow(client, change):
        made = client.flow("f", id=id)
        made.add("last", "t", SPELLINGS[change], after=made.add("first", "t", SPELLINGS[change]), results=True)
        made.submit()

    codecs, id = kinds_of_codec(tmp_path), uuid4()
    with Client(leasehold.url, codec=codecs[before]) as first, Client(leasehold.url, codec=codecs[after]) as second:
        submit(first, "same")
        flow(first, "same")
        for change in "same", "reordered", "float":
            assert submit(second, change).differs == []
            if (before, after) != ("none", "both"):
                flow(second, change)
        second.submit_many("t", [SPELLINGS["same"], SPELLINGS["reordered"]], idempotency_key="k")
        with pytest.raises(Refused, match="a different payload"):
            submit(second, "other")
        with pytest.raises(Refused, match="another flow"):
            flow(second, "other")


@pytest.mark.parametrize("spread", [False, True])
@pytest.mark.parametrize(
    ("first", "second", "count"),
    [
        (("pay", 5, False), ("pay", 5, True), 1),
        (("pay", 5, True), ("pay", 5, False), 1),
        (("pay", {"a": 1, "b": 2}, True), ("pay", {"b": 2, "a": 1}, True), 1),
        (("pay", 5, False), ("bill", 5, True), 2),
        (("pay", None, True), ("pay", 5, True), 2),
    ],
)
def test_a_replayed_parent_keeps_its_child_when_encryption_is_switched(first, second, count, spread, caplog):
    def pay(_, steps):
        steps.run("charge", lambda step: charges.append(step.idempotency_key()))
        raise Permanent("no stock")

    # The plain worker can read, since it must go on with an encrypted child.
    plain, coded = Codec(ENCRYPTION), Codec(ENCRYPTION)
    plain._payload = lambda data, *_: data
    worker, charges, call = Worker(codec=coded if first[2] else plain), [], first
    worker.on("pay")(pay)
    worker.on("bill")(pay)
    with Engine(codec=coded) as engine:
        run = start(engine, lambda steps: steps.call("pay", call[0], call[1], spread=spread), worker=worker)
        assert run.wait() == "failed"
        engine._running[0][0]._codec, call = coded if second[2] else plain, second
        run.replay()
        assert (run.wait(), len(set(charges))) == ("failed", count)
    assert ("payload predates encryption" in caplog.text) == (count == 1 and not first[2])


@pytest.mark.parametrize("spread", [False, True])
def test_a_replayed_parent_keeps_its_child_over_rotations_unless_the_payload_changes(spread, tmp_path):
    def ring(*names):
        return Codec(Encryption({name: name * 64 for name in names}, current=names[-1]), store=Folder(tmp_path))

    def pay(_, steps):
        steps.run("charge", lambda step: charges.append(step.idempotency_key()))
        raise Permanent("no stock")

    worker, charges, text = Worker(codec=ring("a")), [], "x" * 40_000
    worker.on("pay")(pay)
    with Engine() as engine:
        run = start(engine, lambda steps: steps.call("pay", "pay", text, spread=spread), worker=worker)
        for names, more, count in ("ab", "", 1), ("abc", "", 1), ("abc", "y", 2):
            assert run.wait() == "failed"
            engine._running[0][0]._codec, text = ring(*names), text + more
            run.replay()
            assert (run.wait(), len(set(charges))) == ("failed", count)


def test_after_a_rotation_a_key_that_only_submits_can_repeat_a_submit_and_a_flow(tmp_path):
    def submit(current, text):
        with Client(url, token=token, codec=Codec(Encryption(VECTORS["keys"], current=current))) as client:
            differs.append(client.submit("t", text, idempotency_key="k").differs)
            flow = client.flow("f", id=id)
            flow.add("last", "t", text, after=flow.add("first", "t", 1), results=True)
            flow.submit()

    with serve(tmp_path, http__token="r" * 32) as url, Client(url, token="r" * 32) as root:
        token, id, differs = root.call("create_api_key", name="a", scopes=["submit"])["secret"], uuid4(), []
        submit("old", "a")
        submit("new", "a")
        with pytest.raises(Refused, match="another flow"):
            submit("new", "b")
    assert differs == [[], [], ["payload"]]


def test_the_table_has_each_value_of_each_request():
    api = json.loads((ROOT / "docs/openapi.json").read_text())
    pattern = r"(input_|result_)?payload|(payload|result)_json|result|value(_base64)?|state|failure_reason"

    def missing(schema, places, path):
        schema = api["components"]["schemas"][schema["$ref"].split("/")[-1]] if "$ref" in schema else schema
        for part in [*schema.get("oneOf", ()), *schema.get("allOf", ()), *filter(None, [schema.get("items")])]:
            yield from missing(part, places, path)
        for name, part in schema.get("properties", {}).items():
            if not re.fullmatch(pattern, name) and name not in path:
                yield from missing(part, places.get(name, {}), [*path, name])
            elif name not in path and not isinstance(places.get(name), Place):
                yield ".".join([*path, name])

    found = set()
    for operation in (one for route in api["paths"].values() for one in route.values()):
        body = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
        found |= set(missing(body, REQUESTS.get(name := operation["operationId"], {}), [name]))
    assert sorted(found) == VECTORS["members_without_values"]


def test_mistakes_are_named_and_no_key_is_shown(tmp_path):
    for keys, current in [({"a": "hunter2"}, "a"), ({"hunter2" * 9: "a"}, "a"), ({"a": "0" * 64}, "hunter2")]:
        with pytest.raises(ValueError, match="key") as raised:
            Encryption(keys, current=current)
        assert "hunter2" not in str(raised.value)
    for wrong in lambda: Codec(Folder(tmp_path)), lambda: Client(codec=ENCRYPTION), lambda: Worker(codec=ENCRYPTION):
        with pytest.raises(TypeError, match=r"(?i)codec"):
            wrong()
    with pytest.raises(CodecError, match="damaged"):
        Codec(store=Folder(tmp_path)).decode(b'{"$leasehold":{"codec":"stored","name":"a/b"}}')


def test_without_a_codec_a_value_may_look_like_an_envelope(leasehold):
    value = {"$leasehold": {"codec": "stored", "name": "a"}}
    assert start(leasehold, lambda given, steps: steps.run("a", lambda _: given), value, rerun=True).result() == value


def test_a_parked_execution_waits_longer_each_time_and_goes_on_with_the_codec():
    with Engine(codec=(codec := Codec(ENCRYPTION))) as engine:
        run = start(engine, lambda given, steps: given, "a")
        engine.advance(10)
        assert [one["wake_at"] - one["at"] for one in run.steps() if one["kind"] == "error"][:3] == [1000, 2000, 4000]
        assert "the same codec as the program that wrote the value" in run.steps()[0]["reason"]
        engine._running[0][0]._codec = codec
        assert run.result() == "a"
        with Client(engine.url) as plain, pytest.raises(CodecError):
            plain.execution(run.id).result()


@pytest.mark.parametrize("arrives", ["message", "signal"])
def test_an_unreadable_value_that_arrives_during_a_run_repeats_no_step_and_uses_no_try(arrives):
    def handler(_, steps, ctx):
        if arrives == "signal":
            wait = Wait.callback(tell=lambda to: sent.append(engine.client.signal(to[0], "done", 7)))
            return json.loads(steps.wait("wait", wait).signals[0].payload)
        steps.run("send", lambda _: sent.append(engine.client.execution(ctx.id).send("topic", 7)))
        return steps.receive("receive", "topic")

    with Engine(codec=(codec := Codec(ENCRYPTION))) as engine:
        sent = []
        run = start(engine, handler)
        engine.advance(15)
        assert {one["category"] for one in run.steps() if one["kind"] == "error"} == {"step_misused"}
        engine._running[0][0]._codec = codec
        assert (run.result(), len(sent)) == (7, 1)


def test_equal_frames_differ_and_fit_into_their_appends():
    async def emit(_, ctx):
        for _ in range(4):
            await ctx.emit(b"\xff" * 40_000)

    with Engine(codec=(codec := Codec(ENCRYPTION))) as engine:
        (run := start(engine, emit, worker=Worker(codec=codec))).result()
        assert [item.data for item in run.follow()][:4] == [b"\xff" * 40_000] * 4
        stored = urllib3.request("GET", f"{engine.url}/v1/executions/{run.id}/attempts/0/stream").json()["frames"]
        assert len({frame["payload"] for frame in stored}) == 4


@pytest.mark.parametrize("is_plain", [False, True])
def test_a_summary_is_stored_only_if_the_codec_allows_plain_text(tmp_path, caplog, is_plain):
    async def summarize(_, ctx):
        await ctx.summarize({"customer": "a-secret-name"})

    codec = Codec(ENCRYPTION, plain_summaries=is_plain)
    with Engine(db=tmp_path / "db", codec=codec) as engine:
        start(engine, summarize, worker=Worker(codec=codec)).result()
    assert any(b"a-secret-name" in path.read_bytes() for path in tmp_path.iterdir() if path.is_file()) == is_plain
    assert ("plain_summaries=True" in caplog.text) != is_plain


def test_a_transaction_and_a_repeated_flow_with_bytes(tmp_path):
    worker, raw = Worker(codec=(codec := Codec(ENCRYPTION))), Task("raw", bytes, bytes)
    worker.on(raw)(lambda data: data)
    worker.on("echo")(lambda given: given)
    with Engine(db=tmp_path / "db", codec=codec) as engine, closing(sqlite3.connect(tmp_path / "db", timeout=60)) as db:
        engine.start(worker)
        with db:
            run = engine.client.submit("echo", "secret", within=db)
            assert b"secret" not in db.execute("SELECT create_bytes FROM inbox").fetchone()[0]
        assert run.result() == "secret"
        flow, text = engine.client.flow("f", id=uuid4()), base64.b64encode(b"\xff").decode()
        last = flow.add("last", "echo", b"\xff", after=flow.add("first", raw, b"\xff"), results=True)
        expected = {"payload": None, "payload_base64": text, "results": {}, "results_base64": {"first": text}}
        assert flow.submit()[last].result() == flow.submit()[last].result() == expected


def test_a_client_creates_nothing_without_its_store(tmp_path):
    with Engine(codec=Codec(store=Folder(tmp_path / "absent"))) as engine:
        with pytest.raises(Unreachable, match="absent"):
            asyncio.run(engine.async_client.submit("t", "a" * 40_000))
        assert engine.client.call("search_executions")["items"] == []


def test_only_encryption_needs_its_extra(python):
    code = "import sys; sys.modules.update(cryptography=None, boto3=None); "
    code += "import leasehold.codec as c; c.Encryption({}, current='')"
    assert python("-c", code).line("ImportError: Encryption needs the cryptography package")
