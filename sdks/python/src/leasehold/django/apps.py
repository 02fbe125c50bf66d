"""Prepares a project for the outbox, and gives the app a label. The default would be `django`."""

from django.apps import AppConfig
from django.core import checks
from django.db.backends.signals import connection_created

from . import _commit, _sqlite
from ._checks import check_outbox


class LeaseholdConfig(AppConfig):  # type: ignore[misc]
    name = "leasehold.django"
    label = "leasehold"

    def ready(self) -> None:
        checks.register(check_outbox, checks.Tags.database)
        connection_created.connect(_sqlite.watch)
        for connection in _commit.open_connections():
            _sqlite.watch(connection)
