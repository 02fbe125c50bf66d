"""Runs a body in a task of its own, so that its caller can go on without it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import copy_context
from typing import Any

from .._worker.lease import Shield, shield
from .._worker.threads import detach, is_called_from_thread
from .branches import current_body
from .entries import Ending, Entry
from .run import Run

Outcome = Entry | Ending


class Body:
    """A body with a time limit, or a shielded one. Only that has `on_late`.

    It gets the outcome that nothing awaits, or none if the body is cut off.
    """

    def __init__(self, run: Run, name: str, on_late: Callable[[Outcome | None], None] | None) -> None:
        self._run, self._name, self._on_late = run, name, on_late
        self._shield = Shield(is_on=on_late is not None)

    @property
    def is_late(self) -> bool:
        return self._end in self._run.late

    async def outcome(self, work: Coroutine[Any, Any, Outcome], timeout: float | None) -> Outcome | None:
        """Returns none once the time limit or the run is over. A shielded body gets the grace period on top."""
        if timeout is not None and self._on_late:
            timeout += self._run.settings.grace
        context = copy_context()
        context.run(current_body.set, self)
        context.run(shield.set, self._shield)
        context.run(detach, has_own_thread=timeout is not None)
        self._task = asyncio.create_task(work, context=context)
        try:
            await asyncio.wait([self._task], timeout=timeout)
        except asyncio.CancelledError:
            self._leave(has_grace=True)
            if timeout is None and is_called_from_thread():  # The caller's thread runs the body.
                self._run.outcomes.give_up(self._name)
                await asyncio.wait([self._task])
            raise
        if self._task.done() and not self._run.is_over:
            return self._task.result()
        self._leave(has_grace=self._run.is_over)
        return None

    def _leave(self, *, has_grace: bool) -> None:
        run = self._run
        if has_grace and self._on_late and run.lease.reason != "shutdown":
            run.late.add(self._end)
            self._timer = run.loop.call_later(run.settings.grace, self._end)
            self._task.add_done_callback(lambda _: self._end())
        run.lease.outlast(self._task)
        if not self.is_late:
            self._cut_off()

    def _cut_off(self) -> None:
        self._shield.is_on = False
        if self._task.cancel() and self._on_late:
            lease, remedy = self._run.lease, "its undo may not run; shorten the step, or increase the worker's grace"
            lease.log.warning(
                "step %r of %s did not finish within the grace period, so %s", self._name, lease.id, remedy
            )

    def _end(self) -> None:
        if self.is_late:
            self._timer.cancel()
            self._run.late.remove(self._end)
            if self._on_late:
                self._on_late(self._task.result() if self._task.done() and not self._task.cancelled() else None)
            self._cut_off()
            self._run.wake(self._name)
            self._run.changed.set()
