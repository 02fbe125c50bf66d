"""Passes a task and the calls under its lease through the worker's codec.

The codec encrypts values, and moves large ones to object storage. Either can fail: a key may be missing, or the storage
may be down. That is not the task's fault, so it must use no retry. An upload is retried under the lease, and a task
that cannot be decoded is postponed.
"""

from __future__ import annotations

import asyncio
import base64
import json
import math
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING, Any, TypeVar

from .._pauses import doubling_pauses
from .._values import Json, Misfit, Verbatim, decode, dumps, fitted, members_of
from ..codec.calls import STORED, Coder, encode_request
from ..codec.envelope import MARK
from ..codec.places import ENTRY, REQUESTS, SUSPENSION
from ..codec.transfers import Waiter
from ..errors import CodecError, LeaseholdError, Refused, Unreachable

if TYPE_CHECKING:
    from .lease import Lease

T = TypeVar("T")

DOUBLINGS_MAX = 12
"""Each park in a row doubles the next wait. After this many, the wait has reached its limit of an hour."""


class _WaitingTask(Waiter):
    """A task that waits for a download, or for the upload of an operation's values."""

    def __init__(self, lease: Lease, operation: str | None = None) -> None:
        self._lease = lease
        self._operation = operation

    def patience(self) -> float:
        """Returns the seconds before a stalled transfer is repeated. The minimum is a sixth of the lease."""
        # The lease is not renewed while the task makes up for lost time, so a retry must come before it expires.
        if not (timing := self._lease.timing):
            return math.inf
        return float(max(timing.renew_until - time.monotonic(), self._lease.task["lease_ttl_ms"] / 6000))

    def waiting(self) -> AbstractContextManager[None]:
        """Counts the wait as lost time, which does not count toward the task's timeout."""
        pause = self._lease.renewal_pause
        return pause.losing_time(time.monotonic()) if pause else nullcontext()

    def check(self, stalls: int) -> None:
        """Ends the wait once the lease is lost."""
        # After a cancel, the server still takes the result of a step, whose undo must run.
        is_needed = self._lease.lingers and self._operation == "write_steps" and stalls < 2
        if self._lease.is_lost and not is_needed:
            raise (Unreachable if self._operation else CodecError)(
                "the task ended while it was waiting for the codec's store"
            )

    async def report(self, stall: str | None) -> None:
        if stall:
            self._lease.log.warning("%s is waiting for the codec: %s", self._lease.id, stall)
        # The transfer must go on even if the server is away, or the lease has just ended.
        (error,) = await asyncio.gather(_show(self._lease, stall), return_exceptions=True)
        if error:
            self._lease.log.debug("cannot report the codec's status to the server: %r", error)


async def encoded(lease: Lease, operation: str, arguments: Json) -> Json:
    """Encodes the values of a call. If the codec's store is down, it retries for as long as the lease lasts.

    Giving the task back instead would repeat the work that produced the values.
    """
    if operation not in REQUESTS:
        return arguments

    waiter = partial(_WaitingTask, lease, operation)
    actor = lease.mailbox.get("name")
    pauses, has_waited = doubling_pauses(0.05, 5), False
    while True:
        try:
            request = await encode_request(lease.codec, lease.store_id, operation, arguments, actor, waiter)
        except Unreachable as error:
            if lease.is_lost or lease.has_lapsed:
                error._lease_call = operation
                raise
            if not has_waited:
                lease.log.warning("%s is waiting for the codec: %s", lease.id, error)
                await _show(lease, error)
        else:
            if has_waited:
                await _show(lease, None)
            return request

        has_waited = True
        with waiter().waiting():
            await asyncio.sleep(next(pauses))


def _decode(lease: Lease, work: Callable[[Coder], T]) -> Awaitable[T]:
    return Coder.run(lease.codec, work, waiter=partial(_WaitingTask, lease))


async def entries(lease: Lease, items: list[Json]) -> list[Json]:
    """Decodes the values of journal entries."""
    return await _decode(lease, lambda coder: list(coder.answer(items, ENTRY, for_worker=True)))


async def decoded(lease: Lease, operation: str, answer: Any) -> Any:
    """Decodes the values in the response to a call under the lease."""
    try:
        if operation in ("list_steps", "write_steps"):
            return answer | {"items": await entries(lease, answer["items"])}
        if operation == "read_suspension":
            return await _decode(lease, lambda coder: coder.answer(answer, SUSPENSION))
    except CodecError as error:
        if operation == "write_steps":  # It is stored. The run meets the error when it reads the missing entries.
            return answer | {"items": []}
        error._lease_call = operation
        raise
    return answer


async def open_task(lease: Lease) -> None:
    """Decodes the task's payload and its actor's state. The journal is decoded later, because most of it may be cached.

    If a message runs again under the same lease, only the state is new.
    """
    if not lease.is_decoded:
        lease.task |= await _decode(lease, lambda coder: _task(coder, lease.task, lease.payload))
        lease.is_decoded = True
    if lease.mailbox:
        lease.mailbox |= await _decode(lease, lambda coder: _mailbox(coder, lease))


def _task(coder: Coder, task: Json, data: bytes) -> Json:
    """Returns the decoded payload and suspension of a task."""
    # The engine builds two kinds of payloads around encoded values: that of a flow's member, with the results of its
    # upstreams, and that of an `after_failure` task, with the failure's reason.
    if data.startswith(MARK):
        data = coder.value(data)
    elif task.get("payload_encoding") == "json+results" and MARK in data:
        data = _results(coder, data)
    elif "leasehold.after_failure" in task["tags"] and b"$leasehold" in data:
        data = dumps(coder.answer(decode(data), ENTRY, for_worker=True))
    opened = Json(payload=data)
    if task.get("suspension"):
        opened["suspension"] = coder.answer(task["suspension"], SUSPENSION)
    return opened


def _results(coder: Coder, data: bytes) -> bytes:
    """Decodes the values that the engine has gathered for a member of a flow."""
    whole: Json = members_of(data)
    results, binary = (members_of(whole[name].data) if name in whole else {} for name in ("results", "results_base64"))

    def opened(value: Verbatim) -> tuple[bool, Verbatim]:
        plain = coder.value(value.data)
        try:
            decode(plain)
        except Misfit:
            return False, Verbatim(b'"%s"' % base64.b64encode(plain))
        return True, Verbatim(plain)

    names = list(results)
    values = coder.each([partial(opened, results.pop(name)) for name in names])
    for name, (is_json, value) in zip(names, values, strict=True):
        (results if is_json else binary)[name] = value
    is_json, value = opened(whole.get("payload", Verbatim(b"null")))
    whole |= {"payload": value} if is_json else {"payload": None, "payload_base64": value}
    return dumps(whole | {"results": results} | ({"results_base64": binary} if binary else {}))


def _mailbox(coder: Coder, lease: Lease) -> Json:
    """Returns an actor's decoded state and followers, the later messages that may run under the same lease.

    It adds `is_stale`, which is true if the state must be written again under the current key.
    """
    part = lease.mailbox
    opened = Json(is_stale=bool(lease.codec._layers))
    if "$leasehold" in part.get("stored", ""):
        snapshot = json.loads(part["stored"])
        if (data := dumps(snapshot["state"])).startswith(MARK):
            state, opened["is_stale"] = coder.opened(data)
            opened["stored"] = dumps(snapshot | {"state": Verbatim(state)}).decode(errors="replace")
    if "$leasehold" in part.get("followers", ""):
        followers = []
        # Stop at a follower that is large or unreadable. It stays in the mailbox, and runs later as a task of its own.
        with suppress(CodecError, Misfit):
            for one in json.loads(part["followers"]):
                if (data := dumps(one["payload"])).startswith(STORED):
                    break
                followers.append(one | {"payload": decode(coder.value(data))})
        opened["followers"] = json.dumps(followers)
    return opened


async def check_adoption(lease: Lease, spawn: Json) -> None:
    """Warns if a step reuses an earlier child whose payload predates encryption, so the server cannot compare it."""
    if not lease.codec._layers:
        return
    try:
        payload = base64.b64decode((await lease.read("read_execution_context", spawn["child_id"]))["input_payload"])
    except LeaseholdError as error:  # A worker's key need not read payloads.
        lease.log.debug("the payload of %s cannot be checked: %s", spawn["child_id"], error)
        return
    if payload not in (b"", b"null") and (not payload.startswith(MARK) or b'"digests":["sha256:' in payload):
        fault = "whose payload predates encryption and cannot be compared; rename the step if the payload has changed"
        lease.warn_once("", f"%s reuses the earlier child of step %r, {fault}", spawn["name"])


async def park(lease: Lease, error: CodecError, *, takes_steps: bool) -> bool:
    """Parks a workflow whose values cannot be decoded, for twice as long each time. Returns true if it has parked.

    A plain handler cannot park, because that stores a journal, which would then keep the handler from running.
    """
    await _show(lease, error)
    if not (takes_steps and (steps := lease.task.get("steps"))):
        return False
    lease.log.error("%s is waiting for the codec: %s", lease.id, error)

    # Count the parks in a row. Each has left an error without a step name at the end of the journal.
    last = {"execution_id": lease.id, "after": max(steps["length"] - DOUBLINGS_MAX, 0)}
    newest = reversed((await lease.repeat_uncoded("list_steps", last))["items"])
    parks = sum(one["kind"] == "error" for one in takewhile(lambda one: "name" not in one, newest))

    entry = {"kind": "error", "reason": fitted(str(error), 4096), "category": "step_misused"}
    lease.writes, lease.is_ending = lease.writes + 1, True
    write = {
        "sequence": lease.writes,
        "seen": steps["length"],
        "entries": [entry | {"sleep_ms": min(1000 << parks, 3_600_000)}],
        # No length of the journal ends this park, so only the entry's `sleep_ms` does.
        "park": {"until_length": 2**64 - 1, "waits_for": [{"kind": "error", "name": ""}]},
    }
    try:
        return bool((await lease.call("write_steps", write))["outcome"] == "parked")
    except Refused as refusal:
        lease.log.warning("cannot park %s while it waits for the codec: %s", lease.id, refusal)
        return False


async def _show(lease: Lease, error: Exception | str | None) -> None:
    """Reports the cause of a wait, or with `None` its end, so that `leasehold explain` can show it."""
    report = str(error) if error else ""
    with suppress(Refused):  # The log has the cause too.
        await lease.call("progress", {"cause": "codec_failing", "message": fitted(report, 4096)})
