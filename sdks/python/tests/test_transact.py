"""`transact` on connections that are set up in other ways, and with bodies that end its transaction."""

import asyncio
import re
import sqlite3
import sys
import threading
from contextlib import closing, nullcontext
from functools import partial
from uuid import uuid4

import psycopg
import pytest
import sqlalchemy
from conftest import PATIENCE, alchemy, eventually, parked, seats, start_parking
from django.db import connections
from django.db.transaction import atomic, on_commit
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, registry, sessionmaker

from leasehold import StepFailed, Worker
from leasehold._sql import Sql
from leasehold.transact import create_tables


@pytest.fixture
def connect(postgres):
    create_tables(partial(psycopg.connect, postgres))
    return partial(psycopg.connect, postgres)


@pytest.fixture
def lite(tmp_path):
    with closing(sqlite3.connect(tmp_path / "shop.db")) as connection:
        connection.execute("CREATE TABLE seats (name text)")
        create_tables(connection)
        yield connection


@pytest.fixture
def alias(connect, monkeypatch):
    """Adds a database with these settings to Django."""

    def add(**settings):
        monkeypatch.setitem(connections.settings, name := uuid4().hex, connections.settings["default"] | settings)
        return name

    return add


def result(leasehold, handler):
    leasehold.stub("t", handler)
    leasehold.start(Worker())
    return leasehold.client.submit("t").result()


def booking(name, *actions, failures=2):
    """Returns a body that inserts a seat, runs statements or functions, and fails on its first tries."""
    tries = []

    async def body(tx):
        tries.append(await Sql(tx).rows("INSERT INTO seats VALUES (?)", name))
        for action in actions:
            action(tx) if callable(action) else await Sql(tx).rows(action)
        if len(tries) <= failures:
            raise OSError("after the insert")
        return len(tries)

    return body


def test_autocommit_of_sqlalchemy_is_off_for_the_step_alone(leasehold, postgres, connect, lite, tmp_path):
    mode = {"isolation_level": "AUTOCOMMIT"}
    engine = sqlalchemy.create_engine(alchemy(postgres, "psycopg"), **mode)
    file = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop.db", **mode)
    on_loop = create_async_engine(alchemy(postgres, "asyncpg"), poolclass=sqlalchemy.NullPool).execution_options(**mode)
    databases = [engine, sessionmaker(engine), on_loop, async_sessionmaker(on_loop), file, sessionmaker(file)]
    bodies = [booking(f"auto {n}", failures=1) for n in range(6)]

    async def handler(steps):
        return [await steps.transact(("book", n), one, bodies[n]) for n, one in enumerate(databases)]

    assert result(leasehold, handler) == [2] * 6
    for one in engine, file:
        with one.connect() as connection:
            connection.exec_driver_sql("INSERT INTO seats VALUES ('auto 6')")
        one.dispose()
    assert [seats(postgres, f"auto {n}") for n in (0, 1, 2, 3, 6)] == [1] * 5
    assert lite.execute("SELECT * FROM seats").fetchall() == [("auto 4",), ("auto 5",), ("auto 6",)]


def test_a_connection_that_begins_no_transaction_is_misuse(leasehold, postgres, connect):
    class Routed(Session):
        def get_bind(self, **_):
            return engine.execution_options(isolation_level="AUTOCOMMIT")

    engine = sqlalchemy.create_engine(alchemy(postgres, "psycopg"), poolclass=sqlalchemy.NullPool)
    with pytest.raises(AssertionError, match="did not begin a transaction"):
        result(leasehold, lambda steps: steps.transact("book", sessionmaker(class_=Routed), booking("routed")))
    assert seats(postgres, "routed") == 0


def test_django_without_autocommit_commits_once(leasehold, postgres, alias, lite, tmp_path):
    file, hooks = {"ENGINE": "django.db.backends.sqlite3", "NAME": tmp_path / "shop.db"}, []
    names = [alias(AUTOCOMMIT=False), alias(AUTOCOMMIT=False, **file)]
    bodies = {name: booking(name, lambda tx: on_commit(lambda: hooks.append(tx.alias), tx.alias)) for name in names}
    result(leasehold, lambda steps: [steps.transact(name, connections[name], bodies[name]) for name in names])
    assert (seats(postgres, names[0]), lite.execute("SELECT * FROM seats").fetchall()) == (1, [(names[1],)])
    assert hooks == names


def test_a_body_that_ends_its_transaction_is_repeated_only_if_nothing_stays(
    leasehold, postgres, connect, lite, tmp_path
):
    class Missing:
        pass

    def fail_in_flush(session):
        session.add(Missing())
        session.flush()

    id = sqlalchemy.Column("id", sqlalchemy.Integer, primary_key=True)
    registry().map_imperatively(Missing, sqlalchemy.Table("missing", sqlalchemy.MetaData(), id))
    maker = sessionmaker(sqlalchemy.create_engine(alchemy(postgres, "psycopg"), poolclass=sqlalchemy.NullPool))
    file = partial(sqlite3.connect, tmp_path / "shop.db")
    # The database, the body's actions and failures, and then the step's outcome and the rows.
    cases = {
        "commits": (connect, ["COMMIT"], 2, "step_refused", 1),
        "commits, then bad SQL": (connect, ["COMMIT", "SELECT 1 / 0"], 0, "step_refused", 1),
        "begins anew": (connect, ["ROLLBACK", "SELECT 1"], 0, "step_refused", 0),
        "session commits": (maker, [Session.commit], 2, "step_refused", 1),
        "session rolls back": (maker, [Session.rollback], 2, "OSError", 0),
        "flush fails": (maker, [fail_in_flush], 0, "ProgrammingError", 0),
        "file commits": (file, ["COMMIT"], 2, "step_refused", 1),
        "file begins anew": (file, ["ROLLBACK", "BEGIN"], 0, "step_refused", 0),
        "file rolls back": (file, ["ROLLBACK"], 2, "OSError", 0),
    }

    def outcome(steps, name, database, actions, failures):
        try:
            return steps.transact(name, database, booking(name, *actions, failures=failures), retries=1)
        except StepFailed as failed:
            return failed.category

    outcomes = result(leasehold, lambda steps: {name: outcome(steps, name, *case[:3]) for name, case in cases.items()})
    in_file = lite.execute("SELECT * FROM seats").fetchall()
    found = {name: (outcomes[name], seats(postgres, name) + in_file.count((name,))) for name in cases}
    assert found == {name: case[3:] for name, case in cases.items()}
    assert lite.execute("SELECT * FROM leasehold_steps").fetchall() == []


@pytest.mark.parametrize("reads", [False, True])
def test_serializable_steps_conflict_only_by_their_bodies_and_use_no_retry(leasehold, postgres, connect, reads):
    name, bodies, together = uuid4().hex, [], threading.Barrier(4)
    database = partial(connect, options="-c default_transaction_isolation=serializable")

    def body(tx):
        count = tx.execute("SELECT count(*) FROM seats WHERE name = %s", [name]).fetchone()[0] if reads else 0
        bodies.append(count)
        if len(bodies) <= 4:
            together.wait(PATIENCE)
        tx.execute("INSERT INTO seats VALUES (%s)", [name])
        return count

    async def gathered(steps):
        await asyncio.gather(*[steps.transact(("book", n), database, body, retries=0) for n in range(4)])

    leasehold.stub("t", lambda steps: steps.transact("book", database, body, retries=0))
    leasehold.stub("gathered", gathered)
    leasehold.start(Worker())
    counts = sorted(run.result() for run in leasehold.client.submit_many("t", range(4)))
    assert counts == [0, 1, 2, 3] if reads else len(bodies) == 4
    leasehold.client.submit("gathered").result()
    assert seats(postgres, name) == 8


def test_a_serializable_step_adopts_a_committed_value(leasehold, postgres, connect):
    class Lossy(psycopg.Connection):
        def close(self):
            super().close()
            if losses:
                raise losses.pop()

    losses, body = [OSError("the connection broke")], booking("adopted", failures=0)
    database = partial(Lossy.connect, postgres, options="-c default_transaction_isolation=serializable")
    assert result(leasehold, lambda steps: steps.transact("book", database, body)) == seats(postgres, "adopted") == 1


@pytest.mark.parametrize("late", ["timeout", "grace", "commit"])
def test_a_late_transaction_rolls_back_or_is_logged(leasehold, lite, tmp_path, caplog, late):
    release, closed = threading.Event(), threading.Event()

    class Slow(sqlite3.Connection):
        def close(self):
            release.wait(PATIENCE)
            super().close()
            closed.set()

    async def handler(steps):
        begun, loop = asyncio.Event(), asyncio.get_running_loop()

        def body(tx):
            tx.execute("INSERT INTO seats VALUES ('late')")
            loop.call_soon_threadsafe(begun.set)
            return late == "commit" or release.wait(PATIENCE)

        database = partial(sqlite3.connect, tmp_path / "shop.db", factory=Slow)
        if late == "timeout":
            with pytest.raises(StepFailed, match="timed out after"):
                await steps.transact("book", database, body, retries=0, timeout=0.02)
        else:
            book = asyncio.create_task(steps.transact("book", database, body))
            await begun.wait()
            book.cancel()
            await asyncio.wait([book])
        if late == "grace":
            await asyncio.to_thread(eventually, lambda: "did not finish within the grace period" in caplog.text)
        release.set()
        await asyncio.to_thread(closed.wait, PATIENCE)

    leasehold.stub("t", handler)
    leasehold.start(Worker(grace=PATIENCE if late == "commit" else 0.01))
    leasehold.client.submit("t").result()
    rows = lite.execute("SELECT * FROM seats").fetchall()
    assert len(rows) == caplog.text.count("committed its transaction after") == (late == "commit")


def test_each_thread_returns_its_connection_to_djangos_pool(leasehold, postgres, alias):
    name = alias(OPTIONS={"pool": {"min_size": 1, "max_size": 1, "timeout": 40}})

    def insert(_):
        connections[name].cursor().execute("INSERT INTO seats VALUES (%s)", [name])

    async def on_loop(steps):
        await asyncio.gather(*[steps.transact(("book", n), connections[name], insert, retries=0) for n in range(3)])
        await steps.call("branches", "branches")

    leasehold.stub("branches", lambda steps: steps.gather(*[partial(steps.run, n, insert, retries=0) for n in "abc"]))
    try:
        result(leasehold, on_loop)
    finally:
        connections[name].close_pool()
    assert seats(postgres, name) == 6


@pytest.mark.parametrize("age", [0, None])
def test_an_idle_thread_keeps_djangos_connection_only_for_its_age(leasehold, alias, age):
    name, used = alias(CONN_MAX_AGE=age), []

    async def on_loop(steps):
        await steps.transact("look", connections[name], lambda own: used.append(own.connection))

    result(leasehold, on_loop)
    assert used[0].closed == (age == 0)
    used[0].close()


def test_a_step_inside_atomic_parks_before_its_body_runs(leasehold, postgres):
    def handler(steps):
        with atomic() if is_broken else nullcontext():
            steps.run("write", lambda step: writes.append(step.name))
            steps.sleep("later", 600)

    is_broken, writes = True, []
    run = start_parking(leasehold, handler)
    assert re.search(f"at {re.escape(__file__)}:.* inside Django's atomic", parked(leasehold, run))
    assert writes == []

    is_broken = False
    run.result()
    assert writes == ["write"]


def test_the_proof_depends_on_no_factory_and_no_search_path(leasehold, postgres, connect):
    odd = partial(connect, options='-c search_path="a%?:B",public')
    with connect() as connection:
        connection.execute('CREATE SCHEMA "a%?:B"')
    create_tables(odd)
    raw, scalar = {"cursor_factory": psycopg.RawCursor}, {"row_factory": psycopg.rows.scalar_row}
    databases = [connect, odd, partial(connect, **raw), partial(connect, **scalar)]
    body = booking("path", "SET LOCAL search_path = tenant", failures=0)
    result(leasehold, lambda steps: [steps.transact(("book", n), one, body) for n, one in enumerate(databases)])
    assert seats(postgres, "path") == 4


@pytest.mark.skipif(sys.version_info < (3, 12), reason="sqlite3 has autocommit from Python 3.12")
@pytest.mark.parametrize("autocommit", [False, True])
def test_sqlite3_commits_once_in_each_mode(leasehold, lite, tmp_path, autocommit):
    database, body = partial(sqlite3.connect, tmp_path / "shop.db", autocommit=autocommit), booking("mode")
    assert result(leasehold, lambda steps: steps.transact("book", database, body)) == 3
    assert lite.execute("SELECT * FROM seats").fetchall() == [("mode",)]
