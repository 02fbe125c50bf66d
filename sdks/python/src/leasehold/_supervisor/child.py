"""The start of a supervised process."""

from __future__ import annotations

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
    load: Callable[[], Worker], limits: Limits, is_replacement: bool, end: socket.socket, lifeline: socket.socket
) -> None:
    link = Link(end)
    with lifeline:
        if sys.platform != "win32":
            # In a mere background group, a subprocess that touches the terminal would suspend all members.
            os.setsid()
            _start_guard(lifeline)
    worker = load()
    link.send(Word.LOADED, [worker._grace, worker._blocked_max])
    worker._supervision = Supervision(link, limits, is_replacement)
    try:
        worker.run()
    except SystemExit as exit:
        if not isinstance(exit.__cause__, Refused | ValueError):
            raise
        link.send(Word.FAILED, str(exit))
        sys.exit(1)


def _start_guard(lifeline: socket.socket) -> None:
    lifeline.setblocking(True)  # The application may have set a default timeout.
    try:
        process = subprocess.Popen([*script_command(guard), str(os.getpid())], stdin=lifeline.fileno())
    except OSError as error:
        print(f"leasehold: if the supervisor is killed, a frozen process will stay, because {error}", file=sys.stderr)
    else:
        process.returncode = 0  # It is meant to outlive this process, so Python need not warn of that.
