"""The drivers of the scenarios in tests/sdks: python driver.py blocking|asyncio

One interpreter serves both. It is written as coroutines, which the blocking driver runs without an event loop.
"""

import asyncio
import base64
import ctypes
import inspect
import itertools
import json
import logging
import os
import re
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import AsyncExitStack, suppress
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from typing import Any

from pydantic import BaseModel, StrictInt

import leasehold
from leasehold import Child, Debounce, Permanent, Schedule, StepFailed, Task, Transient, Wait, Worker

IS_ASYNC = sys.argv[1] == "asyncio"
output, numbers, answers, workers = threading.Lock(), itertools.count(1), {}, {}


class Count(BaseModel):
    count: StrictInt


class Returned(Exception):
    pass


def say(line):
    with output:
        sys.stdout.buffer.write(json.dumps(line).encode() + b"\n")
        sys.stdout.buffer.flush()


async def done(value):
    return await value if inspect.isawaitable(value) else value


def native(coroutine):
    """Returns the coroutine for asyncio, and else its result."""
    if IS_ASYNC:
        return coroutine
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value
    raise AssertionError("a blocking call has suspended")


def braced(id):
    """Returns the spelling of an id that the runner uses."""
    return re.sub(r"^fp(\d+)-", r"{fp:\1}:", id)


def span(ms):
    return None if ms is None else timedelta(milliseconds=ms)


def policy(given):
    limits, options = given.get("timeout_policy", {}), {}
    options["retries"], options["retry_on"] = given.get("max_retries"), given.get("retryable_categories")
    options["backoff"] = span(given.get("backoff", {}).get("delay_ms"))
    options["timeout"] = span(limits.get("attempt_timeout_ms"))
    options["deadline"] = span(limits.get("execution_deadline_ms"))
    if "max_reclaim_count" in given:
        options["policy"] = {"max_reclaim_count": given["max_reclaim_count"]}
    return {name: value for name, value in options.items() if value is not None}


class Interpreter:
    def __init__(self, start, ctx):
        self.worker, self.version, self.ctx = start["worker"], str(start["version"]), ctx

    async def ask(self, watches=False, **question):
        number, answer = next(numbers), Future()
        answer.set_running_or_notify_cancel()
        answers[number] = answer
        question |= {"ask": number, "worker": self.worker, "execution": braced(self.ctx.id)}
        say(question)
        if IS_ASYNC:
            try:
                return await asyncio.wrap_future(answer)
            except asyncio.CancelledError:
                say(question | {"abandoned": True})
                raise
        while watches and not wait([answer], 0.01).done:
            if self.ctx.cancelled:
                raise leasehold.Interrupted
        return answer.result()

    async def gate(self, line):
        try:
            await self.ask(gate=line["gate"], watches=True)
        except (asyncio.CancelledError, leasehold.Interrupted):
            if "on_cancel" in line:
                await self.ask(effect=line["on_cancel"])
            raise

    def fail(self, line, effect, count):
        for word, error in ("refuses", Permanent), ("fails", Transient), ("throws", RuntimeError):
            if count <= line.get(word, 0):
                raise error(f"{effect}#{count} {word}")

    async def body(self, line, steps, step):
        effect = line.get("effect", line["run"])
        count = await self.ask(effect=effect, key=step.key(), step=step.name, attempt=self.ctx.attempt)
        if "emit" in line:
            await done(self.ctx.emit(line["emit"]))
        if "gate" in line:
            await self.gate(line)
        await self.lines(line.get("inner", []), steps)
        self.fail(line, effect, count)
        return "x" * line["bytes"] if "bytes" in line else line.get("value", f"{effect}#{count}")

    async def run(self, line, steps):
        options = policy(line.get("retry", {})) | {"returns": StrictInt if line.get("as_number") else Any}
        if "undo" in line:
            undo = json.dumps(line["undo"])
            options["undo"] = lambda result: Child("scenario", json.loads(undo.replace("{result}", str(result))))
        limit = line.get("limit_ms")
        if timeout := line.get("timeout_ms", None if IS_ASYNC else limit):
            options["timeout"] = span(timeout)
        called = steps.run(line["run"], lambda step: native(self.body(line, steps, step)), **options)
        return await (asyncio.wait_for(called, limit / 1000) if IS_ASYNC and limit else done(called))

    async def race(self, line, steps):
        async def rival(place):
            return place, await self.line(line["race"][place], steps)

        tasks = [asyncio.create_task(rival(place)) for place in range(len(line["race"]))]
        if line.get("awaits_losers"):
            ends = asyncio.as_completed(tasks)
            place, values = await next(ends)
            values += await self.lines(line["then"][place], steps)
            return values + [value for end in ends for value in (await end)[1]]
        ended, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for loser in losers:
            loser.cancel()
        place, values = ended.pop().result()
        return values + await self.lines(line["then"][place], steps)

    def race_in_threads(self, line, steps):
        """Runs the arm of the first thread that gets a lock. Nothing can cancel the others."""
        prize, won, lost = threading.Lock(), [], []

        def rival(head, arm):
            values = native(self.line(head, steps))
            if prize.acquire(blocking=False):
                won.extend(values + native(self.lines(arm, steps)))
            elif line.get("awaits_losers"):
                lost.extend(values)

        steps.gather(*[partial(rival, *pair) for pair in zip(line["race"], line["then"], strict=True)])
        return won + lost

    async def together(self, branches, steps):
        if not IS_ASYNC:
            return steps.gather(*[lambda branch=branch: native(self.lines(*branch)) for branch in branches])
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(self.lines(*branch)) for branch in branches]
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        return [task.result() for task in tasks]

    async def handle(self, lines, steps):
        try:
            return await self.lines(lines, steps)
        except Returned as returned:
            return returned.args[0]

    async def lines(self, lines, steps):
        values = []
        for line in lines:
            if "restart_until" in line:
                values = steps.carried(default=[]) + values
                if len(values) < line["restart_until"]:
                    await done(steps.restart(values))
            else:
                values += await self.line(line, steps)
        return values

    async def line(self, line, steps):
        ctx = self.ctx
        match line:
            case {"run": _}:
                return [await self.run(line, steps)]
            case {"load": effect}:
                self.version = str(await self.ask(effect=effect))
            case {"effect": effect}:
                self.fail(line, effect, await self.ask(effect=effect))
            case {"gate": _}:
                await self.gate(line)
            case {"block": name}:
                path = await self.ask(block=name)
                while (opened := ctypes.PyDLL(None).open(os.fsencode(path), os.O_RDONLY)) < 0:
                    assert os.path.exists(path)
                os.close(opened)
            case {"emit": text}:
                await done(ctx.emit(text))
            case {"info": name}:
                return [getattr(ctx, name)]
            case {"spend": budget}:
                await done(ctx.spend(budget, tokens=line["tokens"]))
            case {"reserve": budget}:
                async with AsyncExitStack() as stack:
                    enter = stack.enter_async_context if IS_ASYNC else stack.enter_context
                    reserved = await done(enter(ctx.reserve(budget, tokens=line["tokens"])))
                    await done(reserved.settle(tokens=line["settle"]))
            case {"return_bytes": count}:
                raise Returned("x" * count)
            case {"return": value}:
                raise Returned(value)
            case {"sleep": name, "ms": ms}:
                await done(steps.sleep(name, span(ms)))
            case {"sleep": name, "until_ms": ms}:
                await done(steps.sleep(name, datetime.fromtimestamp(0, UTC) + span(ms)))
            case {"spawn": name, "child": child}:
                await done(steps.spawn(name, "scenario", child, detached=line.get("detached", False)).id())
            case {"call": name, "child": child}:
                return [await done(steps.call(name, "scenario", child))]
            case {"all": children}:
                return [
                    await done(steps.all(steps.spawn(name, "scenario", children[name]) for name in sorted(children)))
                ]
            case {"receive": name, "topic": topic}:
                returns = StrictInt if line.get("as_number") else Any
                value = await done(steps.receive(name, topic, returns=returns, timeout=span(line.get("timeout_ms"))))
                return ["timed out" if value is None and "timeout_ms" in line else value]
            case {"first": name, "of": given}:
                branches = {label: self.branch(label, given[label], steps) for label in sorted(given)}
                won = await done(steps.first(name, branches))
                return [{won.name: won.value}]
            case {"approval": name}:
                options = {"timeout": span(line["timeout_ms"])} if "timeout_ms" in line else {}
                asked = Wait.quorum(line["quorum"], line["of"], **options) if "of" in line else Wait.approval(**options)
                return [(await done(steps.wait(name, asked))).is_approved]
            case {"close": name, "topic": topic}:
                return [await done(steps.close(name, topic))]
            case {"busy": lines, "explicit": True}:
                with steps.busy():
                    return await self.lines(lines, steps)
            case {"busy": lines}:
                return await self.lines(lines, steps)
            case {"parity": lines, "then": arms}:
                values = await self.lines(lines, steps)
                return values + await self.lines(arms[int(values[-1][-1]) % 2], steps)
            case {"try": lines, "then": [passed, caught]}:
                try:
                    values = await self.lines(lines, steps)
                except (StepFailed, TimeoutError):
                    return await self.lines(caught, steps)
                return values + await self.lines(passed, steps)
            case {"race": _}:
                return await self.race(line, steps) if IS_ASYNC else self.race_in_threads(line, steps)
            case {"join": lists} if IS_ASYNC:
                return [await asyncio.gather(*[self.lines(lines, steps) for lines in lists])]
            case {"parallel": lists} | {"join": lists}:
                return [await self.together([(lines, steps) for lines in lists], steps)]
            case {"repeat": count, "do": lines}:
                rounds = [(lines, steps and steps.scope(number)) for number in range(count)]
                if line.get("at_once"):
                    return [value for values in await self.together(rounds, steps) for value in values]
                return [value for round in rounds for value in await self.lines(*round)]
            case {"catch": lines}:
                with suppress(StepFailed):
                    return await self.lines(lines, steps)
                return ["caught"]
            case {"version": versions}:
                return await self.lines(versions.get(self.version, []), steps)
            case _:
                raise Permanent(f"the driver does not know {line}")
        return []

    def branch(self, label, branch, steps):
        if "child" in branch:
            return steps.spawn(label, "scenario", branch["child"])
        return steps.message(branch["message"]) if "message" in branch else steps.timer(span(branch["timer"]))


def start_worker(start):
    lanes = start.get("lanes")
    if fair := start.get("fair_lanes"):
        lanes = [f"{fair['lane']}.{number}" for number in range(fair["count"])]
    times = {"lease": span(start["lease_ms"]), "grace": span(start["grace_ms"])}
    sizes = {"slots": start["slots"], "prefetch": start.get("prefetch", 0)}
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

    async def stranger(ctx):
        await Interpreter(start, ctx).ask(effect="a plain handler ran")

    async def other(steps):
        pass

    handlers = {
        "all": {
            "scenario": scenario,
            "plain": plain,
            Task("typed", Count, int): typed,
            Task("echo", bytes, bytes): echo,
        },
        "without_steps": {"scenario": stranger},
        "with_a_plain_handler": {"scenario": stranger, "other": other},
        "without_the_handler": {"other": other},
    }
    for task, handler in handlers[start["handlers"]].items():
        worker.on(task)(handler if IS_ASYNC else plain_def(handler))
    if declared := start.get("schedules"):
        worker.schedules(declared["owner"], map(schedule, declared["schedules"]))
    workers[start["worker"]] = worker, asyncio.run_coroutine_threadsafe(worker.serve(), worker_loop)


def plain_def(handler):
    def call(*args, **kwargs):
        return native(handler(*args, **kwargs))

    call.__signature__ = inspect.signature(handler)
    return call


def schedule(given):
    options = {name: given.get(name) for name in ("cron", "time_zone", "overlap")}
    return Schedule(given["name"], "scenario", given["payload"], every=span(given.get("every_ms")), **options)


def submission(given):
    same = ("lane", "priority", "tags", "idempotency_key", "keep_key", "quota", "quota_key", "singleton", "replacing")
    options = {name: given[name] for name in same if name in given} | policy(given.get("policy") or {})
    if "delay_ms" in given:
        options["delay"] = span(given["delay_ms"])
    if "budget" in given:
        options["budgets"] = [given["budget"]]
    if "debounce" in given:
        debounce = dict(given["debounce"])
        options["debounce"] = Debounce(debounce.pop("key"), span(debounce.pop("ms")), **debounce)
    if "fair_by" in given:
        options |= {"fair_by": given["fair_by"]["key"], "fair_lanes": given["fair_by"]["lanes"]}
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
        case "send":
            await done(run.send(call["topic"], call["value"], idempotency_key=call.get("key")))
        case "approve" | "reject" as vote:
            await done(getattr(run, vote)(call["step"], by=call["by"], timeout=0))
        case "cancel" | "promote" | "replay" as name:
            await done(getattr(run, name)())
        case "replay_from":
            await done(run.replay(from_step=call["step"]))
        case "flow":
            flow = client.flow("scenario")
            for member in call["members"]:
                kind, payload, options = submission(member)
                links = {name: member[name] for name in ("after", "takes", "quorum") if name in member}
                flow.add(member["name"], kind, payload, **links, **options)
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


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    worker_loop = asyncio.new_event_loop()
    threading.Thread(target=worker_loop.run_forever, daemon=True).start()
    for line in map(json.loads, sys.stdin.buffer):
        if "answer" in line:
            answers.pop(line["answer"]).set_result(line.get("value"))
        elif IS_ASYNC:
            asyncio.run_coroutine_threadsafe(answer(line), worker_loop)
        else:
            threading.Thread(target=native, args=[answer(line)], daemon=True).start()
    os._exit(0)
