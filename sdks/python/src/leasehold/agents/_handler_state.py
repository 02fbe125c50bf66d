"""Holds the state that all agents in one run of a handler share, and finds it for the caller."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Any

from .. import _current
from ..context import Context, SyncContext
from ..errors import Permanent
from ..steps.api import Name, Steps
from ..steps.state import RunState
from ..steps.tries import Step
from ._context import Watch
from ._inner import Agent, InnerNames, UnkeyedStep
from ._loans import Loans
from ._names import Names, digest_of
from ._overlaps import Overlaps
from ._runs import Runs, run_name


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
