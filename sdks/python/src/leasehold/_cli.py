"""Runs a worker in one process or in several."""

from __future__ import annotations

import argparse
import importlib
import logging
import multiprocessing
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from multiprocessing.connection import wait

from .errors import Refused
from .worker import Worker

REFUSED = 78
"""The exit code of a process whose worker a restart cannot mend."""

log = logging.getLogger("leasehold")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("worker", metavar="MODULE:WORKER", help="the worker, such as work:worker")
    parser.add_argument("--processes", type=int, default=1, metavar="N", help="run it in N processes")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m leasehold", description="Runs a worker until SIGTERM or Ctrl-C.")
    add_arguments(parser)
    arguments = parser.parse_args()
    run(load, arguments.worker, arguments.processes)


def load(target: str) -> Worker:
    """Imports a worker. Unless its module has configured logging, the log goes to standard error."""
    path, _, name = target.partition(":")
    path = path.removesuffix(".py").removeprefix("./").replace(os.sep, ".")
    if not all(part.isidentifier() for part in path.split(".")):
        raise SystemExit(f"leasehold: {target!r} is not of the form MODULE:WORKER, such as work:worker")
    try:
        module = importlib.import_module(path)
    except ModuleNotFoundError as error:
        if not f"{path}.".startswith(f"{error.name}."):
            raise
        raise SystemExit(f"leasehold: there is no module {path!r}; run this in the folder that holds it") from None
    if not isinstance(worker := getattr(module, name or "worker", None), Worker):
        raise SystemExit(f"leasehold: {path} has no Worker named {name or 'worker'!r}; name it as MODULE:WORKER")
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    return worker


def run(load: Callable[[str], Worker], target: str, processes: int) -> None:
    """Spawns the processes, replaces one that dies, and passes a stop on to all."""
    if processes < 1:
        raise SystemExit(f"leasehold: --processes is {processes}; give 1 or more")
    worker = load(target)
    if processes == 1:
        return worker.run()
    stops: list[int] = []
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, lambda *_: stops.append(0))
    children: list[multiprocessing.process.BaseProcess] = []
    while not stops:
        while len(children) < processes:
            children.append(multiprocessing.get_context("spawn").Process(target=_child, args=(load, target)))
            children[-1].start()
        wait([child.sentinel for child in children], timeout=0.2)
        for child in [child for child in children if child.exitcode is not None and not stops]:
            children.remove(child)
            if child.exitcode == REFUSED:
                stops.append(1)
            else:
                log.warning("the process %s has ended with %s; starting another", child.pid, child.exitcode)
                time.sleep(1)
    for child in children:
        child.terminate()
    for child in children:
        child.join()
    sys.exit(max(stops))


def _child(load: Callable[[str], Worker], target: str) -> None:
    worker = load(target)

    def stop_with_parent() -> None:
        if parent := multiprocessing.parent_process():
            parent.join()
            worker.stop()

    threading.Thread(target=stop_with_parent, daemon=True).start()
    try:
        worker.run()
    except SystemExit as exit:
        if isinstance(exit.__cause__, Refused | ValueError):
            print(exit, file=sys.stderr)
            sys.exit(REFUSED)
        raise
