"""The entry point of a worker process that the supervisor has spawned.

It starts a Unix session, so that the supervisor can later kill the worker together with all its subprocesses. It also
starts a watchdog process, `guard.py`, that does this if the supervisor itself dies.
"""

from __future__ import annotations

import multiprocessing
import os
import socket
import subprocess
import sys
from collections.abc import Callable

from .._worker.keeper import script_command
from .._worker.retirement import Supervision
from ..errors import Refused
from ..worker import Worker
from . import guard
from .limits import Limits
from .link import Link, Word


def main(
    load: Callable[[], Worker],
    limits: Limits,
    is_replacement: bool,
    end: socket.socket,
    lifeline: socket.socket,
    start_method: str,
) -> None:
    """Loads the worker and runs it.

    `end` is this side of the socket for messages to the supervisor. `lifeline` is the guard's socket, which closes when
    the supervisor dies. `start_method` is the supervisor's `multiprocessing` start method.
    """
    link = Link(end)
    with lifeline:
        if sys.platform != "win32":
            # In a mere background group, a subprocess that touches the terminal would suspend all members.
            os.setsid()
            _start_guard(lifeline)
    worker = _load_with_start_method(load, start_method)
    link.send(Word.LOADED, [worker._grace, worker._blocked_max])
    worker._supervision = Supervision(link, limits, is_replacement)
    try:
        worker.run()
    except SystemExit as exit:
        # A rejection by the server or an invalid setting would recur after a restart, so the supervisor must stop.
        if not isinstance(exit.__cause__, Refused | ValueError):
            raise
        link.send(Word.FAILED, str(exit))
        sys.exit(1)


def _load_with_start_method(load: Callable[[], Worker], inherited: str) -> Worker:
    """Gives handlers the start method that they would have without a supervisor, instead of this process's `spawn`."""
    multiprocessing.set_start_method(None, force=True)  # The application may choose one as it is imported.
    worker = load()
    is_platform_default = inherited == multiprocessing.get_all_start_methods()[0]
    if not is_platform_default and multiprocessing.get_start_method(allow_none=True) is None:
        multiprocessing.set_start_method(inherited)
    return worker


def _start_guard(lifeline: socket.socket) -> None:
    lifeline.setblocking(True)  # The application may have set a default timeout.
    try:
        process = subprocess.Popen([*script_command(guard), str(os.getpid())], stdin=lifeline.fileno())
    except OSError as error:
        print(
            f"leasehold: cannot start the watchdog ({error}); "
            "a frozen worker will keep running if the supervisor is killed",
            file=sys.stderr,
        )
    else:
        process.returncode = 0  # It is meant to outlive this process, so Python need not warn of that.
