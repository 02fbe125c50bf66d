"""The tables in which `Steps.transact` proves its results. They lie in the application's PostgreSQL or SQLite.

A database is one of these:

* A pool of psycopg or asyncpg, or an engine or a `sessionmaker` of SQLAlchemy.
* Django's `connection`, or one of `connections`.
* A function that opens a connection, which is closed afterwards. For asyncio it is an `async def`.
* An idle connection that nothing else uses meanwhile.

For `sqlite3` with `autocommit=False`, you must pass a function. The step runs in a real transaction even if SQLAlchemy
or Django is set to `AUTOCOMMIT`.

With a blocking library, write the body as a plain function, which runs in a thread. With an asyncio library, use
`acreate_tables` and `aprune`. In Django, create the tables with `migrations.RunSQL(leasehold.transact.TABLES)`, so that
the test database has them too.
"""

from __future__ import annotations

from typing import Any

from ._io import drive
from ._sql import is_async, transaction
from .client import AsyncClient, Client
from .errors import Refused

__all__ = ["TABLES", "acreate_tables", "aprune", "create_tables", "prune"]

TABLES = (
    "CREATE TABLE IF NOT EXISTS leasehold_fences (execution TEXT NOT NULL PRIMARY KEY, epoch BIGINT NOT NULL)",
    "CREATE TABLE IF NOT EXISTS leasehold_steps "
    "(key TEXT NOT NULL, execution TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (execution, key))",
)
"""The statements, for an application that has migrations of its own."""

_KEPT_MS = 86_400_000
"""The time for which the rows of a completed execution are kept."""


async def acreate_tables(database: Any) -> None:
    """The form of `create_tables` for asyncio."""
    async with transaction(database) as sql:
        if sql.dialect == "postgresql":
            # Concurrent `CREATE TABLE IF NOT EXISTS` statements can fail, so take a lock. The number only names it.
            await sql.rows("SELECT pg_advisory_xact_lock(7810756276994469748)")
        for statement in TABLES:
            await sql.rows(statement)


def create_tables(database: Any) -> None:
    """Creates the two tables, unless they exist."""
    drive(acreate_tables(_blocking(database)))


async def aprune(client: AsyncClient, database: Any) -> int:
    """The form of `prune` for asyncio."""
    now, last, pruned = (await client.call("server_time_ms"))["server_time_ms"], "", 0
    while True:
        async with transaction(database) as sql:
            page = "SELECT execution FROM leasehold_fences WHERE execution > ? ORDER BY execution LIMIT 256"
            executions = [execution for (execution,) in await sql.rows(page, last)]
        if not executions:
            return pruned
        done = [execution for execution in executions if await _is_done(client, execution, now)]
        async with transaction(database) as sql:
            for execution in done:
                await sql.rows("DELETE FROM leasehold_fences WHERE execution = ?", execution)
                await sql.rows("DELETE FROM leasehold_steps WHERE execution = ?", execution)
        last, pruned = executions[-1], pruned + len(done)


def prune(client: Client, database: Any) -> int:
    """Deletes the rows of executions that completed a day ago or were removed. Returns the number of those."""
    return drive(aprune(client._async, _blocking(database)))


async def _is_done(client: AsyncClient, execution: str, now: int) -> bool:
    """Returns true if an execution was removed, completed a day ago, or its id now belongs to a newer one."""
    id, _, created_at = execution.rpartition("@")
    try:
        status = await client.execution(id).status()
    except Refused as refusal:
        if refusal.code != "execution_not_found":
            raise
        return True
    is_old = status["public_state"] == "completed" and status["completed_at_ms"] <= now - _KEPT_MS
    return is_old or str(status["created_at_ms"]) != created_at


def _blocking(database: Any) -> Any:
    if is_async(database):
        raise TypeError("this database connection is async; use acreate_tables or aprune")
    return database
