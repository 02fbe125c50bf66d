"""The handler of driver.py, which interprets its payload.

One interpreter serves both styles. It is written as coroutines, which the blocking driver runs without an event loop.
"""

import asyncio
import ctypes
import inspect
import itertools
import json
import os
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, wait
from contextlib import AsyncExitStack, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from pydantic import BaseModel, StrictInt

import leasehold
from leasehold import Child, Permanent, StepFailed, Transient, Wait

IS_ASYNC = sys.argv[1] == "asyncio"
output, numbers, answers = threading.Lock(), itertools.count(1), {}


class Returned(Exception):
    pass


class Count(BaseModel):
    count: StrictInt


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


def styled(handler):
    """Returns a coroutine function for asyncio, and else a plain function with its name and its arguments."""

    def call(*args, **kwargs):
        return native(handler(*args, **kwargs))

    call.__name__, call.__signature__ = handler.__name__, inspect.signature(handler)
    return handler if IS_ASYNC else call


def braced(id):
    """Returns the spelling of an id that the runner uses."""
    return re.sub(r"^fp(\d+)-", r"{fp:\1}:", id)


def span(ms):
    return None if ms is None else timedelta(milliseconds=ms)


def start_times(given):
    options = {name: span(given[f"{name}_ms"]) for name in ("delay", "start_within") if f"{name}_ms" in given}
    if "start_by_ms" in given:
        options["start_by"] = datetime.fromtimestamp(given["start_by_ms"] / 1000, UTC)
    return options


def policy(given):
    limits, options = given.get("timeout_policy", {}), {}
    options["retries"], options["retry_on"] = given.get("max_retries"), given.get("retryable_categories")
    options["backoff"] = span(given.get("backoff", {}).get("delay_ms"))
    options["timeout"] = span(limits.get("attempt_timeout_ms"))
    options["deadline"] = span(limits.get("execution_deadline_ms"))
    if "max_reclaim_count" in given:
        options["policy"] = {"max_reclaim_count": given["max_reclaim_count"]}
    return {name: value for name, value in options.items() if value is not None}


def options_of(given):
    """Returns the options of a submission, a message or a schedule."""
    same = ("lane", "priority", "tags", "idempotency_key", "keep_key", "quota", "quota_key", "singleton", "replacing")
    same += ("ordered_by", "fair_key", "after_failure", "group")
    options = {name: given[name] for name in same if name in given}
    return options | policy(given.get("policy") or {}) | start_times(given)


class Interpreter:
    def __init__(self, start, ctx):
        self.worker, self.version, self.ctx = start["worker"], str(start["version"]), ctx

    def send(self, question):
        number, answer = next(numbers), Future()
        answer.set_running_or_notify_cancel()
        answers[number] = answer
        question |= {"ask": number, "worker": self.worker, "execution": braced(self.ctx.id)}
        say(question)
        return answer

    async def ask(self, watches=False, **question):
        answer = self.send(question)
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
            await self.ask(gate=line["gate"], watches=not line.get("ignores_cancel"))
        except (asyncio.CancelledError, leasehold.Interrupted):
            if "on_cancel" in line:
                await self.ask(effect=line["on_cancel"])
            if line.get("returns_early"):
                raise Returned("unfinished") from None
            raise

    def fail(self, line, effect, count):
        for word, error in ("refuses", Permanent), ("fails", Transient), ("throws", RuntimeError), ("typo", NameError):
            if count <= line.get(word, 0):
                pause = {"retry_after": line["retry_after_ms"] / 1000} if "retry_after_ms" in line else {}
                raise error(f"{effect}#{count} {word}", **pause)

    async def body(self, line, steps, step):
        effect = line.get("effect", line["run"])
        count = await self.ask(effect=effect, key=step.idempotency_key(), step=step.name, attempt=self.ctx.attempt)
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
        if "undoes" in line:
            options["undoes"] = line["undoes"]
        limit = line.get("limit_ms")
        if timeout := line.get("timeout_ms", None if IS_ASYNC else limit):
            options["timeout"] = span(timeout)
        called = steps.run(line["run"], lambda step: native(self.body(line, steps, step)), **options)
        return await (asyncio.wait_for(called, limit / 1000) if IS_ASYNC and limit else done(called))

    async def chain(self, line, steps):
        await self.ask(effect=f"{line['chain']}{line['pages']}", attempt=self.ctx.attempt)
        child = [line | {"pages": line["pages"] - 1, "pad": "x" * line["pad_bytes"]}]
        if line["pages"] > 1 and line["detached"]:
            steps.spawn("next", "scenario", child, detached=True)
        elif line["pages"] > 1:
            await done(steps.call("next", "scenario", child))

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
                self.fail(line, effect, await self.ask(effect=effect, attempt=ctx.attempt))
            case {"abort": reason}:
                raise Permanent(reason)
            case {"gate": _}:
                await self.gate(line)
            case {"block": name}:
                path = await self.ask(block=name)
                while (opened := ctypes.PyDLL(None).open(os.fsencode(path), os.O_RDONLY)) < 0:
                    assert os.path.exists(path)
                os.close(opened)
            case {"subprocess": effect}:
                if await self.ask(effect=effect) == 1:
                    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
                        await self.ask(gate=effect)
                        code = await asyncio.to_thread(process.wait) if IS_ASYNC else process.wait()
                    raise subprocess.CalledProcessError(code, process.args)
            case {"stall": effect, "ms": ms}:
                self.send({"effect": effect})
                time.sleep(ms / 1000)
            case {"crash": effect, "times": times}:
                if await self.ask(effect=effect) <= times:
                    os._exit(1)
            case {"emit": text}:
                await done(ctx.emit(text))
            case {"info": name}:
                return [getattr(ctx, name)]
            case {"spend": budget}:
                await done(ctx.spend(budget, line.get("key"), tokens=line["tokens"]))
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
                options = {option: line[option] for option in ("detached", "group") if option in line}
                await done(steps.spawn(name, "scenario", child, **options, **start_times(line)).id())
            case {"chain": _}:
                await self.chain(line, steps)
            case {"ask": name, "key": key, "do": lines}:
                to, undo = (leasehold.Address("list", key), line.get("method", "plain")), line.get("undo") and "back"
                return [await done(steps.ask(name, *to, lines, undo=undo))]
            case {"tell": name, "key": key, "do": lines}:
                await done(steps.tell(name, leasehold.Address("list", key), line.get("method", "plain"), lines))
            case {"call": name, "child": child, "spread": True}:
                return [await done(steps.call(name, "scenario", child, spread=True))]
            case {"call": name, "child": child}:
                return [await done(steps.call(name, line.get("kind", "scenario"), child))]
            case {"all": children}:
                return [
                    await done(steps.all(steps.spawn(name, "scenario", children[name]) for name in sorted(children)))
                ]
            case {"receive": name, "topic": topic}:
                returns = StrictInt if line.get("as_number") else Any
                timeout = span(line.get("timeout_ms"))
                return [await done(steps.receive(name, topic, returns=returns, timeout=timeout, default="timed out"))]
            case {"first": name, "of": given}:
                branches = {label: self.branch(label, given[label], steps) for label in sorted(given)}
                won = await done(steps.first(name, branches))
                return [{won.name: won.value}]
            case {"approval": name}:
                options = {"timeout": span(line["timeout_ms"])} if "timeout_ms" in line else {}
                asked = Wait.quorum(line["quorum"], line["of"], **options) if "of" in line else Wait.approval(**options)
                return [(await done(steps.wait(name, asked))).is_approved]
            case {"close": name, "topic": topic}:
                return [await done(steps.close(name, topic, returns=StrictInt if line.get("as_number") else Any))]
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
                    values = await self.lines(caught, steps)
                    if line.get("reraises"):
                        raise
                    return values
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
