"""The command that runs a worker, in this process or under a supervisor."""

from __future__ import annotations

import argparse
import importlib
import logging
import os
import sys
from collections.abc import Callable
from functools import partial

from ._supervisor.limits import Limits, parse_memory
from ._supervisor.pool import Pool
from .worker import Worker


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "worker", metavar="MODULE:WORKER", help="the module and variable of the Worker, such as work:worker"
    )
    add_options(parser)


def add_options(parser: argparse.ArgumentParser) -> None:
    effect = "Any of these options starts a supervisor, which replaces a process that crashes or hangs past a timeout."
    group = parser.add_argument_group("supervision", effect)
    group.add_argument("--processes", type=int, metavar="N", help="run the worker in N processes, 1 or more")
    group.add_argument("--max-tasks", type=int, metavar="N", help="replace a process after it has claimed N tasks")
    group.add_argument(
        "--max-memory", metavar="SIZE", help="replace a process whose memory exceeds SIZE, such as 500MB"
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m leasehold", description="Runs a worker until SIGTERM or Ctrl-C.")
    add_arguments(parser)
    arguments = parser.parse_args()
    run(load, arguments.worker, arguments.processes, arguments.max_tasks, arguments.max_memory)


def load(target: str) -> Worker:
    """Imports a worker. Unless its module has configured logging, the log goes to standard error."""
    path, _, name = target.partition(":")
    path = path.removesuffix(".py").removeprefix("./").replace(os.sep, ".")
    if not all(part.isidentifier() for part in path.split(".")):
        raise SystemExit(f"leasehold: {target!r} is not of the form MODULE:WORKER, such as work:worker")
    try:
        module = importlib.import_module(path)
    except ModuleNotFoundError as error:
        # If the missing module is another one, which the worker's module imports, the traceback is more useful.
        if not f"{path}.".startswith(f"{error.name}."):
            raise
        raise SystemExit(
            f"leasehold: cannot find the module {path!r}; run this command from the directory that contains it"
        ) from None
    if not isinstance(worker := getattr(module, name or "worker", None), Worker):
        raise SystemExit(
            f"leasehold: {path} has no Worker named {name or 'worker'!r}; specify your worker as MODULE:WORKER"
        )
    log_to_stderr()
    return worker


def log_to_stderr() -> None:
    """Does nothing if the application has configured logging."""
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")


def run(
    load: Callable[[str], Worker],
    target: str,
    processes: int | None,
    max_tasks: int | None = None,
    max_memory: str | None = None,
) -> None:
    """Runs the worker, under a supervisor if any option is given. `load` must be picklable, to reach each process."""
    if processes is None and max_tasks is None and max_memory is None:
        return load(target).run()
    for flag, count in ("--processes", processes), ("--max-tasks", max_tasks):
        if count is not None and count < 1:
            raise SystemExit(f"leasehold: {flag} must be at least 1, got {count}")
    try:
        limits = Limits(max_tasks, None if max_memory is None else parse_memory(str(max_memory)))
    except ValueError as error:
        raise SystemExit(f"leasehold: {error}") from None
    size = processes or 1
    if size > 1:
        # Import here too, so that an error is reported once and not by each process. With only one process this is
        # skipped, because such an application may take a port or a GPU when it is imported.
        load(target)
    log_to_stderr()
    sys.exit(Pool(partial(load, target), size, limits).run())
