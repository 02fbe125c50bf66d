"""The drivers of the scenarios in tests/sdks: python driver.py blocking|asyncio"""

import asyncio
import base64
import importlib
import itertools
import json
import logging
import os
import queue
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import cache

from driver_handler import IS_ASYNC, Count, Interpreter, answers, braced, done, native, options_of, say, span, styled

import leasehold
from leasehold import Debounce, Schedule, Task, Worker

workers = {}
for_main_thread = queue.SimpleQueue()


def actors():
    """Imports them late, so that the driver also runs on a release without actors."""
    return importlib.import_module("driver_actor")


def start_worker(start):
    lanes = start.get("lanes")
    times = {"lease": span(start["lease_ms"]), "grace": span(start["grace_ms"])}
    sizes = {"slots": start["slots"], "prefetch": start.get("prefetch")}
    handling = {name: start[name] for name in ("step_defaults", "on_bug") if name in start}
    worker = Worker(start["worker"], url=start["url"], lanes=lanes, **sizes, **times, **handling)

    async def scenario(lines, steps, ctx):
        return await Interpreter(start, ctx).handle(lines, steps)

    async def plain(lines, ctx):
        return await Interpreter(start, ctx).handle(lines, None)

    async def typed(payload):
        return payload.count + 1

    async def echo(payload):
        return payload

    async def hook(failure, ctx):
        effect = "{kind} {outcome} {replays} {undos_failed}".format(**vars(failure))
        await Interpreter(start, ctx).ask(effect=effect)

    async def stranger(ctx):
        await Interpreter(start, ctx).ask(effect="a plain handler ran")

    async def other(steps):
        pass

    async def older(payload, steps):
        pass

    handlers = {
        "all": {
            "scenario": scenario,
            "plain": plain,
            Task("hook", leasehold.Failure): hook,
            Task("typed", Count, int): typed,
            Task("echo", bytes, bytes): echo,
        },
        "without_steps": {"scenario": stranger},
        "with_a_plain_handler": {"scenario": stranger, "other": other},
        "without_the_handler": {"other": other},
        "with_an_older_payload": {Task("scenario", Count): older, Task("plain", Count, int): typed},
    }
    for task, handler in handlers[start["handlers"]].items():
        worker.on(task)(styled(handler))
    if start.get("actors"):
        worker.actor(actors().define(start) if start["handlers"] == "all" else actors().define_older(start))
    if declared := start.get("schedules"):
        worker.schedules(declared["owner"], map(schedule, declared["schedules"]))
    if start.get("handles_signals"):
        for_main_thread.put(worker)
    else:
        workers[start["worker"]] = worker, asyncio.run_coroutine_threadsafe(worker.serve(), worker_loop)


def schedule(given):
    options = {name: given.get(name) for name in ("cron", "time_zone", "overlap")} | options_of(given)
    return Schedule(given["name"], "scenario", given["payload"], every=span(given.get("every_ms")), **options)


def submission(given):
    options = options_of(given)
    if "budget" in given:
        options["budgets"] = [given["budget"]]
    if "debounce" in given:
        debounce = dict(given["debounce"])
        options["debounce"] = Debounce(debounce.pop("key"), span(debounce.pop("ms")), **debounce)
    return given["kind"], base64.b64decode(given["bytes"]) if "bytes" in given else given.get("payload"), options


@cache
def client_of(url):
    return leasehold.AsyncClient(url) if IS_ASYNC else leasehold.Client(url)


async def submit(client, given):
    kind, payload, options = submission(given)
    return braced((await done(client.submit(kind, payload, **options))).id)


async def serve(call):
    client = client_of(call["url"]) if "url" in call else None
    run = client.execution(call["execution"]) if "execution" in call else None
    match call["call"]:
        case _ if "actor" in call:
            return await actors().serve(client, call)
        case "start_worker":
            start_worker(call)
        case "stop_worker":
            workers[call["worker"]][0].stop()
        case "join_worker":
            ended = workers[call["worker"]][1]
            await asyncio.wrap_future(ended) if IS_ASYNC else ended.result()
        case "submit":
            return await submit(client, call)
        case "submit_many" if IS_ASYNC:
            return await asyncio.gather(*[submit(client, given) for given in call["submissions"]])
        case "submit_many":
            with ThreadPoolExecutor(32) as threads:
                return list(threads.map(lambda given: native(submit(client, given)), call["submissions"]))
        case "result" if call.get("bytes"):
            run = client.execution(run.id, Task("echo", bytes, bytes))
            return base64.b64encode(await done(run.result(span(call["timeout_ms"])))).decode()
        case "result":
            return await done(run.result(span(call["timeout_ms"])))
        case "status":
            return (await done(run.status()))["public_state"]
        case "steps":
            return [entry["kind"] for entry in await done(run.steps())]
        case "follow":
            items = [item async for item in run.follow()] if IS_ASYNC else list(run.follow())
            attempts = itertools.groupby([item for item in items if item.type == "frame"], lambda item: item.attempt)
            return [[frame.text for frame in frames] for _, frames in attempts]
        case "text":
            return leasehold.Transcript([item async for item in run.follow()] if IS_ASYNC else run.follow()).text
        case "send":
            await done(run.send(call["topic"], call["value"], idempotency_key=call.get("key")))
        case "approve" | "reject" as vote:
            await done(getattr(run, vote)(call["step"], by=call["by"], timeout=0))
        case "cancel" | "promote" | "replay" as name:
            await done(getattr(run, name)())
        case "cancel_all":
            return await done(client.cancel_all(group=call["group"], reason="by the script"))
        case "force_replay":
            await done(run.replay(force=True, if_replays=call["replays"]))
        case "replay_from":
            await done(run.replay(from_step=call["step"]))
        case "flow":
            flow = client.flow("scenario")
            for member in call["members"]:
                kind, payload, options = submission(member)
                links = {name: member[name] for name in ("after", "takes", "quorum") if name in member}
                flow.add(member["name"], kind, payload, **links, cancel_rest=False, **options)
            return {name: braced(id) for name, id in (await done(flow.submit())).ids.items()}
        case "put_schedule":
            await done(client.put_schedule(schedule(call["schedule"])))
        case "pause_schedule" | "resume_schedule" | "trigger_schedule" | "delete_schedule" as name:
            await done(getattr(client, name)(call["name"]))
        case unknown:
            raise ValueError(f"the driver does not know {unknown}")
    return None


async def answer(call):
    try:
        return say({"id": call["id"], "ok": await serve(call)})
    except leasehold.Refused as error:
        fault = {"kind": "refused", "code": error.code, "message": str(error)}
    except leasehold.ExecutionFailed as error:
        fault = {"kind": "execution_failed", "state": error.state, "reason": error.reason, "message": str(error)}
    except Exception as error:
        kinds = {"Unreachable": "unreachable", "OutcomeUnknown": "outcome_unknown", "StillRunning": "still_running"}
        fault = {"kind": kinds.get(type(error).__name__, "other"), "message": repr(error)}
    return say({"id": call["id"], "error": fault})


def read_calls():
    for line in map(json.loads, sys.stdin.buffer):
        if "answer" in line:
            answers.pop(line["answer"]).set_result(line.get("value"))
        elif IS_ASYNC:
            asyncio.run_coroutine_threadsafe(answer(line), worker_loop)
        else:
            threading.Thread(target=native, args=[answer(line)], daemon=True).start()


def exit_after(work):
    try:
        work()
    except BaseException:
        logging.exception("the driver has failed")
        os._exit(1)
    os._exit(0)


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    worker_loop = asyncio.new_event_loop()
    threading.Thread(target=worker_loop.run_forever, daemon=True).start()
    threading.Thread(target=exit_after, args=[read_calls], daemon=True).start()
    # Only the main thread can handle signals.
    exit_after(for_main_thread.get().run)
