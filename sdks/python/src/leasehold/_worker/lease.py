"""Holds the state of one claimed task, sends its calls to the server, and decides when its handler must stop.

The worker and the server can disagree about a lease during an outage. This module retries calls through it, so that
finished work is not lost, and stops the handler once another worker may have the task.

A lease can end early in two ways. It is *lost* once the server has rejected it. It has *lapsed* if it expired on this
machine's clock without a response. A lapse is only a suspicion, which a later renewal can undo. After a cancellation or
a timeout, a lost lease may also linger: the server holds back undos and retries until the worker confirms that the
task's code has stopped (see `linger.py`).

A lapse cancels an `async def` handler. A blocking handler, a plain `def`, runs in a thread that cannot be stopped. So
it keeps running, and its result or current step is stored afterwards, unless it raises, reads `ctx.cancelled` or calls
`ctx` or `steps` before the renewal.

Two rules avoid wasting work and retries at a shutdown:

* The result of a cancelled blocking handler without steps is stored if it arrives within 3 s, and the handler has not
  learned of the shutdown through `ctx`. A handler that has learned of it may have returned early.
* Under `worker.run()`, a handler that fails within 5 s of the signal returns to its queue, because the signal may have
  killed its subprocess. This does not apply if the error is in a step, is permanent or is excluded by `retry_on`, or if
  `max_reclaim_count` is 0.

Calls pass through four layers: `call` adds the lease's ids, `repeat` applies the codec, `repeat_uncoded` accounts for
the time, and `_repeat` retries.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal

from .._once import Once
from .._overload import subject_of
from .._pauses import doubling_pauses
from .._transport import advised_pause, is_outage
from .._values import Json
from ..codec.envelope import Codec
from ..errors import LeaseholdError, Refused, Unreachable
from ..steps.awaits import thread_of
from . import coding
from .batch import Batcher
from .exchange import BeforeRetry
from .frames import Frames
from .keeper_process import LEASE_LOST, capped_advice
from .pause import RenewalPause
from .timing import Timing

if TYPE_CHECKING:
    from .keeper import Keeper

Reason = Literal["cancelled", "timeout", "lease_lost", "parked", "shutdown"]
"""The reason why a handler must stop."""

OVERDUE_PAUSE = 0.5
"""The seconds between two renewals of a task that is past its time limit."""

SIGNAL_WINDOW = 5
"""The seconds after SIGTERM or SIGINT in which a handler may fail because its subprocess got the same signal."""

_OF_HANDLER = ("progress", "report_usage", "reserve_budget", "settle_budget")
"""The calls that stop retrying at a lapse, because a running handler waits for them. All others are *patient*."""

_OUTCOMES = ("complete", "finish_messages", "fail")
"""The calls that report how a handler ended."""

_REPORTS = (*_OUTCOMES, "delay", "give_back")
"""The calls that end the lease."""

_keys = itertools.count()


class LeaseLost(asyncio.CancelledError):
    """A call found that the lease has ended. It unwinds a handler as a cancellation does."""


@dataclass(slots=True)
class Shield:
    """Lets a step's body finish after its run has ended. While it is on, the body does not see the cancellation."""

    is_on: bool


shield: ContextVar[Shield | None] = ContextVar("shield", default=None)


def _is_full_store(error: LeaseholdError) -> bool:
    return isinstance(error, Refused) and subject_of(error) == "store"


def is_for_content(error: BaseException) -> bool:
    """Returns true if a call was rejected for its content, and not because of an outage or an invalid API key."""
    if not isinstance(error, Refused) or is_outage(error) or error.code == "unavailable":
        return False
    return error.status not in (401, 403) or error.code in ("namespace_refused", "lane_refused", "limit_refused")


class Lease:
    """One claimed task. `task` is the server's response to the claim."""

    def __init__(self, task: Json, batcher: Batcher, log: logging.Logger, warned: Once, codec: Codec) -> None:
        # `is_decoded` becomes true once the values in `task` have passed through the codec.
        self.codec, self.is_decoded = codec, False
        self.task, self._batcher, self._log, self._warned = task, batcher, log, warned
        self.terms: Json = task["terms"]
        """The execution's timeout, deadline, retries and similar settings."""
        self.mailbox: Json = task.get("actor") or {}
        """Set for an actor's message, and for a task that runs in order with others of the same key."""
        self.timeout_at: float = self.terms.get("attempt_timeout_at", math.inf)

        self.id: str = task["id"]
        self.key = str(next(_keys))
        """Identifies this lease in messages to the keeper."""
        self.handle: str = task["handle"]
        """The server's token for this lease, which each call under it presents."""
        self.claimed_at: int = task["lease_expires_at"] - task["lease_ttl_ms"]
        """The time of the claim on the server's clock, in milliseconds."""

        self.timing: Timing | None = None
        """Set if it has a time limit."""
        self.renewal_pause: RenewalPause | None = None
        """Set if the task has a timeout.

        The server times a task out when a renewal arrives after the limit, so this holds renewals back while the task
        makes up for time that it lost through no fault of its own.
        """
        self.keeper: Keeper | None = None

        self.reason: Reason | None = None
        """Set once the handler must stop."""
        self.signalled_at = -math.inf
        """The monotonic time of the last signal to stop that has arrived during the run."""
        self.is_reason_seen = False
        """True once a blocking handler has learnt that it must end, so that it may have skipped work."""
        self.on_interrupt: Callable[[], object] = lambda: None
        """Called once, when `reason` is set."""
        self.hold: Callable[[], AbstractContextManager[None]] = nullcontext
        """Returns a context manager that keeps a workflow from parking during a call of `ctx`."""

        self.is_lost = False
        """True once the server has shown that the lease is gone."""
        self.has_lapsed = False
        """True from its expiry on this clock until a renewal restores it. The server may still accept its work."""
        self.on_lapse: set[Callable[[], object]] = set()
        """The callbacks to run when a lapse cancels the handler."""
        self.is_in_thread = False
        """True once a blocking handler has been passed to its thread, where no cancellation stops it."""
        self._loop = asyncio.get_running_loop()

        self.open_calls = 0
        """The number of calls in flight that keep retrying after a lapse (see `_OF_HANDLER`)."""
        self._has_returned = False
        """True once the handler has returned and none of its steps' bodies is still running."""
        self._missed_limit: float | None = None
        """The time limit, if the handler has returned after it."""
        self._calls = 0
        """The number of calls in flight, for a task with a time limit. `_calling_since` is when the first began."""
        self._calling_since = 0
        self._calling_ms = 0
        """The time that does not count toward the timeout.

        That is the time in which at least one call was waiting for the server, and the time that the task waited in
        this worker after being claimed ahead of a free slot.
        """

        self.lingers = False
        """True from a cancellation or a timeout until the worker gives the lease back.

        Undos, retries and the next message of a mailbox wait for that.
        """
        self.work: set[asyncio.Future[Any]] = set()
        """The asyncio tasks and threads that may still cause effects after the handler's end."""
        self.on_work: Callable[[Lease, asyncio.Task[Any], asyncio.Future[Any]], None] | None = None
        """Told about each addition to `work`, so that a supervised worker can notice work that never stops."""
        self.kill_wait = 0.0
        """The seconds beyond the grace for which it lingers, because a supervisor is going to kill its work."""
        self.is_ending = False
        """True while one of this worker's own calls may end the lease.

        A rejected renewal is then expected, and does not interrupt the handler.
        """

        self.thread_time: float | None = None
        """The seconds that a blocking handler has taken in its thread."""
        self.writes = 0
        """The sequence number of the last write to the journal."""
        self.doubts = 0
        """The number of times that a run under this lease abandoned a step whose outcome an earlier run had received.

        That may be an accident of timing, so `steps/abandoned.py` reruns the handler the first few times.
        """
        self.awaits_room: Callable[[], bool] = lambda: False
        """Returns true if a call should keep waiting while the store is full, so that a full store fails no step."""
        self._claimed = time.monotonic()
        self.frames = Frames(self)

    @property
    def payload(self) -> bytes:
        payload: bytes = self.task["payload"]
        return payload

    @property
    def group(self) -> str | None:
        tags: dict[str, str] = self.task["tags"]
        return tags.get("leasehold.group")

    @property
    def log(self) -> logging.LoggerAdapter[logging.Logger]:
        fields = {"execution_id": self.id, "kind": self.task["execution_kind"], "attempt": self.task["attempt_index"]}
        return logging.LoggerAdapter(self._log, fields)

    async def read(self, operation: str, execution_id: str) -> Any:
        """Reads about another execution, without the codec. No refusal ends this lease."""
        return await self._batcher.alone(operation, {"execution_id": execution_id})

    async def store_id(self) -> str | None:
        return await self._batcher._transport.store_id()

    def warn_once(self, key: object, text: str, *arguments: object) -> None:
        """Logs a warning once for this kind and key. Its first `%s` is the execution."""
        if self._warned.is_new((self.task["execution_kind"], text, key)):
            self.log.warning(text, self.id, *arguments)

    def outlast(self, task: asyncio.Task[Any], until: asyncio.Future[None] | None = None) -> None:
        """Adds an asyncio task to `work` until it ends, or until `until` does.

        If the task awaits a thread, the thread is added too, because cancelling the task does not stop it.
        """
        ends: list[asyncio.Future[Any]] = [until or task]
        if thread := thread_of(task):
            ends.append(asyncio.gather(asyncio.wrap_future(thread), return_exceptions=True))
        for end in ends:
            self.work.add(end)
            end.add_done_callback(self.work.discard)
            if self.on_work:
                self.on_work(self, task, end)

    @property
    def is_shielded(self) -> bool:
        """True if the caller is in a step's body that may finish after its run has ended. A shutdown overrides that."""
        return (own := shield.get()) is not None and own.is_on and self.reason != "shutdown"

    def now(self) -> int:
        """Estimates the server's time, which may be far from this machine's."""
        return self.claimed_at + int((time.monotonic() - self._claimed) * 1000)

    def interrupt(self, reason: Reason) -> None:
        """Tells the handler to stop. Only the first reason counts."""
        if self.reason is None:
            self.reason = reason
            self.on_interrupt()

    def shut_down(self) -> None:
        """Cancels the handler at the end of the grace period, unless it has finished and is only being reported."""
        if not self._has_returned:
            self.interrupt("shutdown")

    @property
    def excuses_failure(self) -> bool:
        """True if a failure now should give the task back, because SIGTERM or SIGINT may have caused it.

        That does not apply to a task that may run only once.
        """
        return time.monotonic() < self.signalled_at + SIGNAL_WINDOW and bool(self.terms["max_reclaim_count"])

    @property
    def keeps_result(self) -> bool:
        """True if a blocking handler has noticed no shutdown or lapse. If it returns now, it has done all its work."""
        return self.reason in (None, "shutdown") and not (self.is_reason_seen or self.is_lost)

    def lose(self, details: Mapping[str, Any]) -> None:
        """Handles the server's rejection of the lease. Its `details` say why, and so which reason the handler gets."""
        has_ended = details.get("terminal_outcome") in ("cancelled", "expired")
        if details.get("terminal_outcome") == "expired" and not self.is_lost:
            self.log.error(
                "%s (%s) expired: it reached its timeout or a deadline", self.id, self.task["execution_kind"]
            )
        self.lingers |= not self.is_lost and (has_ended or self._holds_up_retry(details))
        self.is_lost = True

        if not self.is_ending:
            match details.get("terminal_outcome"), details.get("lifecycle_phase"):
                case "cancelled", _:
                    self.interrupt("cancelled")
                # An unchanged epoch shows that no other worker has claimed it, so this attempt has timed out.
                case ("expired", _) | (_, "runnable") if details.get("lease_epoch") == self.task["lease_epoch"]:
                    self.interrupt("timeout")
                case _:
                    self.interrupt("lease_lost")

    def _holds_up_retry(self, details: Mapping[str, Any]) -> bool:
        """Returns true if the attempt seems to have timed out, and its retry waits for this lease.

        That applies to a message and to a task with a quota, which must not run beside their earlier attempt.
        """
        is_exclusive = bool(self.mailbox or self.terms.get("quota_policy_id"))
        is_unclaimed = details.get("lease_epoch") == self.task["lease_epoch"]
        is_waiting = details.get("lifecycle_phase") == "runnable"
        return is_exclusive and is_unclaimed and is_waiting and "attempt_timeout_at" in self.terms

    def lapse(self) -> None:
        """Notes that the lease has expired on this machine's clock, and cancels the handler if that is possible."""
        if self.has_lapsed:
            return
        self.has_lapsed = True
        self._interrupt_if_lapsed()
        effect = (
            "The handler is cancelled. The task may run again on any worker"
            if self.reason
            else "The outcome is kept until the server responds. If the server rejects it, the task may run again"
        )
        self.log.warning(
            "the lease of %s has expired, because the server did not confirm a renewal. %s", self.id, effect
        )

    def restore(self) -> None:
        """Notes a successful renewal, which undoes a lapse that has not cancelled the handler."""
        if not self.reason:
            self.has_lapsed = False

    @property
    def _has_unseen_lapse(self) -> bool:
        """True if the lease has lapsed, and the handler is still running and has not been told."""
        return self.has_lapsed and not (self.reason or self.is_ending or self._has_returned)

    def reveal_lapse(self) -> bool:
        """Cancels a blocking handler whose lease has lapsed, and returns true if so. Any thread may call it.

        A thread cannot be stopped, so its cancellation waits until it reads `ctx.cancelled`, makes a call or fails.
        Whatever it finishes before that is complete, and is reported.
        """
        if is_revealed := self._has_unseen_lapse:
            with suppress(RuntimeError):  # The worker has ended.
                self._loop.call_soon_threadsafe(self._cancel_for_lapse)
        return is_revealed

    def go_on(self) -> None:
        """Clears `is_ending` after a call that left the lease in place, and acts on a lapse that happened meanwhile."""
        self.is_ending = False
        self._interrupt_if_lapsed()

    def _interrupt_if_lapsed(self) -> None:
        if self._has_unseen_lapse and not self.is_in_thread:
            self._cancel_for_lapse()

    def _cancel_for_lapse(self) -> None:
        self.has_lapsed = True  # A renewal may have succeeded since the thread saw the lapse.
        while self.on_lapse:
            self.on_lapse.pop()()
        self.interrupt("lease_lost")

    def set_timing(self, timing: Timing) -> None:
        self.timing = timing
        if "attempt_timeout_at" in self.terms:
            self.renewal_pause = RenewalPause(timing, self.task["lease_ttl_ms"] / 1000, self._announce_pause)

    def _announce_pause(self) -> None:
        """Tells the keeper that the renewal pause has changed, because the keeper sends the renewals."""
        if self.keeper:
            self.keeper.update_pause(self)

    @property
    def is_renewal_paused(self) -> bool:
        return self.renewal_pause is not None and self.renewal_pause.is_on

    def check_renewal(self) -> None:
        """Fails a renewal during the pause, as an outage would."""
        if self.is_renewal_paused:
            raise Unreachable(f"the request was not sent, because renewing the lease now would make {self.id} time out")

    @property
    def awaits_start(self) -> bool:
        """True for a task with a time limit whose handler has not been called."""
        return self.timing is not None and not self.timing.has_started

    def check_start(self) -> None:
        """Raises `NotStarted` if the task has waited too long to start."""
        if self.timing:
            self.timing.check()

    def start(self) -> None:
        """Marks the task as started. Raises `NotStarted` if it has waited too long.

        Call it directly before the handler, in the same thread.
        """
        if self.keeper and self.awaits_start:
            self.keeper.start(self)
            if self.timing and self.timing.makes_up_wait:
                self._calling_ms = self.now() - self.claimed_at

    def begin_handler(self) -> None:
        """Resets the state for a run of the handler. One lease can have several runs."""
        self._has_returned = False
        self.is_in_thread = False
        if self.renewal_pause:
            self.renewal_pause.set_returned_in_time(False)
        self._interrupt_if_lapsed()

    def end_handler(self, *, has_bodies: bool) -> None:
        """Notes whether the handler returned within its time limit, so that a slow report cannot make it late.

        `has_bodies` is true if bodies of its steps are still running. The handler then does not count as finished.
        """
        self._has_returned = not has_bodies
        if not self.timing:
            return

        # The time of the handler's own calls is not counted, or a stalled server would time out healthy work.
        pause = self.renewal_pause
        excused_ms = max(self._calling_ms, pause.lost * 1000 if pause else 0)
        timeout_at = self.timeout_at + excused_ms
        limit = min(timeout_at, self.terms.get("deadline_at", math.inf))
        is_late = self.now() > limit

        self._missed_limit = limit if is_late else None
        if pause:
            pause.set_returned_in_time(self._has_returned and not is_late)

    async def check_in_time(self) -> None:
        """Raises `LeaseLost` if the handler returned after its time limit.

        The server would accept a late report, because it enforces the timeout only at a renewal. And the worker has
        only an estimate of the server's clock. So this renews the lease until the server either ends the attempt, or
        shows that time is left.
        """
        while self._missed_limit is not None:
            if answer := await self.call("renew"):
                renewed = answer.get("Renewed", answer)  # In a batch the answer has no tag.
                # The expiry minus the lease's length is the server's time of the renewal.
                if renewed["expires_at"] - self.task["lease_ttl_ms"] < self._missed_limit:
                    return
            await asyncio.sleep(OVERDUE_PAUSE)

    def check(self) -> None:
        """Raises `LeaseLost` if the handler has been told to stop."""
        if self.reason:
            raise LeaseLost

    async def call(self, operation: str, arguments: Json | None = None, size: int = 0) -> Any:
        """Makes a call under this lease. During the renewal pause, a renewal returns none and is not sent."""
        return await self.repeat(operation, {"execution_id": self.id, "handle": self.handle, **(arguments or {})}, size)

    async def repeat(self, operation: str, arguments: Json, size: int = 0) -> Any:
        """Encodes the arguments with the codec, makes the call with retries, and decodes the response."""
        answer = await self.repeat_uncoded(operation, await coding.encoded(self, operation, arguments), size)
        # The write has succeeded, so the server is back. Renew now to undo the lapse, which would otherwise cancel a
        # blocking handler at its next step.
        if operation == "write_steps" and self._has_unseen_lapse and self.keeper and await self.call("renew"):
            self.keeper.note_renewal(self)
        return await coding.decoded(self, operation, answer)

    async def repeat_uncoded(self, operation: str, arguments: Json, size: int = 0) -> Any:
        """Repeats a call during an outage, until the server answers it or has refused the lease."""
        is_patient = operation not in _OF_HANDLER
        self.open_calls += is_patient
        try:
            if not self.timing:
                return await self._repeat(operation, arguments, size, is_patient=is_patient)
            with self._timed_call(operation, arguments), self._watch_retries(operation) as before_retry:
                return await self._repeat(operation, arguments, size, before_retry, is_patient=is_patient)
        finally:
            self.open_calls -= is_patient

    @contextmanager
    def _timed_call(self, operation: str, arguments: Json) -> Iterator[None]:
        """Adds a call's duration to `_calling_ms`.

        It also leaves a copy of an outcome with the keeper, which reports it if another handler blocks this process.
        """
        keeper = self.keeper if operation in _OUTCOMES and not self.awaits_start else None
        if keeper:
            keeper.back_up_report(self, operation, arguments)
        if not self._calls:
            self._calling_since = self.now()
        self._calls += 1
        try:
            yield
        finally:
            self._calls -= 1
            if not self._calls:
                self._calling_ms += self.now() - self._calling_since
            if keeper:
                keeper.withdraw_report(self)

    @contextmanager
    def _watch_retries(self, operation: str) -> Iterator[BeforeRetry]:
        """Yields the function to call before each retry of a call.

        For a renewal, that function fails during the renewal pause. For any other call of a started task, it counts the
        whole call as lost time, which the task gets back.
        """
        began = time.monotonic()
        is_counted = False

        def count() -> None:
            nonlocal is_counted
            if self.renewal_pause and not (is_counted or self.awaits_start):
                is_counted = True
                stack.enter_context(self.renewal_pause.losing_time(began))

        with ExitStack() as stack:
            yield self.check_renewal if operation == "renew" else count

    async def _repeat(
        self, operation: str, arguments: Json, size: int, before_retry: BeforeRetry = None, *, is_patient: bool
    ) -> Any:
        """Sends a call, with a growing pause between tries. Raises `LeaseLost` if the server rejects the lease."""
        pauses = doubling_pauses(0.02, 1)
        while True:
            if operation == "renew" and self.is_renewal_paused:
                return None

            # A call is not retried once the lease is gone, but it is still sent once. If an earlier try of this same
            # call ended the lease, the server recognises the repeat and confirms it. Patient calls go on through a
            # lapse, and while the lease lingers.
            is_last = (self.is_lost and not self.lingers) if is_patient else (self.is_lost or self.has_lapsed)
            began = time.monotonic()
            try:
                if operation in Batcher.OPERATIONS:
                    return await self._batcher.call(operation, lambda: arguments, size, before_retry)
                return await self._batcher.alone(operation, arguments, before_retry)
            except LeaseholdError as error:
                if isinstance(error, Refused) and error.code in (
                    *LEASE_LOST,
                    "stale_owner_cannot_append",
                    "stream_closed",
                ):
                    self.renewal_pause = None
                    if error.code not in LEASE_LOST and not self.is_lost:
                        # A stream's error does not say why the lease ended. A rejected renewal does, so send one.
                        with suppress(LeaseholdError):
                            await self.call("renew")
                    self.lose(error.details)
                    raise LeaseLost from None

                if is_last and self._has_unseen_lapse:
                    self._cancel_for_lapse()
                    raise LeaseLost from None
                # A full store normally fails the call at once. It is retried like an outage only for a report, while
                # the lease lingers, or while a workflow's run waits for room.
                lacks_room = _is_full_store(error) and not (operation in _REPORTS or self.lingers or self.awaits_room())
                if is_last or lacks_room or not is_outage(error):
                    error._lease_call = operation
                    raise
                advice = capped_advice(advised_pause(error), self.task["lease_ttl_ms"] / 1000)

            if before_retry and operation != "renew":
                before_retry()
            await asyncio.sleep(max(next(pauses), advice))
            if self._batcher.is_closed:
                raise LeaseLost
            if self.timing and operation not in _REPORTS and not (self.reason or self.is_lost):
                # Before the start, a retry that arrived after the limit would time out a task that never ran.
                self.timing.waited += time.monotonic() - began
                self.timing.check()
