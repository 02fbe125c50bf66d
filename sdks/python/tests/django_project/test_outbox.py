"""The outbox, with real commits and a real server. The Django test kit would bypass it."""

import asyncio
import threading
import time
from contextlib import suppress
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.core import checks
from django.core.management import CommandError, call_command
from django.db import DatabaseError, connection, connections, transaction
from django.db.models.signals import post_delete, post_save
from library.framework import exceptions, task_backends
from library.models import Book
from library.tasks import echo
from proxy import Proxy

from leasehold import Unreachable
from leasehold.codec import Codec, Encryption
from leasehold.django import _delivery, _enqueue, _handled, _sweeper, _table
from leasehold.django.models import OutboxTask
from leasehold.testing import Engine

pytestmark = pytest.mark.django_db(transaction=True, databases="__all__")

each_database = pytest.mark.parametrize("database", ["default", "other"])


@pytest.fixture(scope="module")
def engine():
    with Engine() as engine:
        yield engine


class Site:
    """A backend with its own namespace, behind a proxy."""

    def __init__(self, engine, proxy, settings):
        self.proxy = proxy
        self.skipped_ms = 0
        self._client = engine.client
        self._settings = settings
        self._namespace = uuid4().hex
        self.configure()

    def configure(self, **options):
        options = {"url": self.proxy.url, "namespace": self._namespace, "codec": Codec(), **options}
        self._settings.TASKS = {"default": {"BACKEND": self._settings.BACKEND, "OPTIONS": options}}

    def created(self):
        return {item["id"] for item in self._client.call("search_executions", namespace=self._namespace)["items"]}

    def skip(self, **duration):
        self.skipped_ms += timedelta(**duration) // timedelta(milliseconds=1)
        task_backends["default"]._sender().pause(0)
        _delivery._help_at.clear()

    def sweep(self, database="default"):
        self.skip(minutes=6)
        _delivery.sweep(database, {"default": task_backends["default"]._sender()})


@pytest.fixture(autouse=True)
def site(engine, settings, monkeypatch):
    with Proxy(engine.url) as proxy:
        site = Site(engine, proxy, settings)
        for name in "REQUEST_DEADLINE", "REQUEST_PAUSE", "SWEEP_DEADLINE", "HELP_TIME":
            monkeypatch.setattr(_delivery, name, 100)
        monkeypatch.setattr(_table, "now_ms", lambda: time.time_ns() // 1_000_000 + site.skipped_ms)
        yield site
    _handled._due_ms.clear()


def migrate(*target, database="default"):
    call_command("migrate", "leasehold", *target, database=database, verbosity=0)


@pytest.fixture
def unmigrated():
    for database in connections:
        migrate("zero", database=database)
    yield
    for database in connections:
        migrate(database=database)


def write(database="default"):
    Book.objects.using(database).create(title=uuid4().hex)


def enqueue_and_crash(*args, database="default"):
    with transaction.atomic(database):
        write(database)
        result = echo.enqueue(*args)
        connections[database].run_on_commit.clear()
    return result


def waiting(database="default"):
    ids = OutboxTask.objects.using(database).values_list("id", flat=True)
    return {id for id in ids if not _handled.is_sent(database, id)}


def warnings():
    return [warning.id for warning in checks.run_checks(databases=["default"])]


@each_database
def test_a_task_commits_with_its_transaction_and_is_sent_afterwards(site, database):
    requests = []
    site.proxy.before = requests.append
    with transaction.atomic(database):
        write(database)
        result = echo.enqueue()
        with suppress(KeyError), transaction.atomic(database):
            echo.enqueue()
            raise KeyError
        assert (waiting(database), any(requests)) == ({result.id}, False)

    assert (waiting(database), site.created()) == (set(), {result.id})
    assert echo.get_result(result.id) == result


def test_the_first_transaction_of_a_process_spreads_its_tasks():
    with transaction.atomic():
        partitions = {echo.enqueue().id.partition("-")[0] for _ in range(30)}
        transaction.set_rollback(True)
    assert len(partitions) > 1


@each_database
def test_a_commit_sends_for_a_limited_time_and_leaves_the_rest_to_a_sweep(site, database, monkeypatch):
    creates = []
    site.proxy.before = lambda body: creates.append(body) if body else None
    monkeypatch.setattr(_delivery, "time", SimpleNamespace(monotonic=lambda: 40 * len(creates)))
    monkeypatch.setattr(_delivery, "_help_workers", lambda *_: None)

    def commit_five():
        with transaction.atomic(database):
            write(database)
            return [echo.enqueue().id for _ in range(5)]

    # Each send takes 40 of the 100 seconds.
    first, second = commit_five(), commit_five()
    assert (waiting(database), site.created()) == ({*first[3:], *second[3:]}, {*first[:3], *second[:3]})
    site.sweep(database)
    assert (waiting(database), site.created()) == (set(), {*first, *second})


def test_the_result_of_a_sent_task_needs_no_database(django_assert_num_queries):
    result = echo.enqueue()
    with django_assert_num_queries(0), django_assert_num_queries(0, connection=connections["other"]):
        assert echo.get_result(result.id) == result


def test_a_result_is_found_while_its_task_moves_to_the_server(site, monkeypatch):
    result = enqueue_and_crash()
    is_sent = _handled.is_sent

    def sweep_first(*row):
        site.sweep()
        return is_sent(*row)

    monkeypatch.setattr(_handled, "is_sent", sweep_first)
    assert (echo.get_result(result.id).status, site.created()) == ("READY", {result.id})


def test_a_worker_warns_once_about_an_unreachable_database_without_a_known_outbox(monkeypatch, caplog):
    outcomes = [OSError("away"), OSError("still away"), True, OSError("gone"), OSError("still gone")]
    monkeypatch.setattr(_table, "exists", Mock(side_effect=outcomes))
    _sweeper._run("other", lambda _: False, Mock(wait=Mock(side_effect=[False] * len(outcomes) + [True])))
    assert [message.rpartition(": ")[2] for message in caplog.messages] == ["away", "gone", "still gone"]


def test_a_commit_that_postgres_turns_into_a_rollback_sends_nothing(site):
    with transaction.atomic(), connection.cursor() as cursor, suppress(DatabaseError):
        write()
        echo.enqueue()
        cursor.execute("SELECT 1 / 0" if connection.vendor == "postgresql" else "ROLLBACK")
    assert not waiting() | site.created()


@each_database
def test_a_sweep_sends_the_task_of_a_crashed_process(site, database):
    result = enqueue_and_crash(1, database=database)
    before = echo.get_result(result.id)
    site.sweep(database)
    assert (waiting(database), site.created()) == (set(), {result.id})
    assert echo.get_result(result.id) == before


def test_web_processes_send_leftovers_when_no_worker_does(site):
    leftover = enqueue_and_crash()
    site.skip(minutes=1)
    assert {leftover.id, echo.enqueue().id} == site.created()


@pytest.mark.parametrize("status", [401, 403, 429, 503])
def test_a_refusal_or_an_outage_only_delays_a_task(site, status):
    site.proxy.before = lambda body: status
    callbacks = []
    with transaction.atomic():
        inside = echo.enqueue()
        transaction.on_commit(lambda: callbacks.append("ran"))
    outside = echo.enqueue()
    with transaction.atomic(), transaction.atomic("other"):
        in_both = echo.enqueue()
    site.sweep()
    assert callbacks == ["ran"]
    assert echo.get_result(inside.id) == inside

    site.proxy.heal()
    site.sweep()
    assert (waiting(), site.created()) == (set(), {inside.id, outside.id, in_both.id})


def test_a_hanging_server_delays_only_one_enqueue(site, monkeypatch, caplog):
    monkeypatch.setattr(_delivery, "REQUEST_DEADLINE", 0.05)
    released = threading.Event()
    site.proxy.before = lambda body: released.wait() and 503
    ids = {echo.enqueue().id for _ in range(5)}
    released.set()
    assert waiting() == ids
    assert caplog.text.count("and will retry") == 1


def test_a_lost_response_repeats_no_task_that_retention_has_removed(site, engine):
    site.configure(retention=1)
    site.proxy.after = lambda body: body and 502
    result = echo.enqueue()
    engine.client.execution(result.id).cancel("finished")
    engine.advance(timedelta(days=6))
    engine.client.call("trim_retention")
    assert (waiting(), site.created()) == ({result.id}, set())

    site.proxy.heal()
    site.sweep()
    assert not waiting() | site.created()


def test_a_leftover_row_does_not_hide_the_state_on_the_server(site, engine):
    site.proxy.after = lambda body: body and 502
    result = echo.enqueue()
    engine.client.execution(result.id).cancel("not needed")
    assert (waiting(), echo.get_result(result.id).status) == ({result.id}, "FAILED")

    site.skip(days=7)
    site.sweep()
    assert not waiting()


@pytest.mark.parametrize("status", [400, 403, 503])
def test_a_row_that_cannot_be_sent_is_reported_and_blocks_no_other(site, status, caplog):
    stuck, orphan, healthy = (enqueue_and_crash() for _ in range(3))
    OutboxTask.objects.filter(id=orphan.id).update(backend="renamed")
    site.proxy.before = lambda body: body.get("execution_id") == stuck.id and status
    site.sweep()
    assert (waiting(), site.created()) == ({stuck.id, orphan.id}, {healthy.id})
    assert f"cannot send the task {stuck.id}" in caplog.text
    assert warnings() == ["leasehold.W003"]


def test_a_row_whose_quota_is_missing_waits_until_it_exists(site, engine):
    site.configure(quota=(quota := uuid4().hex))
    result = enqueue_and_crash()
    site.sweep()
    result.refresh()
    assert (waiting(), result.status, warnings()) == ({result.id}, "READY", ["leasehold.W003"])

    engine.client.create_quota(quota, max_concurrent=1)
    site.sweep()
    assert site.created() == {result.id}


def test_a_row_that_has_outlived_its_key_is_kept_and_not_sent(site):
    result = enqueue_and_crash()
    site.skip(days=7)
    site.sweep()
    result.refresh()
    assert (waiting(), site.created()) == ({result.id}, set())
    assert (result.status, result.errors[0].exception_class) == ("FAILED", TimeoutError)
    assert warnings() == ["leasehold.W003"]


def test_a_row_is_encrypted_and_uploaded_only_when_it_is_sent(site):
    objects = {}
    store = SimpleNamespace(put=objects.__setitem__, get=objects.__getitem__)
    codec = Codec(Encryption({"k": "1" * 64}, current="k"), store=store)
    site.configure(codec=codec)
    result = enqueue_and_crash("secret" * 10_000)
    row = OutboxTask.objects.get()
    assert b"secret" not in bytes(row.payload) + row.request.encode()
    assert not objects

    site.configure()  # This worker does not have the key yet.
    site.sweep()
    assert waiting() == {result.id}

    site.configure(codec=codec)
    site.sweep()
    assert objects
    assert (waiting(), echo.get_result(result.id).args) == (set(), result.args)


@each_database
def test_a_process_works_before_the_migration_and_notices_it(site, unmigrated, database):
    failures = [429, *[503] * 5]
    site.proxy.before = lambda body: body and failures and failures.pop()
    with transaction.atomic(database):
        result = echo.enqueue()
        connections[database].cursor().execute("SELECT 1")
    assert site.created() == {result.id}
    assert echo.get_result(result.id) == result
    assert warnings() == ["leasehold.W002"]

    migrate(database=database)
    assert {enqueue_and_crash(database=database).id} == waiting(database)


def test_without_the_table_a_long_outage_fails_before_the_commit(site, unmigrated, monkeypatch):
    monkeypatch.setattr(_enqueue, "PATIENCE", 0)
    site.proxy.before = lambda body: 503
    with transaction.atomic(), pytest.raises(Unreachable):
        echo.enqueue()


def test_the_migration_matches_the_model_and_never_drops_tasks():
    call_command("makemigrations", "leasehold", check=True, dry_run=True)
    result = enqueue_and_crash()
    with pytest.raises(CommandError, match="has 1 task"):
        migrate("zero")
    assert waiting() == {result.id}


@pytest.mark.filterwarnings("ignore:Client blocks")
def test_an_enqueue_works_where_django_forbids_queries(site):
    async def view():
        return echo.get_result(echo.enqueue().id).id

    assert {asyncio.run(view())} == site.created()


@pytest.mark.parametrize("status", [None, 503])
def test_the_task_of_a_read_only_transaction_is_durable_when_its_block_returns(site, status):
    site.proxy.before = lambda body: status
    with transaction.atomic():
        if connection.vendor == "postgresql":
            connection.cursor().execute("SET TRANSACTION READ ONLY")
        result = echo.enqueue()
    assert (waiting() if status else site.created()) == {result.id}


def test_rows_send_no_model_signals():
    senders = []

    def receive(sender, **_):
        senders.append(sender)

    post_save.connect(receive)
    post_delete.connect(receive)
    echo.enqueue()
    assert not senders


def test_a_row_of_another_namespace_has_no_result(site):
    result = enqueue_and_crash()
    site.configure(namespace="elsewhere")
    with pytest.raises(exceptions.TaskResultDoesNotExist):
        echo.get_result(result.id)
