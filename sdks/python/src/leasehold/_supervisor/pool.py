"""The supervisor's main loop, which keeps `--processes` worker processes running and passes a stop on to them.

It replaces a process that crashes, is killed, or stops claiming because it has reached a limit or has a handler that
ignores its cancellation. Such a process finishes its healthy tasks while its replacement is already working.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import wait

from ..worker import Worker
from .limits import Limits
from .process import Process, log

LOOK_PAUSE = 0.1
"""The most seconds between two checks of the processes."""

RESTART_PAUSE = 1
"""The seconds after a crash in which no process starts."""

ECHO_TIME = 1
"""The seconds in which a terminal and a wrapper may each deliver the same Ctrl-C."""

CLOCK_STEP_MAX = 1
"""The most seconds by which one pass advances the pool's clock."""


class Pool:
    def __init__(self, load: Callable[[], Worker], size: int, limits: Limits) -> None:
        self._load = load
        self._size = size
        self._limits = limits
        self._processes: list[Process] = []
        self._started = 0
        self._has_loaded = False
        """True once any process has imported the application."""
        self._now = 0.0
        """A clock that leaves out a pause of the whole machine, after which every process would seem frozen."""
        self._start_from = 0.0
        """The time before which no process starts."""
        self._stopped_at: float | None = None
        self._is_forced = False
        """True after a second Ctrl-C, which kills all processes at once."""
        self._status: int | str = 0

    def run(self) -> int | str:
        """Returns the exit code, or the message of a failure, once all processes have ended."""
        for number in signal.SIGTERM, signal.SIGINT:
            signal.signal(number, self._on_signal)
        while self._stopped_at is None or self._processes:
            began = time.monotonic()
            for process in list(self._processes):
                self._look_at(process)
            if self._stopped_at is None:
                self._grant_retirements()
                self._fill()
            for process in self._processes:
                self._enforce(process)
            self._reap_orphans()
            wait([process.link.socket for process in self._processes if process.link.is_open], LOOK_PAUSE)
            self._now += min(time.monotonic() - began, CLOCK_STEP_MAX)
        return 128 + signal.SIGINT if self._is_forced else self._status

    def _on_signal(self, number: int, _: object) -> None:
        if number == signal.SIGINT and self._stopped_at is not None and self._now > self._stopped_at + ECHO_TIME:
            self._is_forced = True
        self._stop(0)

    def _stop(self, status: int | str) -> None:
        if self._stopped_at is None:
            self._stopped_at = self._now
            self._status = status

    def _look_at(self, process: Process) -> None:
        """Reads a process's messages, and removes the process if it has exited."""
        code = process.exit_code  # Comes first, so that the last messages of an ended process are read.
        process.listen(self._now)
        self._has_loaded |= process.is_loaded
        if process.failure:
            self._stop(process.failure)
        if code is None:
            return
        is_planned = process.is_killed or (process.is_retiring and code == 0)
        if code >= 0 and not self._has_loaded:
            self._stop(code)  # It has printed why the application cannot be imported.
        elif self._stopped_at is None and not is_planned:
            log.warning("worker process %s exited with code %s; starting another", process.pid, code)
            self._start_from = self._now + RESTART_PAUSE
        self._processes.remove(process)
        process.close()

    def _retiring(self) -> int:
        return sum(process.is_retiring for process in self._processes)

    def _grant_retirements(self) -> None:
        """Lets processes with an overdue handler retire, at most `size` at once, to bound the number of processes."""
        for process in self._processes:
            if process.overdue and not process.is_retiring and self._retiring() < self._size:
                process.retire()

    def _fill(self) -> None:
        """Starts the missing processes. A limit can stop more than `size` at once, and their replacements wait."""
        while self._now >= self._start_from and len(self._processes) < self._size + min(self._retiring(), self._size):
            is_replacement = self._started >= self._size
            try:
                self._processes.append(Process(self._load, self._limits, self._now, is_replacement=is_replacement))
                self._started += 1
            except OSError as error:
                log.error("cannot start a worker process: %s. The supervisor keeps trying", error)
                self._start_from = self._now + RESTART_PAUSE

    def _enforce(self, process: Process) -> None:
        """Passes a stop on to a process, and kills it if it is due."""
        if self._is_forced:
            process.kill()
        elif self._stopped_at is not None:
            process.stop(self._now)
        process.kill_if_due(self._now)

    def _reap_orphans(self) -> None:
        """The first process of a container inherits the members of each killed group, which would stay as zombies."""
        if os.getpid() != 1:
            return
        own = {process.pid for process in self._processes}
        with suppress(ChildProcessError):
            while (ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)) and ended.si_pid not in own:
                os.waitpid(ended.si_pid, 0)
