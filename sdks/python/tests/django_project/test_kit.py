"""Checks the test kit under pytest-django, inside a test's transaction and with real commits."""

import os
import subprocess
import sys
from contextlib import suppress
from functools import partial
from unittest.mock import Mock

import pytest
from django.db import IntegrityError, connection, transaction
from django.test import TestCase
from library.models import Book, titles
from library.tasks import add, aread, echo, read
from library.work import worker

from leasehold import Client, Worker
from leasehold.django.testing import Engine
from leasehold.transact import create_tables

pytestmark = pytest.mark.django_db

in_both_modes = pytest.mark.parametrize(
    "mode", ["rolled back", pytest.param("committed", marks=pytest.mark.django_db(transaction=True))]
)


@in_both_modes
def test_each_kind_of_handler_sees_the_rows_of_the_test(leasehold, mode):
    assert connection.in_atomic_block == (mode == "rolled back")
    pk = Book.objects.create(title="Emma").pk
    leasehold.stub("on the loop", aread.func)
    leasehold.start(worker)
    for kind in "title", "on the loop":
        assert Client().submit(kind, pk).result(60) == "Emma"
    assert leasehold.client.execution(read.enqueue(pk).id).result() == "Emma"


@in_both_modes
@pytest.mark.parametrize("way", ["enqueue", "within"])
def test_a_task_waits_for_the_commit_and_a_rollback_runs_none(leasehold, mode, way):
    ran = []
    leasehold.stub(echo, ran.append)

    def submit(word):
        if way == "enqueue":
            return echo.enqueue(word)
        return Client().submit(echo.module_path, {"args": [word]}, within=connection, ordered_by="key")

    with suppress(KeyError), transaction.atomic():
        with transaction.atomic():
            submit("the outer block fails")
        raise KeyError
    with transaction.atomic():
        with suppress(KeyError), transaction.atomic():
            submit("the inner block fails")
            raise KeyError
        savepoint = connection.savepoint()
        submit("an explicit savepoint is rolled back")
        connection.savepoint_rollback(savepoint)
        kept = submit("kept")
        connection.savepoint_rollback(connection.savepoint())
        leasehold.advance()
        assert not ran
    leasehold.advance()
    assert ran == ["kept"]
    assert leasehold.client.execution(kept.id).wait() == "completed"


def test_transactions_of_a_handler_work_as_in_production(leasehold):
    def handler():
        Book.objects.create(title="first")
        with pytest.raises(IntegrityError):
            Book.objects.create(title="first")
        with suppress(KeyError), transaction.atomic():
            Book.objects.create(title="rolled back")
            add.enqueue("never")
            raise KeyError
        with transaction.atomic(durable=True):
            transaction.on_commit(partial(add.enqueue, "by a hook"))
            add.enqueue("enqueued")
        connection.close()
        Book.objects.create(title="first")

    leasehold.stub(echo, handler)
    result = echo.enqueue()
    leasehold.advance()
    assert titles() == ["first", "by a hook", "enqueued"]
    assert echo.get_result(result.id).errors[0].exception_class is IntegrityError


def test_no_rollback_takes_the_rows_of_another_thread(leasehold):
    def write(name):
        for number in range(20):
            Book.objects.create(title=f"{name} {number}")
            with suppress(KeyError), transaction.atomic():
                Book.objects.create(title=f"{name} rolled back")
                raise KeyError

    leasehold.stub("write", write)
    leasehold.start(Worker())
    runs = leasehold.client.submit_many("write", "abc")
    write("d")
    assert [run.result() for run in runs] == [None] * 3
    assert set(titles()) == {f"{name} {number}" for name in "abcd" for number in range(20)}


def test_a_workflow_with_transact_runs_in_the_transaction(leasehold, caplog):
    def workflow(steps):
        def insert(title):
            return steps.transact(title, connection, lambda _: Book.objects.create(title=title).pk)

        steps.gather(partial(insert, "a"), partial(insert, "b"))
        steps.sleep("night", 86_400)
        insert("c")

    create_tables(connection)
    leasehold.stub("workflow", workflow)
    leasehold.start(Worker(), rerun=True)
    leasehold.client.submit("workflow").result()
    assert sorted(titles()) == ["a", "b", "c"]
    assert "atomic" not in caplog.text


def test_eager_tasks_have_run_when_the_submit_or_its_commit_returns(leasehold):
    leasehold.eager = True
    leasehold.stub(echo, lambda title: add.enqueue(title).status)
    assert echo.enqueue("a").return_value == "READY"
    with transaction.atomic():
        result = add.enqueue("b")
        assert titles() == ["a"]
    assert result.status == "SUCCESSFUL"
    Client().submit(add.module_path, {"args": ["c"]})
    assert titles() == ["a", "b", "c"]


def test_without_a_submit_no_program_starts(monkeypatch):
    monkeypatch.setattr(subprocess, "Popen", popen := Mock())
    before = os.environ.get("LEASEHOLD_URL")
    with Engine(eager=True) as engine:
        engine.start(worker)
        with suppress(KeyError), transaction.atomic():
            add.enqueue("never")
            raise KeyError
        engine.advance()
    popen.assert_not_called()
    assert os.environ.get("LEASEHOLD_URL") == before


def test_another_program_starts_the_server_and_the_worker_of_the_settings(leasehold, settings):
    settings.LEASEHOLD_WORKER = "library.work.worker"
    pk = Book.objects.create(title="Emma").pk
    program = f"import leasehold; print(leasehold.Client().submit('title', {pk}).result(60))"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "Emma\n"


def test_a_worker_may_start_after_the_first_task(leasehold):
    add.enqueue("Emma")
    leasehold.advance()
    leasehold.start(worker)
    assert leasehold.client.submit("title", Book.objects.get().pk).result() == "Emma"


def test_a_wait_inside_atomic_fails_with_its_remedy():
    engine = Engine(timeout=0.2)
    engine._timeout = 60  # Only the wait for the connection is short.
    with engine:
        add.enqueue("Emma")
        with pytest.raises(AssertionError, match="wait for tasks outside atomic"), transaction.atomic():
            engine.advance()


class InDjangosTestCase(TestCase):
    @classmethod
    def setUpTestData(cls):
        cls.book = Book.objects.create(title="Emma")
        add.enqueue("before the kit")

    def setUp(self):
        self.leasehold = self.enterContext(Engine(eager=True))

    def test_only_the_tasks_and_queries_of_the_test_count(self):
        with self.assertNumQueries(0):
            add.enqueue("a")
        with transaction.atomic():
            add.enqueue("b")
        assert titles() == ["Emma", "a", "b"]

    async def test_a_coroutine(self):
        assert (await aread.aenqueue(self.book.pk)).return_value == "Emma"
