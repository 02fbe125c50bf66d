"""Runs Pydantic AI's own suite for durable engines."""

import pytest
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun

from leasehold import Worker
from leasehold.agents.pydantic_ai import Durable


class Engine:
    name = "Leasehold"

    def __init__(self, leasehold):
        self._client = leasehold.async_client
        worker = Worker(step_defaults={"retries": 0})
        worker.on("agent")(self._handle)
        leasehold.start(worker)

    async def _handle(self, prompt, steps):
        try:
            self._output = (await self._agent.run(prompt)).output
        except Exception as error:
            self._output = error

    def durability(self):
        return Durable()

    async def run(self, agent, prompt):
        self._agent = agent
        return await self._record(await self._client.submit("agent", prompt))

    async def recover(self, run, *, after=None):
        execution = self._client.execution(run.id)
        await execution.replay(**{"keep_steps": True} if after is None else {"from_step": run.units[after]})
        return await self._record(execution)

    async def _record(self, execution):
        await execution.result()
        entries = await execution.steps()
        units, failed = ([entry["name"] for entry in entries if entry["kind"] == kind] for kind in ("result", "error"))
        return EngineRun(execution.id, vars(self).pop("_output"), units, failed=failed)


class TestLeasehold(DurableEngineSuite):
    @pytest.fixture
    def anyio_backend(self):
        return "asyncio"

    @pytest.fixture
    def engine(self, leasehold):
        return Engine(leasehold)
