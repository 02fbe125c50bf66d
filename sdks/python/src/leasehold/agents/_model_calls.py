"""Runs an agent's model calls as steps, streams their text, and counts their tokens against the agent's budget."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable
from typing import TYPE_CHECKING, Any

from .._worker.frames import Output, Words
from ..errors import Transient
from ..steps.entries import Misuse
from ..steps.tries import Step
from ..task import STEP_RETRIES
from ._errors import is_of_engine, judged, tokens_of
from ._streams import Doubtful, streams

if TYPE_CHECKING:
    from ._calls import Calls

MODEL_RETRIES = 15
"""The retries of a model call. With the default backoff they last ten minutes."""

INNER_PAUSES_MS = (1000, 30_000, 300_000)
"""The minimum delay before each retry of a step whose inner agent cannot reach its model.

That step has only three retries, which the usual backoff would spend within a short outage.
"""

_UNCOUNTED = (
    "the model does not report token usage, so the agent's budget cannot be enforced; "
    "set the agent's option reserve to the tokens that such a call should count as, or remove its budget"
)

Write = Callable[[str], Awaitable[None]]
Ask = Callable[[Write | None], Awaitable[tuple[object, int, str]]]
"""Calls a model, with a stream if it gets a function for the words. Returns the response, its tokens and its text."""


class ModelCalls:
    """The model calls of one run of an agent."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._ctx, self._options, self._budget = calls.ctx, calls.options, calls.budget
        self.holds_text = False
        """The adapter sets this while the agent checks its output. Only `publish` then streams text."""
        self._is_held = False
        """True if the text of the last model call was withheld from the stream, and `publish` has yet to send it."""
        self._is_uncounted = False
        """True if the last model call could not be counted against the budget."""
        self._last_model: str | None = None
        """The full step name of the previous model call, whose streamed text may have to be withdrawn."""

    async def call(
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
        if not (steps := self._calls.steps):
            return await self._inner_model(ask, model, needs_stream=needs_stream)
        lease, last, defaults = self._ctx._lease, self._last_model, steps._run.step_defaults
        self._last_model = steps._full(self._calls.names.peek(label))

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
            return {**self._calls.digests, "response": response} | {
                name: True for name, is_set in flags.items() if is_set
            }

        retries = defaults.get("retries", MODEL_RETRIES) if retries is None else retries
        stored = await self._calls.run(label, body, {"retries": retries})
        if stored["prompt"] != self._calls.digests["prompt"]:
            remedy = "build the prompt from step results, and start agents in the same order on each run"
            lease.warn_once(
                "", f"%s resumes agent %r with stored responses to a different prompt; {remedy}", self._calls.name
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
            self._calls.shared.run.end(Misuse(_UNCOUNTED))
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
            await self._calls.run("text", lambda: Words(self._ctx._lease).write(text))
