"""The Python peer of test_codec_peers.py, which describes it."""

import asyncio
import json
import sys
import threading

import pytest

from leasehold import (
    Actor,
    Child,
    Client,
    ExecutionFailed,
    Permanent,
    Refused,
    Schedule,
    StepFailed,
    Task,
    Wait,
    Worker,
    method,
)
from leasehold.codec import S3, Codec, Encryption, Folder, remove_unused

OWN, RARELY = "python", "0 0 29 2 *"


def s3_client(endpoint):
    import boto3
    from botocore.config import Config

    login = {"aws_access_key_id": "test", "aws_secret_access_key": "test-secret", "region_name": "us-east-1"}
    # Without boto3's own timeout, only the codec's deadline ends an unanswered request.
    config = Config(proxies={}, defaults_mode="standard", read_timeout=None)
    return boto3.client("s3", endpoint_url=endpoint, config=config, **login)


def codec_of(settings, current):
    store = S3(s3_client(settings["s3"]), "values", "a b/") if settings["s3"] else Folder(settings["folder"])
    return Codec(Encryption(settings["keys"], current=current), store=store, reasons=True, public={OWN: ["count"]})


def fail(text):
    raise Permanent(text)


class Note(Actor, name=OWN):
    text: str = ""
    count: int = 0

    @method(pure=True)
    def put(self, text: str) -> str:
        self.tell(Task("relay", lane=OWN), text)
        self.remind("later", Note.put, text[:64], after=86400)
        before, self.text, self.count = self.text, text, self.count + 1
        return before

    @method(pure=True)
    def refuse(self, text: str) -> None:
        fail(text)


def tour(text, steps, ctx):
    kept = steps.run("keep", lambda _: text, undo=lambda kept: Child("relay", kept))
    with pytest.raises(StepFailed) as failed:
        steps.run("fail", lambda _: fail(text[:64]))
    relayed, received = steps.call("relay", "relay", kept), steps.receive("receive", "topic")
    resumed = steps.wait("wait", Wait.callback(tell=lambda to: client.signal(to[0], "done", failed.value.reason)))
    ctx.emit(json.loads(resumed.signals[0].payload))
    return relayed + received


def undone(text, steps):
    steps.run("keep", lambda _: text, undo=lambda kept: Child("fail", kept))
    steps.call("never", "relay", lane="nobody")


def call_everything(text):
    word, run = text[:64], client.submit("tour", text, lane=OWN)
    run.send("topic", text)
    assert run.result() == text * 2
    assert next(run.follow()).text == word
    assert any(entry.get("reason") == word for entry in run.steps())

    flow = client.flow("flow")
    second = flow.add("second", "relay", text, lane=OWN, takes=flow.add("first", "relay", text, lane=OWN))
    last = flow.add("last", "gather", text, lane=OWN, after=second, results=True)
    assert flow.submit()[last].result() == text * 2

    note = client.actor(Note, "key")
    note.tell(Note.put, text)
    assert note.ask(Note.put, text) == note.state().text == next(note.watch()).state.text == text
    with pytest.raises(ExecutionFailed, match=word):
        note.ask(Note.refuse, word)

    client.put_schedule(Schedule(OWN, "relay", text, cron=RARELY))
    assert client.get_schedule(OWN)["execution"]["payload"] == text
    key = f"{OWN}-{len(text)}"
    repeats = client.submit_many("relay", [text] * 2, lane=OWN, idempotency_key=key)
    repeats.append(client.submit("relay", text, lane=OWN, idempotency_key=key, refuse_different=True))
    assert [(one.is_duplicate, one.differs) for one in repeats] == [(True, [])] * 3
    with pytest.raises(Refused, match="a different payload"):
        client.submit("relay", 1, lane=OWN, idempotency_key=key, refuse_different=True)


if __name__ == "__main__":
    settings = json.loads(sys.argv[1])
    codec = codec_of(settings, OWN)
    client, worker = Client(settings["url"], codec=codec), Worker(url=settings["url"], codec=codec, lanes=[OWN])
    worker.on(Task("relay", bytes, bytes))(lambda data: data)
    worker.on("fail")(fail)
    worker.on("hook")(lambda failure: failure["reason"])
    worker.on("gather")(lambda all: all["payload"] + all["results"]["second"])
    worker.on("grow")(lambda text, steps: steps.run("grow", lambda _: text * 1000))
    worker.on("tour")(tour)
    worker.on("undone")(undone)
    worker.actor(Note)
    worker.schedules(OWN, [Schedule("declared", "relay", settings["marker"], cron=RARELY)])
    threading.Thread(target=asyncio.run, args=[worker.serve()], daemon=True).start()
    print("ready")
    for line in map(str.strip, sys.stdin):
        call_everything(settings["marker"] * int(line)) if line.isdigit() else remove_unused(client, older_than=0)
        print("ready")
