"""Measures DBOS in Python: workflows of ten steps in the threads of their callers, or a queue."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from dbos import DBOS

from measure import CALLERS, STEPS, address, calls, check, fastest, report, warm_calls

DBOS(config={"name": "bench", "system_database_url": address, "enable_otlp": False, "log_level": "ERROR"})
starts: list[float] = []
ran = threading.Semaphore(0)


@DBOS.step()
def body() -> int:
    return 1


@DBOS.workflow()
def ten(text: str) -> None:
    check(text)
    for _ in range(STEPS):
        body()


@DBOS.workflow()
def job(text: str) -> None:
    check(text)
    starts.append(time.monotonic())
    ran.release()


def completed() -> int:
    return len(DBOS.list_workflows(status="SUCCESS", load_input=False, load_output=False))


def queue(runner: asyncio.Runner, name: str, seconds: float) -> tuple[int, float, float]:
    """A queue is not polled before it is registered. DBOS notices that late, so the clock starts at the first job.

    Returns the number of jobs, and the seconds of their submission and of their drain.
    """
    starts.clear()
    before = completed()
    jobs, submit_s = runner.run(calls(lambda text: asyncio.to_thread(DBOS.enqueue_workflow, name, job, text), seconds))
    assert not starts
    DBOS.register_queue(name, polling_interval_sec=0.01)
    for _ in range(jobs):
        ran.acquire()
    while completed() < before + jobs:
        time.sleep(0.01)
    drain_s = time.monotonic() - starts[0]
    DBOS.delete_queue(name)
    return jobs, submit_s, drain_s


DBOS.launch()
with asyncio.Runner() as runner:
    runner.get_loop().set_default_executor(ThreadPoolExecutor(CALLERS))
    if fastest:
        queue(runner, "warm", 0.5)
        jobs, submit_s, drain_s = queue(runner, "jobs", 1.5)
        report("submit", jobs, submit_s)
        report("drain", jobs, drain_s)
    else:
        total = runner.run(warm_calls("steps", lambda text: asyncio.to_thread(ten, text)))
        assert completed() == total
DBOS.destroy()
