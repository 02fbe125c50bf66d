"""Turns the tool calls and callbacks of an agent into steps, independently of the agent's library.

An adapter creates one `Calls` for each run of an agent, such as `agent.run(...)`, and passes everything through `tool`,
`once` and `models`. A step stores its changes to the agent's context (`deps` or `context`) with its result, so that a
resumed agent gets them without running the tool again.

A run of the handler ends at each wait, and the next one repeats the agent's run from its stored steps. Steps cannot
nest, so the calls of an agent that runs inside the body of a step, for example in a tool, are not stored.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Self

from .. import _current
from .._values import Json, encode
from ..context import Context
from ..errors import Permanent, StepFailed
from ..steps.api import Steps
from ..steps.entries import INNER, Entry, Misuse
from ..steps.tries import Step, StepOptions
from ._branches import Branch
from ._context import Watch, is_stored
from ._errors import note_class, restored
from ._handler_state import CallbackSteps, Shared
from ._inner import Agent
from ._model_calls import ModelCalls
from ._names import Names, digest_of
from ._options import AgentOptions
from ._typed import UNSTORABLE, loaded, lossless
from ._usage import Meter, measuring

_CHANGES = "leasehold.context"
"""The key of the context changes in a step's value. It also marks a value that wraps a tool's result."""

Body = Callable[[], Awaitable[object]]


class Calls:
    """One run of an agent. In the body of a step, its calls belong to that step and only their usage counts."""

    def __init__(self, shared: Shared, name: str, options: AgentOptions, deps: object) -> None:
        ctx, budget = Context.current(), options.get("budget")
        assert ctx
        self.ctx, self.shared, self.options, self.name, self.names = ctx, shared, options, name, Names()
        self._steps: Steps | None = None
        """The scope of this agent run's steps. It is `None` for an inner agent."""
        self.budget = budget(deps) if callable(budget) else budget
        self._watch = shared.watches.setdefault(id(deps), Watch(deps, shared.id))
        self.digests: Json = {}
        """Describes the agent's input. Each model step stores it, so that a later run can find these steps."""
        self._inner: Agent | None = None
        """The identity of this agent if it is an inner agent."""
        self.models = ModelCalls(self)

    @classmethod
    async def start(
        cls,
        shared: Shared,
        name: str,
        options: AgentOptions,
        deps: object,
        prompt: object,
        history: object,
        settings: object,
        texts: object = None,
        *,
        is_dynamic: bool,
    ) -> Self:
        """Begins a run of an agent, and finds the steps that it stored in earlier runs of the handler.

        Agent runs are told apart by `prompt`, `deps`, `settings` (the model and fixed instructions) and the earlier
        conversation. That is identified by its `texts` if there are any, and otherwise by the id in `history`.
        `is_dynamic` is true if a function computes the instructions, so that runs with equal input may still differ.
        """
        calls = cls(shared, name, options, deps)
        if steps := Steps.current():
            branch = Branch(steps._run)
            context = calls._watch.digest()
            if branch.is_handler:
                # Sequential agent runs on one object continue each other. They all use the first digest of that object,
                # so they match even if the object has been reloaded with their changes.
                context = shared.first_digests.setdefault(id(deps), context)

            calls.digests = {
                "prompt": digest_of(prompt),
                "context": digest_of([context, history]),
                "data": digest_of([context, texts or history]),
                "settings": digest_of(settings),
            }
            calls.name = await shared.finder.claim(
                steps, name, calls.digests, branch, is_dynamic=is_dynamic, is_callback=isinstance(steps, CallbackSteps)
            )
            calls._steps = steps.scope(calls.name)
        elif step := Step.current():
            calls._inner = shared.inner_agent(step, [name, prompt, calls._watch.digest(), settings, texts])
        return calls

    @property
    def steps(self) -> Steps | None:
        """The scope for this agent's steps, or `None` inside the body of a step, where no step can start."""
        return None if Step.current() else self._steps

    def has_step(self, label: str) -> bool:
        """Returns true if the journal has the next step of this label."""
        return bool(self._steps and self._steps._full(self.names.peek(label)) in self._steps._run.journal.records)

    @property
    def is_replaying(self) -> bool:
        """True while the journal has steps of this agent run that the current run of the handler has not reached."""
        if not self._steps:
            return False
        run = self._steps._run
        return any(name.startswith(self._steps._prefix) and name not in run.names for name in run.journal.records)

    async def run(self, label: str, body: Body, options: StepOptions | None = None, meter: Meter | None = None) -> Any:
        """Runs a step. Its final error is a `StepFailed` that also has the class which the body has raised."""

        async def noted(_: Step) -> object:
            try:
                return await body()
            except Exception as error:
                note_class(error)
                if meter:
                    meter.attach(error)
                raise

        if not self.steps:
            return await body()
        try:
            return await self.steps.run(self.names.take(label), noted, **options or {})
        except StepFailed as failure:
            if meter:
                meter.detach(failure)
            raise restored(failure) from None

    async def tool(self, label: str, name: str, arguments: object, body: Body, meter: Meter | None = None) -> Any:
        """Runs a tool as a step, and stores its result with its changes to the context and the usage that it added.

        If the step is already stored, this applies those changes and that usage again. `label` names the step, and
        `name` names the tool in messages.
        """
        # An inner agent's tool cannot be a step, so it only gets its own idempotency key.
        if step := Step.current():
            agent = self._inner or Agent(self.name, "", None, 0)
            outer = _current.step.set(self.shared.inner_step(step, name, arguments, agent))
            try:
                await self.shared.names_in(step).recorded()
                return await body()
            finally:
                _current.step.reset(outer)

        watch = self._watch
        step_name = f"{self.name}/{self.names.peek(label)}"
        has_run = False
        if meter:
            watch.ignore(meter.total)

        async def watched() -> object:
            nonlocal has_run
            self.require_context(name)
            with measuring(meter):
                result = await self.shared.overlaps.attempt(watch, step_name, name, body)
            has_run = True
            effects = self._effects(self._changes(name), meter)
            # A result without effects is stored bare, unless it could be mistaken for the wrapper.
            return {**effects, "result": result} if any(effects.values()) or _has_changes(result) else result

        with self.shared.loans.lend(self.steps, watch):
            stored = await self.run(label, watched, meter=meter)

        if _has_changes(stored) and not has_run:
            self._repeat(step_name, stored, name, meter)
        if watch.unapplied and self._is_last_result(step_name):
            self._overwrite()  # The instructions of the next model call may read the context.
        return stored["result"] if _has_changes(stored) else stored

    def _is_last_result(self, step: str) -> bool:
        """Returns true if this agent run has stored no result after that of `step`."""
        records = self.shared.run.journal.records
        own = (one for name, one in records.items() if one.kind == "result" and name.startswith(f"{self.name}/"))
        return all(one.seq <= records[step].seq for one in own)

    def _effects(self, changes: list[Json], meter: Meter | None) -> Json:
        """Returns what a step stores besides its result."""
        effects: Json = {_CHANGES: changes}
        if changes and (unfinished := self.shared.overlaps.unfinished(self._watch)):
            effects["unfinished"] = unfinished
        if meter and (usage := meter.dump()):
            effects["usage"] = usage
        return effects

    def _repeat(self, step: str, stored: Json, name: str, meter: Meter | None) -> None:
        """Applies the stored effects of a step whose body did not run in this run of the handler."""
        with self.shared.overlaps.by_no_tool(self._watch):
            self._watch.repeat(stored[_CHANGES], name, self.shared.run.journal.records[step].seq)
        self.shared.overlaps.restore(stored.get("unfinished", {}))
        if meter:
            meter.restore(stored.get("usage"))

    async def once(
        self,
        label: str,
        name: str,
        work: Body,
        *,
        state: Callable[[], object] = lambda: None,
        pack: Callable[[Any], object] = lossless,
        unpack: Callable[[Any], object] = loaded,
        meter: Meter | None = None,
        on_repeat: Misuse | None = None,
    ) -> Any:
        """Runs the application's code between steps, and stores its result and its changes of the context.

        Code that calls steps itself, changes `state`, or leaves something that cannot be stored, runs in each run.
        With `on_repeat`, only code that calls steps does, and other such code parks the execution in the next run.

        `state` describes whatever else the code may change, and is compared before and after. `pack` and `unpack`
        convert the result to and from JSON. The code runs outside a step so that it can call steps itself.
        """
        if not ((steps := self.steps) and (current := Steps.current())):
            return await work()

        # A parallel call of the same code must not take this name meanwhile.
        watch, is_old, step = self._watch, self.has_step(label), self.names.take(label)
        if meter:
            watch.ignore(meter.total)

        if is_old:
            # The step is in the journal, so this only reads its value.
            stored = await steps.run(step, lambda _: None)
            self._repeat(f"{self.name}/{step}", stored, name, meter)
            return unpack(stored["result"])

        ran = f"{INNER}ran/{digest_of(steps._full(step))}"
        if on_repeat and ran in steps._run.journal.records:
            await steps._run.halt(on_repeat)

        own, before, stored = CallbackSteps(current._run, current._prefix), state(), None
        with measuring(meter), watch.callback(lambda: not own.is_used):
            outer = _current.steps.set(own)
            try:
                result = await self.shared.overlaps.callback(watch, work)
            finally:
                _current.steps.reset(outer)
            if not own.is_used and state() == before:
                with suppress(*UNSTORABLE):
                    stored = {"result": pack(result), **self._effects(watch.changes(all_or_none=True), meter)}
                if not (stored or on_repeat):
                    fault = "returns or sets a value that cannot be stored, so each run repeats it"
                    self.ctx._lease.warn_once(name, f"%s has an agent whose %s {fault}", name)

        if stored:
            await steps.run(step, lambda _: stored)
        elif on_repeat and not own.is_used:
            steps._run.write(Entry({"kind": "result", "name": ran}, encode(True)))
        return result

    def require_context(self, name: str) -> None:
        """Fails before the tool `name` runs if the context lacks a change from an earlier run of the handler."""
        self._overwrite()
        if lost := self._watch.lost:
            reason = (
                f"cannot run {name}, because a change to the context was lost: {lost} to a value that cannot be stored"
            )
            raise Permanent(
                f"{reason}; return the value from that tool, or set it in the handler", category="step_refused"
            )

    def require_changes(self) -> None:
        """Fails if a stored change could not be applied to this run's context."""
        self._overwrite()
        if change := self._watch.unapplied:
            reason = f"{change} of the context before a wait or a crash, but the changed object is now missing"
            raise Permanent(f"{reason}; compute the initial context in a step", category="step_refused")

    def _overwrite(self) -> None:
        """Forces the stored changes onto fields whose initial value differs in this run, and warns about each."""
        for member in self._watch.overwrite():
            fault = "%s resumes an agent whose context starts with a different %s, and restores what its tool stored"
            self.warn_once(f"{fault}; compute the initial value in a step", member)

    def warn_once(self, text: str, subject: str) -> None:
        self.ctx._lease.warn_once(subject, text, subject)

    def _changes(self, name: str) -> list[Json]:
        """Returns the new changes to the context, and warns about those that cannot be stored."""
        changes = self._watch.changes()
        for change in changes:
            if not is_stored(change):
                fault = "that cannot be stored; after a wait or a crash, later tool calls with that context will fail"
                text = f"%s has a tool %r that changes %s of its context to a value {fault}"
                self.ctx._lease.warn_once(name, text, name, change["name"])
        return changes


def _has_changes(stored: object) -> bool:
    """Returns true if a step's value has the form of the wrapper around a tool's result and effects."""
    return isinstance(stored, dict) and _CHANGES in stored
