"""Measures a task queue in Python. This process is the caller, and forks the workers."""

import asyncio
import ctypes
import multiprocessing
import signal
import time
from collections.abc import Callable
from multiprocessing.synchronize import Event
from typing import Protocol

from measure import BULK, bulk, count, ends, paced, payload, report, setting, until, wanted, warm_calls

CUT_OFF_S = 3
PR_SET_PDEATHSIG = 1

# These queues take a second or two for so many jobs.
JOBS = 5000
BULK_JOBS = 20_000


class Queue(Protocol):
    """A queue whose plain job calls `end` at once. Its guarded job has retries and a timeout, and waits 20 ms first."""

    async def open(self) -> None: ...

    async def submit(self, text: str, guarded: bool) -> object: ...

    async def submit_many(self, texts: list[str], guarded: bool) -> object: ...

    async def unfinished(self) -> int:
        """Returns the jobs whose completion the store has not recorded."""


class Workers:
    """Processes that start to work on a signal. They are forked before the caller has a loop or a connection."""

    def __init__(self, work: Callable[[], object], processes: int) -> None:
        context = multiprocessing.get_context("fork")
        self.started = context.Event()
        self.processes = [context.Process(target=self.serve, args=(work, self.started)) for _ in range(processes)]
        for process in self.processes:
            process.start()

    @staticmethod
    def serve(work: Callable[[], object], started: Event) -> None:
        # A caller that is killed must leave no worker behind.
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        started.wait()
        work()

    def kill(self) -> None:
        for process in self.processes:
            process.kill()
            process.join()


async def settle(queue: Queue) -> None:
    async with asyncio.timeout(30):
        while await queue.unfinished():
            await asyncio.sleep(0.05)


async def drain(queue: Queue, workers: Workers, jobs: int) -> None:
    """The clock runs from the first handler to the last, so it leaves out the start of the processes."""
    await bulk(jobs, lambda texts: queue.submit_many(texts, False))
    assert await queue.unfinished() == jobs
    workers.started.set()
    await until(lambda: any(ends[:jobs]))
    first_seen = time.monotonic()
    await until(lambda: all(ends[:jobs]) or (setting == "default" and time.monotonic() - first_seen > CUT_OFF_S))
    times = [moment for moment in ends[:jobs] if moment]
    cut = len(times) < jobs
    if not cut:
        await settle(queue)
    report("drain", len(times), max(times) - min(times), cut)
    workers.kill()


async def warm_bulk(name: str, queue: Queue, guarded: bool) -> None:
    jobs = min(count, BULK_JOBS)
    await queue.submit_many([payload() for _ in range(min(count, BULK))], guarded)
    before = await queue.unfinished()
    seconds = await bulk(jobs, lambda texts: queue.submit_many(texts, guarded))
    assert await queue.unfinished() == before + jobs
    report(name, jobs, seconds)


async def figures(queue: Queue, workers: Workers, backlog: int) -> None:
    await queue.open()
    if "p99" in wanted:
        workers.started.set()
        await paced(lambda text: queue.submit(text, True))
        await settle(queue)
    if "drain" in wanted:
        await drain(queue, workers, min(count, backlog))
    if "bulk" in wanted:
        await warm_bulk("bulk", queue, False)
    if "retries" in wanted:
        await warm_bulk("retries", queue, True)
    if "submit" in wanted:
        await warm_calls("submit", lambda text: queue.submit(text, False))


def measure(queue: Queue, work: Callable[[], object], processes: int, backlog: int = JOBS) -> None:
    workers = Workers(work, processes)
    try:
        asyncio.run(figures(queue, workers, backlog))
    finally:
        workers.kill()
