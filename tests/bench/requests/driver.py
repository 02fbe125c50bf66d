"""Follows the commands of `bench requests` with the Python SDK on asyncio. `src/requests/driver.rs` describes them."""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from typing import Any

from leasehold import Actor, AsyncClient, Steps, Task, Worker

CALLERS = 16
TEXT = "x" * 1022

JOB = Task("job", str, type(None))
SLOW = Task("slow", str, type(None))
TEN = Task("ten", str, int)

client = AsyncClient(sys.argv[1])
running = AsyncExitStack()


class Tally(Actor, name="tally"):
    count: int = 0

    async def add(self, number: int) -> None:
        assert self.count == number
        self.count += 1


async def job(text: str) -> None:
    assert text == TEXT


async def slow(text: str) -> None:
    await asyncio.sleep(0.03)


async def ten(text: str, steps: Steps) -> int:
    return sum([await steps.run(("step", step), one) for step in range(10)])


async def one(_: object) -> int:
    return 1


def worker_of(url: str, setting: str) -> Worker:
    worker = Worker("bench", url=url)
    if setting == "actor":
        worker.actor(Tally)
    else:
        worker.on(JOB)(job)
        worker.on(SLOW)(slow)
        worker.on(TEN)(ten)
    return worker


async def calls(count: int, call: Callable[[int], Awaitable[object]]) -> None:
    """Makes a call for each number, from callers that each have one open at a time."""
    numbers = iter(range(count))

    async def caller() -> None:
        for number in numbers:
            await call(number)

    await asyncio.gather(*[caller() for _ in range(CALLERS)])


async def call_ten(_: int) -> None:
    assert await (await client.submit(TEN, TEXT)).result() == 10


async def follow(command: dict[str, Any]) -> object:
    match command["name"]:
        case "start":
            await running.enter_async_context(worker_of(command["url"], command["setting"]).lifespan())
        case "stop":
            await running.aclose()
        case "submit":
            await calls(command["count"], lambda _: client.submit(JOB, TEXT))
        case "steps":
            await calls(command["count"], call_ten)
        case "ask":
            await calls(command["count"], lambda key: client.actor(Tally, str(key)).ask(Tally.add, 0))
        case "result":
            return await client.execution(command["id"]).result()
        case name:
            raise ValueError(f"unknown command: {name}")
    return None


async def main() -> None:
    async with client, running:
        while line := await asyncio.to_thread(sys.stdin.readline):
            print(json.dumps(await follow(json.loads(line))), flush=True)


asyncio.run(main())
