"""Runs the body of a step until it has a result or a final error.

Each round asks the journal what to do, and then runs one try. A try only queues its entry. The handler gets the outcome
from the journal, so the first run sees the same as all later runs.

A body that has an undo or a transaction, or reverses a step, may finish after the handler has stopped waiting for it.
Its result is still stored.

A `Need` says why a step cannot go on: `write` waits until one of the run's entries is stored, and `any` waits until one
of its sources ends, here the backoff after an `error` entry.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .. import _current, _tracing
from .._options import retried_as
from .._values import Duration, Encoded, decode, ms
from .._worker.frames import Output, output
from .._worker.lease import is_for_content
from .._worker.outcome import GIVE_BACK, decisive, failed_under, later, leaves
from .._worker.threads import invoke, users_line
from ..errors import Delay, LeaseholdError, Permanent, Transient
from ..task import STEP_RETRIES, Backoff, Child, StepDefaults, check_step_options
from .body import Body, Outcome
from .branches import current_body
from .bugs import is_programming_error, marked_as_bug, uncatchable_bugs
from .entries import (
    CALM,
    Entry,
    Halt,
    Misuse,
    Need,
    Rerun,
    StepBug,
    Unstored,
    error_entry,
    other_kind,
)
from .journal import TIMED_OUT
from .keys import KeySeed, key_of
from .parking import hold_max, spare_time
from .state import RunState

RENAME = "give the changed step a new name, or keep its type compatible with stored results"


@dataclass(frozen=True, slots=True)
class Step:
    """One try of a step, as its body sees it. `retry_count` counts the failed tries before it."""

    name: str
    """The name of the step, with its scopes."""
    retry_count: int
    _execution_id: str = field(repr=False)
    _created_at: int = field(repr=False)
    _generation: int = field(repr=False)
    _seed: KeySeed | None = field(default=None, repr=False, compare=False, kw_only=True)
    _forgotten_results: int = field(default=0, repr=False, kw_only=True)

    @staticmethod
    def current() -> Step | None:
        """Returns the step in whose body the caller runs."""
        return step if isinstance(step := _current.step.get(), Step) else None

    def idempotency_key(self) -> str:
        """Returns a key for outside services. All tries have the same key, also if a restore repeats the work."""
        return self._seed.key(self.name, self._forgotten_results) if self._seed else self._key()

    def _key(self) -> str:
        """Identifies the step in stored waits and proofs, and is the idempotency key if the execution has no seed.

        Stored data depends on the formula, so it must not change.
        """
        return key_of(self._execution_id, self._created_at, self._generation, self.name)


class StepOptions(StepDefaults, total=False):
    """The options of one `Steps.run` or `Steps.transact`."""

    undo: Callable[[Any], Child]
    """Makes the child that reverses the step's result if the execution ends without success."""
    undoes: str | tuple[object, ...]
    """The name of an earlier step that this one reverses. Its undo is dropped together with storing this result."""


def step_of(run: RunState, name: str, retry_count: int = 0) -> Step:
    """Returns the `Step` that a body of this name receives, from which its idempotency key derives."""
    task = run.lease.task
    # The generation makes the key change after a restart or a forgotten result.
    generation = run.journal.generation(name)
    return Step(
        name,
        retry_count,
        task["execution_id"],
        task["created_at"],
        generation.seq,
        _seed=run.key_seed,
        _forgotten_results=generation.forgotten_results,
    )


Try = Callable[[Step], Awaitable[Encoded]]


class _Queued(NamedTuple):
    """Describes the entry that a try has queued."""

    after: int | None
    """The `seq` of the step's previous entry. Once the journal has another, the queued entry is stored."""
    need: Need
    """What the step waits for until then, and during its backoff."""


class Tries:
    """One call of a step that has a body."""

    def __init__(
        self, run: RunState, name: str, returns: Any, options: Mapping[str, Any], *, is_shielded: bool = False
    ) -> None:
        self._run = run
        self._name = name
        self._returns = returns
        self._options = options
        self._is_shielded = is_shielded or "undo" in options or "undoes" in options
        self._queued: _Queued | None = None
        self._body: Body | None = None
        self._output: Output | None = None
        self._line = users_line() if run.actor.activation else ""
        """The place of the call in an actor's method, for the error if the body changes the state."""
        self.is_decided = False
        """True once a try has produced the step's result or its final error."""
        self.is_abandoned = False
        """True once the handler has cancelled the call."""

    async def outcome(self, body: Try, prepare: Callable[[Step], Awaitable[None]] | None = None) -> Any:
        """Returns the stored result. `prepare` comes before each try, and may wait."""
        run = self._run
        name = self._name
        if undone := self._options.get("undoes"):
            run.fallbacks.note_reversal(name, undone)
        found = await run.outcomes.deliver(name, lambda: self._stored(body, prepare), lambda: run.journal.place(name))
        # The test kit can run the handler again after each new step, to expose code that differs between runs.
        if self._queued and run.settings.reruns:
            await run.halt(Rerun())
        return await run.decode(name, found, self._returns, RENAME)

    async def _stored(self, body: Try, prepare: Callable[[Step], Awaitable[None]] | None) -> bytes | None:
        """Runs tries until the journal has the step's result, and returns it. Raises its final error."""
        run = self._run
        try:
            while isinstance(found := await run.until(self._name, self._next), Step):
                if self._options:
                    check_step_options(self._options, StepOptions)  # Refuses a wrong value before the body runs.
                if fault := self._fault_of_undoes():
                    run.misuse(self._name, fault)
                    await run.halt(GIVE_BACK)
                if run.defaults.unstored():
                    await run.until(self._name, run.defaults.unstored)

                if prepare:
                    run.fallbacks.mark()  # A wait may suspend only when no write is left.
                    await prepare(found)
                if self._is_shielded and not run.writes.has_journal:
                    # After a cancel, the server waits only for the bodies of an execution that has a journal.
                    run.writes.requires_journal = True
                    await run.until(self._name, lambda: None if run.writes.has_journal else Need("write"))
                await run.outcomes.start(self._name, is_shielded=self._is_shielded)
                await self._try(found, body)
        except asyncio.CancelledError:
            self.is_abandoned = True
            raise
        return found

    def _fault_of_undoes(self) -> str | None:
        """Returns what is wrong with the option `undoes`, if anything."""
        run = self._run
        undone = self._options.get("undoes")
        if undone is None:
            return None
        if "undo" in self._options:
            return "undo and undoes cannot be combined; pass only one"
        record = run.journal.records.get(undone)
        if not (undone in run.names and record and record.ended_by and not record.failure):
            return (
                f"undoes refers to {undone!r}, which has no result in this run; "
                "name a step in the same scope that has already returned"
            )
        return None

    def _next(self) -> Step | bytes | Need | None:
        """Returns the next try, the stored value, or the reason to wait. Raises the stored final error."""
        run = self._run
        name = self._name
        # If an earlier run cancelled the step, use the error that it had then, if any.
        record = (name in run.journal.given_up and run.journal.given_up[name].error) or run.journal.records.get(name)
        # `of` is set if the result took a message, so that it belongs to another kind of step.
        if record and record.kind == "result" and record.of is None:
            return record.value
        if record and record.is_bug and record.failure and run.parks_on_bug and name in uncatchable_bugs(run):
            run.end(StepBug(f'step "{name}": {record.failure[0]}'))
            return CALM
        if record and record.kind != "backoff":
            raise other_kind(name, record)
        # The final entry exists, but is not stored yet.
        if self.is_decided:
            return Need("write", name)
        # This call has queued an error. Wait while the journal still has only the previous entry, or until the new
        # backoff has ended. `ended_by` is the `seq` of the entry that ended it.
        if self._queued and (self._queued.after == (record and record.seq) or not run.journal.ended_by(name)):
            return self._queued.need
        # An earlier run has stored a backoff, which has not ended yet.
        if record and not record.ended_by:
            return Need.one("error", name)
        # The retry count includes the tries before a park for a bug.
        return step_of(run, name, run.journal.parked_steps.get(name, 0) + (record.errors if record else 0))

    async def _try(self, step: Step, body: Try) -> None:
        """Runs one try, and queues its `result` or its `error`."""
        run = self._run
        self._began = time.monotonic()
        if run.is_stopping():
            await run.halt(GIVE_BACK)

        limit = ms(self._options.get("timeout", 0), "timeout") / 1000 or None
        self._body = Body(run, step.name, self._end_late if self._is_shielded else None)
        # A mark is a frame that withdraws the step's earlier frames, here those of an earlier attempt.
        owes_mark = bool(run.lease.mailbox) and run.lease.task["attempt_index"] > 0
        # The try before a park was final, so it has not withdrawn its frames.
        owes_mark |= step.name in run.journal.parked_steps
        self._output = Output(run.journal.label(step.name), owes_mark)

        run.bodies[self._body] = asyncio.current_task()
        try:
            work = self._call(step, body)
            outcome = await (self._body.outcome(work, limit) if limit or self._is_shielded else work)
        finally:
            run.end_body(self._body)
        if run.is_over:
            raise asyncio.CancelledError

        outcome = outcome or self._error(step, Transient(f"the step timed out after {limit:g} s", category=TIMED_OUT))
        if not isinstance(outcome, Entry):
            self._withdraw()
            await run.halt(outcome)
        self._store(outcome)
        self._withdraw()

    def _withdraw(self) -> None:
        """Takes back the frames of the last try, if another will follow."""
        if self._output and not (self.is_decided or self.is_abandoned):
            self._run.lease.frames.withdraw(self._output)
            self._output.is_void = True

    async def _call(self, step: Step, body: Try) -> Outcome:
        """Calls the body with the step's context variables set, and turns its result or exception into an outcome."""
        run = self._run
        task = asyncio.current_task()
        token = current_body.set(self._body)
        outer = output.set(self._output)
        shown = _current.step.set(step)
        if run.actor.activation:
            # Note the actor's state, so that `end_body` can tell whether the body has changed it.
            run.actor.activation.mark()
        try:
            with _tracing.step_span(step.name):
                entry = self._result(await self._mapped(step, body))
                await self._flush_before(entry)
                return entry
        except Halt as halt:
            return halt.ending
        except asyncio.CancelledError as error:
            if run.is_over or run.lease.is_lost or (task and task.cancelling()):
                raise
            return self._error(step, error)  # Nobody has cancelled the step, so a library has raised it.
        except (Exception, SystemExit) as error:
            return self._error(step, error)
        finally:
            current_body.reset(token)
            output.reset(outer)
            _current.step.reset(shown)
            if run.actor.activation and not run.is_over:
                run.actor.activation.end_body(run, step.name, self._line)

    async def _mapped(self, step: Step, body: Try) -> Encoded:
        """Calls the body, and raises what `on_error` returns in place of its error."""
        try:
            return await body(step)
        except Exception as error:
            # In an exception group, the first `Permanent` decides, or else the first error.
            cause = decisive(error)
            is_of_worker = isinstance(cause, LeaseholdError) and cause._lease_call
            if not (on_error := self._options.get("on_error")) or is_of_worker or isinstance(cause, Delay | Permanent):
                raise
            if (mapped := await invoke(on_error, cause)) is None or mapped is cause:
                raise
            if not isinstance(mapped, Exception):
                raise TypeError(f"on_error must return Delay, Permanent or None, got {mapped!r}") from error
            raise mapped from error

    async def _flush_before(self, result: Entry) -> None:
        """Waits until a finished body's frames are stored, so that they precede its result.

        If the lease expires on this machine's clock meanwhile, the wait is cancelled, but the result is still queued.
        """
        lease = self._run.lease
        if lease.has_lapsed:
            return

        def keep() -> None:
            self._store_late(result)

        lease.on_lapse.add(keep)
        try:
            await lease.frames.flush()
            # The lease has lapsed meanwhile, and `keep` has queued the result.
            if keep not in lease.on_lapse:
                raise asyncio.CancelledError
        finally:
            lease.on_lapse.discard(keep)

    def _store(self, entry: Entry) -> None:
        """Queues a try's entry, and decides whether a backoff is short enough to wait for without parking."""
        run = self._run
        name = self._name
        took = time.monotonic() - self._began
        entry.members["took_ms"] = int(took * 1000)
        self.is_decided = "sleep_ms" not in entry.members
        if entry.is_final_error:
            run.failures.hold_back(name, entry)
        else:
            run.write(entry)

        # A park resets the attempt timeout, so the run stays only if the next try is known to have room too.
        pause = entry.members.get("sleep_ms", 0) / 1000
        # `spare_time` is half of what the task's timeout leaves, and `hold_max` is the longest delay of a park.
        is_short = not run.settings.skips_time and pause < min(hold_max(run.lease), spare_time(run.lease) - took)
        # A backoff already counts as a wait, so that its entry and the park share a write.
        need = Need("any", name, [("error", name)], run.loop.time() + hold_max(run.lease) if is_short else 0)
        record = run.journal.records.get(name)
        self._queued = _Queued(after=record.seq if record else None, need=need)

    def _end_late(self, outcome: Outcome | None) -> None:
        """Receives a late body's outcome, or `None` if its grace period has run out."""
        if outcome:
            self._store_late(outcome)
        self._withdraw()

    def _store_late(self, outcome: Outcome) -> None:
        """Stores the outcome of a body that has outlasted its caller."""
        if not isinstance(outcome, Entry):
            self._run.end(outcome)
        elif self.is_decided:
            return
        elif outcome.members["kind"] == "result" or (outcome.is_final_error and not self.is_abandoned):
            self._store(outcome)

    def _result(self, value: Encoded) -> Entry:
        """Builds the `result` entry, with the step's undo or the name of the step that it reverses."""
        entry = Entry({"kind": "result", "name": self._name}, value)
        if undone := self._options.get("undoes"):
            entry.members["names"] = [undone]
        if undo := self._options.get("undo"):
            try:
                request = undo(decode(value.data, self._returns))._request
                entry.members["undo"] = request.body()
                entry.child_size = len(request.payload.data)
            except Exception as error:
                raise Halt(Unstored.result(self._name, f"undo must return a Child, but raised {error!r}")) from error
        return entry

    def _error(self, step: Step, error: BaseException) -> Outcome:
        """Returns the `error` entry of a failed try, or ends the run if the step is not at fault."""
        run = self._run
        options = self._options
        if isinstance(error, LeaseholdError) and error._lease_call:
            # A call under the lease has failed. Unless the server rejected its content, give the task back for later.
            if not is_for_content(error):
                return later(run.lease, f"{error._lease_call} failed in step {step.name!r}: {error}")
            if error._lease_call == "append_frame":
                error = Permanent(f"the server rejected the step's stream frames: {error}", category="step_refused")

        report = failed_under(run.lease, error)
        if report.operation != "fail":
            return report  # A budget without room delays the whole execution.
        if run.is_over or isinstance(run.ending, Misuse):
            return GIVE_BACK

        trace = None if isinstance(error, Permanent | Transient) else error
        run.lease.log.warning("step %r of %s failed: %s", step.name, run.lease.id, error, exc_info=trace)
        category = report.arguments["failure_category"]
        entry = error_entry(step.name, report.arguments["failure_reason"], category)

        may_retry = report.arguments["failure_class"] == "transient"
        is_listed = retried_as(decisive(error), category, options.get("retry_on", ()))
        is_bug = run.parks_on_bug and is_programming_error(error)
        if is_bug and not (is_listed and options.get("retries", STEP_RETRIES)):
            return Unstored.bug(step.name, entry.members["reason"])

        if may_retry and not is_listed:
            run.lease.warn_once(
                category,
                "%s does not retry step %r, because retry_on does not include the error category %r",
                step.name,
                category,
            )
            may_retry = False
        if may_retry:
            self._plan_next_try(step, error, entry, is_bug=is_bug)
        return entry

    def _plan_next_try(self, step: Step, error: BaseException, entry: Entry, *, is_bug: bool) -> None:
        """Gives the entry a backoff while retries are left, or marks it as a bug for which the execution parks."""
        parked_steps = self._run.journal.parked_steps
        retries = self._options.get("retries", STEP_RETRIES)
        # Code that has fixed a bug gets all retries again.
        retries_used = step.retry_count - parked_steps.get(step.name, 0)

        # A step that has parked the execution before is marked at once, because its retries have already failed.
        if is_bug and (retries_used >= retries or step.name in parked_steps):
            entry.members["reason"] = marked_as_bug(entry.members["reason"], error)
        elif retries_used < retries:
            pause_ms = _pause_ms(self._options.get("backoff", Backoff()), retries_used)
            entry.members["sleep_ms"] = max(pause_ms, *map(_least_pause_ms, leaves(error)))


def _least_pause_ms(error: BaseException) -> int:
    return error._retry_after_ms if isinstance(error, Transient) else 0


def _pause_ms(backoff: Backoff | Duration, retry_count: int) -> int:
    if not isinstance(backoff, Backoff):
        return ms(backoff, "backoff")
    pause = ms(backoff.maximum, "maximum")
    with suppress(OverflowError):
        pause = min(int(ms(backoff.initial, "initial") * float(backoff.multiplier) ** retry_count), pause)
    return random.randint(0, pause) if backoff.jitter else pause
