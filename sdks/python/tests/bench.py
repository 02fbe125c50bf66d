"""Measures the SDK against the server at LEASEHOLD_URL, and prints one line of JSON.

    python tests/bench.py drain|steps|actor [COUNT] [asyncio|blocking] [PREFETCH|earned] [SLOTS]

drain   COUNT tasks of 1 KiB are submitted first. The time runs from the worker's start to the last completion.
steps   16 callers each submit a task of ten steps and wait for its result, COUNT in all.
actor   COUNT messages for a pure method of one key are told first. The time runs from the worker's start to the last.
"""

import asyncio
import json
import sys
import time
from uuid import uuid4

from leasehold import Actor, AsyncClient, Task, Worker, method

scenario = sys.argv[1]
count = int(sys.argv[2]) if len(sys.argv) > 2 else {"drain": 20_000, "steps": 1000, "actor": 10_000}[scenario]
style = sys.argv[3] if len(sys.argv) > 3 else "asyncio"
prefetch = int(sys.argv[4]) if len(sys.argv) > 4 and sys.argv[4] != "earned" else None
slots = int(sys.argv[5]) if len(sys.argv) > 5 else {"asyncio": 256, "blocking": 64}[style]
task, payload = Task(scenario, str, lane=f"bench-{uuid4().hex}"), "x" * 1022
client, worker = AsyncClient(), Worker("bench", slots=slots, prefetch=prefetch)


async def drain():
    left, all_ran, loop = iter(range(count - 1, -1, -1)), asyncio.Event(), asyncio.get_running_loop()

    def in_thread(_):
        if not next(left):
            loop.call_soon_threadsafe(all_ran.set)

    async def on_loop(payload):
        in_thread(payload)

    worker.on(task)(on_loop if style == "asyncio" else in_thread)
    await client.submit_many(task, [payload] * count)
    began = time.perf_counter(), time.process_time()
    async with worker.lifespan():
        await all_ran.wait()
        while (await client.call("search_executions", lane=task.options["lane"], state="active", limit=1))["items"]:
            pass
        report(began)


async def steps():
    async def on_loop(_, steps):
        return sum([await steps.run(("step", n), lambda _, n=n: n) for n in range(10)])

    def in_thread(_, steps):
        return sum(steps.run(("step", n), lambda _, n=n: n) for n in range(10))

    async def call(numbers):
        for _ in numbers:
            assert await (await client.submit(task, payload)).result() == 45

    async def run(count):
        numbers = iter(range(count))
        await asyncio.gather(*[call(numbers) for _ in range(16)])

    worker.on(task)(on_loop if style == "asyncio" else in_thread)
    async with worker.lifespan():
        await run(16)
        began = time.perf_counter(), time.process_time()
        await run(count)
        report(began)


class Counter(Actor, name="counter"):
    count: int = 0

    @method(pure=True)
    def add(self) -> int:
        self.count += 1
        return self.count


async def actor():
    worker.actor(Counter)
    counter = client.actor(Counter, uuid4().hex)
    await asyncio.gather(*[counter.tell(Counter.add) for _ in range(count - 1)])
    began = time.perf_counter(), time.process_time()
    async with worker.lifespan():
        assert await counter.ask(Counter.add) == count
        report(began)


def report(began):
    seconds, processor = time.perf_counter() - began[0], time.process_time() - began[1]
    figures = {"throughput_per_s": round(count / seconds, 1), "cpu_us_per_job": round(processor * 1e6 / count)}
    setting = {"style": style, "slots": slots, "prefetch": prefetch, "n": count}
    print(json.dumps({"system": "leasehold-python", "scenario": scenario, **setting, **figures}))


asyncio.run({"drain": drain, "steps": steps, "actor": actor}[scenario]())
