"""`manage.py leasehold_worker [MODULE:WORKER]`."""

from argparse import ArgumentParser
from functools import partial
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from leasehold import _cli
from leasehold.django import _sweeper, _workers


class Command(BaseCommand):  # type: ignore[misc]
    help = "Runs the tasks of all installed apps until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "worker", nargs="?", default="", metavar="MODULE:WORKER", help="your own Worker, such as work:worker"
        )
        parser.add_argument("--queues", metavar="A,B", help="run tasks from these queues only")
        parser.add_argument("--slots", type=int, metavar="N", help="run up to N tasks at once in each process")
        _cli.add_options(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        target, slots, processes = options["worker"], options["slots"], options["processes"]
        if slots is not None and not 1 <= slots <= 65_536:
            raise CommandError(f"--slots must be from 1 to 65536, got {slots}")
        if processes is None and not target:
            processes = 1  # Only a supervisor can end a task that hangs.
        queues = options["queues"] and [queue.strip() for queue in options["queues"].split(",")]
        load = partial(_workers.load, queues=queues, slots=slots)
        with _sweeper.sweeping():
            _cli.run(load, target, processes, options["max_tasks"], options["max_memory"])
