"""Enqueues tasks for a real `leasehold_worker`, without the test kit. It runs in `manage.py shell`."""

from contextlib import suppress

from django.db import connection, transaction
from library.models import Book
from library.tasks import echo, hang, read
from library.urls import beside_views

from leasehold import Client


def ended(result):
    result.refresh()
    Client().execution(result.id).wait(150)
    result.refresh()
    return result


def transactions():
    with connection.schema_editor() as editor:
        editor.create_model(Book)
    for backend in "default", "inbox":
        with suppress(KeyError), transaction.atomic():
            echo.using(backend=backend).enqueue()
            raise KeyError
        with transaction.atomic():
            result = read.using(backend=backend).enqueue(Book.objects.create(title=backend).pk)
            result.refresh()
            assert (result.status, result.enqueued_at) == ("READY", None)
            if backend == "inbox":
                connection.run_on_commit.clear()  # A process that dies right after its commit runs no hook.
        assert ended(result).return_value == backend
    assert ended(beside_views.using(queue_name="mail").enqueue()).return_value == "found"
    assert len(Client().call("search_executions")["items"]) == 3


def time_limit():
    assert [error.exception_class for error in ended(hang.enqueue()).errors] == [TimeoutError]
    elsewhere = echo.using(queue_name="mail", priority=1).enqueue()
    assert ended(echo.enqueue()).status == "SUCCESSFUL"
    assert echo.get_result(elsewhere.id).status == "READY"
