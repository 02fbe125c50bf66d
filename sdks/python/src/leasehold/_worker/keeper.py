"""Starts the *keeper*, a child process that renews leases, and tells it which ones the worker holds.

A separate process keeps working while a handler blocks the event loop or holds the GIL. `keeper_process.py` is its
code, and describes the lines that this module writes to it.

The keeper lacks the application's setup, such as its certificates. If it cannot start or reach the server, the worker
logs why and renews on its event loop (`stand_in`), so a blocking handler can then lose the leases.

After 2 s of blocking, the keeper gives unstarted tasks with a time limit back (not on Windows), and the worker then
claims fewer at a time. After 5 s it logs the running tasks.
"""

from __future__ import annotations

import asyncio
import faulthandler
import inspect
import json
import logging
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from types import ModuleType
from weakref import WeakKeyDictionary, WeakSet

from .._supervisor.link import Link
from .._transport import Servers
from .._values import Json, dumps
from ..errors import LeaseholdError, Refused
from . import keeper_process
from .batch import Batcher
from .lease import Lease
from .timing import NotStarted

STAND_IN_PAUSE = 0.25
"""The seconds between two checks for timeouts while the worker renews by itself."""

_running: WeakSet[subprocess.Popen[bytes]] = WeakSet()


def _drop_pipes() -> None:
    """Runs in a forked child, whose copy of a pipe would keep the keeper alive after the worker's death."""
    for process in _running:
        if process.stdin:
            process.stdin.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_drop_pipes)


def script_command(module: ModuleType) -> list[str]:
    """Returns the command that runs a module as a script, with only the standard library.

    Raises `OSError` in a frozen application, which has no interpreter to run.
    """
    if getattr(sys, "frozen", False) or not sys.executable:
        raise OSError("this program has no separate Python interpreter")
    path = module.__file__ or ""  # In a zipapp this is no file.
    return [
        sys.executable,
        "-I",
        "-S",
        *([path] if os.path.isfile(path) else ["-c", inspect.getsource(module)]),
    ]


def _is_due(lease: Lease, *, is_round: bool) -> bool:
    """Returns true if the worker must renew a lease now in place of the keeper. `is_round` is true once per period."""
    if not (timing := lease.timing):
        return is_round
    if timing.has_started:
        return is_round or time.monotonic() >= timing.timeout_at
    return is_round and time.monotonic() < timing.renew_until


class Keeper:
    """The worker's handle on its keeper. `lease` is the length of a lease, in seconds like the other times."""

    def __init__(
        self, servers: Servers, lease: float, blocked_max: float, grace: float, link: Link | None, log: logging.Logger
    ) -> None:
        self.held: dict[str, Lease] = {}
        """The leases that the worker holds, by `Lease.key`."""
        self._log, self._loop = log, asyncio.get_running_loop()
        proxy = servers.proxy and [servers.proxy.host, servers.proxy.headers]
        self._settings = json.dumps(
            {"urls": servers.urls, "headers": servers.headers, "ca_file": servers.ca_file, "proxy": proxy}
        )

        # The keeper asks for the stacks of a blocked worker by a signal that is otherwise ignored.
        can_signal = hasattr(signal, "SIGURG") and signal.getsignal(signal.SIGURG) in (signal.SIG_DFL, None)
        if can_signal:
            faulthandler.register(signal.SIGURG, file=2)
            os.register_at_fork(after_in_child=lambda: faulthandler.unregister(signal.SIGURG))

        descriptor = link.socket.fileno() if link and sys.platform != "win32" else -1
        self._inherited = [descriptor] if descriptor >= 0 else []
        self._lease = lease
        self._arguments = [str(value) for value in (lease, blocked_max, can_signal, grace, descriptor)]

        self._unsent: list[str] = []
        """The lines for the next write to the keeper."""
        self._lock = threading.RLock()
        """Guards the pipe and `_unsent`, because a blocking handler announces its start from its own thread."""
        self._process: subprocess.Popen[bytes] | None = None
        self._lapses: WeakKeyDictionary[Lease, float] = WeakKeyDictionary()
        """The time at which each lease counts as lost, unless a renewal succeeds first."""
        self._failure = self._logged = ""
        """The cause for which the process does not renew, and the last one in the log."""
        self._start()

    def _start(self) -> None:
        try:
            command = [*script_command(keeper_process), *self._arguments]
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, pass_fds=self._inherited
            )
        except OSError as error:
            self._failure = f"it cannot start: {error}"
            return
        _running.add(self._process)
        self._reader = threading.Thread(target=self._read, args=[self._process], name="leasehold-keeper", daemon=True)
        self._reader.start()
        self._unsent = [self._settings]
        self.hold(list(self.held.values()))

    def _read(self, process: subprocess.Popen[bytes]) -> None:
        """Passes each line of the keeper's output to the event loop. It runs in a thread."""
        assert process.stdout
        with process.stdout, suppress(RuntimeError):  # The loop may have closed.
            for line in process.stdout:
                word, _, rest = line.decode().strip().partition(" ")
                self._loop.call_soon_threadsafe(self._learn, word, rest)
        process.wait()

    def _learn(self, word: str, rest: str) -> None:
        """Applies one line of the keeper's output."""
        if word == "!":
            self._failure = rest
        elif lease := self.held.get(word):
            if rest == "renewed":
                lease.restore()
            elif refusal := json.loads(rest):
                lease.lose(refusal.get("details") or {})
            else:
                lease.lapse()

    async def stand_in(self, batcher: Batcher) -> None:
        """Renews the leases from the event loop whenever the keeper cannot."""
        renewals: dict[Lease, asyncio.Task[None]] = {}
        period = min(3, self._lease / 6)
        next_round = 0.0
        async with asyncio.TaskGroup() as group:
            while True:
                await asyncio.sleep(min(period, STAND_IN_PAUSE) if self._failure else period)
                renewals = {lease: task for lease, task in renewals.items() if not task.done()}
                if not self._failure:
                    continue
                self._write()
                if is_round := time.monotonic() >= next_round:
                    next_round = time.monotonic() + period
                for lease in [lease for lease in self.held.values() if not lease.is_lost]:
                    if lease in self._lapses and self._lapses[lease] < time.monotonic():
                        lease.lapse()
                    if lease not in renewals and _is_due(lease, is_round=is_round):
                        renewals[lease] = group.create_task(self._renew(lease, batcher))

    async def _renew(self, lease: Lease, batcher: Batcher) -> None:
        # A running keeper notices a lapse by itself. Without one, the worker does. This round may come a sixth of the
        # lease after the last renewal, so only five sixths are left.
        if not self._process:
            self._lapses.setdefault(lease, time.monotonic() + self._lease * 5 / 6)
        if lease.is_renewal_paused:
            return

        arguments = {"execution_id": lease.id, "handle": lease.handle}
        try:
            await batcher.call("renew", lambda: arguments, before_retry=lease.check_renewal)
        except LeaseholdError as error:
            lease.log.debug("cannot renew the lease of %s: %s", lease.id, error)  # The polls report an outage.
            if isinstance(error, Refused) and error.code in keeper_process.LEASE_LOST:
                lease.lose(error.details)
            return
        self.note_renewal(lease)
        if self._failure not in ("", self._logged):
            self._logged = self._failure
            consequence = "the event loop renews leases instead, so a handler that blocks it may lose its lease"
            self._log.warning("the process that renews leases is failing (%s); %s", self._failure, consequence)

    def note_renewal(self, lease: Lease) -> None:
        """Notes a renewal over the worker's own connection."""
        lease.restore()
        self._lapses.pop(lease, None)
        if lease.key in self.held:
            self._announce(lease)  # Keeps the process from reporting a lapse.

    def _announce(self, lease: Lease) -> None:
        """Queues the line that tells the keeper to renew a lease, and that the lease is fresh now."""
        with self._lock:
            self._unsent.append(f"+ {lease.key} {lease.id} {lease.handle}")

    def _announce_timing(self, lease: Lease) -> None:
        """Queues the line that says whether a task with a time limit has started or is waiting."""
        if (timing := lease.timing) and timing.has_started:
            self._unsent.append(f"s {lease.key} {timing.timeout_at}")
        elif timing:
            self._unsent.append(f"w {lease.key} {timing.held_until} {timing.renew_until}")

    def _announce_pause(self, lease: Lease) -> None:
        """Queues the line with the period in which a renewal would wrongly time the task out."""
        if pause := lease.renewal_pause:
            self._unsent.append(f"p {lease.key} {pause.begins_at} {pause.ends_at}")

    def update_pause(self, lease: Lease) -> None:
        with self._lock:
            self._announce_pause(lease)
            self._write()

    def hold(self, leases: list[Lease]) -> None:
        """Hands new leases to the keeper. Returns once they are in the pipe, so that a handler may block at once."""
        with self._lock:
            for lease in leases:
                self.held[lease.key] = lease
                lease.keeper = self
                self._announce_timing(lease)  # Comes first, so that a late task is not renewed in between.
                self._announce_pause(lease)
                self._announce(lease)
            self._write()

    def start(self, lease: Lease) -> None:
        """Marks a task as started, so that the keeper no longer gives it back. Any thread may call it.

        Raises `NotStarted` if the task has waited too long.
        """
        timing = lease.timing
        assert timing
        with self._lock:
            timing.check()
            if timing.makes_up_wait and (pause := lease.renewal_pause):
                pause.make_up_wait()
                self._announce_pause(lease)
            self._unsent.append(f"s {lease.key} {timing.timeout_at}")
            self._write(is_alive=False)
            try:
                timing.check()  # Only the time after the write proves that the keeper reads it early enough.
            except NotStarted:
                self._announce_timing(lease)
                self._write(is_alive=False)
                raise
            timing.has_started = True
            timing.delivery.started += 1

    def back_up_report(self, lease: Lease, operation: str, arguments: Json) -> None:
        """Lets the keeper send a report too, once half of the remaining time has passed. The server stores it once."""
        assert lease.timing
        due = (time.monotonic() + lease.timing.report_by) / 2
        item = dumps({operation: arguments}).decode().replace("\n", " ")
        with self._lock:
            self._unsent.append(f"r {lease.key} {due} {item}")
            self._write()

    def withdraw_report(self, lease: Lease) -> None:
        """Cancels `back_up_report` with the next write. The keeper drops a report when it reads the task's `s` line."""
        with self._lock:
            self._announce_timing(lease)

    def drop(self, lease: Lease) -> None:
        """Forgets a lease with the next write. A renewal until then is refused, and does no harm."""
        lease.renewal_pause = None
        if self.held.pop(lease.key, None):
            with self._lock:
                self._unsent.append(f"- {lease.key}")

    def tick(self) -> None:
        """Shows that the event loop runs, and replaces a keeper that has died."""
        with self._lock:
            self._replace_if_dead()
            self._extend_holds()
            self._write()

    def _extend_holds(self) -> None:
        """Postpones the time at which the keeper gives waiting tasks back, because this worker is not frozen."""
        for lease in self.held.values():
            if (timing := lease.timing) and not (timing.has_started or timing.is_late):
                held_until = timing.held_until
                timing.extend_hold()
                self._announce_timing(lease)
                self._write()
                # If the write came after the old time, the keeper may already have given the task back.
                timing.is_late |= time.monotonic() > held_until

    def _replace_if_dead(self) -> None:
        if self._process and (code := self._process.poll()) is not None:
            self.close()
            before, self._failure = self._failure, f"it exited with code {code}"
            # Two equal exits without a renewal between them show that it cannot run here. A kill shows nothing.
            if code < 0 or before != self._failure:
                self._log.warning("the process that renews leases exited with code %s; starting another", code)
                self._start()

    def _write(self, *, is_alive: bool = True) -> None:
        """Writes the queued lines.

        `is_alive` adds that the event loop runs, which a write from a thread does not show.
        """
        with self._lock, suppress(BrokenPipeError):  # The next tick starts another.
            data = memoryview("\n".join([*self._unsent, "t\n" if is_alive else ""]).encode())
            self._unsent = []
            while data and self._process and self._process.stdin:
                data = data[self._process.stdin.write(data) :]

    def close(self) -> None:
        if process := self._process:
            assert process.stdin
            process.kill()  # Comes first, so that no thread holds the lock while it waits for a full pipe.
            with self._lock:
                self._process = None
                process.stdin.close()
            process.wait()
