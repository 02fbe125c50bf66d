"""The measurements that the Python scripts share. Arguments and output are those of `measure.js`."""

import asyncio
import math
import secrets
import sys
import time
from collections.abc import Awaitable, Callable
from multiprocessing.sharedctypes import RawArray

STEPS = 10
CALLERS = 16
PAYLOAD_BYTES = 1024
BULK = 500
BULK_CALLERS = 4

RETRIES = 5
TIMEOUT_S = 60
WORK_S = 0.02
PACE_PER_S = 100
PACED_TASKS = 1000

Submit = Callable[[str], Awaitable[object]]

setting = sys.argv[1]
fastest = setting == "fastest"
count = int(sys.argv[2])
wanted = sys.argv[3].split(",")
address = sys.argv[4]

# The time at which the handler of each numbered job has ended, or 0. Forked workers share this memory.
ends = RawArray("d", 2 * count)


def payload(number: int = 0) -> str:
    """Returns random text of 1 KiB that begins with the number."""
    return f"{number:08}{secrets.token_urlsafe((PAYLOAD_BYTES - 8) * 3 // 4)}"


def check(text: str) -> None:
    assert len(text) == PAYLOAD_BYTES


def end(text: str) -> None:
    """Records the end of a numbered job."""
    check(text)
    ends[int(text[:8])] = time.monotonic()


def report(name: str, finished: int, seconds: float, cut: bool = False) -> None:
    print(f"figure {name} {finished} {seconds} {'cut' if cut else 'whole'}", flush=True)


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await asyncio.sleep(0.02)


async def eventually(attempt: Callable[[], Awaitable[object]], error: type[Exception]) -> None:
    """Repeats an attempt while a server starts, and raises its last error after 30 seconds."""
    began = time.monotonic()
    while True:
        try:
            await attempt()
            return
        except error:
            if time.monotonic() - began > 30:
                raise
        await asyncio.sleep(0.1)


async def bulk(jobs: int, submit: Callable[[list[str]], Awaitable[object]]) -> float:
    """Submits numbered jobs, 500 a call from four callers. Returns the seconds."""
    left = [[payload(number) for number in range(first, min(first + BULK, jobs))] for first in range(0, jobs, BULK)]
    began = time.monotonic()

    async def caller() -> None:
        while left:
            await submit(left.pop())

    await asyncio.gather(*[caller() for _ in range(BULK_CALLERS)])
    return time.monotonic() - began


async def calls(call: Submit, seconds: float) -> tuple[int, float]:
    """Makes calls from 16 callers, each with one open at a time. Returns their number and their seconds."""
    started = 0
    began = time.monotonic()

    async def caller(text: str) -> None:
        nonlocal started
        while started < count and time.monotonic() - began < seconds:
            started += 1
            await call(text)

    await asyncio.gather(*[caller(payload()) for _ in range(CALLERS)])
    return started, time.monotonic() - began


async def warm_calls(name: str, call: Submit) -> int:
    """Reports calls after a second of the same. Returns the number of all."""
    warm, _ = await calls(call, 1)
    measured, seconds = await calls(call, 1.5)
    report(name, measured, seconds)
    return warm + measured


async def paced(submit: Submit) -> int:
    """Submits at a fixed rate, and reports the p99 from a task's due time to its `end`. Returns the number of all."""
    tasks = min(count, PACED_TASKS)
    warm = min(count, PACE_PER_S)

    async def run(numbers: range) -> list[float]:
        texts = [payload(number) for number in numbers]
        began = time.monotonic()
        dues = [began + place / PACE_PER_S for place in range(len(numbers))]
        submits = []
        for text, due in zip(texts, dues, strict=True):
            await asyncio.sleep(due - time.monotonic())
            submits.append(asyncio.ensure_future(submit(text)))
        await asyncio.gather(*submits)
        await until(lambda: all(ends[numbers.start : numbers.stop]))
        return sorted(ends[number] - due for number, due in zip(numbers, dues, strict=True))

    await run(range(tasks, tasks + warm))
    print("paced begins", flush=True)
    times = await run(range(tasks))
    print("paced ends", flush=True)
    await asyncio.sleep(0.2)
    report("p99", tasks, times[math.ceil(tasks * 0.99) - 1])
    return warm + tasks
