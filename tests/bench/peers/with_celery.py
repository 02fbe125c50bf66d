"""Measures Celery with Valkey as its broker. It has no result backend."""

import os
import time

from celery import Celery
from redis import Redis

from measure import RETRIES, TIMEOUT_S, WORK_S, address, end, fastest, wanted
from queues import measure

QUIET = "--without-mingle --without-gossip --without-heartbeat"

app = Celery("bench", broker=address)
if fastest:
    app.conf.update(task_ignore_result=True, task_protocol=1)


@app.task(name="plain")
def plain(text: str) -> None:
    end(text)


@app.task(name="slow", autoretry_for=(Exception,), max_retries=RETRIES, retry_backoff=True, time_limit=TIMEOUT_S)
def slow(text: str) -> None:
    time.sleep(WORK_S)
    end(text)


class Queue:
    """Celery's calls block, so the callers take turns. Threads would only compete for the interpreter."""

    async def open(self) -> None:
        self.store = Redis.from_url(address)
        app.producer_pool.acquire().release()

    async def submit(self, text: str, guarded: bool) -> object:
        return (slow if guarded else plain).delay(text)

    async def submit_many(self, texts: list[str], guarded: bool) -> object:
        with app.producer_or_acquire() as producer:
            return [(slow if guarded else plain).apply_async((text,), producer=producer) for text in texts]

    async def unfinished(self) -> int:
        return int(self.store.llen("celery") + self.store.hlen("unacked"))


def work(options: str) -> None:
    app.worker_main(f"--quiet worker --hostname {os.getpid()} {options}".split())


if not fastest:
    measure(Queue(), lambda: work(""), 1)
elif "p99" in wanted:
    # The pools `solo` and `threads` enforce no time limit.
    measure(Queue(), lambda: work(f"--pool prefork --concurrency 8 {QUIET}"), 1)
else:
    measure(Queue(), lambda: work(f"--pool solo --prefetch-multiplier 500 {QUIET}"), 2)
