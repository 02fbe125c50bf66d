"""Gives each run of an agent the scope of steps that it had in earlier runs of the handler.

Runs are numbered in the order of their first starts: `support`, `support#2`. Parallel branches may start in another
order next time, so a run looks for the stored one with its input.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from itertools import count
from typing import Any

from .._values import Json, decode
from ..steps.api import Steps
from ..steps.awaits import _chain, _module
from ..steps.order import START
from ..steps.run import Run
from ._names import clean, numbered

FIRST = "start"
"""The step that stores the input's digests for a run beside other branches. Each model step has them too."""

_HELPERS = "pydantic_ai."
"""Begins the names of the tasks that this library makes for its own hooks."""

_name: ContextVar[str | None] = ContextVar("name", default=None)


@contextmanager
def named(name: object) -> Iterator[None]:
    """Names the runs of agents in a `with` block. Their steps begin with `AGENT:NAME/`, whichever starts first."""
    outer = _name.set(str(name))
    try:
        yield
    finally:
        _name.reset(outer)


@dataclass(frozen=True)
class _Stored:
    prompt: str | None = None
    context: str | None = None
    was_beside: bool = False


class Runs:
    """The runs of all agents in one run of a handler."""

    def __init__(self) -> None:
        self._unclaimed: dict[str, dict[int, _Stored]] = {}
        self._claimed: dict[str, set[int]] = defaultdict(set)
        self._waiting: dict[asyncio.Task[Any] | None, bool | None] = {}

    async def claim(self, steps: Steps, agent: str, prompt: str, context: Callable[[], str]) -> tuple[str, Json]:
        """Takes the digests of a run's input. Returns the name of its scope, and the digests to store."""
        run, own = steps._run, _name.get()
        name = clean(agent if own is None else f"{agent}:{own}")
        if name not in self._unclaimed:
            self._unclaimed[name] = _stored_runs(run, name)
        stored, claimed = self._unclaimed[name], self._claimed[name]
        is_beside, taken = _is_beside(run), set[int]()
        has_no_order = is_beside or any(one.was_beside for one in stored.values())
        digests = {"prompt": prompt} | ({"context": context()} if has_no_order else {})
        number = _match(stored, digests)
        if not number and own is None and stored and has_no_order:
            if await self._may_others_come(run):
                taken = {number for number, one in stored.items() if one.prompt}
            if taken:
                remedy = "if its prompt has only changed, its calls are repeated; start it in `with named(...)`"
                run.lease.warn_once(name, f"%s starts agent %r beside a stored run of another prompt; {remedy}", name)
        number = number or next(free for free in count(1) if free not in claimed and free not in taken)
        claimed.add(number)
        scope, is_new = numbered(name, number), stored.pop(number, None) is None
        if (is_new and is_beside and own is None) or f"{scope}/{FIRST}" in run.journal.records:
            await steps.run(f"{scope}/{FIRST}", lambda _: digests)
        return scope, digests

    async def _may_others_come(self, run: Run) -> bool:
        """Lets the other branches catch up. Returns true if one may still be on its way to its run."""
        task = asyncio.current_task()
        self._waiting[task] = None
        try:
            await run.order.turn(0, lambda: START)
            if self._waiting[task] is None:  # The first to wake decides for all, before any of them moves on.
                others = _branches(run).difference(*(_line(run, waiting) for waiting in self._waiting))
                self._waiting = dict.fromkeys(self._waiting, not all(map(_awaits_step, others)))
            return bool(self._waiting[task])
        finally:
            del self._waiting[task]


def _branches(run: Run) -> set[asyncio.Task[Any]]:
    return {task for task in run.branches.tasks if not task.get_name().startswith(_HELPERS)}


def _line(run: Run, task: asyncio.Task[Any] | None) -> Iterator[asyncio.Task[Any]]:
    """Yields a task and its creators."""
    while task and task in run.branches.tasks:
        yield task
        task = run.branches.tasks[task]


def _awaits_step(task: asyncio.Task[Any]) -> bool:
    return task.done() or any(_module(frame).startswith("leasehold.steps") for _, frame in _chain(task))


def _is_beside(run: Run) -> bool:
    """Returns true in a branch that has a sibling. The handler's own task keeps its order."""
    branches = _branches(run)
    line = branches.intersection(_line(run, asyncio.current_task()))
    return line != {next(iter(run.branches.tasks))} and line != branches


def _stored_runs(run: Run, name: str) -> dict[int, _Stored]:
    pattern, records = re.compile(rf"{re.escape(name)}(?:#(\d+))?/"), run.journal.records
    stored = {}
    for number in sorted({int(found[1] or 1) for found in map(pattern.match, records) if found}):
        first, model = (records.get(f"{numbered(name, number)}/{step}") for step in (FIRST, "model"))
        # Another input may have taken the run over before its first response.
        value = decode(record.value) if (record := model if model and model.value else first) else None
        digests = value if isinstance(value, dict) else {}
        stored[number] = _Stored(digests.get("prompt"), digests.get("context"), was_beside=first is not None)
    return stored


def _match(stored: dict[int, _Stored], digests: Json) -> int | None:
    """The context only decides among equal prompts, because it may hold a time or a random id."""
    alike = [number for number, one in stored.items() if one.prompt == digests["prompt"]]
    if alike and not stored[alike[0]].was_beside:
        # Runs in a row keep their order. An earlier one without digests has failed, maybe on this very prompt.
        first = next(iter(stored))
        return first if stored[first] == _Stored() else alike[0]
    # The last branch to start has had no sibling, and so has stored no context.
    ranks = {None: 1, digests.get("context"): 0}
    return min(alike, key=lambda number: ranks.get(stored[number].context, 2), default=None)
