"""Gives the app a label. The default would be `django`."""

from django.apps import AppConfig


class LeaseholdConfig(AppConfig):  # type: ignore[misc]
    name = "leasehold.django"
    label = "leasehold"
