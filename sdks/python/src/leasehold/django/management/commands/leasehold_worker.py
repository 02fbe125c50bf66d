"""`manage.py leasehold_worker MODULE:WORKER`."""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand

from leasehold import _cli
from leasehold.django import _load


class Command(BaseCommand):  # type: ignore[misc]
    help = "Runs a Leasehold worker until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: ArgumentParser) -> None:
        _cli.add_arguments(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        _cli.run(_load, options["worker"], options["processes"])
