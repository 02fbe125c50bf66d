"""One try of `transact`: the body and the proof of its result commit together, behind a fence."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from .._io import drive
from .._sql import Sql, is_async, transaction
from .._values import Encoded
from .._worker.outcome import GIVE_BACK
from .._worker.threads import in_thread, invoke, is_called_from_thread
from ..errors import Permanent
from .run import Misuse, Run
from .tries import Halt, Step, storable

T = TypeVar("T")

FENCE = (
    "INSERT INTO leasehold_fences (execution, epoch) VALUES (?, ?) ON CONFLICT (execution) "
    "DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch RETURNING epoch"
)


class Transaction:
    def __init__(self, run: Run, database: Any, body: Callable[[Any], object], returns: Any) -> None:
        if returns is bytes:
            raise TypeError("transact stores JSON, so it cannot return bytes")
        self._lease, self._database, self._body, self._returns = run.lease, database, body, returns
        self._execution = f"{run.lease.task['execution_id']}@{run.lease.task['created_at']}"
        self._is_committing = False

    async def tried(self, step: Step) -> Encoded:
        self._is_committing = False
        try:
            return await self._beside_database(lambda: self._commit(step))
        except Exception:
            if self._is_committing and (value := await self._look_again(step)):
                return value
            raise

    async def _beside_database(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Runs statements on the event loop, or for a blocking library in one thread."""
        if is_async(self._database):
            return await work()
        if is_called_from_thread():
            result: T = await invoke(lambda: drive(work()))
            return result
        return await in_thread(lambda: drive(work()))

    async def _commit(self, step: Step) -> Encoded:
        async with transaction(self._database) as sql:
            if not (value := await self._fence(sql, step)):
                value = storable(await self._call_body(sql), self._returns)
                insert = "INSERT INTO leasehold_steps (key, execution, value) VALUES (?, ?, ?)"
                await sql.rows(insert, step.key(), self._execution, value.data.decode())
            self._is_committing = True
        return value

    async def _call_body(self, sql: Sql) -> object:
        # A retry would repeat what such a body has committed.
        committed = Permanent("the body of transact must not commit or roll back", category="step_refused")
        try:
            if inspect.isawaitable(result := self._body(sql.handle)):
                result = await result
        except Exception as error:
            if "closed transaction" in str(error):  # SQLAlchemy refuses a statement after the body's own commit.
                raise committed from error
            raise
        if not sql.is_in_transaction():
            raise committed
        if self._lease.reason == "shutdown":  # The body may have obeyed, and left half its work undone.
            raise Halt(GIVE_BACK)
        return result

    async def _fence(self, sql: Sql, step: Step) -> Encoded | None:
        """Shuts out earlier leases, and returns the value that one of them has committed."""
        task = self._lease.task
        if sql.dialect == "postgresql":
            limit = "SELECT set_config('idle_in_transaction_session_timeout', ?, true)"
            await sql.rows(limit, str(min(task["lease_ttl_ms"], 2**31 - 1)))
        try:
            if not await sql.rows(FENCE, self._execution, task["lease_epoch"]):
                raise Halt(GIVE_BACK)
            select = "SELECT value FROM leasehold_steps WHERE execution = ? AND key = ?"
            rows = await sql.rows(select, self._execution, step.key())
        except Exception as error:
            states = {getattr(cause, "sqlstate", None) for cause in (error, error.__cause__)}
            if "42P01" in states or "no such table" in str(error):
                remedy = "call leasehold.transact.create_tables once"
                raise Halt(Misuse(f'step "{step.name}": the database lacks the tables of transact; {remedy}')) from None
            raise
        if not rows and self._lease.reason:
            raise Halt(GIVE_BACK)
        return Encoded(rows[0][0].encode()) if rows else None

    async def _look_again(self, step: Step) -> Encoded | None:
        """Finds out if a commit without an answer took effect. The fence waits for one that is still under way."""

        async def look() -> Encoded | None:
            async with transaction(self._database) as sql:
                return await self._fence(sql, step)

        end = time.monotonic() + self._lease.task["lease_ttl_ms"] / 1000
        while time.monotonic() < end:
            try:
                return await self._beside_database(look)
            except Exception as error:
                self._lease.log.warning("the commit of step %r has no known outcome yet: %s", step.name, error)
            await asyncio.sleep(1)
        # The connection may be dead for good. The next run opens another, and looks again.
        raise Halt(GIVE_BACK)
