"""Places the creates whose keys the SDK generates. A store reads and writes neighbours far more cheaply."""

from __future__ import annotations

import secrets
import time

from ._transport import Transport
from ._values import Json
from .errors import LeaseholdError, Refused

RUN = 16
"""The consecutive creates that share a partition."""

FRESH = 10
"""The seconds for which the server's partitions are used. In a cluster they move."""


class GeneratedKey(str):
    """A key that no later submit names, so it need not choose the partition."""

    __slots__ = ()

    @classmethod
    def new(cls) -> GeneratedKey:
        """The prefix lets the server delete it once it lapses. The time keeps new keys together in an index."""
        return cls(f"~lh{time.time_ns() // 1_000_000:011x}{secrets.token_hex(10)}")


class Placement:
    """A create gets its partition once, before it is first sent. Any server then finds its repeat there."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._partitions: list[int] = []
        self._fresh_until = 0.0
        self._count = self._partition = 0

    async def place(self, bodies: list[Json]) -> None:
        bodies = [body for body in bodies if _is_free(body)]
        # A process that submits little sends no further request.
        if self._count + len(bodies) >= RUN and time.monotonic() >= self._fresh_until:
            await self._learn()
        for body in bodies:
            if self._partitions:
                if self._count % RUN == 0:
                    self._partition = secrets.choice(self._partitions)
                body["partition_id"] = self._partition
            self._count += 1

    def withdraw(self, body: Json, refusal: Refused) -> bool:
        """Returns true after removing a partition that the store lacks. No earlier try can have reached it."""
        if "partition_id" not in body or refusal.cause != "unknown_partition":
            return False
        del body["partition_id"]
        self._partitions, self._fresh_until = [], 0
        return True

    async def _learn(self) -> None:
        try:
            self._partitions = (await self._transport.call("placement", {}, deadline=2))["partitions"]
        except LeaseholdError:  # An older server lacks the route, and the create itself reports an outage.
            self._partitions = []
        self._count, self._fresh_until = 0, time.monotonic() + FRESH


def _is_free(body: Json) -> bool:
    return isinstance(body.get("idempotency_key"), GeneratedKey) and not body["policy"].get("mailbox")
