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

Of = Literal["budget", "quota"]

_LIMITS = ("max_concurrent", "max_requests_per_window", "total_max_concurrent", "total_max_requests_per_window")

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
    """Creates a limit. The server shows it under the name `given`, unless that is a UUID."""
    try:
        UUID(str(given))
    except ValueError:
        limit = limit | {"name": given}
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
    """Returns the members for the limits over all keys."""
    limits = quota_of(id, max_concurrent, rate, per)
    del limits["quota_policy_id"]
    return {f"total_{name}": value for name, value in limits.items()}


async def put(transport: Transport, quota: Json, given: str | UUID) -> Json:
    """Creates a quota policy, or replaces its limits."""
    if (answer := await create(transport, "create_quota_policy", quota, given))["outcome"] == "created":
        return answer
    # An update keeps the limits that it does not mention, and 0 removes one.
    await transport.call("update_quota_policy", dict.fromkeys(_LIMITS, 0) | quota, repeat=True)
    return {"outcome": "updated"}
