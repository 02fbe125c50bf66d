"""Implements `Client.events`, a feed of the changes in the engine, such as claims and completions.

The feed can be resumed from a cursor. The server sends a new cursor now and then, in a `checkpoint` item.
"""

from __future__ import annotations

import math
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from typing import Literal, TypedDict

from ._options import check_options, listed
from ._transport import Transport
from ._values import Json


class EventOptions(TypedDict, total=False):
    """The options of `Client.events`.

    `family`, `namespace`, `lane`, `kind`, `tag` and `execution_id` are filters, and an event must match them all.
    """

    cursor: str | None
    """`now`, which is the default, `start`, or the `cursor` of an event."""
    family: Literal["lease", "completion", "signal", "tag", "operator", "worker", "budget", "step", "schedule", "audit"]
    namespace: str | None
    lane: str | Sequence[str]
    kind: str | Sequence[str]
    tag: str
    """A tag, written `key=value`."""
    execution_id: str
    checkpoints: bool
    """Also yields items of the type `checkpoint`, whose cursor moves on while no event matches."""


@dataclass(frozen=True)
class Event:
    """One change, such as a claim or an end."""

    type: str
    """What has happened, such as `lease_acquired`. Every end is `completed`, with its `outcome` in `details`."""
    id: str
    """The same in each delivery. A checkpoint's is empty."""
    execution_id: str | None
    """Pass it to `client.execution`. It is `None` if the event concerns no execution."""
    cursor: str
    """Resumes without a loss. Up to 100 events may then come again."""
    details: Json
    """All members, such as `outcome`, `labels` and `occurred_at`."""


async def subscribe(transport: Transport, options: Json) -> AsyncGenerator[Event]:
    """Returns the feed.

    It connects once to get a cursor, so that the feed starts at this call and not at its first read. After that, it
    holds a connection only while it is being read.
    """
    query = dict(check_options(options, EventOptions))
    has_checkpoints = query.pop("checkpoints", False)
    for option, member in ("lane", "lane_id"), ("kind", "kind"):
        if (given := query.pop(option, None)) is not None:
            query[member] = ",".join(listed(given))
    async with aclosing(transport.events("subscribe_events", query)) as items:
        query["cursor"] = (await anext(items))["cursor"]
    return _follow(transport, query, has_checkpoints)


async def _follow(transport: Transport, query: Json, has_checkpoints: bool) -> AsyncGenerator[Event]:
    """Yields the events. `passed` has the position of the last one from each partition, to drop repeats."""
    cursor, passed = query["cursor"], dict[str, list[float]]()
    async with aclosing(transport.events("subscribe_events", query)) as items:
        async for item in items:
            if item["item"] == "checkpoint":
                cursor = item["cursor"]
                if has_checkpoints:
                    yield Event("checkpoint", "", None, cursor, item)
                continue
            # A new connection repeats the events since the last checkpoint. Ids ascend within a partition, and the
            # last event of a change has no index.
            partition, *numbers = item["id"].split("-")
            if (place := [*map(int, numbers), math.inf]) > passed.get(partition, []):
                passed[partition], id = place, item.get("execution_id")
                yield Event(item["type"], item["id"], id and id.replace("{fp:", "fp").replace("}:", "-"), cursor, item)
