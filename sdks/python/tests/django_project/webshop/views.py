import os
import signal

from django.db import connection, transaction
from django.http import JsonResponse
from django.urls import path
from library.framework import task
from library.models import Book, titles

from leasehold.django.models import OutboxTask


@task
def ship(number):
    with open("shipped", "a") as file:
        file.write(f"{number}\n")


def die():
    os.kill(os.getpid(), signal.SIGKILL)


def die_at_delete(execute, sql, *rest):
    if sql.startswith("DELETE") and not connection.in_atomic_block:
        die()
    return execute(sql, *rest)


def order(request, number, fault):
    if fault == "kill-after-send":
        connection.execute_wrappers.append(die_at_delete)

    with transaction.atomic():
        if fault == "kill-after-commit":
            transaction.on_commit(die)
        Book.objects.create(title=number)
        result = ship.enqueue(number)
        if fault == "kill-before-commit":
            die()
        transaction.set_rollback(fault == "rollback")

    if fault == "kill-after-send":  # The send has failed, or SQLite leaves the row for later.
        die()
    return JsonResponse({"id": result.id})


urlpatterns = [
    path("order/<int:number>/<fault>", order),
    path("orders", lambda request: JsonResponse(sorted(map(int, titles())), safe=False)),
    path("outbox", lambda request: JsonResponse(OutboxTask.objects.count(), safe=False)),
]
