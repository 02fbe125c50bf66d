"""Names the tool calls of *inner agents*, which run inside the body of a step.

Such calls cannot be steps themselves, but each needs an idempotency key that stays the same when the outer step is
retried. The key derives from the call's name: the tool, a digest of its arguments, and a number if equal calls repeat.

Two agents may make equal calls in a different order in the next try. A service would then give each agent the other's
response. So if a try may have several agents, the journal records the *owner* of each name.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import NamedTuple, NoReturn

from .._values import decode, encode
from ..errors import Permanent
from ..steps.entries import INNER, Entry, Misuse, Need
from ..steps.positions import Position
from ..steps.state import RunState
from ..steps.tries import Step
from ._branches import UNORDERED, branch_id
from ._names import clean, digest_of, numbered

_LIBRARIES = ("pydantic_ai.", "pydantic_graph.", "agents.run", "leasehold.")
"""The asyncio tasks that these modules create do not count as branches of the application."""


class Agent(NamedTuple):
    """One run of an agent."""

    input: str
    """The digest of its input."""
    branch: str
    """The id of the asyncio task that started it, `UNORDERED`, or empty for the step's body itself."""
    name: str | None
    repeat: int
    """The number of earlier runs with the same input and branch."""


@dataclass(frozen=True)
class UnkeyedStep(Step):
    """A call whose key is in doubt. The execution parks only if the tool asks for that key."""

    _run: RunState = field(repr=False, compare=False)

    def idempotency_key(self) -> NoReturn:
        fault = f"the idempotency key of {self.name!r} may belong to another inner agent of an earlier try"
        reason = f"{fault}; start the agents in the same branches as before, or rename the tool to get new keys"
        _on_loop(self._run, partial(self._run.end, Misuse(reason)))
        raise Permanent(reason, category="step_refused")


class InnerNames:
    """Names the inner agents' tool calls in one try of a step.

    It has a lock because the tools of an agent that is not durable may call it from threads.
    """

    def __init__(self, run: RunState, outer: Step) -> None:
        self._run = run
        self._outer_key = outer._key()
        self._tasks = run.branches.in_bodies[outer.name, outer.retry_count]
        self._agents: list[Agent] = []
        self._taken: set[str] = set()
        self._unrecorded: dict[str, Agent] = {}
        """The owners that are not written yet, by journal entry. A try with one plain agent never writes them."""
        self._queued: set[str] = set()
        """The journal entries that have been handed over for writing. `recorded` waits for them."""
        self._lock = threading.Lock()

    def add(self, input: str, name: str | None) -> Agent:
        """Registers a run of an agent that starts in the caller's branch, and returns its identity."""
        branch = _branch(self._tasks.current())
        with self._lock:
            agent = Agent(input, branch, name, sum((one.input, one.branch) == (input, branch) for one in self._agents))
            self._agents.append(agent)
            if agent.repeat and branch == UNORDERED:
                # An owner under the input itself says that its runs have no fixed order.
                self._record(input, agent)
        return agent

    def take(self, label: str, agent: Agent) -> str | None:
        """Returns the name for an agent's next call, or none if the name could belong to another agent."""
        with self._lock:
            if name := self._choose(clean(label), agent):
                self._taken.add(name)
                self._record(name, agent)
        return name

    async def recorded(self) -> None:
        """Returns once the journal has the owners of the names."""
        run = self._run
        for name in list(self._queued):
            while name not in run.journal.records and not run.is_over:
                await run.waiters.block(Need("write", name))

    def _record(self, name: str, agent: Agent) -> None:
        """Notes the owner of a name. Owners are written to the journal only once there may be several agents."""
        if not self._owner(name) and self._entry(name) not in self._queued:
            self._unrecorded[self._entry(name)] = agent
        if len(self._agents) < 2 and not (agent.branch or agent.name):
            return

        for entry, owner in self._unrecorded.items():
            _on_loop(self._run, partial(self._run.write, Entry({"kind": "result", "name": entry}, encode(list(owner)))))
        self._queued.update(self._unrecorded)
        self._unrecorded.clear()

    def _choose(self, label: str, agent: Agent) -> str | None:
        """Finds the name that this call had in an earlier try, or a new one. Returns none if that is uncertain."""
        names = (name for number in count(1) if (name := numbered(label, number)) not in self._taken)

        # Look through the names of earlier tries, and collect those whose owner may be this agent in a changed form.
        absent = {}
        while owner := self._owner(free := next(names)):
            if self._owner(owner.input):
                # Equal agents started in no fixed order (see `add`), so nothing tells which one had this name.
                return None
            if owner == agent:
                return free
            if not self._is_other(owner, agent):
                absent[free] = owner

        arrived = {one.branch for one in self._agents}
        # The owner had this input in another branch. If that branch has started a different agent in this try, the
        # input has moved here. Otherwise the owner may still be on its way.
        if moved := next((name for name, owner in absent.items() if owner.input == agent.input), None):
            return moved if absent[moved].branch in arrived else None

        # The owner ran in this branch with another input. It is this agent, provided that the branch is identifiable.
        if changed := next((name for name, owner in absent.items() if owner.branch == agent.branch), None):
            return None if agent.branch == UNORDERED else changed

        # The call seems to be new. That is certain only if each absent owner's branch has started an agent or is still
        # open. If one has vanished, this agent may be its replacement, and a new key would repeat a side effect.
        missing = {owner.branch for owner in absent.values()} - arrived
        return None if missing and missing - set(map(_branch, list(self._tasks.open))) else free

    def _is_other(self, owner: Agent, agent: Agent) -> bool:
        """Returns true if the owner of a name is certainly not this agent."""
        if owner.name and agent.name and owner.name != agent.name:
            return True
        return any(one == owner or owner.input == one.input != agent.input for one in self._agents)

    def _owner(self, name: str) -> Agent | None:
        """Returns the agent to which the journal assigns a name, if any."""
        record = self._run.journal.records.get(self._entry(name))
        return Agent(*decode(record.value)) if record and record.value else None

    def _entry(self, name: str) -> str:
        """Returns the name of the journal entry that stores the owner of a name."""
        return f"{INNER}key/{digest_of([self._outer_key, name])}"


def _branch(position: Position) -> str:
    """Returns the id of the application's asyncio task at this position, ignoring the tasks of libraries."""
    own = [one for one in position.line() if not one.module.startswith(_LIBRARIES)]
    return branch_id(own) if own else ""


def _on_loop(run: RunState, work: Callable[[], None]) -> None:
    """Runs `work` on the handler's event loop: at once if the caller is on it, and otherwise soon."""
    if asyncio._get_running_loop() is run.loop:
        work()
    else:
        run.loop.call_soon_threadsafe(work)
