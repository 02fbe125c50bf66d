"""Tries a step until it has a result or a final error."""

from __future__ import annotations

import asyncio
import random
import time
import uuid
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, TypedDict

from .. import _tracing
from .._values import Duration, Encoded, Misfit, decode, encode, ms, present
from .._worker.lease import is_for_content
from .._worker.outcome import GIVE_BACK, failed, later
from ..errors import LeaseholdError, Permanent, Transient
from ..task import Backoff, Child, categories, check_options, policy_of
from .run import VALUE_BYTES_MAX, Ending, Entry, Misuse, Need, Rerun, Run, current_body, error_entry, other_kind

RENAME = "give the changed step a new name, or keep its type readable"


@dataclass(frozen=True, slots=True)
class Step:
    """One try of a step, as its body sees it. `retry_count` counts the failed tries before it."""

    name: str
    retry_count: int
    _execution_id: str = field(repr=False)
    _created_at: int = field(repr=False)
    _generation: int = field(repr=False)

    def key(self) -> str:
        """Returns an idempotency key for outside services. All tries have the same, on every worker."""
        text = f"{self._execution_id}\n{self._created_at}\n{self._generation}\n{self.name}"
        return str(uuid.uuid5(uuid.UUID(int=0), text))


class StepOptions(TypedDict, total=False):
    retries: int
    """The tries after the first. The default is 3."""
    backoff: Backoff | Duration
    retry_on: Sequence[str | type[BaseException]]
    undo: Callable[[Any], Child]
    """Makes the child that reverses the step's result if the execution ends without success."""


class Halt(BaseException):
    """Ends the run from within a try, and stores no error."""

    def __init__(self, ending: Ending) -> None:
        self.ending = ending


def storable(value: Any, declared: Any) -> Encoded:
    """Encodes a value that every run can read. Raises the final error of any other."""
    try:
        encoded = encode(value, declared)
        if not encoded.is_json and declared is not bytes:
            raise Misfit("it is bytes; give returns=bytes")
        if len(encoded.data) > VALUE_BYTES_MAX:
            remedy = "store it elsewhere and pass a reference"
            raise Misfit(f"payload_too_large: it has {len(encoded.data)} bytes, at most {VALUE_BYTES_MAX}; {remedy}")
        decode(encoded.data, declared)
    except Misfit as error:
        raise Permanent(f"the value cannot be stored: {error}", category="step_refused") from None
    return encoded


class Tries:
    """One call of a step that has a body."""

    def __init__(self, run: Run, name: str, returns: Any, options: StepOptions) -> None:
        self._run, self._name, self._returns, self._options = run, name, returns, present(**options)
        self._queued: tuple[int | None, Need] | None = None
        """The `seq` of the name's entry before the queued one, and the need until that changes."""

    async def outcome(
        self, body: Callable[[Step], Awaitable[Encoded]], prepare: Callable[[Step], Awaitable[None]] | None = None
    ) -> Any:
        """Returns the stored result. `prepare` comes before each try, and may wait."""
        run = self._run
        while isinstance(found := await run.until(self._name, self._next), Step):
            if self._options:
                policy_of(check_options(self._options, StepOptions))  # Refuses a wrong value before the body runs.
            if prepare:
                await prepare(found)
            await self._try(found, body)
        if self._queued and run.reruns:
            await run.halt(Rerun())
        return await run.decode(self._name, found, self._returns, RENAME)

    def _next(self) -> Step | bytes | Need | None:
        run, name = self._run, self._name
        record = run.journal.records.get(name)
        if self._queued and self._queued[0] == (record and record.seq):
            return self._queued[1]
        if record and record.kind == "result" and record.of is None:
            return record.value
        if record and record.kind != "backoff":
            raise other_kind(name, record)
        if record and not record.ended_by:
            return Need.one("error", name)
        task, errors = run.lease.task, record.errors if record else 0
        return Step(name, errors, task["execution_id"], task["created_at"], run.journal.generation(name))

    async def _try(self, step: Step, body: Callable[[Step], Awaitable[Encoded]]) -> None:
        """Runs one try, and queues its `result` or its `error`."""
        run, mark, began = self._run, object(), time.monotonic()
        if run.is_stopping():
            await run.halt(GIVE_BACK)
        run.bodies.add(mark)
        token = current_body.set(mark)
        outcome: Entry | Ending
        try:
            with _tracing.step_span(step.name):
                outcome = self._result(await body(step))
                await run.lease.flush()
        except Halt as halt:
            outcome = halt.ending
        except (Exception, SystemExit) as error:
            outcome = self._error(step, error)
        finally:
            current_body.reset(token)
            run.end_body(mark)
        if run.is_over:
            raise asyncio.CancelledError
        if not isinstance(outcome, Entry):
            await run.halt(outcome)
        outcome.members["took_ms"] = int((time.monotonic() - began) * 1000)
        run.write(outcome)
        # A backoff is a wait at once, so that its entry and the park share a write.
        need = Need.one("error", step.name) if "sleep_ms" in outcome.members else Need("write", step.name)
        record = run.journal.records.get(step.name)
        self._queued = record.seq if record else None, need

    def _result(self, value: Encoded) -> Entry:
        entry = Entry({"kind": "result", "name": self._name}, value)
        if undo := self._options.get("undo"):
            try:
                request = undo(decode(value.data, self._returns))._request
                entry.members["undo"], entry.child_size = request.body(), len(request.payload.data)
            except Exception as error:
                # Another try would repeat the effect, and fail here again.
                raise Permanent(f"the undo is no valid Child: {error!r}", category="step_refused") from error
        return entry

    def _error(self, step: Step, error: BaseException) -> Entry | Ending:
        run, options = self._run, self._options
        if isinstance(error, LeaseholdError) and error._lease_call:
            if not is_for_content(error):
                return later(run.lease, f"{error._lease_call} has failed in step {step.name!r}: {error}")
            if error._lease_call == "append_frame":
                error = Permanent(f"its frames are refused: {error}", category="step_refused")
        report = failed(error, run.lease.now())
        if report.operation != "fail":
            return report  # A budget without room delays the whole execution.
        if run.is_over or isinstance(run.ending, Misuse):
            return GIVE_BACK
        trace = None if isinstance(error, Permanent | Transient) else error
        run.lease.log.warning("step %r of %s has failed: %s", step.name, run.lease.id, error, exc_info=trace)
        category, retried = report.arguments["failure_category"], categories(options.get("retry_on", ()))
        entry = error_entry(step.name, report.arguments["failure_reason"], category)
        may_retry = report.arguments["failure_class"] == "transient" and (not retried or category in retried)
        if may_retry and step.retry_count < options.get("retries", 3):
            entry.members["sleep_ms"] = _pause_ms(options.get("backoff", Backoff()), step.retry_count)
        return entry


def _pause_ms(backoff: Backoff | Duration, retry_count: int) -> int:
    if not isinstance(backoff, Backoff):
        return ms(backoff, "backoff")
    pause = ms(backoff.maximum, "maximum")
    with suppress(OverflowError):
        pause = min(int(ms(backoff.initial, "initial") * float(backoff.multiplier) ** retry_count), pause)
    return random.randint(0, pause) if backoff.jitter else pause
