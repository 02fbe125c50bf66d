"""The argument `ctx` of a handler: the facts of its task, its stream and its budgets."""

from __future__ import annotations

import asyncio
import base64
import inspect
import logging
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Self, TypeVar
from uuid import UUID, uuid4

from . import _current
from ._blocking import blocking
from ._values import Duration, Json, encode, ms, present
from ._worker.lease import Lease, LeaseLost, Reason
from ._worker.threads import on_loop
from .errors import BudgetExceeded, Delay, Interrupted
from .limits import limit_id

if TYPE_CHECKING:
    from .agents._handler_state import Shared

T = TypeVar("T")


class _Facts:
    """The part of `ctx` that makes no calls, which `Context` and `SyncContext` share."""

    def __init__(self, lease: Lease) -> None:
        self._lease, task = lease, lease.task
        self.id: str = lease.id
        """The id of the execution. All its attempts have the same."""
        self.kind: str = task["execution_kind"]
        """The kind of its task, by which a middleware tells handlers apart."""
        self.namespace: str = task["namespace"]
        """The tenant for which it was submitted."""
        self.tags: Mapping[str, str] = task["tags"]
        """Its labels, as they were at the claim."""
        self.group: str | None = lease.group
        """The group that it was given or has inherited; see `Client.cancel_all`."""
        self.attempt: int = task["attempt_index"]
        """Counts from 0. Retries, reclaims and replays raise it."""
        self.retry_count: int = task["retry_count"]
        """The retries that the execution has used. Those of steps do not count."""
        self._hooks: list[Callable[[], object]] = []

    @classmethod
    def current(cls) -> Self | None:
        """Returns the `ctx` of the handler that runs the caller, if it has this class."""
        return found if isinstance(found := _current.ctx.get(), cls) else None

    def on_run_end(self, hook: Callable[[], object]) -> None:
        """Calls `hook` when this run ends, also by a park, where the handler runs. The newest hook comes first.

        Use it to release what one run holds, such as a lock, because `finally` and `with` blocks also exit when a
        workflow parks.
        """
        self._hooks.append(hook)

    async def _end_run(self) -> None:
        """Calls the `on_run_end` hooks. A hook's error is only logged, so that the others still run."""
        while self._hooks:
            try:
                if inspect.isawaitable(result := self._hooks.pop()()):
                    await result
            except Exception:
                self.log.exception("an on_run_end hook of %s failed", self.id)

    @property
    def reason(self) -> Reason | None:
        """Why this run must stop, if it must: `cancelled`, `timeout`, `lease_lost`, `parked` or `shutdown`.

        In a plain `def`, the next call on `ctx` or `steps` then raises `Interrupted`, which `except Exception` does not
        catch. A shielded body sees the reason only after the grace period.
        """
        reason: Reason | None = "lease_lost" if self._lease.reveal_lapse() else self._lease.reason
        if self._lease.is_shielded:
            return None
        if reason:
            self._lease.is_reason_seen = True
        return reason

    @property
    def cancelled(self) -> bool:
        """True once this run must end. Whatever the handler then returns is dropped."""
        return self.reason is not None

    @property
    def log(self) -> logging.LoggerAdapter[logging.Logger]:
        """The worker's logger. Its records have `execution_id`, `kind` and `attempt`."""
        return self._lease.log


class Context(_Facts):
    """The `ctx` of an `async def` handler."""

    _agents: Shared | None = None
    """The state of the agent adapters in this run."""

    async def emit(self, data: Any, *, type: str | None = None, ttl: Duration | None = None) -> None:
        """Appends a string, bytes or a JSON value to the stream.

        It buffers up to 256 frames, all of which are stored before the handler's result. With `ttl`, the frame has the
        mode `best_effort`, and only readers that are at most that far behind get it.
        """
        raw = data.encode() if isinstance(data, str) else encode(data).data
        try:
            frame: Json = {"payload": raw.decode()}
        except UnicodeDecodeError:
            frame = {"payload": base64.b64encode(raw).decode(), "encoding": "base64"}
        if ttl is not None:
            frame |= {"mode": "best_effort", "ttl_ms": ms(ttl, "ttl")}
        is_text = isinstance(data, str | bytes | bytearray | memoryview)
        await self._lease.frames.append(frame | present(frame_type=type), len(raw), is_text=is_text)

    async def summarize(self, patch: Mapping[str, Any]) -> None:
        """Merges a patch into the summary of the stream. With encryption, that needs `Codec(plain_summaries=True)`."""
        raw = encode(patch).data
        if self._lease.codec._hides_summaries:
            fault = "a summary cannot be encrypted, so that of %s stays empty"
            self._lease.warn_once("", f"{fault}; pass plain_summaries=True to the Codec to store it unencrypted")
            return
        await self._lease.frames.append({"payload": raw.decode(), "kind": "event", "mode": "summary"}, len(raw))

    async def progress(self, percent: float | None = None, message: str | None = None) -> None:
        """Stores the progress, which `Execution.status` shows."""
        lease = self._lease
        with lease.hold(), suppress(LeaseLost) if lease.is_shielded else nullcontext():
            lease.check()
            await lease.call("progress", present(percent=percent and round(percent), message=message))

    async def spend(self, budget: str | UUID, key: str | None = None, /, **amounts: int) -> None:
        """Counts amounts such as `tokens=350`, also after a cancellation. Raises `BudgetExceeded`.

        Each call counts, unless the budget has counted its `key` within a day. Pass `step.idempotency_key()`
        for a charge that a repeated body does not cause again.
        """
        if isinstance(amounts.get("key"), str):
            raise TypeError(
                "ctx.spend treats every keyword argument as an amount to spend, so it does not accept key=; "
                "pass the key by position, as in ctx.spend(budget, step.idempotency_key(), tokens=350)"
            )
        await _count(self._lease, "report_usage", budget, uuid4().hex if key is None else key, amounts)

    @asynccontextmanager
    async def reserve(self, budget: str | UUID, /, *, ttl: Duration = 600, **amounts: int) -> AsyncIterator[Reserved]:
        """Sets amounts aside for the block. Without `settle` they all return.

        Raises `BudgetExceeded`, or `Delay` if others have reserved the rest, or the budget is stopped or missing.

        A reservation also ends with the handler's lease, or after `ttl`, which is 10 minutes by default.
        """
        reserved = await self._reserve(budget, ttl, amounts)
        try:
            yield reserved
        finally:
            await reserved._release()

    async def _reserve(self, budget: str | UUID, ttl: Duration, amounts: Mapping[str, int]) -> Reserved:
        self._lease.check()
        key = uuid4().hex
        await _count(self._lease, "reserve_budget", budget, key, amounts, ttl_ms=ms(ttl, "ttl"))
        return Reserved(self._lease, budget, key)


class Reserved:
    """Amounts that `Context.reserve` has set aside. Call `settle` with what was spent."""

    def __init__(self, lease: Lease, budget: str | UUID, key: str) -> None:
        self._lease, self._budget, self._key, self._is_settled = lease, budget, key, False

    async def settle(self, /, **amounts: int) -> None:
        """Replaces the reservation with the amounts that were spent, also after a cancellation."""
        if self._is_settled:
            raise RuntimeError("this reservation is already settled; record further amounts with ctx.spend")
        self._is_settled = True
        await _count(self._lease, "settle_budget", self._budget, self._key, amounts)

    async def _settle_paid(self, /, **amounts: int) -> None:
        """Settles an amount that was already paid for, such as a model's tokens.

        The call does not name the lease, so exceeding the budget cannot end the run before it has stored the response.
        """
        self._is_settled = True
        settlement = {
            "budget_id": limit_id(self._budget, "budget"),
            "idempotency_key": self._key,
            "dimensions": amounts,
        }
        await self._lease.repeat("settle_budget", settlement)

    async def _release(self) -> None:
        # The end of a lease releases its reservations.
        if not self._is_settled and not self._lease.reason:
            await self.settle()


async def _count(
    lease: Lease, operation: str, budget: str | UUID, key: str, amounts: Mapping[str, int], **more: int
) -> None:
    """Makes a call on a budget. Raises `BudgetExceeded`, or `Delay` if the server says when to try again."""
    with lease.hold():
        answer = await lease.call(
            operation, {"budget_id": limit_id(budget, "budget"), "idempotency_key": key, "dimensions": amounts, **more}
        )
    for warning in answer.get("warnings") or ():
        lease.log.warning("%s: %s", lease.id, warning.replace(limit_id(budget, "budget"), str(budget)))
    if (retry_at := answer.get("retry_at")) is not None:
        raise Delay(datetime.fromisoformat(retry_at))
    if answer["outcome"] == "hard_breach":
        raise BudgetExceeded(str(budget), answer["dimension"])


class SyncContext(_Facts):
    """The `ctx` of a plain `def` handler: the blocking form of `Context`. Any thread may use it."""

    def __init__(self, context: Context) -> None:
        super().__init__(context._lease)
        self._async, self._loop = context, asyncio.get_running_loop()

    def _await(self, work: Coroutine[Any, Any, T]) -> T:
        try:
            return on_loop(self._loop, work)
        except Interrupted:
            self._lease.is_reason_seen = True
            raise

    emit = blocking(Context.emit)
    summarize = blocking(Context.summarize)
    progress = blocking(Context.progress)

    def spend(self, budget: str | UUID, key: str | None = None, /, **amounts: int) -> None:
        """Counts amounts such as `tokens=350` against a budget; see `Context.spend`."""
        on_loop(self._loop, self._async.spend(budget, key, **amounts), always=True)

    @contextmanager
    def reserve(self, budget: str | UUID, /, *, ttl: Duration = 600, **amounts: int) -> Iterator[SyncReserved]:
        """Sets amounts of a budget aside for a `with` block; see `Context.reserve`."""
        reserved = SyncReserved(self._await(self._async._reserve(budget, ttl, amounts)), self._loop)
        try:
            yield reserved
        finally:
            reserved._await(reserved._async._release())


class SyncReserved:
    """The blocking form of `Reserved`."""

    def __init__(self, reserved: Reserved, loop: asyncio.AbstractEventLoop) -> None:
        self._async, self._loop = reserved, loop

    def _await(self, work: Coroutine[Any, Any, T]) -> T:
        return on_loop(self._loop, work, always=True)

    settle = blocking(Reserved.settle)
