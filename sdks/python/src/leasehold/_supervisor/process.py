"""Tracks one worker process for the supervisor, and decides when it must be killed.

A worker reports its state several times a second. It stays silent while a handler blocks its event loop or holds the
GIL.

Times are on the pool's clock, which skips pauses of the whole machine.
"""

from __future__ import annotations

import logging
import math
import multiprocessing
import socket
import sys
from collections.abc import Callable
from contextlib import suppress

from .._worker.keeper_process import STALL
from .._worker.retirement import RETURN_TIME, overdue_reason
from ..worker import Worker
from . import child
from .guard import kill_session
from .limits import Limits
from .link import RETIRE, Link, Word

EXIT_TIME = 1
"""The seconds for exit hooks in a process whose cancelled handlers still run."""

log = logging.getLogger("leasehold")


class Process:
    def __init__(self, load: Callable[[], Worker], limits: Limits, now: float, *, is_replacement: bool) -> None:
        own_end, end = socket.socketpair()
        self._lifeline, lifeline = socket.socketpair()
        self.link = Link(own_end)
        with end, lifeline:
            arguments = (load, limits, is_replacement, end, lifeline, multiprocessing.get_start_method())
            self._process = multiprocessing.get_context("spawn").Process(target=child.main, args=arguments)
            self._process.start()
        assert self._process.pid
        self.pid = self._process.pid
        self.is_loaded = False
        self.is_retiring = False
        self.is_killed = False
        self.overdue: str | None = None
        """The execution for which it asks to retire."""
        self.failure: str | None = None
        self._has_worked = False
        """True once the worker has reported that it runs. Before that, silence may just be a slow import."""
        self._is_spent = False
        """True if the process is frozen and all its tasks are overdue, so that killing it loses nothing."""
        self._grace = 0.0
        self._blocked_max = math.inf
        self._heard_at = now
        """The time of the worker's own last message."""
        self._stopped_at = math.inf
        self._exit_by = math.inf
        """The time by which the process must have exited, once its worker has ended."""

    @property
    def exit_code(self) -> int | None:
        return self._process.exitcode

    def listen(self, now: float) -> None:
        """Applies the messages that have arrived."""
        for word, details in self.link.receive():
            # The worker's lease-renewing helper process sends these two, so they are no sign of life from the worker.
            if word not in (Word.FROZEN, Word.SPENT):
                self._heard_at = now
            self._is_spent = word is Word.SPENT
            match word:
                case Word.LOADED:
                    self.is_loaded = True
                    self._grace, self._blocked_max = details
                    with suppress(ConnectionError):  # It has no guard.
                        self._lifeline.send(str(self._grace + RETURN_TIME).encode())
                case Word.FAILED:
                    self.failure = details
                case Word.WORKING:
                    self._has_worked = True
                    self.overdue = None
                case Word.OVERDUE | Word.FROZEN | Word.SPENT:
                    self.overdue = details
                case Word.RETIRING if not self.is_retiring:
                    self._note_retirement(details)
                case Word.ENDED:
                    self._exit_by = now + (EXIT_TIME if details else max(self._grace, STALL))

    def _note_retirement(self, reason: str) -> None:
        self.is_retiring = True
        level = logging.WARNING if self.overdue else logging.INFO
        log.log(level, "recycling worker process %s, because %s", self.pid, reason)

    def retire(self) -> None:
        """Grants its request to retire."""
        assert self.overdue
        self._note_retirement(overdue_reason(self.overdue))
        with suppress(ConnectionError):  # It has just died.
            self.link.socket.send(RETIRE)

    def stop(self, now: float) -> None:
        """Sends SIGTERM, once."""
        if now < self._stopped_at:
            self._stopped_at = now
            self._process.terminate()

    def kill_if_due(self, now: float) -> None:
        if not self.is_killed and (reason := self._reason_to_kill(now)):
            log.warning("killing worker process %s and its subprocesses, because %s", self.pid, reason)
            self.kill()

    def _reason_to_kill(self, now: float) -> str | None:
        if self._exit_by < math.inf:
            return "the worker has stopped, but other code keeps the process alive" if now > self._exit_by else None
        if self._is_spent:
            return f"it is frozen, and the grace period of {self.overdue} has expired"
        silence = now - self._heard_at
        if silence < STALL:  # A worker that is not frozen ends its stop by itself.
            return None
        if now > self._stopped_at + self._grace:
            return "it is frozen, and the shutdown grace period has expired"
        if self._has_worked and silence > self._blocked_max:
            return f"it has been frozen for longer than blocked_max ({self._blocked_max:g} s)"
        return None

    def kill(self) -> None:
        """Kills its session. The guard is a member, so no other process can have taken that id."""
        if self.is_killed:
            return
        self.is_killed = True
        self._process.kill()  # It may have no session yet.
        if sys.platform != "win32":
            kill_session(self.pid)

    def close(self) -> None:
        """Kills what an ended process has left behind."""
        self.kill()
        self._process.close()
        self.link.socket.close()
        self._lifeline.close()
