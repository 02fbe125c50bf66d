"""The SQL with which `steps.transact` commits a body's changes exactly once, for PostgreSQL and for SQLite.

A worker can die after the application's transaction has committed and before the journal has the result. So the result
is also inserted into `leasehold_steps` in that same transaction. That row is the *proof*, and a later try returns it
instead of running the body.

The *fence* is the execution's row in `leasehold_fences`, with the highest lease epoch so far. Updating it waits for an
earlier lease's open transaction, and fails for a lease that has been superseded.

The module also checks that the connection stays in one transaction. A library's own flag misses autocommit and a body's
`COMMIT`, so only the database's answer counts.
"""

from __future__ import annotations

import re
from uuid import uuid4

from .._sql import Sql
from .._values import Json

FENCE = (
    "INSERT INTO leasehold_fences (execution, epoch) VALUES (?, ?) ON CONFLICT (execution) "
    "DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch RETURNING "
)
"""Raises the stored epoch, and returns a row unless that epoch is higher already. The caller appends the column."""
INSERT = "INSERT INTO {}leasehold_steps (execution, key, value) VALUES (?, ?, ?)"


class NoTransaction(Exception):
    """The connection commits each statement by itself."""


class _Proof:
    def __init__(self, sql: Sql, task: Json, key: str) -> None:
        self.sql = sql
        self._task = task
        self._key = key
        self._execution = f"{task['execution_id']}@{task['created_at']}"
        """Includes the creation time, because an id can be used again after its execution is deleted."""

    async def mark(self) -> None:
        """Prepares `is_intact` and `has_committed`, just before the body."""

    async def find(self) -> str | None:
        """Returns the value that an earlier try has committed."""
        select = "SELECT value FROM leasehold_steps WHERE execution = ? AND key = ?"
        rows = await self.sql.rows(select, self._execution, self._key)
        return rows[0][0] if rows else None


class PostgresProof(_Proof):
    """Identifies its transaction by the server's id."""

    async def fence(self) -> bool:
        """Shuts out earlier leases. Returns false if a later one has shut this one out."""
        # The idle timeout ends the transaction of a worker that hangs, which would otherwise block the next lease.
        ((_, self._id, self._upserts, self._schema),) = await self.sql.rows(
            "SELECT set_config('idle_in_transaction_session_timeout', ?, true), txid_current(), "
            "current_setting('transaction_isolation') = 'serializable' AND has_table_privilege(c.oid, 'UPDATE'), "
            "nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace "
            "WHERE c.oid = CAST(CAST(? AS text) AS regclass)",
            str(min(self._task["lease_ttl_ms"], 2**31 - 1)),
            "leasehold_steps",
        )
        rows = await self.sql.rows(FENCE + "txid_current()", self._execution, self._task["lease_epoch"])
        # Two statements with different transaction ids show that the connection is in autocommit mode.
        if rows and rows != [(self._id,)]:
            raise NoTransaction
        return bool(rows)

    async def find(self) -> str | None:
        if not self._upserts:
            return await super().find()
        # A SELECT would lock a page of the index, and so conflict with the proofs of other executions.
        # The empty row is rolled back, because another worker would take it for a result if the body commits.
        upsert = " ON CONFLICT (execution, key) DO UPDATE SET value = leasehold_steps.value RETURNING value"
        await self.sql.rows("SAVEPOINT leasehold_find")
        ((value,),) = await self.sql.rows(INSERT.format("") + upsert, self._execution, self._key, "")
        await self.sql.rows("ROLLBACK TO SAVEPOINT leasehold_find")
        await self.sql.rows("RELEASE SAVEPOINT leasehold_find")
        return value or None

    async def is_intact(self) -> bool:
        """Returns true if the connection is still in the transaction of the fence."""
        return await self.sql.rows("SELECT txid_current()") == [(self._id,)]

    async def has_committed(self, later: Sql) -> bool:
        """Finds out in a later transaction if the body has committed this one."""
        return await later.rows("SELECT txid_status(?)", self._id) == [("committed",)]

    async def store(self, value: str) -> None:
        # The body may have changed the search path. The escapes keep a name from being read as a parameter.
        schema = re.sub(r"\W", lambda found: f"\\+{ord(found[0]):06x}", self._schema)
        await self.sql.rows(INSERT.format(f'U&"{schema}".'), self._execution, self._key, value)


class SqliteProof(_Proof):
    """Identifies its transaction by a savepoint, and by a row under a random key that later becomes the proof."""

    async def fence(self) -> bool:
        rows = await self.sql.rows(FENCE + "epoch", self._execution, self._task["lease_epoch"])
        # SQLite accepts BEGIN only outside a transaction.
        if await self._accepts("BEGIN", "within a transaction"):
            await self.sql.rows("ROLLBACK")
            raise NoTransaction
        return bool(rows)

    async def mark(self) -> None:
        self._mark = uuid4().hex
        await self.sql.rows(INSERT.format(""), self._execution, self._mark, "null")
        await self.sql.rows("SAVEPOINT leasehold_body")

    async def is_intact(self) -> bool:
        return await self._accepts("RELEASE SAVEPOINT leasehold_body", "no such savepoint")

    async def has_committed(self, later: Sql) -> bool:
        delete = "DELETE FROM leasehold_steps WHERE execution = ? AND key = ? RETURNING key"
        return bool(await later.rows(delete, self._execution, self._mark))

    async def store(self, value: str) -> None:
        update = "UPDATE leasehold_steps SET key = ?, value = ? WHERE execution = ? AND key = ?"
        await self.sql.rows(update, self._key, value, self._execution, self._mark)

    async def _accepts(self, statement: str, refusal: str) -> bool:
        """Runs a statement. Returns false if it fails with the message `refusal`."""
        try:
            await self.sql.rows(statement)
        except Exception as error:
            if refusal not in str(error):
                raise
            return False
        return True


Proof = PostgresProof | SqliteProof
