"""Runs one task: reads its journal, calls its handler, and reports the outcome.

`Attempts.run` is the entry point. It waits for a slot (`_run_in_slot`), prepares the task (`_outcome`), runs the
handler with or without the step runtime, and sends the resulting `Report` (`_report`). Most functions return none
instead of a report if the lease has already ended, for example because the workflow has parked.

A `Report` is the call that ends a task's lease, such as `complete`, `fail` or `give_back`.
"""

from __future__ import annotations

import asyncio
import re
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from .. import _tracing
from .._once import Once
from .._transport import is_outage
from .._values import Json
from ..actors.state import Unreadable
from ..errors import CodecError, Delay, LeaseholdError, Permanent, Refused
from ..steps.bugs import is_deliberate, is_uncaught_step_bug
from ..steps.cache import Cache
from ..steps.driver import drive
from ..steps.entries import FAIL_ON_PURPOSE, Misuse, Rerun, StepBug, Unstored
from ..steps.journal import Journal
from ..steps.state import RunState, Settings
from ..task import Backoff, OnBug
from . import coding, failures
from .catalogue import check_terms, decline
from .child_bugs import is_bug_of_child, is_unstorable, park_child
from .handler import Handler, Middleware, Undecodable
from .lease import Lease, LeaseLost, is_for_content
from .linger import let_go
from .outcome import GIVE_BACK, Report, decisive, ever_later, failed, failed_under, later, leaves, raised_steps
from .slots import Turn
from .starts import Starts
from .timing import NotStarted

WAIT_MAX_MS = 1000
"""A task that starts later than this after its claim is renewed first, to check that its lease still holds."""

RETURNS_MAX = 32
"""The most unstarted tasks that are given back at the same time. Each needs a connection."""

UNSTARTED = Report("give_back", {"started": False})
"""Gives back a task whose handler was never called."""

PATIENT_STEPS = {"retries": 150, "backoff": Backoff(maximum=600)}
"""The step defaults of a message whose failure would pause its mailbox. The retries last about a day."""


def _awaits_carried(error: BaseException) -> bool:
    """Recognises `await steps.carried()`, whose `TypeError` names only the type of the value."""
    if not isinstance(error, TypeError) or "await" not in str(error):
        return False
    return bool(re.search(r"await [\w.]+\.carried\(", traceback.extract_tb(error.__traceback__)[-1].line or ""))


def _has_steps(run: RunState) -> bool:
    """Returns true if the workflow has begun a step, in this run or an earlier one."""
    # A first wait is not in the journal until it is read. The server sends null only if there is no such wait.
    has_waited = run.lease.task.get("suspension", {}) is not None
    return bool(has_waited or run.journal.is_begun or run.writes or run.late_bodies)


def _reason_to_park(run: RunState, error: BaseException, report: Report, *, is_retried: bool) -> Misuse | None:
    """Returns the reason why a workflow whose handler has failed waits for new code, if it does."""
    if isinstance(error, Undecodable) and run.journal.is_begun:
        return Misuse(f"the handler's arguments no longer match the stored payload: {error}")
    if _awaits_carried(error):
        return Misuse("steps.carried() is not async; remove the await before it")
    if not run.parks_on_bug or is_retried:
        return None

    reason = report.arguments["failure_reason"]
    if is_uncaught_step_bug(run, error):
        return StepBug(reason, run.failures.seen)
    if is_unstorable(error) and is_bug_of_child(run.lease, error) and not run.names:
        return Unstored.child(reason)
    # A method whose changes cannot be stored has made none. Parking it would block its actor.
    if is_unstorable(error) and _has_steps(run) and not run.actor.activation:
        return Misuse(f"the handler's result cannot be stored; {FAIL_ON_PURPOSE}: {reason}")
    if (_has_steps(run) and not any(map(is_deliberate, leaves(error)))) or is_bug_of_child(run.lease, error):
        return Misuse(f"the handler failed outside a step; {FAIL_ON_PURPOSE}: {reason}")
    return None


def _after_failure(
    lease: Lease, handler: Handler, run: RunState | None, error: BaseException, report: Report
) -> Report:
    """Decides whether a failed handler's task returns to the queue, parks or fails."""
    failures.match_retry_on(lease, handler, error, report)

    # This comes first, because a task that returns to the queue must forget no step.
    if lease.excuses_failure and failures.is_retryable(lease, report):
        text = "returning %s to the queue, because it failed just after the signal to stop: %s"
        lease.log.warning(text, lease.id, error, exc_info=error)
        return GIVE_BACK

    if run and (cause := _reason_to_park(run, error, report, is_retried=failures.is_retried(lease, report))):
        failures.log_failure(lease, report, is_last=False)
        run.end(cause)
    elif run:
        run.note_handler_failed(raised_steps(error))
    return report


def _unwind(run: RunState, handler: asyncio.Task[Report]) -> None:
    """Interrupts a workflow. Its asyncio task counts as the lease's work until it has really ended."""
    run.lease.outlast(handler)  # It may hang between two steps.
    run.close()


async def _confirm(lease: Lease) -> None:
    """Renews a task that has waited, because it may have been cancelled or replaced, or may run elsewhere."""
    lease.check_start()
    await lease.call("renew")


async def _forget_cancellation() -> None:
    """Absorbs a pending cancellation of the current asyncio task, so that it can go on to report."""
    with suppress(asyncio.CancelledError):
        await asyncio.sleep(0)
    while (task := asyncio.current_task()) and task.uncancel():
        pass


@dataclass
class Attempts:
    """Runs a worker's tasks, and holds the state that they share."""

    handlers: Mapping[str, Handler]
    middleware: Sequence[Middleware]
    cache: Cache
    settings: Settings
    step_defaults: Json
    on_bug: OnBug | None
    is_closed: bool = field(default=False, init=False)
    """True once the worker has ended, and reports nothing more."""
    starts: Starts = field(default_factory=Starts)
    _delayed_on: Once = field(default_factory=Once)
    """The failed steps after which a handler has already raised `Delay` once."""
    _returns: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(RETURNS_MAX))

    async def run(self, lease: Lease, turn: Turn, free_slot: Callable[[], None], *, is_late: bool) -> bool:
        """Runs and reports a task. Returns true if an actor's message must run again under this lease.

        `is_late` means that the poll's response took so long that the lease may have expired.
        """
        try:
            report = await self._run_in_slot(lease, turn, is_late=is_late)
            free_slot()
            if report and report.operation == "fail":
                failures.log_failure(lease, report, is_last=not failures.is_retried(lease, report))

            # The slot is already free, so a slow report does not delay the next handler.
            if report is UNSTARTED and not lease.is_lost:
                async with self._returns:
                    await self._report(lease, UNSTARTED)
            # `_report` returns false if the actor's message must run again.
            elif report and not lease.is_lost and not await self._report(lease, report) and not lease.is_lost:
                lease.is_ending = False
                return True
        except LeaseLost:
            lease.log.debug("lost the lease of %s: it has finished, or runs on another worker", lease.id)
        except LeaseholdError as error:
            lease.log.warning("cannot report the outcome of %s, so the lease will expire: %s", lease.id, error)
        finally:
            free_slot()

        if lease.lingers and not self.is_closed:
            await let_go(lease, self.settings.grace)
        return False

    async def _run_in_slot(self, lease: Lease, turn: Turn, *, is_late: bool) -> Report | None:
        """Waits for a slot, and runs the handler unless the task must go back."""

        try:
            if is_late:
                await _confirm(lease)
            if not await turn:
                return UNSTARTED
            if lease.now() > min(lease.claimed_at + WAIT_MAX_MS, lease.task["lease_expires_at"]):
                await _confirm(lease)
            lease.check_start()
            if lease.reason or self.settings.is_stopping():
                return UNSTARTED
            report = await self._outcome(lease)
        except NotStarted:
            return UNSTARTED

        if report is GIVE_BACK and lease.awaits_start:
            return UNSTARTED
        if report and lease.has_lapsed and lease.reason:
            # The lapse has cut the handler off. A task that may run only once must not come back.
            return GIVE_BACK if lease.terms["max_reclaim_count"] else None
        return report

    async def _outcome(self, lease: Lease) -> Report | None:
        """Decodes the task, loads its journal if it needs one, and runs its handler."""
        kind, steps = lease.task["execution_kind"], lease.task.get("steps")
        if not (handler := self.handlers.get(kind)):
            await decline(lease)
            return None
        check_terms(lease, handler)
        takes_steps = handler.takes_steps
        if takes_steps and not steps:
            return later(lease, "the server cannot read the journal; run `leasehold doctor --deep`")
        try:
            await coding.open_task(lease)
            journal = await self.cache.take(lease) if steps and (takes_steps or steps["length"]) else None
        except CodecError as error:
            is_parked = await coding.park(lease, error, takes_steps=takes_steps)
            return None if is_parked else ever_later(lease, str(error))
        except LeaseholdError as error:
            return later(lease, f"cannot read the journal: {error}")

        if journal:
            if takes_steps:
                return await self._with_steps(lease, handler, journal)
            self.cache.put(lease, journal)
            # A handler without steps would repeat the work of the stored ones, so leave the task to another worker.
            if journal.is_begun:
                return later(
                    lease,
                    f"the execution has stored steps, but this worker has no handler for {kind!r} that takes steps",
                )
        return await self._without_steps(lease, handler)

    async def _without_steps(self, lease: Lease, handler: Handler) -> Report | None:
        """Runs the handler in the attempt's own asyncio task, which an interruption cancels.

        If the lease lingers, a second task keeps it until the handler has unwound.
        """
        task = asyncio.current_task()
        assert task
        unwound: asyncio.Future[None] = task.get_loop().create_future()
        letting_go: asyncio.Future[None] = unwound

        def interrupt() -> None:
            nonlocal letting_go
            lease.outlast(task, until=unwound)
            task.cancel()
            if lease.lingers:
                letting_go = asyncio.create_task(let_go(lease, self.settings.grace))

        lease.on_interrupt = interrupt
        report = await self._handle(lease, handler, None)
        lease.on_interrupt = lambda: None
        unwound.set_result(None)

        if self.is_closed:
            letting_go.cancel()
            return None
        if is_cancelled := task.cancelling() > 0:
            await _forget_cancellation()
        await letting_go

        # An event loop that ends cancels all tasks, which must use up no retry.
        is_cut_off = is_cancelled and not report.is_success and self.settings.is_stopping()
        if lease.reason or is_cut_off:
            return GIVE_BACK

        has_bug = report.error and self._parks_on_bug(handler) and is_bug_of_child(lease, report.error)
        if has_bug and not failures.is_retried(lease, report):
            return await park_child(lease, report, self.settings)
        return report

    async def _with_steps(self, lease: Lease, handler: Handler, journal: Journal) -> Report | None:
        """Runs a workflow, again for each `Rerun`, and then returns its journal to the cache."""
        ending = None
        parks_on_bug = self._parks_on_bug(handler)
        is_patient = lease.terms.get("is_undo") or lease.mailbox.get("on_failure") == "pause"
        defaults = (PATIENT_STEPS if is_patient else {}) | self.step_defaults
        if lease.task["attempt_index"] > 0:
            lease.frames.void_labels = journal.void_labels()

        try:
            while ending is None or isinstance(ending, Rerun):
                run = RunState(
                    lease, journal, self.settings, defaults | handler.task.step_defaults, parks_on_bug=parks_on_bug
                )
                task = run.start(self._handle(lease, handler, run))
                lease.on_interrupt = partial(_unwind, run, task)
                ending = await drive(run)

                has_failed = isinstance(ending, Report) and ending.operation == "fail"
                # A failure starts the undos too, and a thread may have outlasted its step's timeout.
                if lease.lingers or run.late_bodies or run.writes or (has_failed and journal.has_undos()):
                    lease.outlast(task)
                    await let_go(lease, self.settings.grace, run)
                if lease.reason != "parked" and not task.done():
                    await asyncio.wait([task])
        finally:
            self.cache.put(lease, None if isinstance(ending, Report) and ending.is_success else journal)
            lease.task["steps"]["length"] = journal.length  # For a further run after a stale finish.
        return ending if isinstance(ending, Report) else None

    def _parks_on_bug(self, handler: Handler) -> bool:
        return (handler.task.on_bug or self.on_bug) != "fail"

    async def _handle(self, lease: Lease, handler: Handler, run: RunState | None) -> Report:
        """Calls the handler, and turns its result or exception into a report. With steps, that also ends the run."""
        try:
            lease.begin_handler()
            lease.check()
            await self.starts.wait_for_reports(lease)
            with _tracing.run_span(lease.task):
                try:
                    report = await handler.report(lease, run, self.middleware, self.handlers)
                finally:
                    lease.end_handler(has_bodies=bool(run and run.bodies))
                    if not lease.reason:
                        await lease.frames.flush()
        except NotStarted:
            report = GIVE_BACK
        except BaseException as error:
            # An error of a handler that was told to stop must not use a retry.
            if lease.reason or (run and run.is_over):
                if isinstance(error, Exception):
                    lease.log.warning(
                        "the handler of %s raised an exception while it was being stopped", lease.id, exc_info=error
                    )
                return GIVE_BACK

            report = failed_under(lease, error)
            if run and handler.actor and not run.actor.activation and isinstance(error, Unreadable):
                run.end(Misuse(str(error)))
            elif report.operation == "fail":
                report = _after_failure(lease, handler, run, error, report)
            elif run and isinstance(decisive(error), Delay):
                self._check_delay(run)
        else:
            # The handler has returned a result that cannot be stored. A failure would undo its finished work.
            if run and report.error and (misuse := _reason_to_park(run, report.error, report, is_retried=False)):
                run.end(misuse)

        if run:
            run.end(report)
            if lease.timing and lease.timing.has_started:
                self.starts.note_finished_run()
        return report

    def _check_delay(self, run: RunState) -> None:
        """Warns of a handler that repeatedly raises `Delay` after a step's final error.

        The error is stored, so no later run calls that body again, and the handler would delay for ever.
        """
        for name in run.failures.seen:
            if not self._delayed_on.is_new((run.lease.id, run.journal.place(name))):
                remedy = "raise Delay in the step's body, or return it from on_error"
                text = f"%s delays again on the stored error of step %r, but that step will not be retried; {remedy}"
                run.lease.warn_once("", text, name)

    async def _report(self, lease: Lease, report: Report) -> bool:
        """Sends a report. If the server rejects its content, the task fails permanently instead.

        Returns false if a `finish_messages` stored nothing. The first message must then run again, without followers.
        """
        lease.is_ending, is_finish = True, report.operation == "finish_messages"
        lease.mailbox.pop("followers", None)

        try:
            if report.is_success:
                await lease.check_in_time()
            answer = await lease.call(report.operation, report.arguments, report.size)
            if is_finish and answer["outcome"] == "stale":
                lease.mailbox["stored"] = answer["stored"]
                return False
            for warning in answer.get("warnings", ()) if is_finish else ():
                lease.warn_once(warning, "%s: %s", warning)
        except asyncio.CancelledError as error:
            if self.is_closed or isinstance(error, LeaseLost):
                raise
            # The handler has run in this task, and a timer of its own may still cancel that.
            await _forget_cancellation()
            if self.settings.is_stopping():
                raise
            return await self._report(lease, report)
        except Refused as refusal:
            # The API key may not be allowed to send the method's messages or to write the state. Each further run would
            # be rejected too, so the task fails.
            is_beyond_key = is_finish and (is_for_content(refusal) or refusal.code == "scope_missing")
            is_denied = refusal.status in (401, 403) and not is_beyond_key
            if report.operation in ("fail", "give_back") or is_outage(refusal) or is_denied:
                raise

            # A follower may be the cause, so the first message gets another chance alone.
            if is_finish and len(report.arguments["messages"]) > 1:
                return False
            reason = f"the server rejected the {report.operation} request: {refusal}"
            failure = failed(Permanent(reason, category="handler_result"))
            failures.log_failure(lease, failure, is_last=True)
            await self._report(lease, failure)
        return True
