"""Measures the Python SDK on asyncio. This process is caller and worker of the server that its last argument names."""

import asyncio
import time

from leasehold import AsyncClient, Steps, Task, Worker

from measure import (
    BULK,
    RETRIES,
    STEPS,
    TIMEOUT_S,
    WORK_S,
    address,
    bulk,
    check,
    count,
    end,
    fastest,
    paced,
    report,
    wanted,
    warm_calls,
)

JOB = Task("job", str, type(None))
TEN = Task("ten", str, type(None))
GUARDED = Task("guarded", str, type(None), retries=RETRIES, timeout=TIMEOUT_S)
client = AsyncClient(address)
worker = Worker("bench", url=address, slots=256, prefetch=500) if fastest else Worker("bench", url=address)
left = count
first_ran_at = 0.0
all_ran = asyncio.Event()


@worker.on(JOB)
async def job(text: str) -> None:
    global left, first_ran_at
    check(text)
    if left == count:
        first_ran_at = time.monotonic()
    left -= 1
    if not left:
        all_ran.set()


@worker.on(GUARDED)
async def slow(text: str) -> None:
    await asyncio.sleep(WORK_S)
    end(text)


@worker.on(TEN)
async def ten(text: str, steps: Steps) -> None:
    check(text)
    for step in range(STEPS):
        await steps.run(("step", step), body)


async def body(_: object) -> int:
    return 1


async def call_ten(text: str) -> None:
    await (await client.submit(TEN, text)).result()


async def warm_bulk(name: str, task: Task[str, None]) -> None:
    """Submits `count` jobs, and reports all but the first call."""
    warm = min(count // 2, BULK)
    await bulk(warm, lambda texts: client.submit_many(task, texts))
    report(name, count - warm, await bulk(count - warm, lambda texts: client.submit_many(task, texts)))


async def completed() -> int:
    """Returns the stored completions. The server counts them in memory."""
    return int((await client.call("read_stats", wait_ms=20_000))["total"]["states"]["completed"])


async def with_worker() -> int:
    """Returns the number of executions. One worker runs them all, because a stop waits up to two seconds for a poll."""
    ended = 0
    if "drain" in wanted:
        assert await completed() == 0
        await bulk(count, lambda texts: client.submit_many(JOB, texts))
    async with worker.lifespan():
        if "drain" in wanted:
            await all_ran.wait()
            while await completed() < count:
                await asyncio.sleep(0.002)
            report("drain", count, time.monotonic() - first_ran_at)
            ended += count
        if "steps" in wanted:
            ended += await warm_calls("steps", call_ten)
        if "p99" in wanted:
            ended += await paced(lambda text: client.submit(GUARDED, text))
    return ended


async def without_worker() -> int:
    """Returns the number of executions."""
    waiting = 0
    for name, task in [("bulk", JOB), ("retries", GUARDED)]:
        if name in wanted:
            await warm_bulk(name, task)
            waiting += count
    if "submit" in wanted:
        waiting += await warm_calls("submit", lambda text: client.submit(JOB, text))
    return waiting


async def main() -> None:
    ended = await with_worker() if {"drain", "steps", "p99"}.intersection(wanted) else 0
    print(f"stored {ended} {await without_worker()}")


asyncio.run(main())
