"""Makes submits without an idempotency key safe to retry, and chooses their partitions.

If the server keeps finished executions long enough for a retry to find them, such a submit gets a client-generated id.
Otherwise it gets a generated key, which costs the store an additional row. Consecutive submits share a partition,
because a store reads and writes neighbouring rows more cheaply.

Without an id or a key, a retry after a lost response would create the execution twice.
"""

from __future__ import annotations

import secrets
import time

from ._ids import rising_uuid
from ._transport import Transport
from ._values import Json
from .errors import LeaseholdError, Refused

RUN_MIN = 16
RUN_MAX = 256
"""`RUN_MIN` and `RUN_MAX` bound a *run*, which here means consecutive creates that share a partition."""

RUN_SHARE = 1 / 16
"""A longer run holds at most this share of the creates since the last lookup."""

FRESH = 10
"""The seconds for which the server's partitions are used. In a cluster they move."""

REPEAT_WINDOW_MS = 600_000
"""The time for which the server recognises the repeat of a create without a key of the caller."""

_NEEDS_KEY = frozenset(("on_duplicate", "keep_key", "debounce_max_ms", "debounce_waits", "submit_token"))
"""The members of a raw policy that concern the key."""


class Placement:
    """A create gets its id or key, and its partition, once, before it is first sent. Any server then finds a repeat."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._partitions: list[int] = []
        self._fresh_until = 0.0
        self._count = 0
        """The creates since the last lookup."""
        self._partition = 0
        self._left_in_run = 0
        self._clock_lead_ms: float | None = None
        """The server's time minus the monotonic time, for generating ids.

        It is `None` if the server does not keep finished executions long enough for ids to prevent duplicates.
        """

    async def place(self, bodies: list[Json]) -> None:
        """Adds an id, or a key and perhaps a partition, to each body that has no key."""
        free = []
        for body in bodies:
            if "idempotency_key" in body:
                continue
            if body.get("policy", {}).get("mailbox"):  # The mailbox chooses the partition.
                _give_key(body)
            else:
                free.append(body)

        # A process that submits little sends no further request.
        if self._count + len(free) >= RUN_MIN and time.monotonic() >= self._fresh_until:
            await self._learn()

        now_ms, engine = self._now_ms(), self._transport.servers().urls[0]
        partitions = self._partitions  # The thread of another request may replace them.
        for at, body in enumerate(free):
            if partitions and self._left_in_run <= 0:
                self._begin_run(partitions, len(free) - at)
            self._left_in_run -= 1
            self._count += 1
            if not partitions:
                _give_key(body)
            elif now_ms is None or _needs_key(body):
                _give_key(body)
                body["partition_id"] = self._partition
            else:
                body["execution_id"] = f"fp{self._partition}-{rising_uuid(engine, now_ms)}"

    def withdraw(self, body: Json, refusal: Refused) -> bool:
        """Returns true after removing a partition that the store lacks. No earlier try can have reached it."""
        if refusal.cause != "unknown_partition" or not body.keys() & {"partition_id", "execution_id"}:
            return False
        body.pop("partition_id", None)
        if body.pop("execution_id", None):
            _give_key(body)
        self._partitions, self._fresh_until = [], 0
        return True

    async def may_repeat(self, bodies: list[Json]) -> bool:
        """Returns false if retention may have removed the execution of an earlier try, which a repeat would double."""
        if not any("execution_id" in body for body in bodies):
            return True
        try:
            keeps_ended = (await self._transport.call("placement", {})).get("keeps_ended")
        except LeaseholdError:  # The caller reports that the outcome of its create is unknown.
            return False
        if not keeps_ended:
            self._clock_lead_ms = None
        return bool(keeps_ended)

    def _begin_run(self, partitions: list[int], left_in_request: int) -> None:
        # Long runs make a large bulk cheaper to store. But a partition uses one core and one shard, so runs grow only
        # as the bulk goes on, and a small batch of heavy workflows still spreads out.
        self._partition = secrets.choice(partitions)
        self._left_in_run = max(RUN_MIN, min(int(self._count * RUN_SHARE), left_in_request, RUN_MAX))

    def _now_ms(self) -> int | None:
        """Returns the server's time while creates may get ids."""
        now = time.monotonic()
        lead_ms = self._clock_lead_ms
        if lead_ms is None or now >= self._fresh_until:
            return None
        return int(now * 1000 + lead_ms)

    async def _learn(self) -> None:
        """Asks the server for its partitions and its time."""
        try:
            answer = await self._transport.call("placement", {}, deadline=2)
        except LeaseholdError:  # Creates work without partitions, and report an outage themselves.
            answer = {"partitions": []}
        now = time.monotonic()
        self._partitions = answer["partitions"]
        self._clock_lead_ms = answer["now_ms"] - now * 1000 if answer.get("keeps_ended") else None
        self._count = 0
        self._left_in_run = 0
        self._fresh_until = now + FRESH


def _needs_key(body: Json) -> bool:
    """Returns true if an id is not enough: the execution may be removed too soon, or an option needs a key."""
    policy = body.get("policy", {})
    retention_ms = policy.get("retention_ms")
    is_brief = isinstance(retention_ms, int) and retention_ms < REPEAT_WINDOW_MS
    return is_brief or "refuse_different" in body or not _NEEDS_KEY.isdisjoint(policy)


def _give_key(body: Json) -> None:
    """Adds a generated idempotency key.

    The prefix `~lh` lets the server delete the key once it expires. The time keeps new keys together in an index.
    """
    body["idempotency_key"] = f"~lh{time.time_ns() // 1_000_000:011x}{secrets.token_hex(10)}"
    body["policy"] = body.get("policy", {}) | {"dedup_window_ms": REPEAT_WINDOW_MS}
