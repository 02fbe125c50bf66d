"""Runs one try of `steps.transact`, whose changes to the application's database commit exactly once.

The body's changes commit together with a row that has the step's result. If the worker dies before the journal has that
result, the next try finds that row and does not run the body. Each transaction first updates another row, which shuts
out workers with an earlier lease. `proof.py` has the SQL for both.
"""

from __future__ import annotations

import asyncio
import inspect
import random
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, TypeVar

from .._io import drive
from .._sql import Sql, is_async, transaction
from .._values import Encoded
from .._worker.outcome import GIVE_BACK
from .._worker.threads import in_thread, invoke, is_called_from_thread
from ..errors import Delay, Permanent
from .entries import Halt, Misuse
from .proof import NoTransaction, PostgresProof, Proof, SqliteProof
from .results import result_of
from .state import RunState
from .tries import Step, Tries

T = TypeVar("T")

CONFLICTS = {"40001", "40P01"}
"""PostgreSQL's codes for a failure of serialization and for a deadlock."""

UNFINISHED = "unfinished "
"""Begins the row that the TypeScript SDK leaves if a body commits by itself."""

CONFLICTS_MAX = 100
"""The repeats after which a conflict counts as a failed try, so that one that never passes is seen."""


def _states(error: BaseException) -> set[str | None]:
    """Returns the SQLSTATE codes of an error and of its cause, because a library may wrap the driver's error."""
    return {getattr(cause, name, None) for cause in (error, error.__cause__) for name in ("sqlstate", "pgcode")}


def _ended_by_body() -> Permanent:
    """Returns a final error, because a retry would repeat what such a body has committed."""
    return Permanent("the body of transact must not commit or roll back", category="step_refused")


def _rolled_back(step: str, reason: object) -> Misuse:
    return Misuse(f'step "{step}": the transaction was rolled back, because its result cannot be stored: {reason}')


class Transaction:
    def __init__(self, run: RunState, tries: Tries, database: Any, body: Callable[[Any], object], returns: Any) -> None:
        if returns is bytes:
            raise TypeError("transact stores JSON, so it cannot return bytes")
        self._lease = run.lease
        self._database = database
        self._body = body
        self._returns = returns
        self._tries = tries
        self._is_stopping = run.is_stopping
        self._is_committing = False
        """True once only the commit is left. After an error from then on, the outcome is unknown."""
        self._in_doubt: Proof | None = None
        """The transaction of a body that may have committed it."""

    async def tried(self, step: Step) -> Encoded:
        """Serves as the step's body, and returns the committed result."""
        value = await self._committed(step)
        if self._tries.is_decided or self._tries.is_abandoned:
            self._lease.log.warning(
                "step %r of %s committed its transaction after the handler stopped waiting for it",
                step.name,
                self._lease.id,
            )
        return value

    async def _committed(self, step: Step) -> Encoded:
        """Runs the transaction, and repeats it after a serialization failure or a deadlock without using a retry."""
        conflicts = 0
        while True:
            self._is_committing = False
            self._in_doubt = None
            try:
                return await self._beside_database(lambda: self._commit(step))
            except (Exception, SystemExit) as error:
                if self._in_doubt and await self._has_committed(self._in_doubt, step):
                    raise _ended_by_body() from error
                is_conflict = _states(error) & CONFLICTS and not isinstance(error, Permanent | Delay)
                if not is_conflict or (conflicts := conflicts + 1) > CONFLICTS_MAX:
                    if self._is_committing and (value := await self._look_again(step)):
                        return value
                    raise
            await asyncio.sleep(random.uniform(0, min(0.005 * 2**conflicts, 1)))
            if self._is_stopping():
                raise Halt(GIVE_BACK)

    async def _beside_database(self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Runs statements on the event loop, or for a blocking library in one thread."""
        if is_async(self._database):
            return await work()
        if is_called_from_thread():
            result: T = await invoke(lambda: drive(work()))
            return result
        return await in_thread(lambda: drive(work()))

    def _proof(self, sql: Sql, step: Step) -> Proof:
        return (SqliteProof if sql.dialect == "sqlite" else PostgresProof)(sql, self._lease.task, step._key())

    async def _commit(self, step: Step) -> Encoded:
        """Runs one transaction: the fence, then the body and its proof unless a proof exists, and then the commit."""
        async with transaction(self._database) as sql:
            proof = self._proof(sql, step)
            if not (value := await self._fence(proof, step)):
                value = result_of(await self._call_body(proof), self._returns, self._lease, step.name, _rolled_back)
                await proof.store(value.data.decode())
                # The body has outlasted its grace period, or the worker is shutting down. The undos or the next try may
                # have begun, so roll back.
                if not self._lease.is_shielded:
                    raise Halt(GIVE_BACK)
                if self._tries.is_decided:
                    raise Permanent("the step has already timed out, so its transaction is rolled back")
            self._is_committing = True
        return value

    async def _call_body(self, proof: Proof) -> object:
        """Calls the application's body, and checks that it has neither committed nor rolled back."""
        await proof.mark()
        self._in_doubt = proof
        try:
            if inspect.isawaitable(result := self._body(proof.sql.handle)):
                result = await result
        except Exception as error:
            is_intact = None
            with suppress(Exception):  # A failed transaction gives no answer, so the doubt stays.
                is_intact = await proof.is_intact()
            if is_intact:
                self._in_doubt = None
            elif is_intact is False and proof.sql.dialect != "sqlite":  # SQLite rolls back by itself at some errors.
                raise _ended_by_body() from error
            raise

        if not (proof.sql.is_in_transaction() and await proof.is_intact()):
            raise _ended_by_body()
        self._in_doubt = None
        # The body may have seen the shutdown and returned early, with half of its work undone.
        if self._lease.reason == "shutdown":
            raise Halt(GIVE_BACK)
        return result

    async def _fence(self, proof: Proof, step: Step) -> Encoded | None:
        """Shuts out earlier leases, and returns the value that one of them has committed."""
        try:
            if not await proof.fence():
                raise Halt(GIVE_BACK)
            value = await proof.find()
        except NoTransaction:
            remedy = "turn off autocommit on the connection that you pass to transact"
            raise Halt(Misuse(f'step "{step.name}": the connection did not begin a transaction; {remedy}')) from None
        except Exception as error:
            # 42P01 is PostgreSQL's code for a missing table.
            if "42P01" in _states(error) or "no such table" in str(error):
                remedy = "call leasehold.transact.create_tables once"
                raise Halt(
                    Misuse(f'step "{step.name}": the tables that transact needs are missing; {remedy}')
                ) from None
            raise

        if value is not None and value.startswith(UNFINISHED):
            raise _ended_by_body()
        if value is None and self._lease.reason:
            raise Halt(GIVE_BACK)
        return None if value is None else Encoded(value.encode())

    async def _has_committed(self, proof: Proof, step: Step) -> bool:
        """Checks in a new transaction whether a body that failed had committed by itself."""

        async def look() -> bool:
            async with transaction(self._database) as sql:
                return await proof.has_committed(sql)

        try:
            return await self._beside_database(look)
        except Exception as error:
            self._lease.log.warning(
                "cannot check whether step %r committed before it failed, so a rollback is assumed: %s",
                step.name,
                error,
            )
            return False

    async def _look_again(self, step: Step) -> Encoded | None:
        """Finds out if a commit without an answer took effect. The fence waits for one that is still under way."""

        async def look() -> Encoded | None:
            async with transaction(self._database) as sql:
                return await self._fence(self._proof(sql, step), step)

        end = time.monotonic() + self._lease.task["lease_ttl_ms"] / 1000
        while time.monotonic() < end:
            try:
                return await self._beside_database(look)
            except Exception as error:
                self._lease.log.warning(
                    "cannot tell yet whether step %r committed, and will check again: %s", step.name, error
                )
            await asyncio.sleep(1)
        # The connection may be dead for good. The next run opens another, and looks again.
        raise Halt(GIVE_BACK)
