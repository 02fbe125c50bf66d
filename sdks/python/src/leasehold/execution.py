"""Handles of submitted executions and flows."""

from __future__ import annotations

import asyncio
import base64
import logging
import math
import time
import warnings
from collections.abc import AsyncGenerator, Awaitable, Iterator, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from uuid import uuid4

from ._blocking import blocking
from ._ending import check_not_erased, wait_for_end
from ._io import drive
from ._pauses import doubling_pauses
from ._transport import is_outage
from ._values import FALLBACK, MAILBOX_MARK, Duration, Json, Misfit, decode, encode, ms, present, wait_ms
from .errors import REJECTED, ExecutionFailed, LeaseholdError, Refused, StillRunning
from .flow import Member
from .task import Out

if TYPE_CHECKING:
    from .client import AsyncClient

T = TypeVar("T")

ENDS = ("completed", "failed", "cancelled", "expired", "skipped")
"""The final states of an execution."""

_WAITS_PER_STATUS = 20
"""A wait for a flow checks whether all members have ended each time it has waited for this many."""


@dataclass(frozen=True)
class StreamItem:
    """An item of `follow`. Its `type` is `frame`, `skipped`, `closed` or `ended`, and only a frame has `data`."""

    type: str
    data: bytes
    attempt: int | None
    """The attempt that wrote it, from 0. A later attempt may repeat the output of an earlier one."""
    cursor: str
    """Pass it to `follow` to resume after this item."""
    fields: Json = field(repr=False)
    """All members, as the HTTP API names them."""

    @property
    def text(self) -> str:
        """The data of a frame as text. It is empty for markers, but a retry mark after JSON repeats the last value."""
        text = self.data.decode(errors="replace")
        return "" if self.retried_step and text.startswith(MAILBOX_MARK) else text

    @property
    def retried_step(self) -> str | None:
        """The step whose earlier frames this mark withdraws. A `Transcript` applies it."""
        return self.fields.get("correlation_id") if self.fields.get("frame_type") == "step_retry" else None


def log_warnings(answer: Json) -> None:
    for warning in answer.get("warnings") or ():
        logging.getLogger("leasehold").warning("%s", warning)


def _end_of(timeout: Duration | None) -> float:
    """Returns the monotonic time at which a timeout expires."""
    return math.inf if timeout is None else time.monotonic() + wait_ms(timeout, "timeout") / 1000


def _first_seq(entries: list[Json], wanted: str) -> int | None:
    """Returns the journal position from which to replay the step or scope `wanted`, or `None` if it has no entry.

    That is its first entry that has not been forgotten, or else the first of those that were forgotten last. Tries that
    were retried do not count, because the steps that finished between them do not depend on this one.
    """
    kept, retried, forgotten = dict[str, int](), set[str](), None
    for entry in entries:
        if entry["kind"] == "forget":
            names, since = set(entry.get("names") or ()), entry.get("from") or math.inf
            gone = [name for name, seq in kept.items() if name in names or seq >= since]
            forgotten = min(map(kept.pop, gone), default=forgotten)
        elif (
            entry["kind"] != "ended" and "undoes" not in entry and f"{entry.get('name', '')}/".startswith(f"{wanted}/")
        ):
            name = entry["name"]
            if name not in kept or name in retried:
                kept[name] = entry["seq"]
                retried.discard(name)
                if entry["kind"] == "error" and entry.get("wake_at") is not None:
                    retried.add(name)
    return min(kept.values(), default=forgotten)


class AsyncExecution(Generic[Out]):
    """The handle of an execution. Keep its `id` to get another from `client.execution`, in any process.

    `is_duplicate` is true if the submit found it under a key, and created nothing. `differs` then lists which of
    `kind`, `payload`, `lane` and `policy` were not those of the submit. It is `["unknown"]` after a removal.
    """

    def __init__(self, client: AsyncClient, id: str, output: Any = Any, *, is_duplicate: bool = False) -> None:
        self.id, self.is_duplicate = id, is_duplicate
        self.differs: list[str] = []
        self._client, self._output = client, output
        self._is_in_inbox = False
        """True after a submit in a transaction, which the server may not have read yet."""
        self._earlier_holders: list[str] = []
        """The open executions that had the key by which `find` has returned this one."""

    def __repr__(self) -> str:
        return f"<Execution {self.id}>"

    async def _call(self, operation: str, arguments: Json | None = None, **options: Any) -> Any:
        arguments = {"execution_id": self.id, **present(**arguments or {})}
        return await self._client._transport.call(operation, arguments, **options)

    async def wait(self, timeout: Duration | None = None) -> str:
        """Waits for the end, and returns the state. Raises `StillRunning` after the timeout."""
        return (await wait_for_end(self, _end_of(timeout), wants_result=False)).state

    async def result(self, timeout: Duration | None = None) -> Out:
        """Waits for the result. Raises `ExecutionFailed` for any other end, and `StillRunning` after the timeout.

        Raises `ResultErased` if the execution completed and was then erased.
        """
        state, data = await wait_for_end(self, _end_of(timeout), wants_result=True)
        if state != "completed":
            raise await self._failure(state)
        if data is None:
            try:
                data = await self._call("get_execution_result", read=bytes)
            except Refused as refusal:
                if refusal.code != "result_not_found":
                    raise
                await check_not_erased(self)
        return self._decode(data)

    def _decode(self, data: bytes | None) -> Out:
        try:
            result: Out = decode(data, self._output)
        except Misfit as error:
            raise ValueError(f"the result of {self.id} does not match the task's output type: {error}") from None
        return result

    async def _failure(self, state: str) -> ExecutionFailed:
        """Reads the reason and the category of an execution that has not completed, and returns them as an error."""
        status = await self.status()
        reason = status.get("failure_reason") or status.get("cancellation_reason") or status.get("reason") or state
        last = status["current_attempt_index"]
        attempts = (await self._call("list_attempts", {"cursor": last - 1 if last else None}))["attempts"]
        category = attempts[-1].get("failure_category") if attempts and state in ("failed", "expired") else None
        if (
            category
            and category.startswith(REJECTED)
            and "mailbox.address" in (await self._call("describe_execution"))["tags"]
        ):
            category = category.removeprefix(REJECTED)
        return ExecutionFailed(self.id, state, category or state, reason)

    async def follow(self, cursor: str | None = None) -> AsyncGenerator[StreamItem]:
        """Yields the frames of all attempts as they are written, up to the item `ended`."""
        events = self._client._transport.events("follow_execution", {"execution_id": self.id, "cursor": cursor})
        async with aclosing(events):
            async for event in events:
                payload = event.get("payload", "")
                data = base64.b64decode(payload) if event.get("encoding") == "base64" else payload.encode()
                yield StreamItem(event["type"], data, event.get("attempt_index"), event["cursor"], event)
                if event["type"] == "ended":
                    return

    async def read_token(self, ttl: Duration | None = None) -> Json:
        """Returns `id`, `token` and `expires_at`, with which a browser follows this execution and no other.

        The token lasts 15 minutes by default.
        """
        life = {"ttl_ms": None if ttl is None else ms(ttl, "ttl")}
        return {"id": self.id, **await self._call("issue_read_token", life, repeat=True)}

    async def status(self) -> Json:
        """Returns `public_state`, `progress`, the times and more."""
        return dict(await self._call("read_execution_info"))

    async def explain(self) -> Json:
        """Returns the causes for which it does not run, with a `summary`."""
        return dict(await self._call("explain_execution"))

    async def steps(self) -> list[Json]:
        """Returns the entries of its journal, without the markers that workers store before a fallback."""
        page = await self._call("list_steps")
        entries: list[Json] = page["items"]
        while page.get("next") is not None:
            page = await self._call("list_steps", {"after": page["next"]})
            entries += page["items"]
        return [entry for entry in entries if not (entry.get("name") or "").startswith(FALLBACK)]

    async def send(self, topic: str, value: Any = None, *, idempotency_key: str | None = None) -> None:
        """Sends a message, which is kept until `Steps.receive` takes it."""
        message = {"topic": topic, "idempotency_key": idempotency_key or uuid4().hex}
        await self._call("send_message", message | encode(value).member("value", "value_base64"), repeat=True)

    async def approve(self, key: str, *, by: str | None = None, timeout: Duration = 10) -> None:
        """Votes at the waitpoint with this key: the name of a step, or of an approver in a quorum.

        It waits up to `timeout` for the execution to reach that wait. Authenticate the person `by` first.
        A handle from `find` raises `Refused` while an earlier execution of its key waits there too.
        """
        await self._vote("approved", key, by, timeout)

    async def reject(self, key: str, *, by: str | None = None, timeout: Duration = 10) -> None:
        """Votes against; see `approve`."""
        await self._vote("rejected", key, by, timeout)

    async def _vote(self, name: str, key: str, by: str | None, timeout: Duration) -> None:
        """Waits until the execution has a waitpoint with this key, and delivers the vote to it."""
        vote = {"signal_name": name, "source_identity": by, "idempotency_key": by or uuid4().hex}
        end, pauses = _end_of(timeout), doubling_pauses(0.02, 0.5)
        while True:
            page = await self._call("list_pending_waitpoints", {"limit": 1000})
            await self._refuse_ambiguous(key)
            for waitpoint in page["waitpoints"]:
                if waitpoint["waitpoint_key"] == key:
                    # With the id, a repeat cannot count for a later wait under the same key.
                    vote["waitpoint_id"] = waitpoint["waitpoint_id"]
                    await self._call("deliver_approval_signal", vote, repeat=True)
                    return
            if page["waitpoints"] or time.monotonic() >= end or (await self.status())["public_state"] in ENDS:
                # The server recognises a repeated vote, or names the cause of its refusal.
                await self._call("deliver_approval_signal", {**vote, "waitpoint_key": key})
                return
            await self._client._transport.io().sleep(next(pauses))

    async def _refuse_ambiguous(self, key: str) -> None:
        """Rejects a vote if an earlier execution with the same idempotency key also waits at the waitpoint `key`."""
        for id in self._earlier_holders:
            try:
                page = await self._call("list_pending_waitpoints", {"execution_id": id, "limit": 1000})
            except Refused as refusal:
                if refusal.code != "execution_not_found":
                    raise
                continue
            if any(waitpoint["waitpoint_key"] == key for waitpoint in page["waitpoints"]):
                message = (
                    f"the earlier execution {id} with this key is also waiting at {key!r}; "
                    "look up the execution by id to vote"
                )
                raise Refused(400, {"code": "invalid_input", "message": message})

    async def cancel(self, reason: str | None = None) -> None:
        """Cancels it, whether it waits or runs. Its open children are cancelled, and its undos run."""
        await self._call("cancel_execution", {"reason": reason})

    async def promote(self) -> None:
        """Ends its delay, its backoff or its next sleep at once."""
        await self._call("promote_delayed", {"now": True})

    async def replay(
        self,
        *,
        from_step: str | None = None,
        keep_steps: bool = False,
        force: bool = False,
        if_replays: int | None = None,
    ) -> None:
        """Runs an ended execution again. With `from_step`, that step and all later ones run again.

        A replay that could build on reversed work, such as shipping a refunded order, is refused with the code
        `unsafe_replay` unless you pass `force`. With `if_replays`, it is refused with `replayed_since` unless the
        execution has been replayed exactly that many times.

        With `keep_steps`, a message keeps its finished steps although its actor's state has changed since.
        """
        if keep_steps and from_step is not None:
            raise ValueError("from_step and keep_steps cannot be combined; pass only one")
        options = {"force": force or None, "if_replays": if_replays}
        if from_step is None:
            answer = await self._call("replay_keeping_steps" if keep_steps else "replay_execution", options)
            log_warnings(answer.get("Replayed") or answer)
            return
        if (seq := _first_seq(await self.steps(), from_step)) is None:
            raise ValueError(f"{self.id} has no step {from_step!r}; `leasehold steps {self.id}` lists its steps")
        log_warnings(await self._call("replay_steps", {**options, "from": seq}))


class AsyncFlowRun:
    """The submitted flow `id`. `run[member]` is the execution of a member, and `ids` has their ids by name."""

    def __init__(self, client: AsyncClient, id: str, ids: Mapping[str, str]) -> None:
        self.id, self.ids, self._client = id, ids, client

    def __getitem__(self, member: Member[Out] | str) -> AsyncExecution[Out]:
        name, output = (member, Any) if isinstance(member, str) else (member.name, member.task.output)
        return AsyncExecution(self._client, self.ids[name], output)

    async def wait(self, timeout: Duration | None = None) -> str:
        """Waits for the end, and returns `completed`, `failed` or `cancelled`."""
        end = _end_of(timeout)
        for waited, id in enumerate(self.ids.values(), 1):
            await AsyncExecution(self._client, id).wait(None if timeout is None else max(end - time.monotonic(), 0))
            if waited % _WAITS_PER_STATUS == 0 and await self._have_all_ended():
                break
        # The flow counts the end of its last member a moment later.
        while (state := (await self.status())["public_flow_state"]) not in ENDS:
            if time.monotonic() >= end:
                raise StillRunning(f"the flow {self.id} did not finish in time")
            await self._client._transport.io().sleep(0.02)
        return str(state)

    async def _have_all_ended(self) -> bool:
        """Returns false during an outage, because the wait for the next member outlasts it."""
        try:
            # A cancelled flow may still have running members.
            return (await self.status())["public_flow_state"] in ("completed", "failed")
        except LeaseholdError as error:
            if not is_outage(error):
                raise
            return False

    async def status(self) -> Json:
        """Returns `public_flow_state`, the counts and the joins."""
        return dict(await self._client.call("describe_flow", flow_id=self.id))

    async def cancel(self, reason: str | None = None) -> None:
        """Cancels all members."""
        await self._client._transport.call("cancel_flow", present(flow_id=self.id, reason=reason), repeat=True)

    async def replay(self, *, force: bool = False) -> None:
        """Runs the members again that have not succeeded. `force` is as for one execution."""
        await self._client.call("replay_flow", present(flow_id=self.id, force=force or None))


class BlockingCalls:
    """Runs the coroutines of a client on `BlockingIo`."""

    _async: Any

    def _await(self, work: Awaitable[T]) -> T:
        if asyncio._get_running_loop():
            warnings.warn("Client blocks the running event loop; use AsyncClient", RuntimeWarning, stacklevel=3)
        try:
            return drive(work)
        except StillRunning as error:
            error.execution = error.execution and Execution(error.execution)
            raise

    def _iterate(self, items: AsyncGenerator[T]) -> Iterator[T]:
        try:
            while item := self._await(anext(items, None)):
                yield item
        finally:
            drive(items.aclose())


class Execution(BlockingCalls, Generic[Out]):
    """The blocking form of `AsyncExecution`, which describes `id`, `is_duplicate` and `differs`."""

    def __init__(self, execution: AsyncExecution[Out]) -> None:
        self._async: AsyncExecution[Out] = execution
        self.id, self.is_duplicate, self.differs = execution.id, execution.is_duplicate, execution.differs

    def __repr__(self) -> str:
        return repr(self._async)

    def result(self, timeout: Duration | None = None) -> Out:
        """Waits for the result. Raises `ExecutionFailed` for any other end, and `StillRunning` after the timeout."""
        return self._await(self._async.result(timeout))

    def follow(self, cursor: str | None = None) -> Iterator[StreamItem]:
        """Yields the frames of all attempts as they are written, up to the item `ended`."""
        return self._iterate(self._async.follow(cursor))

    wait = blocking(AsyncExecution.wait)
    read_token = blocking(AsyncExecution.read_token)
    status = blocking(AsyncExecution.status)
    explain = blocking(AsyncExecution.explain)
    steps = blocking(AsyncExecution.steps)
    send = blocking(AsyncExecution.send)
    approve = blocking(AsyncExecution.approve)
    reject = blocking(AsyncExecution.reject)
    cancel = blocking(AsyncExecution.cancel)
    promote = blocking(AsyncExecution.promote)
    replay = blocking(AsyncExecution.replay)


class FlowRun(BlockingCalls):
    """The blocking form of `AsyncFlowRun`, which describes `id`, `ids` and `run[member]`."""

    def __init__(self, run: AsyncFlowRun) -> None:
        self._async: AsyncFlowRun = run
        self.id, self.ids = run.id, run.ids

    def __getitem__(self, member: Member[Out] | str) -> Execution[Out]:
        return Execution(self._async[member])

    wait = blocking(AsyncFlowRun.wait)
    status = blocking(AsyncFlowRun.status)
    cancel = blocking(AsyncFlowRun.cancel)
    replay = blocking(AsyncFlowRun.replay)
