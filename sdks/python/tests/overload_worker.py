"""The Python worker of `cargo xtask faults --overload`. tests/faults/src/faults/overload/worker.rs describes it."""

import asyncio
import os
import sys
import time
from pathlib import Path

from leasehold import Actor, Permanent, Steps, SyncSteps, Worker

URL, NAME, SLOTS, GATES, *LANES = sys.argv[1:]
worker = Worker(NAME, url=URL, slots=int(SLOTS), lanes=LANES)


def say(line: str) -> None:
    os.write(1, f"{line}\n".encode())  # One write, so that the lines of threads do not mix.


def is_open(label: str) -> bool:
    return Path(GATES, label.split()[0]).exists()


def serve_async() -> None:
    @worker.on("hold")
    async def hold(label: str) -> str:
        say(f"start {label}")
        while not is_open(label):
            await asyncio.sleep(0.2)
        say(f"end {label}")
        return NAME

    @worker.on("fail")
    async def fail(label: str) -> None:
        raise Permanent(f"rejected by {await hold(label)}")

    @worker.on("step")
    async def step(label: str, steps: Steps) -> str:
        return await steps.run("hold", lambda _: hold(label))

    @worker.on("second")
    async def second(_: str) -> None:
        say("start second")
        await asyncio.sleep(1)

    @worker.actor
    class Counter(Actor, name=NAME, lane=f"{NAME}.actors"):
        count: int = 0

        async def add(self, label: str) -> str:
            self.count += 1
            return await hold(label)


def serve_blocking() -> None:
    @worker.on("hold")
    def hold(label: str) -> str:
        say(f"start {label}")
        while not is_open(label):
            time.sleep(0.2)
        say(f"end {label}")
        return NAME

    @worker.on("fail")
    def fail(label: str) -> None:
        raise Permanent(f"rejected by {hold(label)}")

    @worker.on("step")
    def step(label: str, steps: SyncSteps) -> str:
        return steps.run("hold", lambda _: hold(label))

    @worker.actor
    class Counter(Actor, name=NAME, lane=f"{NAME}.actors"):
        count: int = 0

        def add(self, label: str) -> str:
            self.count += 1
            return hold(label)


if NAME == "python-sync":
    serve_blocking()
else:
    serve_async()
worker.run()
