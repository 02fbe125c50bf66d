"""Registers the system check, and gives the app a label. The default would be `django`."""

from django.apps import AppConfig
from django.core import checks

from ._checks import check_outbox


class LeaseholdConfig(AppConfig):  # type: ignore[misc]
    name = "leasehold.django"
    label = "leasehold"

    def ready(self) -> None:
        checks.register(check_outbox, checks.Tags.database)
