"""Finds the stored run that a run of an agent most likely continues. `_runs.py` decides whether to trust the match.

Runs are numbered in the order of their first starts: `support`, `support#2`. Parallel branches may start in another
order next time, so a run looks for the stored one with its input. Among equal inputs, the branch decides.
If that leaves a doubt, the execution parks, unless those runs have fixed instructions and have called no tool.

`Matcher.find` tries these in order:

* `_exact` finds a stored run with the same input, and `_by_branch` chooses among several.
* `_in_order` takes the next stored run, if the handler starts its agents one after another.
* `_changed` takes the most similar stored run with the same prompt, unless another branch is about to claim it.
* `_with_new_prompt` decides between a changed prompt and a new run.

Matching the wrong run would give an agent another agent's responses, and matching none would repeat its tools. `claim`
takes a stored agent run's number, and has nothing to do with leases. A stored run counts as answered if the journal has
its input. Raising `Misuse` parks the execution.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Container
from dataclasses import dataclass
from itertools import count
from typing import Any

from .._values import Json
from ..steps.entries import Misuse
from ..steps.order import START
from ..steps.state import RunState
from ._branches import UNORDERED, Branch, awaits_step, has_arguments, line, open_branches
from ._stored_runs import INPUT, SAME_AS, StoredRun, stored_runs

_AMBIGUOUS = "may belong to a parallel run with equal input, because the runs start in a different order than before"
_LATE = (
    "may belong to this run or to a branch that has not reached the agent yet; "
    "if a deploy changed the run, roll it back"
)


@dataclass(frozen=True)
class Claim:
    """A run of an agent that is looking for its number."""

    run: RunState
    name: str
    digests: Json
    branch: Branch
    may_differ: bool
    """True if runs with this input are not interchangeable, because of a tool call or dynamic instructions."""
    is_named: bool
    """True if `name` includes the name of a `named` block."""

    @property
    def input(self) -> tuple[str, ...]:
        return self.name, *(self.digests[key] for key in INPUT)

    def refusal(self, fault: str) -> Misuse:
        remedy = "To start these runs over, rename the agent"
        return Misuse(f"the stored calls of agent {self.name!r} {fault}. {remedy}")


class _Equals:
    """Notices when neither their branches nor their order tell the runs with one input apart."""

    def __init__(self) -> None:
        self.branches: list[Branch] = []
        self._guessed: list[StoredRun] = []
        """The stored runs that were given to a branch that could not be shown to be theirs."""
        self._is_reordered = False
        """True once a stored run has been claimed ahead of an earlier one with the same input."""

    def take(self, claim: Claim, stored: StoredRun, *, is_first: bool, is_guess: bool) -> None:
        """Records a match, or raises `Misuse` if the runs may differ and nothing shows that the match is right.

        `is_first` means that `stored` is the earliest unclaimed run with this input. `is_guess` means that neither the
        branch's id nor its arguments singled it out.
        """
        branch = claim.branch
        self._is_reordered |= not is_first

        # A branch that repeats an input may take its work from a queue. In another order, it then has other work.
        is_repeat = any(one.id == branch.id != UNORDERED for one in self.branches)
        is_recognised = stored.arguments == branch.arguments and all(
            one.arguments != branch.arguments for one in self.branches
        )
        if claim.may_differ and self._is_reordered and (is_repeat or (is_guess and not is_recognised)):
            raise claim.refusal(_AMBIGUOUS)

        if is_guess:
            self.refuse_if_taken(claim)
            self._guessed.append(stored)

    def refuse_if_taken(self, claim: Claim) -> None:
        """Raises `Misuse` if this branch's own stored run has already been given to another branch by a guess."""
        if claim.may_differ and any(one.ancestry == claim.branch.ancestry for one in self._guessed):
            raise claim.refusal(_AMBIGUOUS)


class Matcher:
    """Hands out the numbers of the runs of all agents, in one run of a handler."""

    def __init__(self) -> None:
        self._unclaimed: dict[str, dict[int, StoredRun]] = {}
        """For each agent name, the stored runs that nobody has claimed yet, by number."""
        self._all: dict[str, list[StoredRun]] = {}
        self._claimed: dict[str, set[int]] = defaultdict(set)
        self._claimants: dict[str, set[str]] = defaultdict(set)
        """For each name, the branches that have claimed a number."""
        self._waiting: dict[asyncio.Task[Any] | None, bool | None] = {}
        """The asyncio tasks that wait in `_may_others_come`, each with its answer once that is decided."""
        self._reassigned: dict[str, list[StoredRun]] = defaultdict(list)
        """The stored runs that were claimed with a different input."""
        self._changed_to: dict[tuple[str, ...], list[int]] = defaultdict(list)
        """The numbers of those runs, by their name and new input."""
        self._equals: dict[tuple[str, ...], _Equals] = defaultdict(_Equals)
        self._arrived: dict[str, set[str]] = defaultdict(set)
        """For each name, the branches that have started a run, and their creators."""

    def unclaimed(self, run: RunState, name: str) -> dict[int, StoredRun]:
        """Returns the stored runs of this name that nobody has claimed yet, by number."""
        if name not in self._unclaimed:
            self._unclaimed[name] = stored_runs(run, name)
            self._all[name] = list(self._unclaimed[name].values())
        return self._unclaimed[name]

    def stored(self, run: RunState, name: str) -> list[StoredRun]:
        """Returns all the runs of this name that earlier runs of the handler have stored."""
        self.unclaimed(run, name)
        return self._all[name]

    async def find(self, claim: Claim) -> int:
        """Returns the number of a stored or a new run. Call `take` before the next `await` to keep it."""
        stored = self.unclaimed(claim.run, claim.name)
        self._arrived[claim.name].update(claim.branch.ancestry)
        if claim.branch.has_sibling or any(one.was_beside for one in stored.values()):
            return await self._exact(claim) or await self._changed(claim)
        return await self._exact(claim) or self._in_order(claim)

    def reserve(self, name: str, number: int) -> StoredRun:
        """Withdraws a stored run from matching, and returns it."""
        self._claimed[name].add(number)
        return self._unclaimed[name].pop(number)

    def take(self, claim: Claim, number: int) -> None:
        """Records that a number is taken, and adds the branch and `SAME_AS` to the claim's digests."""
        found = self._unclaimed[claim.name].pop(number, None)
        self._claimed[claim.name].add(number)
        self._claimants[claim.name].add(claim.branch.id)
        self._equals[claim.input].branches.append(claim.branch)
        claim.digests.update(branch=claim.branch.id, ancestry=claim.branch.ancestry)

        same = self._changed_to[claim.input]
        if same:
            claim.digests[SAME_AS] = list(same)
        if found and not found.matches(claim.digests):
            same.append(number)
            self._reassigned[claim.name].append(found)

    def _next(self, name: str, skipped: Container[int] = ()) -> int:
        """Returns the lowest number that is neither claimed nor in `skipped`."""
        return next(free for free in count(1) if free not in self._claimed[name] and free not in skipped)

    def _unanswered(self, name: str) -> int | None:
        """Returns the next number in order if no input is stored for it."""
        number = self._next(name)
        return None if self._unclaimed[name].get(number, StoredRun()).prompt else number

    def _new(self, name: str) -> int:
        """Returns a number for a new run, which no stored input belongs to."""
        return self._next(name, {number for number, one in self._unclaimed[name].items() if one.prompt})

    def _in_order(self, claim: Claim) -> int:
        """Matches sequential agent runs by their prompt and order, so their context may hold a time or a random id."""
        name = claim.name
        alike = (number for number, one in self._unclaimed[name].items() if one.prompt == claim.digests["prompt"])
        number = self._unanswered(name) or next(alike, self._next(name))

        if not claim.is_named and not self._unclaimed[name].get(number, StoredRun()).has_context(claim.digests):
            remedy = "compute the context in steps, or start the run in `with named(...)`"
            claim.run.lease.warn_once(name, f"%s resumes agent %r with a different context; {remedy}", name)
        return number

    async def _exact(self, claim: Claim) -> int | None:
        """Finds the number of a run whose input is stored."""
        name = claim.name
        stored = self._unclaimed[name]
        if matching := [number for number, one in stored.items() if one.matches(claim.digests)]:
            number = min(matching, key=lambda number: stored[number].context is None)
            if not (claim.branch.has_sibling and stored[number].context):
                # Version 0.3.0 and the handler's own task store no input before the first response. They rely on order.
                if unanswered := self._unanswered(name):
                    return unanswered
                number = matching[0]
            return number if stored[number].branch is None else await self._by_branch(claim, matching)

        if any(one.matches(claim.digests) for one in self._reassigned[name]):
            raise claim.refusal("were already used by a run with different input that started earlier")
        self._equals[claim.input].refuse_if_taken(claim)
        return None

    async def _by_branch(self, claim: Claim, matching: list[int]) -> int:
        """Chooses among runs with equal input. They may still differ, for example in the closure of a tool."""
        stored = self._unclaimed[claim.name]
        branch = claim.branch
        same_arguments = [number for number in matching if stored[number].arguments == branch.arguments]
        is_told_apart = len(same_arguments) == 1 and len(matching) > 1
        if claim.may_differ and branch.id == UNORDERED and len(same_arguments) > 1:
            raise claim.refusal(_AMBIGUOUS)

        for number in sorted(same_arguments or matching, key=lambda number: stored[number].branch != branch.id):
            if not (one := stored.get(number)):
                continue
            is_in_place = one.branch == branch.id != UNORDERED
            if not (is_told_apart or (same_arguments and is_in_place)):
                # Either this run is new, or its branch has moved or has other arguments than before.
                await _let_branches_reach(claim, one)
                if number not in stored or self._is_awaited(claim, one):
                    continue

            is_first = number == min(stored.keys() & matching)
            self._equals[claim.input].take(claim, one, is_first=is_first, is_guess=not (is_in_place or is_told_apart))
            return number

        self._equals[claim.input].refuse_if_taken(claim)
        return self._new(claim.name)

    def _is_awaited(self, claim: Claim, stored: StoredRun) -> bool:
        """Returns true if the branch that stored a run is still on its way, for example behind a semaphore."""
        if claim.is_named:
            return False

        branch = claim.branch
        owners = {id: task for id, task in branch.others().items() if id in stored.ancestry}
        absent = owners.keys() - self._arrived[claim.name]
        is_equal = stored.matches(claim.digests)
        if any(branch.differs_from(owners[id], stored.ancestry[id]) for id in (absent if is_equal else owners)):
            return True

        is_replaced = not any(has_arguments(task, stored.ancestry[id]) for id, task in owners.items())
        if is_replaced and stored.arguments == branch.arguments:
            return False  # This branch has moved.
        if (owners and claim.may_differ) if is_equal else (absent and stored.has_response):
            raise claim.refusal(_LATE)
        return bool(absent) and not is_equal

    async def _changed(self, claim: Claim) -> int:
        """Finds the number of a run that is either new or has a changed input."""
        name = claim.name
        stored = self._unclaimed[name]

        def distance(number: int) -> tuple[bool, ...]:
            return *stored[number].differences(claim.digests), stored[number].branch != claim.branch.id

        alike = [number for number, one in stored.items() if one.prompt == claim.digests["prompt"]]
        for number in sorted(alike, key=distance):
            if unanswered := self._unanswered(name):
                return unanswered
            if number in stored:
                await _let_branches_reach(claim, stored[number])
            if number in stored and not self._is_awaited(claim, stored[number]):
                return number

        return self._new(name) if stored.keys() & alike else await self._with_new_prompt(claim)

    async def _with_new_prompt(self, claim: Claim) -> int:
        """Finds the number for a prompt that no unclaimed run has. The run is either new or has a changed prompt."""
        run = claim.run
        name = claim.name
        stored = self._unclaimed[name]
        may_others_come = not claim.is_named and stored and await self._may_others_come(run)
        if may_others_come and any(one.prompt for one in stored.values()):
            # Starting over would repeat the calls of a run whose prompt has only changed.
            if own := await self._of_same_branch(claim):
                return own
            for number, one in list(stored.items()):
                if one.has_response and one.branch is not None and not _has_other_owner(claim, one):
                    await _let_branches_reach(claim, one)
                    if number in stored:
                        raise claim.refusal(_LATE)

            return self._new(name)

        # The context or the branch may still tell the runs apart.
        while not self._unanswered(name):
            answered = [number for number, one in stored.items() if one.prompt]
            answered.sort(key=lambda number: stored[number].branch != claim.branch.id)
            for number in answered:
                if stored[number].has_context(claim.digests):
                    return number
            await _let_branches_reach(claim, stored[answered[0]])
            if answered[0] in stored:
                return answered[0]
        return self._next(name)

    async def _of_same_branch(self, claim: Claim) -> int | None:
        """Finds the only stored run of the claim's own branch, if nothing but the prompt has changed."""
        stored = self._unclaimed[claim.name]
        branch = claim.branch
        own = [number for number, one in stored.items() if one.branch == branch.id != UNORDERED]

        # A branch with several runs may take its work from a queue. In another order, it then has other work.
        if len(own) != 1 or branch.id in self._claimants[claim.name]:
            return None
        one = stored[own[0]]
        if not (one.has_response and one.arguments == branch.arguments and one.has_context(claim.digests)):
            return None

        await _let_branches_reach(claim, one)
        return own[0] if own[0] in stored else None

    async def _may_others_come(self, run: RunState) -> bool:
        """Lets the other branches catch up. Returns true if one may still be on its way to its run."""
        task = asyncio.current_task()
        self._waiting[task] = None
        try:
            await run.order.turn(0, lambda: START)
            if self._waiting[task] is None:  # The first to wake decides for all, before any of them moves on.
                others = open_branches(run).difference(*(line(run, waiting) for waiting in self._waiting))
                self._waiting = dict.fromkeys(self._waiting, not all(map(awaits_step, others)))
            return bool(self._waiting[task])
        finally:
            del self._waiting[task]


def _has_other_owner(claim: Claim, stored: StoredRun) -> bool:
    """Returns true if the task that stored a run is open, and is not the claim's own at another position."""
    owners = {id: task for id, task in claim.branch.others().items() if id in stored.ancestry}
    if stored.arguments != claim.branch.arguments:
        return bool(owners) or stored.branch == UNORDERED
    return any(has_arguments(task, stored.ancestry[id]) for id, task in owners.items())


async def _let_branches_reach(claim: Claim, stored: StoredRun) -> None:
    """Waits until branches with a closer input have had time to claim this stored run.

    The wait ends just after the run's first step in the journal's order, so later outcomes keep their order.
    """
    # Closer matches go first. A different input outweighs different arguments, which outweigh a different branch.
    distance = 4 * sum(stored.differences(claim.digests))
    distance += 2 * (stored.arguments != claim.branch.arguments) + (stored.branch != claim.branch.id)
    await claim.run.order.turn(0, lambda: (stored.seq + 0.5, distance))
