"""Reads and writes the outbox, the table that holds each enqueued task until the server has acknowledged it.

Nothing is cached about the table, so a migration takes effect in running processes. No model signal is sent, because
an application's receiver for all models may itself enqueue a task.
"""

from __future__ import annotations

import json
import time
from typing import Any, NamedTuple

from django.apps import apps
from django.db import connections, router

from .._values import Json, Verbatim
from ..codec import Codec
from . import _sqlite

NAME = "leasehold_outbox"

HEAD_START_MS = 2000
"""The time for which workers leave a new row alone, so that the process that wrote it can send it."""

_IS_USABLE_ON_POSTGRES = f"""
    SELECT current_setting(%s) = 'off' AND NOT pg_is_in_recovery()
        AND bool_and(has_table_privilege(to_regclass('{NAME}'), privilege))
    FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege"""
"""True if the database is writable and the user has all rights on the table. It gives NULL for a missing table."""


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def _model() -> Any:
    return apps.get_model("leasehold", "OutboxTask")  # An import would fail in a project without our app.


def rows(database: str) -> Any:
    return _model().objects.using(database)


def databases() -> list[str]:
    """Returns the aliases of the databases that may have an outbox, without connecting to them."""
    if not apps.is_installed("leasehold.django"):
        return []
    return [
        alias
        for alias, settings in connections.settings.items()
        if settings["ENGINE"] != "django.db.backends.dummy"
        and settings["AUTOCOMMIT"]
        and router.allow_migrate_model(alias, _model())
    ]


def is_sqlite(database: str) -> bool:
    return bool(connections[database].vendor == "sqlite")


def exists(database: str, *, for_transaction: bool = False) -> bool:
    """Returns true if the database has a usable outbox. A missing table does not abort an open transaction.

    A read-only transaction matters only with `for_transaction`, because a row can still be written after it.
    """
    if database not in databases():
        return False

    connection = connections[database]
    if connection.vendor == "sqlite":
        # EXPLAIN keeps no read lock. A transaction that holds one cannot wait for the write lock later.
        return _sqlite.runs(connection, f"EXPLAIN SELECT 1 FROM {NAME}", unless=("no such table",))
    with connection.cursor() as cursor:
        if connection.vendor == "postgresql":
            setting = "transaction_read_only" if for_transaction else "default_transaction_read_only"
            cursor.execute(_IS_USABLE_ON_POSTGRES, [setting])
            return bool(cursor.fetchone()[0])
        return NAME in connection.introspection.table_names(cursor)


def can_join(connection: Any) -> bool:
    """Returns true if the connection's open transaction can write a row."""
    if connection.needs_rollback:
        return False
    if connection.vendor != "sqlite":
        return exists(connection.alias, for_transaction=True)
    if connection.alias not in databases() or not _sqlite.has_written(connection):
        return False

    # The transaction may lack the write lock if it has only changed temporary tables.
    return _sqlite.runs(connection, f"DELETE FROM {NAME} WHERE 0", unless=("no such table", "readonly", "locked"))


class NewRow(NamedTuple):
    """The columns of a row to insert. `models.OutboxTask` describes them."""

    id: str
    backend: str
    request: str
    payload: bytes


def new_row(backend: str, codec: Codec, body: Json) -> NewRow:
    """Encodes a create request. A large payload stays in the row, so a rollback leaves nothing in the codec's store."""
    request = dict(body)
    id = request["execution_id"]
    payload = codec._inline(request.pop("payload").data, id.encode())
    return NewRow(id, backend, json.dumps(request), payload)


def insert(database: str, row: NewRow) -> None:
    """Uses plain SQL, because the ORM would open an `atomic`, which is not possible during a commit."""
    connection = connections[database]
    values = [row.id, row.backend, row.request, connection.Database.Binary(row.payload), now_ms() + HEAD_START_MS]
    with connection.cursor() as cursor:
        cursor.execute(
            f"INSERT INTO {NAME} (id, backend, request, payload, due_ms, error) VALUES (%s, %s, %s, %s, %s, '')", values
        )


def find(database: str, id: str) -> Any:
    return rows(database).filter(id=id).first()


def body_of(row: Any, codec: Codec) -> Json:
    """Returns the request that a row holds. Raises `CodecError` if the row's encryption key is missing."""
    return {**json.loads(row.request), "payload": Verbatim(codec.decode(bytes(row.payload)))}


def delete(database: str, ids: list[str]) -> None:
    with connections[database].cursor() as cursor:
        cursor.execute(f"DELETE FROM {NAME} WHERE id IN ({', '.join(['%s'] * len(ids))})", ids)
