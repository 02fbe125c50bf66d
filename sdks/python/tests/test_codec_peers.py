"""Holds the codecs of all three SDKs to the same cases, on one server.

A peer is a worker with the lane and the actor of its language, and it writes with a key of its own.
For a number on its input, its client sends the marker so many times over as each kind of value, and reads it back.
For any other line it removes the unused objects.
"""

import base64
import json
import os
import secrets
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from functools import partial
from types import SimpleNamespace

import pytest
import urllib3
from codec_peer import codec_of
from conftest import PATIENCE, Program, eventually
from operations import ROOT

from leasehold import Client, ExecutionFailed, Task
from leasehold.codec import Codec, Encryption, remove_unused, usage
from leasehold.testing import find_binary

MARKER = "a-secret-of-forty-bytes-that-nobody-sees"
LARGE = 30_000
"""So many markers pass the limits of a payload, a result and a state."""

COMMANDS = {
    "python": [sys.executable, "-u", ROOT / "sdks/python/tests/codec_peer.py"],
    "typescript": ["node", ROOT / "sdks/typescript/test/fixtures/codec-peer.js"],
    "rust": ["sdks", "codec"],
}
each_language = pytest.mark.parametrize("language", COMMANDS)
raw = Task("relay", bytes, bytes)


@contextmanager
def started(home, s3=None):
    (folder := home / "values").mkdir()
    own = {"LEASEHOLD_HTTP__LISTEN": "127.0.0.1:0", "LEASEHOLD_PARTITIONS__FLOW": "4"}
    with ExitStack() as stack:
        server = stack.enter_context(Program([find_binary(), "serve", "--json"], cwd=home, env=os.environ | own))
        url, keys = (
            json.loads(server.line('"url":'))["url"],
            {name: secrets.token_hex(32) for name in ["old", *COMMANDS]},
        )
        settings, peers = {"url": url, "keys": keys, "marker": MARKER, "folder": str(folder), "s3": s3}, {}
        for language, command in COMMANDS.items():
            peers[language] = stack.enter_context(Program([*command, json.dumps(settings)], stdin=subprocess.PIPE))
            stack.callback(peers[language].process.stdin.close)
        for peer in peers.values():
            peer.line("ready")
        codec = codec_of(settings, "old")
        client = stack.enter_context(Client(url, codec=codec))
        yield SimpleNamespace(url=url, keys=keys, folder=folder, server=server, peers=peers, codec=codec, client=client)


@pytest.fixture(scope="module")
def rig(tmp_path_factory):
    with started(tmp_path_factory.mktemp("codec")) as rig:
        yield rig


def order(rig, language, line):
    print(line, file=rig.peers[language].process.stdin, flush=True)
    rig.peers[language].line("ready")


def tour(rig, language, count):
    """The peer repeats this submit under its own key, as after a rotation."""
    rig.client.submit("relay", MARKER * count, lane=language, idempotency_key=f"{language}-{len(MARKER) * count}")
    order(rig, language, count)


def executions(rig, **filters):
    return rig.client.call("search_executions", limit=200, **filters)["items"]


def fetch(rig, path):
    response = urllib3.request("GET", rig.url + path)
    assert response.status == 200
    return response.data


def relay_through_all(rig, data):
    flow, last = rig.client.flow("relay"), ()
    for language in "python", "typescript", "rust", "typescript", "python", "rust":
        last = flow.add(f"{language}-{secrets.token_hex(4)}", raw, None if last else data, lane=language, takes=last)
    is_same = flow.submit()[last].result(3 * PATIENCE) == data
    assert is_same


@each_language
def test_large_values_pass_and_only_unused_objects_are_removed(rig, language):
    tour(rig, language, LARGE)
    binary = rig.client.submit(raw, b"\xff" * 40_000, lane=language, delay=3600)
    binary.send("topic", b"\xfe" * 40_000)
    binary.cancel()
    eventually(lambda: all(one["state"] in ("completed", "failed", "cancelled") for one in executions(rig)))
    # All three SDKs have noted the owner of what they wrote.
    found = usage(rig.client)
    assert (found.unowned, found.missing, "?" in found.keys, found.keys[language] > 0) == (0, [], False, True)
    store, draft = rig.codec._store, {"name": "draft", "key": language}
    version = rig.client.call("put_actor", draft, state={"text": "1" * 40_000})["version"]
    unused = json.loads(fetch(rig, f"/v1/actors/draft/state?key={language}"))["state"]["$leasehold"]["name"]
    rig.client.call("delete_actor", draft, if_version=version)
    store.put("foreign", b"")
    # This SDK marks it, and the peer deletes it.
    assert unused not in remove_unused(rig.client, older_than=0)
    order(rig, language, "remove")
    assert {name.partition(".")[0] for name, _ in store.list()} & {unused, "foreign"} == {"foreign"}
    # Each of these reads raises if an object is gone.
    for one in executions(rig, lane=language):
        rig.client.call("read_execution_context", execution_id=one["id"])
        rig.client.execution(one["id"]).steps()
        if one["state"] == "completed":
            rig.client.call("get_execution_result", execution_id=one["id"])
    rig.client.get_schedule(language)
    assert len(rig.client.actor(language, "key").state()["text"]) == len(MARKER) * LARGE


def test_no_kind_of_value_is_readable_in_a_file_a_log_an_event_or_a_page(rig):
    for language in COMMANDS:
        tour(rig, language, 1)
        hook = Task("hook", lane=language)
        run = rig.client.submit("fail", MARKER * 100, lane=language, after_failure=hook, tags={"a.tag": "readable"})
        with pytest.raises(ExecutionFailed, match=MARKER):
            run.result(PATIENCE)
        (told,) = eventually(lambda lane=language: executions(rig, kind="hook", lane=lane))
        assert rig.client.execution(told["id"]).result(PATIENCE).startswith(MARKER)
        assert json.loads(fetch(rig, f"/v1/actors/{language}/state?key=key"))["state"].keys() == {"$leasehold", "count"}
    ids = [one["id"] for one in executions(rig)]
    places = {
        "files": b"".join(path.read_bytes() for path in rig.folder.parent.rglob("*") if path.is_file()),
        "log": "".join(rig.server.seen).encode(),
        "events": b"".join(fetch(rig, f"/v1/executions/{id}/events") for id in ids),
        "pages": b"".join(fetch(rig, f"/ui/executions/{id}") for id in ids),
    }
    spellings = [MARKER.encode(), *(base64.b64encode(MARKER[at : at + 30].encode()) for at in range(3))]
    assert [name for name, data in places.items() if any(one in data for one in spellings)] == []
    assert [name for name, data in places.items() if b"aes-256-gcm" in data] == ["files", "pages"]
    assert [name for name, data in places.items() if b"(encrypted reason)" not in data] == []
    lists = ["/v1/errors", "/ui/errors", "/ui/executions", *(f"/v1/executions/{id}/explain" for id in ids)]
    assert [path for path in lists if b"aes-256-gcm" in fetch(rig, path)] == []
    assert b"readable" in places["files"]


@pytest.mark.parametrize("data", [b"\xff\0", b'{"$leasehold":{"codec":"stored"}}', b"\xff" * 40_000], ids=len)
def test_each_reads_what_the_others_wrote_under_their_keys(rig, data):
    relay_through_all(rig, data)


@each_language
def test_each_gives_submits_members_and_children_the_same_digests(rig, language):
    def digests(id):
        payload = json.loads(base64.b64decode(json.loads(fetch(rig, f"/v1/executions/{id}/context"))["input_payload"]))
        return payload.get("payload", payload)["digests"]

    tour(rig, language, 1)
    parent, member = (executions(rig, kind=kind, lane=language)[0]["id"] for kind in ("tour", "gather"))
    (child,) = [one["child_id"] for one in rig.client.execution(parent).steps() if one["kind"] == "spawn"]
    expected = Encryption(rig.keys, current=language).digests(f'"{MARKER}"'.encode(), parent[-36:].encode())
    assert (digests(child), len(digests(parent)), len(digests(member))) == (expected, 4, 4)


@each_language
def test_a_value_over_plain_http_may_begin_like_an_envelope(rig, language):
    create = {"kind": "relay", "lane": language, "payload": (value := {"$leasehold": {"codec": 1}, "a": 2})}
    id = urllib3.request("POST", f"{rig.url}/v1/executions", json=create).json()["Created"]["id"]
    assert rig.client.execution(id).result(PATIENCE) == value


def test_each_reads_plain_values(rig):
    with Client(rig.url) as plain:
        runs = [plain.submit("relay", "before", lane=language) for language in COMMANDS]
    assert [rig.client.execution(run.id).result(PATIENCE) for run in runs] == ["before"] * 3


def waits_for(rig, run, cause):
    def is_named():
        blockers = rig.client.call("explain_execution", execution_id=run.id)["blockers"]
        return any(one["cause"] == "codec_failing" and cause in one["detail"] for one in blockers)

    eventually(is_named)
    kind = run.status()["execution_kind"]
    findings = partial(rig.client.call, "list_findings")
    eventually(lambda: ("codec_failing", kind) in [(one["code"], one.get("kind")) for one in findings()["items"]])


@each_language
def test_a_missing_key_parks_and_says_why(rig, language):
    with Client(rig.url, codec=Codec(Encryption({"newer": "0" * 64}, current="newer"))) as newer:
        newer.call("put_actor", name=language, key="locked", state={"text": "a"}, schema=1, force=True)
        runs = [newer.submit(kind, "a", lane=language) for kind in ("relay", "grow")]
        runs.append(rig.client.submit("tour", "a", lane=language, delay=3600))
        newer.execution(runs[-1].id).send("topic", "a")
        runs[-1].promote()
        runs.append(rig.client.actor(language, "locked").submit("put", "b"))
        for run in runs:
            waits_for(rig, run, "is missing; add it")
            assert not run.status().get("failure_reason")
            run.cancel()


@each_language
def test_an_absent_store_holds_reads_and_writes_up_and_fails_nothing(rig, language):
    reads = rig.client.submit("relay", "a" * 40_000, lane=language, delay=3600)
    away = rig.folder.rename(rig.folder.with_name("away"))
    try:
        reads.promote()
        waits_for(rig, writes := rig.client.submit("grow", "a" * 40, lane=language), "store failed to write a value")
        waits_for(rig, reads, "store failed to read")
        eventually(lambda: reads.status()["public_state"] == "delayed")
    finally:
        away.rename(rig.folder)
    reads.promote()
    assert reads.result(PATIENCE) == writes.result(PATIENCE) == "a" * 40_000
    assert [entry["kind"] for entry in writes.steps()] == ["result"]
    assert "codec" not in str([reads.status().get("progress"), writes.status().get("progress")])


@each_language
def test_the_followers_of_a_batch_are_decoded(rig, language):
    place, note = {"name": language, "key": "batch"}, rig.client.actor(language, "batch")
    texts = ["a", "b", "c", "d" * 40_000, "e", "f"]
    rig.client.call("pause_mailbox", place)
    runs = [note.submit("put", text) for text in texts]
    rig.client.call("resume_mailbox", place)
    assert [run.result(PATIENCE) for run in runs] == ["", *texts[:-1]]


@each_language
def test_reasons_that_are_no_whole_envelopes_leave_a_journal_readable(rig, language):
    run = rig.client.submit("undone", MARKER * 20, lane=language)
    (child,) = eventually(lambda: [one["child_id"] for one in run.steps() if one["kind"] == "spawn"])
    rig.client.execution(child).cancel('{"$leasehold":{ pasted')
    assert run.wait(PATIENCE) == "failed"
    eventually(lambda: "kept" in [one["kind"] for one in run.steps()])
    run.replay(force=True)
    eventually(lambda: [one.get("name") for one in run.steps() if one["kind"] == "spawn"].count("never") == 2)
    run.cancel()
