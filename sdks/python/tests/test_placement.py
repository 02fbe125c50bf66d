"""How many consecutive creates share a partition."""

import asyncio
from collections import Counter
from itertools import count
from unittest.mock import AsyncMock, Mock

from leasehold._placement import Placement


def test_a_small_batch_spreads_over_partitions_and_a_large_bulk_has_runs_of_256(monkeypatch):
    draws = count()
    monkeypatch.setattr("leasehold._placement.secrets.choice", lambda partitions: partitions[next(draws)])
    clock = Mock(monotonic=lambda: 0, time_ns=lambda: 0)
    monkeypatch.setattr("leasehold._placement.time", clock)
    call = AsyncMock(return_value={"partitions": list(range(1024))})
    placement = Placement(Mock(call=call, servers=lambda: Mock(urls=["engine"])))

    def runs_of(*sizes):
        requests = [[{} for _ in range(size)] for size in sizes]
        for bodies in requests:
            asyncio.run(placement.place(bodies))
        return list(Counter(body["partition_id"] for bodies in requests for body in bodies).values())

    assert runs_of(256) == [16] * 16
    runs_of(*[1000] * 5)
    assert runs_of(1000) == [256, 256, 256, 232]
    assert runs_of(*[1] * 32) == [16, 16]

    clock.monotonic = lambda: 11
    assert runs_of(48) == [16, 16, 16]
