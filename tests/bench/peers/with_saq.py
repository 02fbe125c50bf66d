"""Measures SAQ on Valkey."""

import asyncio

import saq

from measure import RETRIES, TIMEOUT_S, WORK_S, address, end, fastest, wanted
from queues import measure

# SAQ counts the first attempt among its `retries`.
GUARDS = {"retries": RETRIES + 1, "retry_delay": 1, "retry_backoff": True, "timeout": TIMEOUT_S}

# A negative time to live deletes a finished job at once.
KEEPING = {"ttl": -1} if fastest else {}


async def plain(_: object, *, text: str) -> None:
    end(text)


async def slow(_: object, *, text: str) -> None:
    await asyncio.sleep(WORK_S)
    end(text)


class Queue:
    """SAQ has no call for many jobs, so they are enqueued concurrently."""

    async def open(self) -> None:
        self.queue = saq.Queue.from_url(address)
        await self.queue.connect()

    async def submit(self, text: str, guarded: bool) -> object:
        if guarded:
            return await self.queue.enqueue("slow", text=text, **GUARDS, **KEEPING)
        return await self.queue.enqueue("plain", text=text, **KEEPING)

    async def submit_many(self, texts: list[str], guarded: bool) -> object:
        return await asyncio.gather(*[self.submit(text, guarded) for text in texts])

    async def unfinished(self) -> int:
        return int(await self.queue.count("incomplete"))


async def work() -> None:
    options = {"concurrency": 32} if fastest else {}
    await saq.Worker(saq.Queue.from_url(address), functions=[("plain", plain), ("slow", slow)], **options).start()


measure(Queue(), lambda: asyncio.run(work()), 2 if fastest and "drain" in wanted else 1)
