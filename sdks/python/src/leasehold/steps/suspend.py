"""Stores the outcome of a `Wait` as a step."""

from __future__ import annotations

from typing import Any
from uuid import uuid4

from .._transport import is_outage
from .._values import Encoded, Json, decode, encode
from .._worker.lease import is_for_content
from .._worker.outcome import later
from .._worker.threads import invoke
from ..errors import LeaseholdError, Permanent, Refused, Transient
from ..wait import Resumed, Wait, Waitpoint, outcome_of
from .entries import EARLIER_WAIT, Entry, Need, Parked
from .run import Run
from .tries import Halt, Step, Tries, step_of, storable

PENDING_MS = 3_600_000
"""The life of a waitpoint that is made before its suspension."""

UNTOLD_PAUSE_MS = 5000


class Suspension:
    """One call of `wait`. The pointer of its suspension is the step's key."""

    def __init__(self, run: Run, name: str, wait: Wait) -> None:
        self._run, self._lease, self._name, self._wait = run, run.lease, name, wait
        self._known: Json | None = None

    async def outcome(self) -> Resumed:
        resumed: Resumed = await Tries(self._run, self._name, Resumed, {}).outcome(self._try, self._prepare)
        return resumed

    async def _prepare(self, step: Step) -> None:
        """Finds the outcome, or else waits until this is the only wait of the run."""
        run, task = self._run, self._lease.task
        if "suspension" not in task:
            run.bodies[self] = None
            try:
                task["suspension"] = await self._read()
            except LeaseholdError as error:
                run.end(later(self._lease, f"its suspension cannot be read: {error}"))
            finally:
                run.end_body(self)
        self._known = outcome_of(task.get("suspension"), step.key())
        if earlier := run.journal.records.get(EARLIER_WAIT + step.key()):
            self._known = self._known or decode(earlier.value)
        if not (self._known or run.ending):
            self._wait._suspension(self._name, 0)  # Refuses a time without a zone.
            self._keep_earlier(task["suspension"] or {})

        def alone() -> Need | None:
            is_allowed, run.may_suspend = run.may_suspend, False
            return None if is_allowed else Need("suspension", None, [("suspension", self._name)])

        await run.until(self._name, (lambda: None) if self._known else alone)

    def _keep_earlier(self, suspension: Json) -> None:
        """Stores the outcome of a wait that new code has not reached yet. The next suspension would replace it."""
        run, pointer = self._run, suspension.get("continuation_metadata_pointer") or ""
        name, records = EARLIER_WAIT + pointer, run.journal.records
        if (
            (outcome := outcome_of(suspension, pointer))
            and suspension["created_at"] >= run.journal.rewound_at
            and name not in records
            and not any(step_of(run, stored).key() == pointer for stored in reversed(records))
        ):
            run.write(Entry({"kind": "result", "name": name}, encode(outcome)))

    async def _read(self) -> Json | None:
        try:
            return dict(await self._lease.repeat("read_suspension", {"execution_id": self._lease.id}))
        except Refused as refusal:
            if refusal.status != 404:
                raise
            return None

    async def _try(self, step: Step) -> Encoded:
        try:
            outcome = self._known or outcome_of(await self._suspend(step.key()), step.key())
        except Refused as refusal:
            if refusal._lease_call and not is_for_content(refusal):
                raise
            kind = Transient if is_outage(refusal) or refusal.status in (401, 403) else Permanent
            raise kind(str(refusal), category="wait_refused") from None
        if outcome is None:
            raise Transient("the signals that ended the wait are gone", category="wait_refused")
        return storable(outcome, Any, self._lease.codec)

    async def _suspend(self, pointer: str) -> Json | None:
        """Ends the run. If earlier signals satisfy the wait, returns its suspension instead."""
        lease, tell, id = self._lease, self._wait.options.get("tell"), str(uuid4())
        now = (await lease.repeat("server_time_ms", {}))["server_time_ms"] if "timeout" in self._wait.options else 0
        request = self._wait._suspension(self._name, now)
        request["continuation_metadata_pointer"] = pointer
        if tell:
            request |= {"suspension_id": id, "idempotency_key": id}
        if tell and len(request["waitpoints"]) == 1:
            # A lone waitpoint is told first, so nobody waits for an answer that nobody was asked for.
            request["waitpoints"], tell = [await self._tell_first(request["waitpoints"][0]["fresh"])], None
        await lease.frames.flush()
        lease.is_ending = True
        try:
            suspended = (await self._send(request)).get("Suspended")
        except BaseException:
            lease.go_on()
            if lease.is_lost:
                lease.interrupt("lease_lost")
            raise
        if not suspended:
            lease.go_on()
            return await self._read()
        try:
            if tell:
                await invoke(tell, [self._waitpoint(one) for one in (suspended, *suspended["additional_waitpoints"])])
        except Exception:
            lease.log.exception("nobody could be told of the wait %r of %s; it begins anew", self._name, lease.id)
            resume = {"execution_id": lease.id, "trigger_type": "auto_resume", "resume_delay_ms": UNTOLD_PAUSE_MS}
            await lease.repeat("resume_execution", resume)
        raise Halt(Parked())

    async def _send(self, request: Json) -> Json:
        """Makes a timeout that has passed due at once. The server refuses one in the past."""
        lead = 0
        while True:
            try:
                return dict(await self._lease.call("suspend", request))
            except Refused as refusal:
                if refusal.cause == "unknown_field" and refusal.field == "subject" and request.pop("subject", None):
                    self._lease.warn_once("", "%s waits without its subject, which this server lacks; upgrade it")
                    continue
                if refusal.cause != "timeout_in_past":
                    raise
            request["timeout_at"] = (await self._lease.repeat("server_time_ms", {}))["server_time_ms"] + lead
            lead = 2 * lead + 1000  # The request itself may be slow.

    async def _tell_first(self, fresh: Json) -> Json:
        lease = self._lease
        created = (await lease.call("create_waitpoint", {**fresh, "expires_in_ms": PENDING_MS}))["Created"]
        try:
            await invoke(self._wait.options["tell"], [self._waitpoint(fresh | created)])
        except Exception:
            abandoned = {"execution_id": lease.id, "waitpoint_id": created["waitpoint_id"], "because": "abandonment"}
            await lease.repeat("close_waitpoint", abandoned)
            raise
        return {"use_pending": {"waitpoint_id": created["waitpoint_id"]}}

    def _waitpoint(self, issued: Json) -> Waitpoint:
        return Waitpoint(self._lease.id, issued["waitpoint_id"], issued["waitpoint_key"], issued["waitpoint_token"])
