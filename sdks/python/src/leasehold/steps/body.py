"""Runs a step's body in its own asyncio task, so that the handler can continue without it.

That is needed when the body has a timeout, and when it must be allowed to finish although the handler was cancelled. A
body that was cut off between its side effect and its result would never get its undo.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import copy_context
from typing import Any

from .._worker.lease import Shield, shield
from .._worker.threads import detach, is_called_from_thread
from .branches import current_body
from .entries import Ending, Entry
from .state import RunState

Outcome = Entry | Ending
"""The consequence of a try: a `result` or an `error` to store, or a reason to end the run."""


class Body:
    """One running body. It needs a task of its own if it has a time limit or is shielded.

    A body is *shielded* if its result must be stored: it has an undo or a transaction, or it reverses a step. When the
    caller of a shielded body is cancelled, the body becomes *late*, and goes on for the worker's grace period.
    """

    def __init__(self, run: RunState, name: str, on_late: Callable[[Outcome | None], None] | None) -> None:
        """Passing `on_late` shields the body. It gets a late body's outcome, or `None` if that was cut off."""
        self._run = run
        self._name = name
        self._on_late = on_late
        self._shield = Shield(is_on=on_late is not None)

    @property
    def is_late(self) -> bool:
        """True while the body is still running although its caller has stopped waiting."""
        return self in self._run.late_bodies

    async def outcome(self, work: Coroutine[Any, Any, Outcome], timeout: float | None) -> Outcome | None:
        """Runs `work` in a new task. Returns `None` if the timeout passes or the run ends first.

        The timeout of a shielded body is extended by the grace period.
        """
        if timeout is not None and self._on_late:
            timeout += self._run.settings.grace

        context = copy_context()
        context.run(current_body.set, self)
        context.run(shield.set, self._shield)
        # In a blocking handler, a body with a timeout needs its own thread, so that the handler's thread can return.
        context.run(detach, has_own_thread=timeout is not None)
        self._task = asyncio.create_task(work, context=context)

        try:
            await asyncio.wait([self._task], timeout=timeout)
        except asyncio.CancelledError:
            self._stop_awaiting(has_grace=True)
            # In a blocking handler, a body without a timeout runs in the caller's thread. That caller cannot go on
            # before the body has ended, so the step is given up here.
            if timeout is None and is_called_from_thread():
                self._run.abandoned.give_up(self._name)
                await asyncio.wait([self._task])
            raise

        if self._task.done() and not self._run.is_over:
            return self._task.result()
        # A body that has timed out has already had its grace period.
        self._stop_awaiting(has_grace=self._run.is_over)
        return None

    def _stop_awaiting(self, *, has_grace: bool) -> None:
        """Lets a shielded body go on as a late one, and cancels any other. A shutdown leaves no time for that."""
        run = self._run
        if has_grace and self._on_late and run.lease.reason != "shutdown":
            run.late_bodies[self] = self._end_late
            self._timer = run.loop.call_later(run.settings.grace, self._end_late)
            self._task.add_done_callback(lambda _: self._end_late())
        run.lease.outlast(self._task)
        if not self.is_late:
            self._cut_off()

    def _cut_off(self) -> None:
        """Cancels the body if it still runs."""
        self._shield.is_on = False
        if self._task.cancel() and self._on_late:
            lease = self._run.lease
            remedy = "its undo may not run; shorten the step, or increase the worker's grace"
            lease.log.warning(
                "step %r of %s did not finish within the grace period, so %s", self._name, lease.id, remedy
            )

    def _end_late(self) -> None:
        """Runs when a late body ends, when its grace period ends, and at a shutdown. Only the first call counts."""
        if not self.is_late:
            return
        self._timer.cancel()
        del self._run.late_bodies[self]

        if self._on_late:
            self._on_late(self._task.result() if self._task.done() and not self._task.cancelled() else None)
        self._cut_off()
        self._run.waiters.wake(self._name)
        self._run.changed.set()
