"""Prepares a project for the outbox, and gives the app a label. The default would be `django`."""

import django
from django.apps import AppConfig
from django.core import checks
from django.db import connections

from . import _table, _workers
from ._checks import check_outbox

_SQLITE = (".sqlite3", ".spatialite")


class LeaseholdConfig(AppConfig):  # type: ignore[misc]
    name = "leasehold.django"
    label = "leasehold"

    def ready(self) -> None:
        checks.register(check_outbox, checks.Tags.database)
        _wait_for_sqlite_writers()


def _wait_for_sqlite_writers() -> None:
    """A deferred transaction that reads and then writes fails at once if the outbox is being written meanwhile."""
    # Asking each connection for its vendor would import drivers that this process may not have.
    databases = {alias: one for alias, one in connections.settings.items() if one["ENGINE"].endswith(_SQLITE)}
    if not databases or django.VERSION < (5, 1) or not _workers.backend_classes():
        return

    files = [str(database["NAME"]) for database in databases.values()]
    for alias in databases.keys() & _table.databases():
        database = databases[alias]
        # Nested transactions on two aliases of one file would wait for each other.
        if files.count(str(database["NAME"])) == 1:
            database["OPTIONS"] = {"transaction_mode": "IMMEDIATE", **database["OPTIONS"]}
