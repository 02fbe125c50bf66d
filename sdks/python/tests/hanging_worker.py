"""A worker whose tasks hang or leak. `WORKER_OPTIONS` holds its options as JSON."""

import asyncio
import ctypes
import fcntl
import json
import os
import re
import subprocess
import time

from leasehold import Worker
from leasehold._supervisor.limits import resident_memory

worker = Worker(**json.loads(os.environ["WORKER_OPTIONS"]))
leaked = []

HANGS = {
    "regex": lambda: re.match(r"(\w+\s?)+$", "word" * 12 + "!"),
    "subprocess": lambda: subprocess.run(["sleep", "900"]),
    "process group": lambda: subprocess.run(["sleep", "900"], process_group=0),  # As GNU timeout does.
    "c": lambda: ctypes.CDLL(None).sleep(900),
    "c with the lock": lambda: ctypes.PyDLL(None).sleep(900),
}


def say(word):
    os.write(1, f"{word} {os.getpid()}\n".encode())


@worker.on("hang")
def hang(how):
    subprocess.Popen(["sleep", "900"])  # Holds the output open until its group is killed.
    say("hangs")
    while True:
        HANGS[how]()


@worker.on("hang in to_thread")
async def hang_in_to_thread(how):
    await asyncio.to_thread(hang, how)


@worker.on("hang between steps")
def hang_between_steps(how, steps):
    hang(how)


@worker.on("hang in a step")
def hang_in_a_step(how, steps):
    steps.run("hang", lambda _: hang(how), timeout=0.5, retries=0)


@worker.on("alone")
def alone(how):
    """Fails if an earlier try still runs, in any process."""
    with open("lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if how:
            hang(how)


@worker.on("long")
def long(steps, ctx):
    def wait():
        say("waits")
        while not os.path.exists("go"):
            time.sleep(0.02)

    steps.gather(wait)
    return steps.run("last", lambda _: [os.getpid(), ctx.attempt])


@worker.on("pid")
def pid():
    return os.getpid()


@worker.on("leak")
def leak(size):
    before = resident_memory()
    leaked.append(b"x" * size)
    return os.getpid(), before
