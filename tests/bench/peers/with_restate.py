"""Measures handlers of ten steps on Restate, which `offline.sh` starts. This process is caller and service."""

import asyncio
import os

import aiohttp
import restate
from hypercorn.asyncio import serve
from hypercorn.config import Config

from measure import STEPS, check, eventually, payload, warm_calls

SERVICE = "127.0.0.1:9080"

service = restate.Service("bench")


async def body() -> int:
    return 1


@service.handler()
async def ten(context: restate.Context, text: str) -> None:
    check(text)
    for step in range(STEPS):
        await context.run_typed(f"step-{step}", body)


async def main() -> None:
    config = Config.from_mapping(bind=[SERVICE], loglevel="ERROR", keep_alive_max_requests=2**31)
    async with asyncio.TaskGroup() as tasks, aiohttp.ClientSession(raise_for_status=True) as session:

        async def post(url: str, value: object) -> None:
            async with session.post(url, json=value) as response:
                await response.read()

        async def call(text: str) -> None:
            await post("http://127.0.0.1:8080/bench/ten", text)

        tasks.create_task(serve(restate.app([service]), config))
        deployment = {"uri": f"http://{SERVICE}"}
        await eventually(lambda: post("http://127.0.0.1:9070/deployments", deployment), aiohttp.ClientError)
        await eventually(lambda: call(payload()), aiohttp.ClientError)
        await warm_calls("steps", call)
        # A graceful stop would wait for the server to close its connections.
        os._exit(0)


asyncio.run(main())
