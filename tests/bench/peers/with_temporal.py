"""Measures Temporal's development server, which `offline.sh` starts. This process is caller and worker."""

import asyncio
import uuid
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

with workflow.unsafe.imports_passed_through():
    from measure import STEPS, TIMEOUT_S, calls, check, eventually, fastest, payload, report, warm_calls

SERVER = "127.0.0.1:7233"


@activity.defn
async def body() -> int:
    return 1


@workflow.defn
class Ten:
    @workflow.run
    async def run(self, text: str) -> None:
        check(text)
        execute = workflow.execute_local_activity if fastest else workflow.execute_activity
        for _ in range(STEPS):
            await execute(body, start_to_close_timeout=timedelta(seconds=TIMEOUT_S))


async def main() -> None:
    await eventually(lambda: Client.connect(SERVER), RuntimeError)
    client = await Client.connect(SERVER)
    options = {"workflow_runner": UnsandboxedWorkflowRunner()} if fastest else {}

    async def call(text: str) -> None:
        name = str(uuid.uuid4())
        await client.execute_workflow(Ten.run, text, id=name, task_queue="bench", request_eager_start=fastest)

    async with Worker(client, task_queue="bench", workflows=[Ten], activities=[body], **options):
        if fastest:
            await warm_calls("steps", call)
        else:
            # One call of each caller takes many seconds, so a single call warms up.
            await call(payload())
            report("steps", *await calls(call, 1.5))


# The sandbox imports this module again for each workflow.
if __name__ == "__main__":
    asyncio.run(main())
