"""Starts the process that renews leases, and tells it which ones the worker holds."""

from __future__ import annotations

import asyncio
import faulthandler
import json
import logging
import os
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from weakref import WeakSet

from .._transport import Servers
from . import keeper_process
from .lease import Lease

_running: WeakSet[subprocess.Popen[bytes]] = WeakSet()


def _drop_pipes() -> None:
    """Runs in a forked child, whose copy of a pipe would keep the keeper alive after the worker's death."""
    for process in _running:
        if process.stdin:
            process.stdin.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_drop_pipes)


class Keeper:
    def __init__(self, servers: Servers, lease: float, blocked_max: float, log: logging.Logger) -> None:
        self.held: dict[str, Lease] = {}
        self._log, self._loop = log, asyncio.get_running_loop()
        self._settings = json.dumps({"urls": servers.urls, "headers": servers.headers, "ca_file": servers.ca_file})
        # The keeper asks for the stacks of a blocked worker by a signal that is otherwise ignored.
        can_signal = hasattr(signal, "SIGURG") and signal.getsignal(signal.SIGURG) in (signal.SIG_DFL, None)
        if can_signal:
            faulthandler.register(signal.SIGURG, file=2)
        script = [sys.executable, "-I", "-S", keeper_process.__file__]
        self._command = [*script, str(lease), str(blocked_max), str(can_signal)]
        self._unsent: list[str] = []
        self._start()

    def _start(self) -> None:
        self._process = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        _running.add(self._process)
        self._reader = threading.Thread(target=self._read, args=[self._process], name="leasehold-keeper", daemon=True)
        self._reader.start()
        self._unsent = [self._settings]
        self.hold(list(self.held.values()))

    def _read(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdout
        with process.stdout, suppress(RuntimeError):  # The loop may have closed.
            for line in process.stdout:
                lease_id, refusal = line.decode().split(" ", 1)
                self._loop.call_soon_threadsafe(self._lose, lease_id, refusal)
        process.wait()

    def _lose(self, lease_id: str, refusal: str) -> None:
        if lease := self.held.get(lease_id):
            lease.lose(json.loads(refusal).get("details") or {})

    def hold(self, leases: list[Lease]) -> None:
        """Returns once the pipe has the leases, so that a handler may block at once."""
        for lease in leases:
            self.held[lease.lease_id] = lease
            self._unsent.append(f"+ {lease.lease_id} {lease.id} {lease.handle}")
        self._write()

    def drop(self, lease: Lease) -> None:
        """Forgets a lease with the next write. A renewal until then is refused, and does no harm."""
        if self.held.pop(lease.lease_id, None):
            self._unsent.append(f"- {lease.lease_id}")

    def tick(self) -> None:
        """Shows that the event loop runs, and replaces a keeper that has died."""
        if self._process.poll() is not None:
            self._log.warning("the keeper of leases has ended with %s; starting another", self._process.returncode)
            self.close()
            self._start()
        self._write()

    def _write(self) -> None:
        assert self._process.stdin
        data, self._unsent = memoryview("\n".join([*self._unsent, "t\n"]).encode()), []
        with suppress(BrokenPipeError):  # The next tick starts another.
            while data:
                data = data[self._process.stdin.write(data) :]

    def close(self) -> None:
        assert self._process.stdin
        self._process.stdin.close()
        self._process.kill()
        self._process.wait()
