"""Cancels all executions of a group, the name that submits can give to related work.

The server cancels only the members that existed at a cut-off time, and needs several requests for a large group. A
member that is submitted after the cut-off escapes, so this module also warns a handler that submits into its own group.
"""

from __future__ import annotations

import time

from . import _current
from ._transport import DEADLINE, OUTAGE_MAX, Transport, advised_pause, is_outage
from ._values import Json
from .context import Context, SyncContext
from .errors import LeaseholdError

ROUND = 5
"""The seconds for which one request cancels members."""


async def cancel_all(transport: Transport, arguments: Json) -> int:
    """Cancels the group's members, and returns their number."""
    # The first request only fixes the cut-off. Its cursor carries that, so no later repeat can move it.
    answer = await _round(transport, arguments | {"wait_ms": 0})
    cancelled: int = answer["cancelled"]
    while cursor := answer.get("next"):
        answer = await _round(transport, arguments | {"cursor": cursor, "wait_ms": ROUND * 1000})
        cancelled += answer["cancelled"]
    return cancelled


async def _round(transport: Transport, arguments: Json) -> Json:
    """Sends one request, and retries it through an outage of a server that has responded before."""
    end = time.monotonic() + OUTAGE_MAX
    while True:
        try:
            return dict(await transport.call("cancel_group", arguments, repeat=True, deadline=DEADLINE + ROUND))
        except LeaseholdError as error:
            pause = max(advised_pause(error), 0.1)
            if not is_outage(error) or not transport.servers().is_proven or time.monotonic() + pause >= end:
                raise
            await transport.io().sleep(pause)


def warn_of_own_group(creates: list[Json]) -> None:
    """Warns a handler that submits into its own group."""
    ctx = _current.ctx.get()
    if not isinstance(ctx, Context | SyncContext) or ctx.group is None:
        return
    if any(create.get("policy", {}).get("group") == ctx.group for create in creates):
        ctx._lease.warn_once(
            None,
            "%s submits into its own group, so a cancel_all in progress may miss the new task; "
            "use steps.spawn(..., detached=True) instead",
        )
