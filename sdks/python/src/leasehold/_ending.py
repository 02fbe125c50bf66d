"""Waits for an execution to finish, and keeps waiting through outages.

One long poll normally waits for the end and returns the result too. An API key without the scope `payloads` may not use
it, and a proxy may drop the header that has the state. The client then uses `wait_terminal`, which returns only the
final state.
"""

from __future__ import annotations

import math
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from ._overload import is_overload
from ._transport import DEADLINE, OUTAGE_MAX, PATIENCE, WAIT_MAX, advised_pause, is_outage
from .errors import LeaseholdError, Refused, ResultErased, StillRunning

if TYPE_CHECKING:
    from .execution import AsyncExecution

ERASED_TAG = "leasehold.erased"
"""The tag of an execution whose personal data was erased."""


class Ending(NamedTuple):
    state: str
    result: bytes | None
    """None if it has not been read. An execution without a result has empty bytes."""


async def wait_for_end(execution: AsyncExecution[Any], end: float, *, wants_result: bool) -> Ending:
    """Raises `StillRunning` at the monotonic time `end`."""
    try:
        return await _wait(execution, end, wants_result)
    except StillRunning as error:
        error.execution = execution
        raise


async def _wait(execution: AsyncExecution[Any], end: float, wants_result: bool) -> Ending:
    """Long-polls until the execution ends. An outage is measured from `heard`, the time of the last response."""
    client, id = execution._client, execution.id
    transport, heard = client._transport, time.monotonic()
    while True:
        try:
            if client._skip_time:
                await client._skip_time(id, end)
            if wants_result:
                if ending := await _with_result(execution, _seconds_until(end)):
                    return ending
                # `wait_terminal` takes over, because behind a proxy that drops the header no end would ever show.
                wants_result = False
                heard = time.monotonic()
            if ending := await _without_result(execution, _seconds_until(end)):
                return ending
            heard = time.monotonic()
        except LeaseholdError as error:
            # An execution from a transactional submit does not exist until the server has read its inbox.
            is_early = execution._is_in_inbox and isinstance(error, Refused) and error.code == "execution_not_found"
            is_temporary = is_overload(error) or (is_outage(error) and transport.servers().is_proven)
            # An error that is not temporary gets a patience of 0, and so is raised at once.
            patience = PATIENCE if is_early else OUTAGE_MAX * is_temporary
            left = min(heard + patience, end) - time.monotonic()
            if left <= 0:
                raise
            await transport.io().sleep(max(min(advised_pause(error), left), 0.1))
            continue

        if time.monotonic() >= end:
            cause = ""
            # The explanation is optional. The caller gets the timeout even if the API key may not read the explanation.
            with suppress(LeaseholdError):
                found = await execution._call("explain_execution", deadline=2)
                cause = f" ({'; '.join(one['detail'] for one in found['blockers']) or found['summary']})"
            raise StillRunning(f"{id} did not finish in time{cause}; run `leasehold explain {id}` to see why")


async def check_not_erased(execution: AsyncExecution[Any], header: str | None = None) -> None:
    """Raises `ResultErased` if an erasure has removed the result. Without the server's header, it reads the tag."""
    is_erased = header == "true"
    if header is None:
        try:
            is_erased = ERASED_TAG in (await execution._call("describe_execution"))["tags"]
        except Refused as refusal:
            # A read token may not read tags, and retention may have removed the execution since its end.
            if refusal.code not in ("scope_missing", "execution_not_found"):
                raise
    if is_erased:
        raise ResultErased(execution.id)


def _seconds_until(end: float) -> float:
    """Returns the length of the next long poll."""
    return max(min(end - time.monotonic(), WAIT_MAX), 0)


async def _without_result(execution: AsyncExecution[Any], seconds: float) -> Ending | None:
    wait = {"timeout_ms": math.ceil(seconds * 1000)}
    answer = await execution._call("wait_terminal", wait, deadline=DEADLINE + seconds, overload_max=seconds)
    return Ending(answer["public_state"], None) if answer else None


async def _with_result(execution: AsyncExecution[Any], seconds: float) -> Ending | None:
    """Waits for the end and the result in one request.

    Returns `None` if the execution has not ended, or if the API key may not read results.
    """
    wait = {"wait_ms": math.ceil(seconds * 1000)}
    headers: list[Mapping[str, str]] = []
    try:
        data = await execution._call(
            "get_execution_result",
            wait,
            deadline=DEADLINE + seconds,
            overload_max=seconds,
            read=bytes,
            on_headers=headers.append,
        )
    except Refused as refusal:
        if refusal.code != "scope_missing":
            raise
        return None

    if state := headers[0].get("Leasehold-State"):
        if state == "completed" and data is None:
            await check_not_erased(execution, headers[0].get("Leasehold-Erased"))
        return Ending(state, data or b"")
    return None
