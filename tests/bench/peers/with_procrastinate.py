"""Measures Procrastinate on PostgreSQL."""

import asyncio

from procrastinate import App, PsycopgConnector, RetryStrategy

from measure import RETRIES, TIMEOUT_S, WORK_S, address, end, fastest, wanted
from queues import measure

UNFINISHED = "SELECT count(*) AS jobs FROM procrastinate_jobs WHERE status <> 'succeeded'"

POOL = {"min_size": 8} if fastest else {}
app = App(connector=PsycopgConnector(conninfo=address, **POOL))


@app.task(name="plain")
async def plain(text: str) -> None:
    end(text)


@app.task(name="slow", retry=RetryStrategy(max_attempts=RETRIES, exponential_wait=2))
async def slow(text: str) -> None:
    # Procrastinate has no timeout of its own.
    async with asyncio.timeout(TIMEOUT_S):
        await asyncio.sleep(WORK_S)
    end(text)


class Queue:
    async def open(self) -> None:
        await app.open_async()
        await app.schema_manager.apply_schema_async()

    async def submit(self, text: str, guarded: bool) -> object:
        return await (slow if guarded else plain).defer_async(text=text)

    async def submit_many(self, texts: list[str], guarded: bool) -> object:
        return await (slow if guarded else plain).batch_defer_async(*[{"text": text} for text in texts])

    async def unfinished(self) -> int:
        return int((await app.connector.execute_query_one_async(UNFINISHED))["jobs"])


async def work() -> None:
    options = {"concurrency": 16, "delete_jobs": "successful"} if fastest else {}
    async with app.open_async():
        await app.run_worker_async(**options)


# A worker fetches one job at a time, so more processes than cores help.
measure(Queue(), lambda: asyncio.run(work()), 4 if fastest and "drain" in wanted else 1, backlog=1000)
