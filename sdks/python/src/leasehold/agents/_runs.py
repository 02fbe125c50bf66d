"""Gives each run of an agent the scope of steps that it had in earlier runs of the handler.

Runs are numbered in the order of their first starts: `support`, `support#2`. Parallel branches may start in another
order next time, so a run looks for the stored one with its input.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Container, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from .._values import Json, decode
from ..errors import Permanent
from ..steps.api import Steps
from ..steps.awaits import _chain, _module
from ..steps.order import START
from ..steps.run import Run
from ._names import clean, numbered

FIRST = "start"
"""The step that stores the input's digests for a run beside other branches. Each model step has them too."""

SAME_AS = "same_as"
"""Lists the earlier runs whose input has changed to this run's. They would otherwise take its steps after a resume."""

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
    settings: str | None = None
    was_beside: bool = False
    seq: int = 0
    """The position of its first step in the journal."""

    def differences(self, digests: Json) -> tuple[bool, ...]:
        """Compares the digests, the most telling first. Older SDKs stored only some of them."""
        return (
            self.prompt != digests["prompt"],
            self.context not in (None, digests["context"]),
            self.settings not in (None, digests["settings"]),
        )

    def matches(self, digests: Json) -> bool:
        return not any(self.differences(digests))


class Runs:
    """The runs of all agents in one run of a handler."""

    def __init__(self) -> None:
        self._unclaimed: dict[str, dict[int, _Stored]] = {}
        self._claimed: dict[str, set[int]] = defaultdict(set)
        self._waiting: dict[asyncio.Task[Any] | None, bool | None] = {}
        self._reassigned: dict[str, list[_Stored]] = defaultdict(list)
        """The stored runs that were claimed with a different input."""
        self._changed_to: dict[tuple[str, ...], list[int]] = defaultdict(list)
        """The numbers of those runs, by their name and new input."""
        self._starters: dict[tuple[str, ...], asyncio.Task[Any] | None] = {}
        """The branch that first started a run, by its name and input."""

    async def claim(self, steps: Steps, agent: str, digests: Json) -> str:
        """Takes the digests of a run's input, and returns the name of its scope. It may add `SAME_AS` to them."""
        run = steps._run
        own = _name.get()
        name = clean(agent if own is None else f"{agent}:{own}")
        if name not in self._unclaimed:
            self._unclaimed[name] = _stored_runs(run, name)
        stored = self._unclaimed[name]

        if is_beside := _is_beside(run):
            self._warn_if_equal(run, name, digests)
        if is_beside or self._reassigned[name] or any(one.was_beside for one in stored.values()):
            number = self._exact(name, digests, is_beside=is_beside) or await self._changed(run, name, digests)
            same = self._changed_to[name, *digests.values()]
            if same:
                digests[SAME_AS] = list(same)
            if number in stored and not stored[number].matches(digests):
                same.append(number)
                self._reassigned[name].append(stored[number])
        else:
            number = self._in_order(name, digests)

        self._claimed[name].add(number)
        scope = numbered(name, number)
        is_new = stored.pop(number, None) is None
        if (is_new and is_beside) or f"{scope}/{FIRST}" in run.journal.records:
            await steps.run(f"{scope}/{FIRST}", lambda _: digests)
        return scope

    def _next(self, name: str, skipped: Container[int] = ()) -> int:
        return next(free for free in count(1) if free not in self._claimed[name] and free not in skipped)

    def _unanswered(self, name: str) -> int | None:
        """Returns the next number in order if no input is stored for it."""
        number = self._next(name)
        return None if self._unclaimed[name].get(number, _Stored()).prompt else number

    def _in_order(self, name: str, digests: Json) -> int:
        """Runs in a row keep their order, so their context may hold a time or a random id."""
        alike = (number for number, one in self._unclaimed[name].items() if one.prompt == digests["prompt"])
        return self._unanswered(name) or next(alike, self._next(name))

    def _exact(self, name: str, digests: Json, *, is_beside: bool) -> int | None:
        stored = self._unclaimed[name]
        matching = [number for number, one in stored.items() if one.matches(digests)]
        if not matching:
            if any(one.matches(digests) for one in self._reassigned[name]):
                fault = f"the stored calls of agent {name!r} went to a run with different input that started earlier"
                raise Permanent(f"{fault}; start each run in its own `with named(...)`", category="step_refused")
            return None

        number = min(matching, key=lambda number: stored[number].context is None)
        if is_beside and stored[number].context:
            return number
        # Version 0.3.0 and the handler's own task store no input before the first response, and rely on their order.
        return self._unanswered(name) or matching[0]

    async def _changed(self, run: Run, name: str, digests: Json) -> int:
        """Finds the number of a run that is either new or has a changed input."""
        stored = self._unclaimed[name]
        while alike := [number for number, one in stored.items() if one.prompt == digests["prompt"]]:
            if number := self._unanswered(name):
                return number
            number = min(alike, key=lambda number: stored[number].differences(digests))
            await _let_branches_reach(run, stored[number], digests)
            if number in stored:
                if _name.get() is None:
                    fault = "%s resumes a parallel run of agent %r with a different context or model"
                    run.lease.warn_once(name, f"{fault}; start it in `with named(...)` to rule out a mix-up", name)
                return number

        taken = set[int]()
        if _name.get() is None and stored and await self._may_others_come(run):
            taken = {number for number, one in stored.items() if one.prompt}
        if taken:
            remedy = "if its prompt has only changed, its calls are repeated; start it in `with named(...)`"
            run.lease.warn_once(name, f"%s starts agent %r beside a stored run of another prompt; {remedy}", name)
            return self._next(name, taken)

        # The prompt has changed, but the context may still tell the runs apart.
        while not self._unanswered(name):
            for number, one in stored.items():
                if one.prompt and one.context in (None, digests["context"]):
                    return number
            number = self._next(name)
            await _let_branches_reach(run, stored[number], digests)
            if number in stored:
                break
        return self._next(name)

    def _warn_if_equal(self, run: Run, name: str, digests: Json) -> None:
        branches = _branches(run)
        branch = next((task for task in _line(run, asyncio.current_task()) if task in branches), None)
        if self._starters.setdefault((name, *digests.values()), branch) is not branch:
            risk = "they swap answers if they start in a different order after a wait"
            text = f"%s has parallel runs of agent %r with equal input, so {risk}; start each in `with named(...)`"
            run.lease.warn_once(name, text, name)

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


async def _let_branches_reach(run: Run, stored: _Stored, digests: Json) -> None:
    """Waits until branches with a closer input have had time to claim this run. Later outcomes keep their order."""
    distance = sum(stored.differences(digests))
    await run.order.turn(0, lambda: (stored.seq + 0.5, distance))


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
        stored[number] = _Stored(
            digests.get("prompt"),
            digests.get("context"),
            digests.get("settings"),
            was_beside=first is not None,
            seq=earliest.seq if (earliest := first or model) else 0,
        )
        for earlier in stored.keys() & digests.get(SAME_AS, ()):
            stored[earlier] = replace(stored[number], seq=stored[earlier].seq)
    return stored
