"""Measures the Python SDK on asyncio. This process is caller and worker of the server that its last argument names."""

import asyncio
import time

from leasehold import AsyncClient, Steps, Task, Worker

from measure import STEPS, address, check, count, fastest, figure, payload, warm_calls

JOB, TEN = Task("job", str, type(None)), Task("ten", str, type(None))
client = AsyncClient(address)


async def bulk(jobs: int) -> str:
    left = [[payload() for _ in range(min(500, jobs - first))] for first in range(0, jobs, 500)]
    began = time.perf_counter()

    async def caller() -> None:
        while left:
            await client.submit_many(JOB, left.pop())

    await asyncio.gather(*[caller() for _ in range(4)])
    return figure("bulk", jobs, began)


async def drain(jobs: int) -> str:
    worker = Worker("bench", url=address, slots=256, prefetch=500) if fastest else Worker("bench", url=address)
    left, all_ran = jobs, asyncio.Event()

    @worker.on(JOB)
    async def job(text: str) -> None:
        nonlocal left
        check(text)
        if not (left := left - 1):
            all_ran.set()

    began = time.perf_counter()
    async with worker.lifespan():
        await all_ran.wait()
        # The stop is no part of the drain: it waits up to two seconds for the open poll.
        while (await client.call("search_executions", state="active", limit=1))["items"]:
            pass
        return figure("drain", jobs, began)


async def workflows() -> tuple[int, str]:
    worker = Worker("bench", url=address)

    @worker.on(TEN)
    async def ten(text: str, steps: Steps) -> None:
        check(text)
        for step in range(STEPS):
            await steps.run(("step", step), body)

    async def body(_: object) -> int:
        return 1

    async def call(text: str) -> None:
        await (await client.submit(TEN, text)).result()

    async with worker.lifespan():
        return await warm_calls("steps", call)


async def main() -> None:
    singles, submit = await warm_calls("submit", lambda text: client.submit(JOB, text))
    await drain(singles)
    lines = [submit, await bulk(count), await drain(count)]
    tens, steps = (0, "") if fastest else await workflows()
    print(*lines, steps, f"submitted {singles + count + tens}", sep="\n")


asyncio.run(main())
