"""The outbox on an SQLite file, beside a second connection that stands for another process."""

# ruff: noqa: F811
import sqlite3
from contextlib import closing, suppress

import pytest
from django.db import connections, transaction
from library.tasks import echo
from test_outbox import engine, migrate, site, waiting  # noqa: F401

from leasehold.django import _enqueue, _handled
from leasehold.django.models import OutboxTask

pytestmark = pytest.mark.django_db(transaction=True, databases="__all__")

each_journal = pytest.mark.parametrize("peer", ["delete", "wal"], indirect=True)


@pytest.fixture
def peer(request, tmp_path):
    """Makes a file the default database. The second connection never waits for a lock."""
    file = tmp_path / "site.db"
    default = connections["default"]
    other = connections["other"]
    connections["default"] = type(other)(other.settings_dict | {"NAME": file}, "default")
    try:
        with closing(sqlite3.connect(file, timeout=0, isolation_level=None, check_same_thread=False)) as peer:
            peer.executescript(f"PRAGMA journal_mode = {getattr(request, 'param', 'delete')}; CREATE TABLE orders (n)")
            migrate()
            yield peer
    finally:
        connections["default"].close()
        connections["default"] = default


def write():
    connections["default"].cursor().execute("INSERT INTO orders VALUES (1)")


def begin_reading(peer):
    peer.executescript("BEGIN; SELECT * FROM orders")


def finish_with_a_write(peer):
    peer.execute("INSERT INTO orders VALUES (2)")
    peer.execute("COMMIT")


def order():
    with transaction.atomic():
        write()
        return echo.enqueue().id


def stored():
    return set(OutboxTask.objects.values_list("id", flat=True))


@each_journal
def test_no_enqueue_or_sweep_fails_a_transaction_that_reads_and_then_writes(site, peer):
    with transaction.atomic():
        transaction.on_commit(lambda: begin_reading(peer))
        in_writer = order()
    with transaction.atomic():
        in_reader = echo.enqueue().id
    outside = echo.enqueue().id
    site.sweep()

    finish_with_a_write(peer)
    assert site.created() == {in_writer, in_reader, outside}


@each_journal
def test_a_transaction_that_has_not_written_takes_no_lock_for_us(site, peer):
    earlier = order()
    _handled._due_ms.clear()
    with transaction.atomic():
        result = echo.enqueue()
        echo.get_result(earlier)
        peer.execute("INSERT INTO orders VALUES (2)")
        write()
    assert site.created() == {earlier, result.id}


def test_a_reader_can_enqueue_while_another_process_writes(site, peer):
    with transaction.atomic():
        stored()
        peer.execute("BEGIN IMMEDIATE")
        result = echo.enqueue()
    assert site.created() == {result.id}


def test_a_task_commits_with_a_write_that_comes_after_it(peer):
    at_commit = set()
    with transaction.atomic():
        transaction.on_commit(lambda: at_commit.update(stored()))
        result = echo.enqueue()
        with suppress(KeyError), transaction.atomic():
            echo.enqueue()
            raise KeyError
        write()
    assert at_commit == {result.id}


@each_journal
def test_a_sent_row_is_deleted_by_the_next_enqueue_or_by_a_worker_that_does_not_resend_it(site, peer):
    order()
    assert {order()} == stored()

    _handled._due_ms.clear()  # The worker is another process.
    requests = []
    site.proxy.before = requests.append
    site.skip(hours=1)
    site.sweep()
    assert not stored()
    assert not any(requests)


@each_journal
def test_in_an_outage_a_reader_has_saved_its_task_when_its_block_returns(site, peer):
    site.proxy.before = lambda body: 503
    with transaction.atomic():
        stored()
        result = echo.enqueue()
    assert peer.execute("SELECT id FROM leasehold_outbox").fetchall() == [(result.id,)]

    site.proxy.heal()
    site.sweep()
    assert (waiting(), site.created()) == (set(), {result.id})


def test_in_an_outage_a_task_waits_for_a_long_reader_without_failing_it(site, peer, monkeypatch):
    site.proxy.before = lambda body: 503
    monkeypatch.setattr(_enqueue, "IDLE_CHECKS", 1)
    monkeypatch.setattr(_enqueue, "sleep", lambda _: finish_with_a_write(peer))
    begin_reading(peer)
    assert {echo.enqueue().id} == stored()
    assert connections["default"].cursor().execute("PRAGMA busy_timeout").fetchone() == (5000,)
