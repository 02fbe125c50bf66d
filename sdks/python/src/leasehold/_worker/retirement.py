"""Retires a supervised worker: it stops claiming, and exits once only overdue handlers are left.

The lease of a handler that ignores its cancellation is *spent* once it has no call in flight, so that killing the
process loses nothing.

The supervisor, the parent process, then starts a replacement. A worker retires when it reaches `--max-tasks` or
`--max-memory`, or has an overdue handler, which only the end of the process can stop.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass

from .._supervisor.limits import MIB, Limits, format_memory, resident_memory
from .._supervisor.link import Link, Word
from .lease import Lease
from .overdue import Overdue
from .slots import CREDITS_MAX, Slots, Turn

LOOK_PAUSE = 0.2
"""The seconds between two reports to the supervisor."""

RETURN_TIME = 10
"""The seconds after the grace period in which a stopping worker gives its tasks back and ends."""


@dataclass(frozen=True)
class Supervision:
    """What a worker knows of its supervisor. `is_replacement` is false for the processes of the first start."""

    link: Link
    limits: Limits
    is_replacement: bool


def overdue_reason(execution_id: str) -> str:
    return f"a cancelled handler of {execution_id} did not stop within the grace period"


class Retirement:
    def __init__(self, supervision: Supervision, slots: Collection[Slots], grace: float, blocked_max: float) -> None:
        self.link = supervision.link
        self.reason: str | None = None
        """Set once the worker retires."""
        self._limits = supervision.limits
        self._is_replacement = supervision.is_replacement
        self._slots = slots
        self._blocked_max = blocked_max
        self._grace = grace
        self._is_stopped = False
        self._overdue = Overdue(grace)
        self._claimed = 0

    def check_idle_memory(self) -> None:
        """Refuses a limit that no process can keep. A replacement is spared, because it would end a running pool."""
        limit = self._limits.memory
        if limit is not None and not self._is_replacement and (used := resident_memory()) > limit:
            fault = f"--max-memory is {format_memory(limit)}, but the idle worker already uses {format_memory(used)}"
            raise ValueError(f"{fault}; allow extra memory for tasks, for example --max-memory {2 * used // MIB}MiB")

    def check_memory(self) -> None:
        """Retires above the limit, but not before the first task, so that each process does some work."""
        limit = self._limits.memory
        if limit is not None and self._claimed and (used := resident_memory()) > limit:
            self._retire_now(f"it uses {format_memory(used)}, which is above --max-memory")

    @property
    def tasks_left(self) -> int:
        return CREDITS_MAX if self._limits.tasks is None else self._limits.tasks - self._claimed

    def admits(self, lease: Lease) -> bool:
        """Counts a claimed task. Returns false if it must go back, because its poll was open at the retirement."""
        if self.reason:
            return False
        lease.on_work = self._overdue.watch
        lease.kill_wait = self._blocked_max + self._grace + RETURN_TIME
        self._claimed += 1
        if not self.tasks_left:
            self._retire(f"it has reached --max-tasks {self._claimed}")
        return True

    def discount_unstarted(self, turn: Turn) -> None:
        """Takes an admitted task that goes back out of the count, because this worker may claim it again."""
        if not (self.reason or turn.cancelled() or turn.result()):
            self._claimed -= 1

    def _retire(self, reason: str) -> None:
        if not self.reason:
            self.reason = reason
            self.link.send(Word.RETIRING, reason)  # The last task may freeze the process at once.
            for slots in self._slots:
                slots.wake()

    def _retire_now(self, reason: str) -> None:
        """Also gives the prefetched tasks back."""
        self._retire(reason)
        for slots in self._slots:
            slots.close()

    async def obey(self, stop: Callable[[], None]) -> None:
        """Retires when the supervisor says so, and stops the worker if the supervisor dies."""
        with suppress(ConnectionError):
            while await asyncio.get_running_loop().sock_recv(self.link.socket, 1):
                self._retire_now("a cancelled handler did not stop within the grace period")
        stop()

    async def watch(self, held: Collection[Lease], on_drained: Callable[[], None], stop: Callable[[], None]) -> None:
        """Reports the worker's state. Calls `on_drained` while it retires and has no healthy work."""
        while True:
            self.check_memory()
            overdue, in_time = self._overdue.look()
            spent = {lease for lease in overdue if lease.reason and not lease.open_calls}
            if overdue:
                self._ask_to_retire(min(lease.id for lease in overdue), spent)
                self._stop_if_stuck(stop)
            elif not self.reason:
                self.link.send(Word.WORKING)
            if self.reason:
                self.link.send(Word.RETIRING, self.reason)
                if not in_time and spent.issuperset(held):
                    on_drained()
            await asyncio.sleep(LOOK_PAUSE)

    def _ask_to_retire(self, execution_id: str, spent: set[Lease]) -> None:
        """Reports an overdue handler. Without healthy handlers, the worker retires immediately.

        Otherwise it keeps working until the supervisor has room for a replacement, because they may take long.
        """
        self.link.send(Word.OVERDUE, execution_id)
        if self.reason or all(slots.running <= spent for slots in self._slots):
            self._retire_now(overdue_reason(execution_id))

    def _stop_if_stuck(self, stop: Callable[[], None]) -> None:
        """Ends the wait for healthy handlers, because they may be waiting for a lock that the overdue one holds."""
        if not self._is_stopped and (lease := self._overdue.overdue_for(self._blocked_max)):
            self._is_stopped = True
            text = "a cancelled handler of %s has exceeded blocked_max (%g s), so this process will shut down"
            lease.log.warning(f"{text} and its other tasks will run again elsewhere", lease.id, self._blocked_max)
            self._retire_now(overdue_reason(lease.id))
            stop()

    @property
    def leaves_work(self) -> bool:
        """True if cancelled handlers or their threads are still running."""
        return self._overdue.has_work

    def end(self, *, leaves_work: bool) -> None:
        """Tells the supervisor that the worker has ended, so that it can kill a process that does not exit.

        The output is flushed, because a kill would lose it.
        """
        self.link.send(Word.ENDED, leaves_work)
        if sys.stdout:
            with suppress(OSError, ValueError):  # It is closed.
                sys.stdout.flush()
