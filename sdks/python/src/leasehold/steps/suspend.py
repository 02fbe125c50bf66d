"""Implements `steps.wait`, which suspends the execution until signals arrive, and stores the outcome as a step.

The run that reaches the wait creates a suspension, and ends. A later run finds that suspension closed, and stores its
signals as the step's result. The server keeps only the last suspension, so it carries a *pointer*, the key of its step,
by which a run recognises it.

A wait with the option `tell` must notify the senders of its waitpoints. That takes two `suspend` calls: the first
creates the waitpoints and keeps the lease, and the second releases the lease after the notification. A crash in between
thus lets another worker notify again. If a wait has several waitpoints, the first call already frees the task's share
of its quota, so the run may start no further step.
"""

from __future__ import annotations

import asyncio
from typing import Any
from uuid import uuid4

from .._transport import is_outage
from .._values import Encoded, Json, decode, encode
from .._worker.lease import Lease, is_for_content
from .._worker.outcome import GIVE_BACK, later
from .._worker.threads import invoke
from ..errors import LeaseholdError, Permanent, Refused, Transient
from ..wait import Resumed, Wait, Waitpoint, outcome_of
from .entries import SAVED_WAIT, Entry, Halt, Need, Parked
from .results import result_of
from .state import RunState
from .tries import Step, Tries, step_of

RESTART_DELAY_MS = 5000
"""The delay before a wait with several waitpoints starts again, after notifying the senders has failed."""

END_CHECK_INTERVAL = 5
"""The seconds between two checks whether a wait has ended during its notification."""

KEY_LENGTH = 36
"""The length of a step's key. A pointer of another length does not belong to a step."""


async def _read_last(lease: Lease) -> Json | None:
    """Returns the execution's last suspension, or `None` if it has had none."""
    try:
        return dict(await lease.repeat("read_suspension", {"execution_id": lease.id}))
    except Refused as refusal:
        if refusal.status != 404:
            raise
        return None


async def has_begun(run: RunState, name: str) -> bool:
    """Returns true if an earlier run has suspended the execution for the wait `name`."""
    pointer = step_of(run, name)._key()
    if name in run.journal.records or SAVED_WAIT + pointer in run.journal.records:
        return True

    lease = run.lease
    try:
        last = lease.task["suspension"] if "suspension" in lease.task else await _read_last(lease)
    except LeaseholdError as error:
        await run.halt(later(lease, f"cannot read the execution's suspension: {error}"))
    return (last or {}).get("continuation_metadata_pointer") == pointer


def _save_outcome(run: RunState, suspension: Json) -> None:
    """Queues the outcome of a wait that this run has not reached. The next suspension or a replay would drop it."""
    pointer = suspension.get("continuation_metadata_pointer") or ""
    name = SAVED_WAIT + pointer
    records = run.journal.records
    if (
        len(pointer) == KEY_LENGTH
        and (outcome := outcome_of(suspension, pointer))
        and suspension["created_at"] >= run.journal.rewound_at
        and name not in records
        and not any(step_of(run, stored)._key() == pointer for stored in reversed(records))
    ):
        run.write(Entry({"kind": "result", "name": name}, encode(outcome)))


async def save_unread_wait(run: RunState, forgets: list[Entry]) -> None:
    """Keeps the votes of a wait that the handler has failed to reach, as after a bad deploy."""
    # A forgotten step that others have followed may come before the wait. Its next outcome may change what the wait
    # asks for, so the old votes must not count.
    if any(run.fallbacks.was_followed(name) for entry in forgets for name in entry.members.get("names", ())):
        return

    lease = run.lease
    try:
        suspension = lease.task["suspension"] if "suspension" in lease.task else await _read_last(lease)
    except LeaseholdError as error:
        lease.log.warning("cannot read the last wait of %s, so a replay may start it again: %s", lease.id, error)
    else:
        _save_outcome(run, suspension or {})


class Suspension:
    """One call of `wait`. The pointer of its suspension is the step's key."""

    def __init__(self, run: RunState, name: str, wait: Wait) -> None:
        self._run = run
        self._lease = run.lease
        self._name = name
        self._wait = wait
        self._known: Json | None = None
        """The wait's outcome, if it has already ended."""

    async def outcome(self) -> Resumed:
        resumed: Resumed = await Tries(self._run, self._name, Resumed, {}).outcome(self._try, self._prepare)
        return resumed

    async def _prepare(self, step: Step) -> None:
        """Finds the outcome, or else waits until this is the only wait of the run."""
        run = self._run
        task = self._lease.task
        if "suspension" not in task:
            run.bodies[self] = None  # Like a body, the read must keep the run from parking or ending.
            try:
                task["suspension"] = await _read_last(self._lease)
            except LeaseholdError as error:
                run.end(later(self._lease, f"cannot read the execution's suspension: {error}"))
            finally:
                run.end_body(self)

        self._known = outcome_of(task.get("suspension"), step._key())
        if earlier := run.journal.records.get(SAVED_WAIT + step._key()):
            self._known = self._known or decode(earlier.value)
        if not (self._known or run.ending):
            # Build the request only to validate it, so that a time without a zone is rejected now.
            self._wait._suspension(self._name, 0)
            _save_outcome(run, task["suspension"] or {})

        def alone() -> Need | None:
            return None if run.waiters.take_suspension() else Need("suspension", None, [("suspension", self._name)])

        await run.until(self._name, (lambda: None) if self._known else alone)

    async def _try(self, step: Step) -> Encoded:
        """Serves as the step's body. Returns the wait's outcome, or suspends the execution."""
        try:
            outcome = self._known or outcome_of(await self._suspend(step._key()), step._key())
        except Refused as refusal:
            if refusal._lease_call and not is_for_content(refusal):
                raise
            kind = Transient if is_outage(refusal) or refusal.status in (401, 403) else Permanent
            raise kind(str(refusal), category="wait_refused") from None
        if outcome is None:
            raise Transient("the signals that ended the wait are no longer stored", category="wait_refused")
        return result_of(outcome, Any, self._lease, self._name)

    async def _suspend(self, pointer: str) -> Json | None:
        """Ends the run. If signals end the wait first, returns its suspension instead."""
        lease = self._lease
        now = (await lease.repeat("server_time_ms", {}))["server_time_ms"] if "timeout" in self._wait.options else 0
        request = self._wait._suspension(self._name, now)
        request |= {"continuation_metadata_pointer": pointer, "is_step": True}

        interrupted = self._interrupted(pointer)
        if interrupted or self._wait.options.get("tell"):
            request |= {"suspension_id": interrupted or str(uuid4()), "idempotency_key": str(uuid4())}
            suspended = await self._notify_and_release(request)
        else:
            suspended = await self._release(request)

        if suspended:
            raise Halt(Parked())
        return await _read_last(self._lease)

    def _interrupted(self, pointer: str) -> str | None:
        """Returns the id of a suspension that an interrupted run has opened for this step."""
        last = self._lease.task.get("suspension") or {}
        is_open = last.get("continuation_metadata_pointer") == pointer and not last.get("closed")
        return last["suspension_id"] if is_open else None

    async def _notify_and_release(self, request: Json) -> Json | None:
        """Notifies the senders before it releases the lease, so that another worker takes over after a crash."""
        lease = self._lease
        # The suspension that came with the task is about to change. Another try must read it again.
        lease.task.pop("suspension", None)
        try:
            # The server responds with `AlreadySatisfied` whenever the worker keeps its lease.
            opened = (await self._send(request | {"notification": "started"}))["AlreadySatisfied"]
        except asyncio.CancelledError:
            await self._handle_cancellation(request, None)
            raise

        try:
            if not opened["additional_waitpoints"]:
                await self._notify(opened)
            elif early_release := await self._notify_and_watch(opened, request):
                return early_release
        except asyncio.CancelledError:
            await self._handle_cancellation(request, opened)
            raise
        except Exception:
            # A shutdown may have caused the failure. The next worker then continues with the same waitpoints.
            if lease.reason:
                raise
            request["notification"] = "failed"
            if not opened["additional_waitpoints"]:
                await self._send(request)
                raise
            lease.log.exception("the notification of wait %r in %s failed; the wait starts again", self._name, lease.id)
            return await self._finish(opened, request | {"resume_policy": {"resume_delay_ms": RESTART_DELAY_MS}})
        return await self._finish(opened, request | {"notification": "sent"})

    async def _finish(self, opened: Json, request: Json) -> Json | None:
        """Makes the second call. A run that has freed its quota slot ends even if the handler cancels that call."""
        try:
            return await self._release(request)
        except asyncio.CancelledError:
            if opened["additional_waitpoints"]:
                self._run.end(GIVE_BACK)
            raise

    async def _notify_and_watch(self, opened: Json, request: Json) -> Json | None:
        """Notifies the senders. If the wait ends first, releases the lease so that another run can continue."""
        has_ended = False

        async def release_at_end() -> Json | None:
            nonlocal has_ended
            while not has_ended:
                await asyncio.sleep(END_CHECK_INTERVAL)
                has_ended = await self._has_wait_ended()
            return await self._release(request | {"notification": "sent"})

        release = asyncio.create_task(release_at_end())
        try:
            await self._notify(opened)
        except asyncio.CancelledError:
            # Another run continues the workflow, so this handler must not continue after its cancellation.
            if has_ended and await release:
                self._run.end(Parked())
            raise
        except Exception:
            if not has_ended:
                raise
            self._lease.log.exception("the notification of wait %r failed after the wait had ended", self._name)
        finally:
            if not has_ended:
                release.cancel()
        return await release if has_ended else None

    async def _has_wait_ended(self) -> bool:
        lease = self._lease
        try:
            last = await lease.read("read_suspension", lease.id)
        except LeaseholdError as error:
            lease.log.debug("cannot check whether wait %r has ended; trying again: %s", self._name, error)
            return False
        timeout_at = last.get("timeout_at")
        has_timed_out = timeout_at and last["timeout_behavior"] != "escalate" and timeout_at <= lease.now()
        return bool(last.get("closed") or has_timed_out)

    async def _handle_cancellation(self, request: Json, opened: Json | None) -> None:
        """Finishes a wait that the handler has cancelled. After a shutdown it stays open for the next worker."""
        lease = self._lease
        run = self._run
        if lease.reason or run.is_stopping() or isinstance(run.ending, Parked):
            return
        if not (opened["additional_waitpoints"] if opened else request["waitpoints"][1:]):
            await self._close(request)
            return

        # A wait with several waitpoints has freed the quota slot, so no other step may start in this run.
        # If the execution is not suspended below, the next run continues the notification.
        is_ending = run.ending is not None
        run.end(GIVE_BACK)
        if is_ending or not opened:
            return
        lease.log.warning(
            "wait %r in %s was cancelled during its notification; the execution waits anyway, so check that everyone "
            "was notified, and use the wait's own timeout to limit it",
            self._name,
            lease.id,
        )
        try:
            if await self._release(request | {"notification": "sent"}):
                run.ending = Parked()
        except LeaseholdError as error:
            lease.log.warning("cannot suspend at wait %r, so its notification will run again: %s", self._name, error)

    async def _close(self, request: Json) -> None:
        """Closes the waitpoint of a wait that the handler has cancelled."""
        lease = self._lease
        try:
            await self._send(request | {"notification": "failed"})
        except LeaseholdError as error:
            # After a lost lease, or once the next wait has started, this call is no longer needed.
            is_replaced = isinstance(error, Refused) and error.code == "waitpoint_not_found"
            if not (lease.is_lost or is_replaced):
                warning = "cannot close the cancelled wait %r; it still accepts signals, but nothing reads them: %s"
                lease.log.warning(warning, self._name, error)

    async def _notify(self, primary: Json) -> None:
        """Passes the waitpoints to the wait's `tell` function."""
        if tell := self._wait.options.get("tell"):
            await invoke(tell, [self._waitpoint(one) for one in (primary, *primary.get("additional_waitpoints", ()))])

    async def _release(self, request: Json) -> Json | None:
        """Suspends the execution and returns its waitpoints. If the wait has already ended, keeps the lease instead."""
        lease = self._lease
        await lease.frames.flush()
        lease.is_ending = True
        try:
            suspended: Json | None = (await self._send(request)).get("Suspended")
        except BaseException:
            lease.go_on()
            if lease.is_lost:
                lease.interrupt("lease_lost")
            raise
        if not suspended:
            lease.go_on()
        return suspended

    async def _send(self, request: Json) -> Json:
        """Sends a `suspend` call. The server rejects a timeout in the past, so such a timeout is moved to now."""
        lead = 0
        while True:
            try:
                return dict(await self._lease.call("suspend", request))
            except Refused as refusal:
                if refusal.cause != "timeout_in_past":
                    raise
            request["timeout_at"] = (await self._lease.repeat("server_time_ms", {}))["server_time_ms"] + lead
            lead = 2 * lead + 1000  # The request itself may be slow.

    def _waitpoint(self, issued: Json) -> Waitpoint:
        return Waitpoint(self._lease.id, issued["waitpoint_id"], issued["waitpoint_key"], issued["waitpoint_token"])
