"""The calls of a worker that share a request."""

import asyncio

import pytest
from conftest import PATIENCE

from leasehold._worker.batch import Batcher


class Server:
    """Lists the number of calls in each request, and holds the first request."""

    def __init__(self):
        self.sizes, self.answers = [], asyncio.Event()

    async def call(self, operation, body, **options):
        self.sizes.append(size := len(body["head"]["items"]) if operation == "exchange" else 1)
        if len(self.sizes) == 1:
            await self.answers.wait()
        return [{}] * size if operation == "exchange" else {}


async def turns():
    for _ in range(50):
        await asyncio.sleep(0)


@pytest.mark.parametrize(("first", "sizes"), [("write_steps", [1, 2]), ("renew", [1, 1, 1])])
def test_a_call_behind_a_write_of_steps_travels_with_the_next_write(monkeypatch, first, sizes):
    monkeypatch.setattr("leasehold._worker.batch.GATHER_MAX", PATIENCE)
    monkeypatch.setattr("leasehold._worker.batch.QUIET_WAIT_MAX", PATIENCE)

    async def main():
        batcher = Batcher(server := Server())
        held = batcher.call(first, dict)
        await turns()
        other = batcher.call("write_steps", dict)
        await turns()
        server.answers.set()
        await held
        await asyncio.gather(batcher.call("write_steps", dict), other)
        return server.sizes

    assert asyncio.run(main()) == sizes


def test_an_unanswered_write_of_steps_blocks_no_renewal():
    async def main():
        batcher = Batcher(Server())
        held = batcher.call("write_steps", dict)
        await turns()
        await asyncio.wait_for(batcher.call("renew", dict), PATIENCE)
        assert not held.done()

    asyncio.run(main())
