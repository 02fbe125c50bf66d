"""Reports a missing outbox and its stuck rows in `manage.py check --database ALIAS`.

The outbox is the table in the application's database that holds each enqueued task until the server has it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.core import checks

from . import _table, _workers


def check_outbox(databases: Sequence[str] | None = None, **kwargs: Any) -> list[Any]:
    # A backend with the option `within` writes directly into the engine's store, and needs no outbox.
    if not databases or all(backend.options.get("within") for backend in _workers.backends().values()):
        return []

    warnings = []
    for database in filter(_table.databases().__contains__, databases):
        if not _table.exists(database):
            text = f"The database {database!r} has no writable outbox, so a crash or an outage can lose a task."
            hint = (
                f"Run `manage.py migrate --database {database}`, "
                f"and grant your database user read and write access to {_table.NAME}."
            )
            warnings.append(checks.Warning(text, hint=hint, id="leasehold.W002"))
        elif count := _table.rows(database).exclude(error="").count():
            text = f"The outbox of the database {database!r} has {count} task(s) that could not be sent."
            hint = f"Read the column `error` of the table {_table.NAME}."
            warnings.append(checks.Warning(text, hint=hint, id="leasehold.W003"))
    return warnings
