"""Reads and writes the outbox table.

Nothing is cached about the table, so a migration takes effect in running processes. No model signal is sent, because
an application's receiver for all models may itself enqueue a task.
"""

from __future__ import annotations

import json
import time
from typing import Any

from django.apps import apps
from django.db import OperationalError, connections, router

from .._values import Json, Verbatim
from ..codec import Codec

NAME = "leasehold_outbox"

HEAD_START_MS = 2000
"""How long sweeps leave a new row to the process that wrote it."""

_IS_USABLE_ON_POSTGRES = f"""
    SELECT current_setting('transaction_read_only') = 'off'
        AND bool_and(has_table_privilege(to_regclass('{NAME}'), privilege))
    FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege"""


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


def exists(database: str) -> bool:
    """Returns true if the database has a usable outbox. A missing table does not abort an open transaction."""
    if database not in databases():
        return False

    connection = connections[database]
    if connection.vendor == "sqlite":
        # EXPLAIN keeps no read lock. A transaction that holds one cannot wait for the write lock later.
        return _runs_on_sqlite(connection, f"EXPLAIN SELECT 1 FROM {NAME}", unless=("no such table",))
    with connection.cursor() as cursor:
        if connection.vendor == "postgresql":
            cursor.execute(_IS_USABLE_ON_POSTGRES)
            return bool(cursor.fetchone()[0])
        return NAME in connection.introspection.table_names(cursor)


def can_join(connection: Any) -> bool:
    """Returns true if the connection's open transaction can write a row."""
    if connection.needs_rollback or not exists(connection.alias):
        return False
    if connection.vendor != "sqlite":
        return True

    # SQLite refuses the write lock immediately if this transaction has read and another one is writing. The
    # transaction then has no changes for the task to commit with, and must not fail because of our row.
    began = time.monotonic()
    try:
        return _runs_on_sqlite(connection, f"DELETE FROM {NAME} WHERE 0", unless=("no such table", "readonly"))
    except OperationalError as error:
        has_timed_out = time.monotonic() - began >= connection.settings_dict["OPTIONS"].get("timeout", 5)
        if has_timed_out or "locked" not in str(error):
            raise
        return False


def _runs_on_sqlite(connection: Any, statement: str, *, unless: tuple[str, ...]) -> bool:
    try:
        with connection.cursor() as cursor:
            cursor.execute(statement)
    except OperationalError as error:
        if not any(text in str(error) for text in unless):
            raise
        return False
    return True


def insert(database: str, backend: str, codec: Codec, body: Json) -> None:
    """Saves a create request. A large payload stays in the row, so a rollback leaves nothing in the codec's store."""
    request = dict(body)
    id = request["execution_id"]
    payload = codec._inline(request.pop("payload").data, id.encode())
    due_ms = now_ms() + HEAD_START_MS
    row = _model()(id=id, backend=backend, request=json.dumps(request), payload=payload, due_ms=due_ms)
    rows(database).bulk_create([row])


def find(database: str, id: str) -> Any:
    return rows(database).filter(id=id).first()


def body_of(row: Any, codec: Codec) -> Json:
    """Returns the request that `insert` saved. Raises `CodecError` if the row's encryption key is missing."""
    return {**json.loads(row.request), "payload": Verbatim(codec.decode(bytes(row.payload)))}


def delete(database: str, id: str) -> None:
    with connections[database].cursor() as cursor:
        cursor.execute(f"DELETE FROM {NAME} WHERE id = %s", [id])
