"""Creates budgets and quotas by name.

The server identifies them by UUID. A name stands for a UUIDv5 that is derived from it, so no lookup is needed.
"""

from __future__ import annotations

import logging
import re
from contextlib import suppress
from typing import Literal
from uuid import UUID, uuid5

from ._transport import Transport
from ._values import Duration, Json, ms, present
from .errors import Refused

Of = Literal["budget", "quota"]

_LIMITS = ("max_concurrent", "max_requests_per_window")

log = logging.getLogger("leasehold")


def limit_id(name: str | UUID, of: Of) -> str:
    """Returns the id for which a name stands, as `Client.call` needs it. A UUID stands for itself."""
    with suppress(ValueError):
        return str(UUID(str(name)))
    if not (isinstance(name, str) and re.fullmatch(r"[^\s,\0-\x1f\x7f-\x9f]+", name) and len(name.encode()) <= 128):
        raise ValueError(f"{name!r} is not a valid {of} name; use a UUID, or 1 to 128 bytes without commas or spaces")
    if re.fullmatch(r"[-0-9a-fA-F]{30,}", name) and name.count("-") >= 3:
        raise ValueError(f"{name!r} is not a valid {of} name; it looks like a malformed UUID")
    return str(uuid5(UUID(int=0), f"{of}/{name}"))


async def create(transport: Transport, operation: str, limit: Json, given: str | UUID) -> Json:
    """Creates a limit under its name. An older server refuses that member, and needs only the id."""
    try:
        UUID(str(given))
    except ValueError:
        try:
            return dict(await transport.call(operation, {**limit, "name": given}, repeat=True))
        except Refused as refusal:
            if refusal.cause != "unknown_field" or refusal.field != "name":
                raise
    return dict(await transport.call(operation, limit, repeat=True))


def quota_of(id: str | UUID, max_concurrent: int | None, rate: int | None, per: Duration) -> Json:
    """Returns the request members for a quota's limits per key. The window is rounded up to whole seconds."""
    if 0 in (max_concurrent, rate):  # The server reads 0 as no limit.
        raise ValueError(
            f"a limit of the quota {id} is 0, but must be at least 1; "
            "pass None for no limit, or run `leasehold quota stop` to block all work"
        )
    quota = present(quota_policy_id=limit_id(id, "quota"), max_concurrent=max_concurrent)
    if rate is not None:
        seconds = -(-ms(per, "per") // 1000)
        quota |= {"max_requests_per_window": rate, "window_seconds": seconds}
        if ms(per, "per") % 1000:
            log.warning(
                "the quota %s allows %d starts in %d s, because per is rounded up to whole seconds", id, rate, seconds
            )
    return quota


def total_of(id: str | UUID, max_concurrent: int | None, rate: int | None, per: Duration) -> Json:
    """Returns the members for the limits over all keys.

    Unset ones are omitted, because an older server rejects them.
    """
    limits = quota_of(id, max_concurrent, rate, per)
    del limits["quota_policy_id"]
    return {f"total_{name}": value for name, value in limits.items()}


async def put(transport: Transport, quota: Json, given: str | UUID) -> Json:
    """Creates a quota policy, or replaces its limits."""
    if (answer := await create(transport, "create_quota_policy", quota, given))["outcome"] == "created":
        return answer
    # An update keeps the limits that it does not mention, and 0 removes one. Totals are removed in a second call, and
    # only if the response shows any.
    lifted = {limit: 0 for limit in _LIMITS if limit not in quota}
    updated = await transport.call("update_quota_policy", quota | lifted, repeat=True)
    stored = [f"total_{limit}" for limit in _LIMITS if updated.get("total", {}).get(limit)]
    if omitted := {limit: 0 for limit in stored if limit not in quota}:
        await transport.call("update_quota_policy", quota | omitted, repeat=True)
    return {"outcome": "updated"}
