"""Enqueues tasks for a real `leasehold_worker`, without the test kit. It runs in `manage.py shell`."""

import time
from contextlib import suppress

from django.core.management import call_command
from django.db import connection, transaction
from library.models import Book
from library.tasks import echo, hang, read, squares
from library.urls import beside_views

from leasehold import Client


def ended(result):
    end = time.monotonic() + 150
    while not result.is_finished:
        assert time.monotonic() < end
        time.sleep(0.05)
        result.refresh()
    return result


def transactions():
    with connection.schema_editor() as editor:
        editor.create_model(Book)
    call_command("migrate", "leasehold")
    for backend in "default", "inbox":
        with suppress(KeyError), transaction.atomic():
            echo.using(backend=backend).enqueue()
            raise KeyError
        with transaction.atomic():
            result = read.using(backend=backend).enqueue(Book.objects.create(title=backend).pk)
            result.refresh()
            assert (result.status, result.enqueued_at) == ("READY", None)
            connection.run_on_commit.clear()  # A process that dies right after its commit runs no hook.
        assert ended(result).return_value == backend
    assert ended(beside_views.using(queue_name="mail").enqueue()).return_value == "found"
    assert ended(squares.enqueue()).return_value == [4, 9]
    assert len(Client().call("search_executions")["items"]) == 4


def time_limit():
    assert [error.exception_class for error in ended(hang.enqueue()).errors] == [TimeoutError]
    elsewhere = echo.using(queue_name="mail", priority=1).enqueue()
    assert ended(echo.enqueue()).status == "SUCCESSFUL"
    assert echo.get_result(elsewhere.id).status == "READY"
