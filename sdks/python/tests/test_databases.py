"""`within` and `transact` through each library, on real databases."""

import asyncio
import inspect
import sqlite3
import threading
from contextlib import AsyncExitStack, closing, suppress
from datetime import timedelta
from functools import partial
from uuid import uuid4

import asyncpg
import django
import psycopg
import psycopg_pool
import pytest
import sqlalchemy
from conftest import PATIENCE, alchemy, seats, serve
from django.db import connections
from django.db.transaction import atomic
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import sessionmaker

from leasehold import AsyncClient, Client, Debounce, ExecutionFailed, Worker
from leasehold._sql import Sql
from leasehold.testing import Engine
from leasehold.transact import acreate_tables, create_tables, prune


def result_of(run):
    result = run.result(PATIENCE)
    return asyncio.run(result) if inspect.iscoroutine(result) else result


class RollBack(Exception):
    pass


def test_a_submit_exists_exactly_if_its_transaction_commits_on_postgres(postgres, tmp_path):
    def blocking(name, connection, begin):
        with suppress(RollBack), begin():
            Client(url).submit("t", f"{name} rolled back", within=connection)
            raise RollBack
        with begin():
            return Client(url).submit("t", name, within=connection, idempotency_key=name, keep_key=True)

    async def on_asyncio(name, connection, begin):
        with suppress(RollBack):
            async with begin():
                await AsyncClient(url).submit("t", f"{name} rolled back", within=connection)
                raise RollBack
        async with begin():
            return await AsyncClient(url).submit("t", name, within=connection, idempotency_key=name, keep_key=True)

    async def all_on_asyncio():
        engine = create_async_engine(alchemy(postgres, "asyncpg"), poolclass=sqlalchemy.NullPool)
        async with await psycopg.AsyncConnection.connect(postgres) as first, async_sessionmaker(engine)() as session:
            runs["async psycopg"] = await on_asyncio("async psycopg", first, first.transaction)
            runs["async session"] = await on_asyncio("async session", session, session.begin)
        second = await asyncpg.connect(postgres)
        runs["asyncpg"] = await on_asyncio("asyncpg", second, second.transaction)
        await second.close()

    with serve(tmp_path, store__kind="postgres", store__postgres__url=postgres) as url:
        engine = sqlalchemy.create_engine(alchemy(postgres, "psycopg"), poolclass=sqlalchemy.NullPool)
        with psycopg.connect(postgres) as first, engine.connect() as second, sessionmaker(engine)() as session:
            with pytest.raises(ValueError, match=r"cannot find Leasehold's tables .*on_commit"), first.transaction():
                Client(url).submit("t", within=first, schema="other")
            ways = {
                "psycopg": (first, first.transaction),
                "connection": (second, second.begin),
                "session": (session, session.begin),
                "django": (django.db.connection, atomic),
            }
            runs = {name: blocking(name, *way) for name, way in ways.items()}
        asyncio.run(all_on_asyncio())
        worker, client = Worker(url=url), Client(url)
        worker.on("t")(lambda name: name)
        threading.Thread(target=worker.run, daemon=True).start()
        try:
            assert all(result_of(run) == name for name, run in runs.items())
        finally:
            worker.stop()
        assert all(client.submit("t", idempotency_key=name).id == run.id for name, run in runs.items())
        assert len(client.call("search_executions")["items"]) == 7


def test_a_submit_within_sqlite_leaves_the_checkpoints_to_the_server(tmp_path):
    path = tmp_path / "store.db"
    with Engine(db=path) as engine, closing(sqlite3.connect(path, timeout=PATIENCE)) as connection:
        with connection:
            engine.client.submit("t", within=connection)
        assert connection.execute("PRAGMA wal_autocheckpoint").fetchall() == [(0,)]


def test_a_submit_within_sqlite_carries_its_options(tmp_path):
    path, quota = tmp_path / "store.db", uuid4()
    with Engine(db=path) as engine, closing(sqlite3.connect(path, timeout=PATIENCE)) as connection:
        engine.stub("t", lambda payload, ctx: [payload, ctx.tags, 1 // ctx.retry_count])
        engine.start(Worker(lanes=["mail"]))
        engine.client.create_quota(quota, max_concurrent=1)
        submit = partial(engine.client.submit, "t", "größe", within=connection)
        for mistake in (
            {"tags": {"order": "1"}},
            {"lane": ""},
            {"retention": 0.5},
            {"priority": 9001},
            {"quota_key": 1},
            {"policy": {"a": 1}},
        ):
            with pytest.raises(ValueError, match=next(iter(mistake))):
                submit(**mistake)
        with connection:
            options = {"retries": 1, "backoff": 5, "timeout": 60, "deadline": 600, "quota": quota, "quota_key": "k"}
            run = submit(
                lane="mail", tags={"shop.order": "1"}, debounce=Debounce("k", 30, 60, after_end=True), **options
            )
        assert run.result() == ["größe", {"shop.order": "1"}, 1]


@pytest.mark.parametrize("begin", ["BEGIN", "SAVEPOINT own"])
def test_a_submit_within_sqlite_may_be_the_first_statement_beside_other_writers(tmp_path, begin):
    def write_between(_):
        with suppress(sqlite3.OperationalError):  # The submit has the lock.
            other.execute("INSERT INTO users VALUES (1)")

    connect = partial(sqlite3.connect, tmp_path / "store.db", timeout=PATIENCE, isolation_level=None)
    with Engine(db=tmp_path / "store.db") as engine, closing(connect()) as own, closing(connect(timeout=0)) as other:
        own.execute("CREATE TABLE users (name)")
        own.execute(begin)
        own.set_trace_callback(write_between)
        run = engine.client.submit("t", within=own)
        own.commit()
        engine.stub("t", lambda: 7)
        engine.start(Worker())
        assert run.result() == 7


def insert(name):
    """Returns a body for any library. Its first try fails after the insert."""
    tries = []

    async def body(tx):
        await Sql(tx).rows("INSERT INTO seats VALUES (?)", name)
        tries.append(1)
        if len(tries) == 1:
            raise OSError("after the insert")
        return {"seat": name}

    return body


def test_transact_commits_once_through_every_library(leasehold, postgres, tmp_path):
    def on_sqlite():
        return sqlite3.connect(tmp_path / "shop.db")

    engine = sqlalchemy.create_engine(alchemy(postgres, "psycopg"))
    lite = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop.db")
    with closing(on_sqlite()) as connection, psycopg_pool.ConnectionPool(postgres, min_size=1) as pool:
        connection.execute("CREATE TABLE seats (name text)")
        create_tables(connection)
        blocking = {"pool": pool, "engine": engine, "maker": sessionmaker(engine), "django": django.db.connection}
        blocking |= {"function": partial(psycopg.connect, postgres), "sqlite3": on_sqlite, "lite": lite}
        bodies = {name: insert(name) for name in [*blocking, "thread", "asyncpg", "apool", "aengine", "amaker"]}

        def in_thread(steps):
            return [steps.transact(name, one, bodies[name]) for name, one in blocking.items()]

        async def on_loop(steps):
            async with AsyncExitStack() as stack:
                engine = create_async_engine(alchemy(postgres, "asyncpg"), poolclass=sqlalchemy.NullPool)
                databases = {"thread": pool, "aengine": engine, "amaker": async_sessionmaker(engine)}
                databases["asyncpg"] = await stack.enter_async_context(asyncpg.create_pool(postgres, min_size=0))
                apool = psycopg_pool.AsyncConnectionPool(postgres, min_size=1, open=False)
                databases["apool"] = await stack.enter_async_context(apool)
                return [await steps.transact(name, one, bodies[name]) for name, one in databases.items()]

        leasehold.stub("thread", in_thread)
        leasehold.stub("loop", on_loop)
        leasehold.start(Worker())
        with pool.connection() as shared:
            shared.execute("DROP TABLE IF EXISTS leasehold_steps, leasehold_fences")
        with pytest.raises(AssertionError, match="tables that transact needs are missing"):
            leasehold.client.submit("thread").result()
        asyncio.run(acreate_tables(partial(asyncpg.connect, postgres)))
        results = leasehold.client.submit("thread").result() + leasehold.client.submit("loop").result()
        assert sorted(result["seat"] for result in results) == sorted(bodies)
        assert connection.execute("SELECT name FROM seats").fetchall() == [("sqlite3",), ("lite",)]
        assert {seats(postgres, name) for name in bodies.keys() - {"sqlite3", "lite"}} == {1}

        assert prune(leasehold.client, pool) == 0
        leasehold.advance(timedelta(days=1))
        assert (prune(leasehold.client, pool), prune(leasehold.client, connection)) == (2, 1)
        assert connection.execute("SELECT * FROM leasehold_steps").fetchall() == []
    engine.dispose()
    lite.dispose()


def test_a_commit_whose_answer_is_lost_is_adopted(leasehold, tmp_path):
    calls = []

    class Lossy(sqlite3.Connection):
        def execute(self, statement, *parameters):
            cursor = super().execute(statement, *parameters)
            if statement == "COMMIT" and calls == ["body"]:
                calls.append("lost")
                raise sqlite3.OperationalError("the connection broke")
            return cursor

    database = partial(sqlite3.connect, tmp_path / "shop.db", factory=Lossy)
    create_tables(database)
    leasehold.stub("t", lambda steps: steps.transact("book", database, lambda _: calls.append("body") or 7, retries=0))
    leasehold.start(Worker())
    run = leasehold.client.submit("t")
    assert (run.result(), calls, [entry["kind"] for entry in run.steps()]) == (7, ["body", "lost"], ["result"])


@pytest.mark.parametrize("goes_on", [False, True])
def test_a_body_that_commits_by_itself_is_not_repeated(leasehold, tmp_path, goes_on):
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop.db", poolclass=sqlalchemy.NullPool)
    calls = []

    def body(session):
        calls.append(session.commit())
        if goes_on:
            session.execute(sqlalchemy.text("SELECT 1"))

    create_tables(engine)
    leasehold.stub("t", lambda steps: steps.transact("book", sessionmaker(engine), body))
    leasehold.start(Worker())
    with pytest.raises(ExecutionFailed, match="must not commit"):
        leasehold.client.submit("t").result()
    assert len(calls) == 1


@pytest.mark.parametrize("stale_commits_first", [True, False])
def test_a_stale_worker_is_adopted_or_fenced(leasehold, postgres, stale_commits_first):
    name, bodies, stale_waits, go_on, stale_ended = uuid4().hex, [], *(threading.Event() for _ in range(3))
    database = partial(psycopg.connect, postgres)
    create_tables(database)

    def handler(steps, ctx):
        def pause():
            if ctx.attempt == 0 and not stale_waits.is_set():
                stale_waits.set()
                assert go_on.wait(PATIENCE)

        def body(tx):
            bodies.append(ctx.attempt)
            tx.execute("INSERT INTO seats VALUES (%s)", [name])
            pause()
            return ctx.attempt

        def late_database():
            pause()
            return database()

        try:
            if ctx.attempt == 1 and stale_commits_first:
                go_on.set()  # The fence of this run waits for the open transaction of the stale one.
            return steps.transact("book", database if stale_commits_first else late_database, body)
        finally:
            if ctx.attempt == 0:
                stale_ended.set()

    leasehold.stub("t", handler)
    leasehold.start(Worker())
    run = leasehold.client.submit("t")
    assert stale_waits.wait(PATIENCE)
    leasehold.client.call("revoke_lease", execution_id=run.id, reason="frozen")
    winner = run.result()
    go_on.set()
    assert stale_ended.wait(PATIENCE)
    assert (winner, bodies, seats(postgres, name)) == ((0, [0], 1) if stale_commits_first else (1, [1], 1))


DJANGO = """
from asgiref.sync import sync_to_async
from django.db import connection
from leasehold import Worker

worker = Worker(slots=1)

def backend():
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return cursor.fetchone()[0]

@worker.on("loop")
async def on_loop():
    return await sync_to_async(backend)()

worker.on("thread")(backend)
"""


def test_django_keeps_no_dead_connection(leasehold, postgres, python):
    database = {key: connections["default"].settings_dict[key] for key in ("ENGINE", "NAME", "USER", "HOST", "PORT")}
    database |= {"CONN_MAX_AGE": None, "CONN_HEALTH_CHECKS": True}
    site = f"INSTALLED_APPS = ['leasehold.django']\nDATABASES = {{'default': {database!r}}}"
    python("-m", "django", "leasehold_worker", "work:worker", "--settings=shop", shop=site, work=DJANGO).line("polls")
    with psycopg.connect(postgres, autocommit=True) as admin:
        for kind in "thread", "loop":
            first = Client().submit(kind).result(PATIENCE)
            admin.execute("SELECT pg_terminate_backend(%s, 60000)", [first])
            assert Client().submit(kind).result(PATIENCE) != first
