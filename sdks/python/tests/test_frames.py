"""The frames of steps, the words of a model, and the text that a reader makes of them."""

import asyncio
import base64
import json
import pickle
from contextlib import nullcontext, suppress

import pytest
from conftest import start
from test_forms import vectors

from leasehold import Child, Context, Delay, LeaseholdError, Steps, StreamItem, Transcript, Transient
from leasehold._worker import frames
from leasehold._worker.frames import Words


def payloads(run):
    return [item.retried_step or item.text for item in run.follow() if item.type == "frame"]


@pytest.mark.parametrize("row", vectors("transcripts"), ids=lambda row: row["name"])
def test_items_fold_into_these_texts(row):
    transcript = Transcript()
    for at, (members, text) in enumerate(row["items"]):
        item = {"type": "frame", "attempt_index": 0, "frame_type": "stdout", "mode": "durable", "payload": ""} | members
        data = base64.b64decode(item["payload"]) if "encoding" in item else item["payload"].encode()
        with pytest.raises(LeaseholdError, match="is missing") if at in row.get("gaps", ()) else nullcontext():
            transcript.add(StreamItem(item["type"], data, item["attempt_index"], "", item))
        assert transcript.text == text


@pytest.mark.parametrize("value", [{"percent": 50}, 50, {"step": "work"}])
def test_each_frame_of_a_retried_json_step_parses_and_the_transcript_drops_the_failed_try(leasehold, value):
    def handler(_, steps, ctx):
        def body(step):
            ctx.emit(value)
            if step.retry_count == 0:
                raise Transient

        steps.run("work", body)

    run = start(leasehold, handler)
    run.result()
    assert [json.loads(item.text) for item in run.follow() if item.type == "frame"] == [value] * 3
    assert json.loads(Transcript(run.follow()).text) == value


def test_a_delay_withdraws_its_try(leasehold):
    delays = [Delay(60)]

    async def handler(_, steps: Steps, ctx: Context):
        async def body(_):
            await ctx.emit("word")
            if delays:
                raise delays.pop()

        await steps.run("talk", body)

    run = start(leasehold, handler)
    run.result()
    assert payloads(run) == ["word", "talk", "word"]


def test_a_body_that_outlasts_its_timeout_adds_nothing_to_the_next_try(leasehold):
    follows, has_written = asyncio.Event(), asyncio.Event()

    async def handler(_, steps: Steps, ctx: Context):
        async def stray():
            await follows.wait()
            await ctx.emit("stale")
            has_written.set()

        async def body(step):
            if step.retry_count == 0:
                await ctx.emit("first")
                with suppress(asyncio.CancelledError):
                    await asyncio.Event().wait()
                await stray()
            else:
                await ctx.emit("second")

        async def bystander(_):
            await has_written.wait()

        async def talk():
            await steps.run("talk", body, timeout=0.5, backoff=0, retries=50)
            follows.set()

        await asyncio.gather(talk(), steps.run("stay", bystander))

    run = start(leasehold, handler)
    run.result()
    assert Transcript(run.follow()).text == "second"


@pytest.mark.parametrize(("fails", "text"), [(False, "0 late"), (True, "1")])
def test_a_shielded_body_keeps_its_text_if_its_late_result_counts(leasehold, fails, text):
    async def handler(_, steps: Steps, ctx: Context):
        async def body(step):
            await ctx.emit(str(step.retry_count))
            if step.retry_count == 0:
                await asyncio.sleep(0.1)  # The loop fires the earlier timer of the timeout first.
                await ctx.emit(" late")
                if fails:
                    raise Transient

        await steps.run("talk", body, timeout=0.05, undo=lambda _: Child("undo", None))

    run = start(leasehold, handler)
    run.result()
    assert Transcript(run.follow()).text == text


def test_labels_count_towards_the_size_of_an_append(leasehold):
    async def handler(_, steps: Steps, ctx: Context):
        async def body(_):
            for _ in range(3):
                await ctx.emit("x" * (64 << 10))

        await steps.run("talk", body)

    run = start(leasehold, handler)
    run.result()
    assert len(Transcript(run.follow()).data) == 3 * 64 << 10


def test_the_first_word_leaves_at_once_and_the_others_wait_for_the_end_of_their_step(leasehold, monkeypatch):
    monkeypatch.setattr(frames, "WORDS_PAUSE", 3600)
    long = "\N{SHORTCAKE}" * 40_000

    async def handler(_, steps: Steps, ctx: Context):
        async def stored():
            page = await ctx._lease.repeat("read_stream", {"execution_id": ctx.id, "attempt_index": 0})
            return "".join(frame["payload"] for frame in page["frames"])

        async def body(step):
            words = Words(ctx._lease)
            await words.write(f"{step.name} ")
            while step.name not in await stored():
                pass
            for word in "a ", "", "b ", "c ":
                await words.write(word)
                assert (await stored()).endswith(f"{step.name} ")

        await steps.run("one", body, retries=0)
        await steps.run("two", body, retries=0)
        await steps.run("long", lambda _: Words(ctx._lease).write(long))

    run = start(leasehold, handler)
    run.result()
    seen = payloads(run)
    assert (seen[:4], "".join(seen[4:])) == (["one ", "a b c ", "two ", "a b c "], long)


def test_fifty_words_a_second_take_at_most_fifteen_appends(leasehold):
    async def handler(_, steps: Steps, ctx: Context):
        async def body(_):
            words, loop = Words(ctx._lease), asyncio.get_running_loop()
            began = loop.time()
            for _ in range(50):
                await words.write("word ")
                await asyncio.sleep(0.02)
            return loop.time() - began

        return await steps.run("talk", body)

    run = start(leasehold, handler)
    seconds, seen = run.result(), payloads(run)
    assert "".join(seen) == "word " * 50
    assert 2 < len(seen) <= 15 * seconds


def test_a_call_withdraws_its_own_words_and_those_of_a_lost_attempt(leasehold):
    async def handler(_, steps: Steps, ctx: Context):
        async def doubtful(_):
            words = Words(ctx._lease)
            words.withdraw()
            await words.write("You ")
            await words.write("may")
            words.withdraw()
            await words.write("You may not.")

        async def lost(_):
            words = Words(ctx._lease)
            if ctx.attempt == 0:
                await words.write(" Lost")
                await ctx._lease.frames.flush()
                await ctx._lease.call("give_back", {"started": True})

        await steps.run("doubtful", doubtful)
        await steps.run("lost", lost)

    run = start(leasehold, handler)
    run.result()
    assert payloads(run) == ["You ", "may", "doubtful", "You may not.", " Lost", "lost"]
    assert Transcript(run.follow()).text == "You may not."


@pytest.mark.parametrize(("retry_after", "sleep_ms"), [(300, 300_000), (0.5, 2000), (-1, 2000)])
def test_on_error_may_set_the_least_pause(leasehold, retry_after, sleep_ms):
    async def handler(_, steps: Steps):
        error = pickle.loads(pickle.dumps(Transient("busy", retry_after=retry_after)))
        await steps.run("call", lambda step: 1 / step.retry_count, backoff=2, on_error=lambda _: error)

    run = start(leasehold, handler)
    run.result()
    error = run.steps()[0]
    assert error["wake_at"] - error["at"] == sleep_ms
