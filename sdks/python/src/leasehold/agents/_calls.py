"""Turns the model calls and tool calls of an agent into steps, independently of the agent's library.

An adapter creates one `Calls` for each run of an agent, and passes everything through `model`, `tool`, `once` and
`approved`. The agent's *context* is the application's object that tools may change (`deps` or `context`). A step stores
those changes with its result, so that a resumed agent gets them without running the tool again.

"Run" has two senses here. A run of the *agent* is one call such as `agent.run(...)`. A run of the *handler* ends at
each wait, and the next one repeats the agent's run from its stored steps. An *inner agent* runs inside the body of a
step, for example in a tool. Steps cannot nest, so its calls are not stored.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Self, TypedDict
from uuid import UUID

from .. import _current
from .._values import Json, encode
from .._worker.frames import Output, Words
from ..context import Context, SyncContext
from ..errors import Permanent, StepFailed, Transient
from ..steps.api import Name, Steps
from ..steps.entries import INNER, Entry, Misuse
from ..steps.state import RunState
from ..steps.suspend import has_begun
from ..steps.tries import Step, StepOptions
from ..task import STEP_RETRIES
from ..wait import Wait
from ._branches import Branch
from ._context import Watch, is_stored
from ._errors import is_of_engine, judged, note_class, restored, tokens_of
from ._inner import Agent, InnerNames, UnkeyedStep
from ._loans import Loans
from ._names import Names, digest_of
from ._overlaps import Overlaps
from ._runs import Runs, run_name
from ._streams import Doubtful, streams
from ._typed import UNSTORABLE, loaded, lossless
from ._usage import Meter, measuring

REJECTION = "A person has not approved this call."
"""The result that the model receives for a tool call that was not approved."""
SUBJECT_BYTES_MAX = 4096
"""The size beyond which the subject of an approval, the text that approvers see, is marked as truncated."""

MODEL_RETRIES = 15
"""The retries of a model call. With the default backoff they last ten minutes."""

INNER_PAUSES_MS = (1000, 30_000, 300_000)
"""The minimum delay before each retry of a step whose inner agent cannot reach its model.

That step has only three retries, which the usual backoff would spend within a short outage.
"""

_CHANGES = "leasehold.context"
"""The key of the context changes in a step's value. It also marks a value that wraps a tool's result."""

_UNCOUNTED = (
    "the model does not report token usage, so the agent's budget cannot be enforced; "
    "set the agent's option reserve to the tokens that such a call should count as, or remove its budget"
)

Body = Callable[[], Awaitable[object]]
Write = Callable[[str], Awaitable[None]]
Ask = Callable[[Write | None], Awaitable[tuple[object, int, str]]]
"""Calls a model, with a stream if it gets a function for the words. Returns the response, its tokens and its text."""


class AgentOptions(TypedDict, total=False):
    """The options of `Durable` and `DurableRunner`."""

    budget: str | UUID | Callable[[Any], str | UUID]
    """Counts the `tokens` of each model call. A function gets the `deps` or the `context` of the agent's run."""
    reserve: int
    """The tokens that the budget must have left before a model call. The default is 1.

    A call whose response reports no usage counts as this many tokens. Without this option, it parks the execution.
    """
    approval: Wait
    """The wait for a tool that needs approval. The default is `Wait.approval()`."""
    show_arguments: bool
    """Shows a tool's arguments in the subject of its approval, which is never encrypted.

    The default is true. With encryption there is no default, and the execution parks until you choose.
    """
    stream: bool
    """Sends the model's text to the execution's stream. By default an agent that checks its output sends only that."""


def checked(options: AgentOptions) -> AgentOptions:
    """Returns the options. Raises for an unknown name or an invalid value."""
    for name in options.keys() - AgentOptions.__optional_keys__:
        raise TypeError(f"an agent has no option {name!r}")
    if options.get("reserve", 1) < 1:
        raise ValueError("reserve must be at least 1 token, or the agent would not stop when its budget runs out")
    return options


@dataclass
class Shared:
    """The state that all agents in one run of a handler share."""

    run: RunState
    id: object = field(default_factory=object)
    """Identifies this run of the handler as the owner of its `watches`."""
    names: Names = field(default_factory=Names)
    finder: Runs = field(default_factory=Runs)
    """Matches each run of an agent to its stored steps."""
    runs: dict[str | None, Any] = field(default_factory=dict)
    """An adapter's state, by the library's id of the run."""
    watches: dict[int, Watch] = field(default_factory=dict)
    """The change tracker of each context, by the `id()` of the context."""
    first_digests: dict[int, str] = field(default_factory=dict)
    """The digest of each context when the handler's own task first passed it to an agent."""
    inner_names: dict[tuple[str, int], InnerNames] = field(default_factory=dict)
    """The calls of inner agents, by the name and the try of the step that runs them."""
    asking: asyncio.Lock = field(default_factory=asyncio.Lock)
    """An execution suspends for one approval at a time."""
    overlaps: Overlaps = field(default_factory=Overlaps)
    """Records which of several parallel tools made each change to a context."""
    loans: Loans = field(default_factory=Loans)
    """Lets tools change the parts of an actor's state that are in their context."""

    def names_in(self, outer: Step) -> InnerNames:
        """Returns the names of the inner agents' calls in the current try of the step `outer`."""
        return self.inner_names.setdefault((outer.name, outer.retry_count), InnerNames(self.run, outer))

    def inner_agent(self, outer: Step, input: object) -> Agent:
        """Registers the start of an agent inside the step `outer`, and returns the agent's identity."""
        return self.names_in(outer).add(digest_of([run_name(), input]), run_name())

    def inner_step(self, outer: Step, tool: str, arguments: object, agent: Agent) -> Step:
        """Returns the `Step` that an inner agent's tool sees, which has its own idempotency key.

        The key does not depend on the model's id for the call, because another try may ask the model again and get new
        ids. If the key could belong to another agent, this returns an `UnkeyedStep`.
        """
        name = self.names_in(outer).take(f"{tool}/{digest_of(arguments)}", agent)
        if not name or isinstance(outer, UnkeyedStep):
            name = f"{outer.name}/{tool}"
            return UnkeyedStep(name, outer.retry_count, outer._execution_id, outer._created_at, 0, self.run)

        return Step(
            f"{outer.name}/{name}",
            outer.retry_count,
            outer._execution_id,
            outer._created_at,
            outer._generation,
            _seed=outer._seed,
            _forgotten_results=outer._forgotten_results,
        )


def shared() -> Shared | None:
    """Returns the agents' state for the current run of the handler, and creates it on first use.

    Returns `None` outside a handler, and in a thread that a step's body started. Raises `Permanent` in a handler that
    cannot store the calls, because it is not async or has no steps.
    """
    ctx, steps = Context.current(), _current.steps.get()
    if ctx and isinstance(steps, Steps) and asyncio._get_running_loop() is steps._run.loop:
        ctx._agents = ctx._agents or Shared(steps._run)
        return ctx._agents
    if (ctx or SyncContext.current()) and not Step.current():
        raise Permanent("a durable agent needs an async def handler with the parameter steps", category="step_refused")
    return None


class CallbackSteps(Steps):
    """The `Steps.current()` of a callback. It records whether the callback uses steps.

    `Calls.once` must not store the result of such a callback, because later runs would then skip those steps.
    """

    is_used = False

    def scope(self, id: object) -> Steps:
        self.is_used = True
        return super().scope(id)

    def _full(self, name: Name) -> str:
        self.is_used = True
        return super()._full(name)


class Calls:
    """One run of an agent. In the body of a step, its calls belong to that step and only their usage counts."""

    def __init__(self, shared: Shared, name: str, options: AgentOptions, deps: object) -> None:
        ctx, budget = Context.current(), options.get("budget")
        assert ctx
        self._ctx, self._shared, self._options, self._name, self.names = ctx, shared, options, name, Names()
        self._steps: Steps | None = None
        """The scope of this agent run's steps. It is `None` for an inner agent."""
        self._budget = budget(deps) if callable(budget) else budget
        self._watch = shared.watches.setdefault(id(deps), Watch(deps, shared.id))
        self._digests: Json = {}
        """Describes the agent's input. Each model step stores it, so that a later run can find these steps."""
        self._inner: Agent | None = None
        """The identity of this agent if it is an inner agent."""
        self.holds_text = False
        """The adapter sets this while the agent checks its output. Only `publish` then streams text."""
        self._is_held = False
        """True if the text of the last model call was withheld from the stream, and `publish` has yet to send it."""
        self._is_uncounted = False
        """True if the last model call could not be counted against the budget."""
        self._last_model: str | None = None
        """The full step name of the previous model call, whose streamed text may have to be withdrawn."""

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

            calls._digests = {
                "prompt": digest_of(prompt),
                "context": digest_of([context, history]),
                "data": digest_of([context, texts or history]),
                "settings": digest_of(settings),
            }
            calls._name = await shared.finder.claim(
                steps, name, calls._digests, branch, is_dynamic=is_dynamic, is_callback=isinstance(steps, CallbackSteps)
            )
            calls._steps = steps.scope(calls._name)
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
            agent = self._inner or Agent(self._name, "", None, 0)
            outer = _current.step.set(self._shared.inner_step(step, name, arguments, agent))
            try:
                await self._shared.names_in(step).recorded()
                return await body()
            finally:
                _current.step.reset(outer)

        watch = self._watch
        step_name = f"{self._name}/{self.names.peek(label)}"
        has_run = False
        if meter:
            watch.ignore(meter.total)

        async def watched() -> object:
            nonlocal has_run
            self.require_context(name)
            with measuring(meter):
                result = await self._shared.overlaps.attempt(watch, step_name, name, body)
            has_run = True
            effects = self._effects(self._changes(name), meter)
            # A result without effects is stored bare, unless it could be mistaken for the wrapper.
            return {**effects, "result": result} if any(effects.values()) or _has_changes(result) else result

        with self._shared.loans.lend(self.steps, watch):
            stored = await self.run(label, watched, meter=meter)

        if _has_changes(stored) and not has_run:
            self._repeat(step_name, stored, name, meter)
        if watch.unapplied and self._is_last_result(step_name):
            self._overwrite()  # The instructions of the next model call may read the context.
        return stored["result"] if _has_changes(stored) else stored

    def _is_last_result(self, step: str) -> bool:
        """Returns true if this agent run has stored no result after that of `step`."""
        records = self._shared.run.journal.records
        own = (one for name, one in records.items() if one.kind == "result" and name.startswith(f"{self._name}/"))
        return all(one.seq <= records[step].seq for one in own)

    def _effects(self, changes: list[Json], meter: Meter | None) -> Json:
        """Returns what a step stores besides its result."""
        effects: Json = {_CHANGES: changes}
        if changes and (unfinished := self._shared.overlaps.unfinished(self._watch)):
            effects["unfinished"] = unfinished
        if meter and (usage := meter.dump()):
            effects["usage"] = usage
        return effects

    def _repeat(self, step: str, stored: Json, name: str, meter: Meter | None) -> None:
        """Applies the stored effects of a step whose body did not run in this run of the handler."""
        with self._shared.overlaps.by_no_tool(self._watch):
            self._watch.repeat(stored[_CHANGES], name, self._shared.run.journal.records[step].seq)
        self._shared.overlaps.restore(stored.get("unfinished", {}))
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
            self._repeat(f"{self._name}/{step}", stored, name, meter)
            return unpack(stored["result"])

        ran = f"{INNER}ran/{digest_of(steps._full(step))}"
        if on_repeat and ran in steps._run.journal.records:
            await steps._run.halt(on_repeat)

        own, before, stored = CallbackSteps(current._run, current._prefix), state(), None
        with measuring(meter), watch.callback(lambda: not own.is_used):
            outer = _current.steps.set(own)
            try:
                result = await self._shared.overlaps.callback(watch, work)
            finally:
                _current.steps.reset(outer)
            if not own.is_used and state() == before:
                with suppress(*UNSTORABLE):
                    stored = {"result": pack(result), **self._effects(watch.changes(all_or_none=True), meter)}
                if not (stored or on_repeat):
                    fault = "returns or sets a value that cannot be stored, so each run repeats it"
                    self._ctx._lease.warn_once(name, f"%s has an agent whose %s {fault}", name)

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
        self._ctx._lease.warn_once(subject, text, subject)

    def _changes(self, name: str) -> list[Json]:
        """Returns the new changes to the context, and warns about those that cannot be stored."""
        changes = self._watch.changes()
        for change in changes:
            if not is_stored(change):
                fault = "that cannot be stored; after a wait or a crash, later tool calls with that context will fail"
                text = f"%s has a tool %r that changes %s of its context to a value {fault}"
                self._ctx._lease.warn_once(name, text, name, change["name"])
        return changes

    async def model(
        self,
        label: str,
        ask: Ask,
        *,
        model: Hashable,
        retries: int | None = None,
        needs_stream: bool = False,
        replaces_last: bool = False,
    ) -> Any:
        """Stores the response of `ask`. A stored call is not counted again.

        `model` names its endpoint and its model. With `needs_stream`, the library wants a stream even if no text is
        shown. `replaces_last` withdraws the text of the call before, which the library has discarded.
        """
        if not (steps := self.steps):
            return await self._inner_model(ask, model, needs_stream=needs_stream)
        lease, last, defaults = self._ctx._lease, self._last_model, steps._run.step_defaults
        self._last_model = steps._full(self.names.peek(label))

        async def body() -> object:
            shows = self._options.get("stream", not self.holds_text)
            words = Words(lease) if shows else None
            if shows and replaces_last and last:
                lease.frames.mark(Output(steps._run.journal.label(last), owes_mark=False))
            try:
                response = await self._asked(ask, model, words, needs_stream=needs_stream)
            except Exception as error:
                if words:
                    words.withdraw()  # A plain agent returns no text of a call that fails.
                step = Step.current()
                if is_of_engine(error) or "retries" in defaults or (step and step.retry_count < STEP_RETRIES):
                    raise
                # The adapter did not recognise this as a provider's error, and each further try may cost money. So it
                # gets only the retries of an ordinary step, and not all `MODEL_RETRIES`.
                raise judged(error, is_final=True, category=type(error).__name__) from error
            is_held = not shows and "stream" not in self._options
            flags = {"held": is_held, "uncounted": self._is_uncounted}
            return {**self._digests, "response": response} | {name: True for name, is_set in flags.items() if is_set}

        retries = defaults.get("retries", MODEL_RETRIES) if retries is None else retries
        stored = await self.run(label, body, {"retries": retries})
        if stored["prompt"] != self._digests["prompt"]:
            remedy = "build the prompt from step results, and start agents in the same order on each run"
            lease.warn_once(
                "", f"%s resumes agent %r with stored responses to a different prompt; {remedy}", self._name
            )
        if stored.get("uncounted") and self._budget is not None and "reserve" not in self._options:
            await steps._run.halt(Misuse(_UNCOUNTED))
        self._is_held = stored.get("held", False)
        return stored["response"]

    async def _inner_model(self, ask: Ask, model: Hashable, *, needs_stream: bool) -> object:
        """Calls the model of an inner agent, without a step. A transient error retries the whole outer step."""
        try:
            response = await self._asked(ask, model, None, needs_stream=needs_stream)
        except Transient as error:
            if step := Step.current():
                pause_ms = INNER_PAUSES_MS[min(step.retry_count, len(INNER_PAUSES_MS) - 1)]
                error._retry_after_ms = max(error._retry_after_ms, pause_ms)
            raise
        if self._is_uncounted:
            self._shared.run.end(Misuse(_UNCOUNTED))
        return response

    async def _asked(self, ask: Ask, model: Hashable, words: Words | None, *, needs_stream: bool) -> object:
        """Calls the model, with a stream if one is needed. If the stream may be truncated, calls again without one."""
        has_written = False

        async def write(text: str) -> None:
            nonlocal has_written
            has_written = True
            if words:
                await words.write(text)

        if is_streamed := bool(words or needs_stream) and streams.is_worth_it(model):
            try:
                response, _, _ = await self._counted(ask, write)
            except (Doubtful, Transient) as error:
                # If the provider asked for a pause, or failed before any event, the step's own retry handles it. Only a
                # stream that broke off is repeated at once.
                if isinstance(error, Transient) and (error._retry_after_ms or not has_written):
                    raise
                if words:
                    words.withdraw()
            else:
                streams.note_sound(model)
                return response
        response, _, text = await self._counted(ask, None)
        if is_streamed:
            streams.note_repeated(model)
        await write(text)
        return response

    async def _counted(self, ask: Ask, write: Write | None) -> tuple[object, int, str]:
        """Calls the model under a reservation of the budget, and settles the tokens even if the call fails."""
        if self._budget is None:
            return await ask(write)
        async with self._ctx.reserve(self._budget, tokens=self._options.get("reserve", 1)) as reserved:
            try:
                response = await ask(write)
            except Exception as error:
                if tokens := error.tokens if isinstance(error, Doubtful) else tokens_of(error):
                    await reserved._settle_paid(tokens=tokens)
                raise
            tokens = response[1] or self._options.get("reserve", 0)
            await reserved._settle_paid(tokens=tokens)
        self._is_uncounted = not tokens
        return response

    async def publish(self, text: str, *, is_held: bool = False) -> None:
        """Streams the final output after it has passed its checks, if its text was withheld until now.

        The last model call may have withheld it. The caller sets `is_held` if another agent produced the output.
        """
        if (self._is_held or (is_held and "stream" not in self._options)) and text:
            self._is_held = False
            await self.run("text", lambda: Words(self._ctx._lease).write(text))

    async def approved(self, tool: str, id: str, arguments: str) -> str | None:
        """Waits for an approver's decision on a tool call. Returns the approved arguments, or `None` if rejected.

        The arguments are stored when they are first shown, so they may differ from `arguments` after a resume.
        """
        if not (steps := self.steps):
            raise nested_approval(tool)
        asked: str = await steps.run(self.names.take(f"{tool}/{id}/arguments"), lambda _: arguments)

        wait, shows = self._options.get("approval", Wait.approval()), self._options.get("show_arguments")
        subject = tool if shows is False else f"{tool} {asked}"
        if (size := len(subject.encode(errors="replace"))) > SUBJECT_BYTES_MAX:
            subject = f"(cut from {size} bytes) {subject}"

        name = self.names.take(f"{tool}/{id}/approval")
        async with self._shared.asking:
            is_undecided = shows is None and self._ctx._lease.codec._layers and "subject" not in wait.options
            if is_undecided and not await has_begun(steps._run, steps._full(name)):
                fault = f"the approval of {tool!r} would store the tool's arguments unencrypted"
                remedy = "set show_arguments=True on the agent to let approvers read them, or False to hide them"
                await steps._run.halt(Misuse(f"{fault}; {remedy}"))
            resumed = await steps.wait(name, replace(wait, options={"subject": subject, **wait.options}))
        return asked if resumed.is_approved else None


def _has_changes(stored: object) -> bool:
    """Returns true if a step's value has the form of the wrapper around a tool's result and effects."""
    return isinstance(stored, dict) and _CHANGES in stored


def nested_approval(tool: str) -> Permanent:
    """Returns the error for an inner agent's tool that needs approval."""
    remedy = "give that tool to the outer agent, or run the inner one from the handler"
    return Permanent(f"{tool} needs approval inside a step, which cannot wait; {remedy}", category="wait_refused")
