"""Names the tool calls of the agents in the body of a step. Their idempotency keys derive from those names.

Equal calls are numbered. Two agents may make them in another order in the next try, and a service would then give each
the other's response. So once a try has several agents, the journal records which agent has which number.
"""

from __future__ import annotations

from itertools import count

from .._values import decode, encode
from ..steps.entries import INNER, Entry, Need
from ..steps.run import Run
from ._names import clean, digest_of, numbered


class InnerNames:
    """The calls in one try of a step. An agent is identified by a digest of its input."""

    def __init__(self, run: Run, outer_key: str) -> None:
        self.agents: set[str] = set()
        self._run = run
        self._outer_key = outer_key
        self._taken: set[str] = set()
        self._unrecorded: dict[str, str] = {}

    def take(self, label: str, agent: str | None) -> str:
        name = self._choose(clean(label), agent)
        self._taken.add(name)
        if agent and not self._owner(name):
            self._unrecorded[self._entry(name)] = agent
        return name

    async def record(self) -> None:
        """Returns once the journal has the owners of the names."""
        if len(self.agents) < 2:
            return

        run = self._run
        entries = self._unrecorded
        self._unrecorded = {}
        for name, agent in entries.items():
            run.write(Entry({"kind": "result", "name": name}, encode(agent)))
        for name in entries:
            while name not in run.journal.records and not run.is_over:
                await run._block(Need("write", name))

    def _choose(self, label: str, agent: str | None) -> str:
        """Prefers the agent's own name, and then that of an absent agent, whose input may only have changed."""
        names = (name for number in count(1) if (name := numbered(label, number)) not in self._taken)
        inherited = None
        while owner := self._owner(free := next(names)):
            if owner == agent:
                return free
            if owner not in self.agents:
                inherited = inherited or free
        return inherited or free

    def _owner(self, name: str) -> object:
        record = self._run.journal.records.get(self._entry(name))
        return record and record.value and decode(record.value)

    def _entry(self, name: str) -> str:
        return f"{INNER}key/{digest_of([self._outer_key, name])}"
