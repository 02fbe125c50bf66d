"""Speaks to the application's database through whichever library it uses. No library is imported here.

`submit(..., within=)` and `transact` run SQL on the application's own connection. They are written once, as coroutines,
for psycopg, asyncpg, SQLAlchemy, Django and sqlite3. With a blocking library those never suspend.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from typing import Any

from ._django import has_own_atomic

LIBRARIES = ("psycopg", "psycopg_pool", "asyncpg", "sqlalchemy", "django", "sqlite3")


def _library(thing: object) -> str | None:
    """Returns the library that an object's class or one of its bases comes from."""
    roots = (kind.__module__.partition(".")[0] for kind in type(thing).__mro__)
    return next((root for root in roots if root in LIBRARIES), None)


def is_async(database: Any) -> bool:
    """Returns true if the database is used with `await`."""
    if library := _library(database):
        return library == "asyncpg" or any(kind.__name__.lower().startswith("async") for kind in type(database).__mro__)
    return inspect.iscoroutinefunction(database.func if isinstance(database, functools.partial) else database)


async def _settled(value: Any) -> Any:
    """Awaits a value if it is awaitable, so that one code path serves blocking and async libraries."""
    return await value if inspect.isawaitable(value) else value


async def _enter(stack: AsyncExitStack, manager: Any) -> Any:
    if hasattr(manager, "__aenter__"):
        return await stack.enter_async_context(manager)
    return stack.enter_context(manager)


class Sql:
    """Runs statements on a connection or a session, which is `handle`."""

    def __init__(self, handle: Any) -> None:
        self.handle, self._library = handle, _library(handle)
        match self._library:
            case "sqlalchemy" if hasattr(handle, "execute"):
                self.dialect: str = (handle.get_bind() if hasattr(handle, "get_bind") else handle).dialect.name
            case "django" if hasattr(handle, "vendor"):
                self.dialect = handle.vendor
            case "psycopg" | "asyncpg" if hasattr(handle, "transaction"):
                self.dialect = "postgresql"
            case "sqlite3" if hasattr(handle, "in_transaction"):
                self.dialect = "sqlite"
            case _:
                known = "psycopg 3, asyncpg, SQLAlchemy, Django or sqlite3"
                raise TypeError(
                    f"{type(handle).__name__} is not a supported connection or session; use one from {known}"
                )

    async def rows(self, statement: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Runs a statement, in which each `?` stands for a parameter."""
        first, *parts = statement.split("?")
        handle, mark = (
            self.handle,
            {"asyncpg": "${}", "sqlalchemy": ":p{}", "sqlite3": "?"}.get(self._library or "", "%s"),
        )
        options = {}
        if self._library == "psycopg":  # A cursor inherits the connection's forms of rows and of parameters.
            from psycopg.rows import tuple_row

            options["row_factory"] = tuple_row
            if any(kind.__name__.endswith("RawCursor") for kind in handle.cursor_factory.__mro__):
                mark = "${}"
        statement = first + "".join(mark.format(number) + part for number, part in enumerate(parts, 1))
        if self._library == "asyncpg":
            return [tuple(row) for row in await handle.fetch(statement, *parameters)]
        if self._library == "sqlalchemy":
            from sqlalchemy import text

            named = {f"p{number}": parameter for number, parameter in enumerate(parameters, 1)}
            result = await _settled(handle.execute(text(statement), named))
            return [tuple(row) for row in result] if result.returns_rows else []
        cursor = handle.cursor(**options)
        try:
            await _settled(cursor.execute(statement, parameters))
            rows = await _settled(cursor.fetchall()) if cursor.description else []
        finally:
            await _settled(cursor.close())
        return [tuple(row.values() if isinstance(row, dict) else row) for row in rows]

    def is_in_transaction(self) -> bool:
        match self._library:
            case "sqlite3":
                return bool(self.handle.in_transaction)
            case "django":
                return has_own_atomic(self.handle)
            case "sqlalchemy":
                return bool(self.handle.in_transaction())
            case "asyncpg":
                return bool(self.handle.is_in_transaction())
        return bool(self.handle.info.transaction_status.name != "IDLE")

    async def has_table(self, name: str) -> bool:
        """Looks for a table without an error, which would end a transaction of PostgreSQL."""
        if self.dialect == "sqlite":
            return bool(await self.rows("SELECT 1 FROM sqlite_master WHERE name = ?", name))
        return bool(await self.rows("SELECT 1 WHERE to_regclass(CAST(? AS text)) IS NOT NULL", name))


@asynccontextmanager
async def transaction(database: Any) -> AsyncIterator[Sql]:
    """Begins a transaction that commits with the end of the block. `leasehold.transact` lists the databases."""
    async with AsyncExitStack() as stack:
        if callable(database) and _library(database) is None:
            database = await _settled(database())
            stack.push_async_callback(lambda opened: _settled(opened.close()), database)
            if _library(database) == "sqlite3" and getattr(database, "autocommit", None) is False:
                # That mode keeps a transaction open at all times. -1 is sqlite3.LEGACY_TRANSACTION_CONTROL.
                database.autocommit = -1
                database.commit()
        match _library(database):
            case "django" if hasattr(database, "alias"):
                from django.db import connections

                database = connections[database.alias]  # The given one may belong to another thread.
            case "psycopg_pool":
                database = await _enter(stack, database.connection())
            case "asyncpg" if hasattr(database, "acquire"):
                database = await _enter(stack, database.acquire())
            case "sqlalchemy" if hasattr(database, "connect"):
                database = await _enter(stack, database.connect())
            case "sqlalchemy" if callable(database):
                database = await _enter(stack, database())
        sql = Sql(database)
        if sql.dialect not in ("postgresql", "sqlite"):
            raise TypeError(f"transact needs PostgreSQL or SQLite, not {sql.dialect}")
        await _begin(stack, sql)
        yield sql


@contextmanager
def _immediate(connection: Any) -> Iterator[None]:
    """Runs a sqlite3 transaction that takes the write lock at once, because one that has read cannot wait for it."""
    connection.execute("BEGIN IMMEDIATE")
    try:
        yield
        connection.execute("COMMIT")
    finally:
        if connection.in_transaction:
            connection.execute("ROLLBACK")


@contextmanager
def _atomic(connection: Any) -> Iterator[None]:
    """Runs a transaction on a Django connection, and commits it even if the project has turned autocommit off."""
    from django.db.transaction import atomic

    # `_begin` has ruled out the application's own `atomic`, so an open one belongs to a `TestCase`.
    is_in_test = connection.in_atomic_block
    if not is_in_test:
        connection.close_if_unusable_or_obsolete()
    is_manual = not (is_in_test or connection.get_autocommit())  # `atomic` then only sets a savepoint.
    try:
        with atomic(using=connection.alias):
            yield
        if is_manual:
            connection.commit()
            connection.run_and_clear_commit_hooks()
    except BaseException:
        if is_manual:
            connection.close()  # Rolls back, also where the connection is broken.
        raise


@contextmanager
def _alchemy(handle: Any) -> Iterator[None]:
    """Begins a transaction on a connection or session of SQLAlchemy, and turns its autocommit off meanwhile."""
    is_session = hasattr(handle, "get_bind")
    with handle.begin():
        connection = handle.connection() if is_session else handle
        dialect, driver = connection.dialect, connection.connection.dbapi_connection
        if not (driver.isolation_level is None if dialect.name == "sqlite" else getattr(driver, "autocommit", False)):
            yield
            return
    # The driver is in autocommit mode, where `begin` has no effect. Turn that mode off, and begin again.
    with ExitStack() as stack:
        if connection.closed:  # A session returns its connection at the commit, before the mode could be restored.
            stack.callback(setattr, handle, "bind", handle.bind)
            connection = handle.bind = stack.enter_context(connection.engine.connect())
            driver = connection.connection.dbapi_connection
        dialect.set_isolation_level(driver, connection.get_isolation_level())
        stack.callback(lambda: connection.invalidated or dialect.set_isolation_level(driver, "AUTOCOMMIT"))
        with handle.begin():
            yield


async def _begin(stack: AsyncExitStack, sql: Sql) -> None:
    """Begins a transaction that ends with `stack`."""
    if sql.is_in_transaction():
        raise TypeError(
            "the connection is already in a transaction; pass transact a pool, or a function that opens a connection"
        )
    match _library(handle := sql.handle):
        case "sqlite3":
            stack.enter_context(_immediate(handle))
        case "django":
            stack.enter_context(_atomic(handle))
        case "sqlalchemy" if hasattr(handle, "run_sync"):
            inner = ExitStack()
            await handle.run_sync(lambda blocking: inner.enter_context(_alchemy(blocking)))
            stack.push_async_exit(lambda *raised: handle.run_sync(lambda _: inner.__exit__(*raised)))
        case "sqlalchemy":
            stack.enter_context(_alchemy(handle))
        case _:
            await _enter(stack, handle.transaction())
