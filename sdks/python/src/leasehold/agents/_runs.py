"""Gives each run of an agent the scope of steps that it had in earlier runs of the handler.

Runs are numbered in the order of their first starts: `support`, `support#2`. Parallel branches may start in another
order next time, so a run looks for the stored one with its input. Among equal inputs, the branch decides.
If that leaves a doubt, the execution parks, unless those runs have fixed instructions and have called no tool.

`Runs.claim` tries these in order:

* `_exact` finds a stored run with the same input, and `_by_branch` chooses among several.
* `_in_order` takes the next stored run, if the handler starts its agents one after another.
* `_changed` takes the most similar stored run with the same prompt, unless another branch is about to claim it.
* `_with_new_prompt` decides between a changed prompt and a new run.

A *scope* is the prefix of an agent run's step names. Matching the wrong scope would give an agent another agent's
responses, and matching none would repeat its tools. A *branch* is an asyncio task of the handler. To *claim* here means
to take a stored agent run's number, and has nothing to do with leases. A stored run is *answered* if the journal has
its input. Raising `Misuse` parks the execution.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Container, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

from .._values import Json, decode
from ..steps.api import Steps
from ..steps.entries import Misuse
from ..steps.order import START
from ..steps.state import RunState
from ._branches import UNORDERED, Ancestry, Branch, awaits_step, has_arguments, line, open_branches
from ._names import clean, numbered

FIRST = "start"
"""The step that stores the input's digests for a run beside other branches. Each model step has them too."""

SAME_AS = "same_as"
"""The key that lists the earlier agent runs whose input has changed to this run's input.

After a resume they would otherwise match this run exactly, and take its steps.
"""

_INPUT = ("prompt", "data", "settings")
"""The digests that together identify an agent run's input."""

_AMBIGUOUS = "may belong to a parallel run with equal input, because the runs start in a different order than before"
_LATE = (
    "may belong to this run or to a branch that has not reached the agent yet; "
    "if a deploy changed the run, roll it back"
)

_NAME_IT = "start it in `with named(...)` to rule out a mix-up"

_TEXT_PARTS = ("text", "thinking", "message", "reasoning")
"""The kinds of response parts that are not tool calls, in either library."""

_name: ContextVar[str | None] = ContextVar("name", default=None)


@contextmanager
def named(name: object) -> Iterator[None]:
    """Names the agent runs in a `with` block, so that they find their stored steps in any starting order.

    Their step names begin with `AGENT:NAME/`.

    Unnamed runs of an agent called `support` are numbered `support`, `support#2` and so on. When the handler resumes,
    the adapter matches each agent run to its stored steps by its input: the prompt, context, model and any fixed
    instructions. Sequential agent runs are also matched by their order. Parallel agent runs with equal input are
    matched by the branch that started them. A branch is an asyncio task, identified by its arguments and creation
    order.

    Without names, matching is uncertain in these cases:

    * If the input of a parallel agent run has changed, for example through a deploy or a timestamp, the adapter matches
      the other branches first. It then uses the most similar stored agent run that is left, and logs a warning.
    * A stored agent run may belong either to a branch that a deploy has changed, or to a slower branch that has not
      called the agent yet. The execution then parks.
    * Branches may not identify their agent runs, as in a pool of tasks that share a queue. If agent runs with equal
      input then start in another order, the execution parks.

    Agent runs with equal input are interchangeable if they have fixed instructions and called no tool. Swapping their
    answers is harmless, so the execution does not park for them.

    A parked execution keeps trying to resume. It continues once the branches start in an order that the adapter can
    match, or you roll back the deploy. If you add names while it is parked, its agent runs start over with new
    idempotency keys, so tools may repeat their side effects.

    If several inner agents call the same tool with the same arguments, each call gets its own idempotency key. On a
    retry, the adapter matches the keys to the agents by their input and their parallel branch. If the match is
    ambiguous, the execution parks when the tool asks for its key.
    """
    outer = _name.set(str(name))
    try:
        yield
    finally:
        _name.reset(outer)


def run_name() -> str | None:
    """Returns the name of the enclosing `named` block, if any."""
    return _name.get()


def qualified(agent: str) -> str:
    """Returns the agent's name for use in step names, with the name of the enclosing `named` block."""
    own = _name.get()
    return clean(agent if own is None else f"{agent}:{own}")


@dataclass(frozen=True)
class _Stored:
    """A run of an agent as the journal has it. The texts are digests."""

    prompt: str | None = None
    context: str | None = None
    settings: str | None = None
    was_beside: bool = False
    """True if it started while other branches were open."""
    seq: int = 0
    """The position of its first step in the journal."""
    data: str | None = None
    """Replaces `context`, in which 0.4.0 identifies a history by an id that depends on the order of the runs."""
    branch: str | None = None
    """The id of the branch that started it. Older SDKs stored none."""
    ancestry: Ancestry = field(default_factory=dict)
    has_response: bool = False
    has_tools: bool = False
    """True if its first response asked for a tool."""

    @property
    def arguments(self) -> list[str]:
        return sorted(self.ancestry.values())

    def differences(self, digests: Json) -> tuple[bool, ...]:
        """Compares the digests, the most telling first. Older SDKs stored only some of them."""
        return (
            self.prompt != digests["prompt"],
            not self.has_context(digests),
            self.settings not in (None, digests["settings"]),
        )

    def has_context(self, digests: Json) -> bool:
        return self.data == digests["data"] if self.data else self.context in (None, digests["context"])

    def matches(self, digests: Json) -> bool:
        return not any(self.differences(digests))


@dataclass(frozen=True)
class _Claim:
    """A run of an agent that is looking for its number."""

    run: RunState
    name: str
    digests: Json
    branch: Branch
    may_differ: bool
    """True if runs with this input are not interchangeable, because of a tool call or dynamic instructions."""

    @property
    def input(self) -> tuple[str, ...]:
        return self.name, *(self.digests[key] for key in _INPUT)

    def refusal(self, fault: str) -> Misuse:
        remedy = "To start these runs over, put each in its own `with named(...)`"
        return Misuse(f"the stored calls of agent {self.name!r} {fault}. {remedy}")


class _Equals:
    """Notices when neither their branches nor their order tell the runs with one input apart."""

    def __init__(self) -> None:
        self.branches: list[Branch] = []
        self._guessed: list[_Stored] = []
        """The stored runs that were given to a branch that could not be shown to be theirs."""
        self._is_reordered = False
        """True once a stored run has been claimed ahead of an earlier one with the same input."""

    def take(self, claim: _Claim, stored: _Stored, *, is_first: bool, is_guess: bool) -> None:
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

    def refuse_if_taken(self, claim: _Claim) -> None:
        """Raises `Misuse` if this branch's own stored run has already been given to another branch by a guess."""
        if claim.may_differ and any(one.ancestry == claim.branch.ancestry for one in self._guessed):
            raise claim.refusal(_AMBIGUOUS)


class Runs:
    """The runs of all agents in one run of a handler."""

    def __init__(self) -> None:
        self._unclaimed: dict[str, dict[int, _Stored]] = {}
        """For each agent name, the stored runs that nobody has claimed yet, by number."""
        self._with_tools: dict[str, list[_Stored]] = {}
        self._claimed: dict[str, set[int]] = defaultdict(set)
        self._claimants: dict[str, set[str]] = defaultdict(set)
        """For each name, the branches that have claimed a number."""
        self._waiting: dict[asyncio.Task[Any] | None, bool | None] = {}
        """The asyncio tasks that wait in `_may_others_come`, each with its answer once that is decided."""
        self._reassigned: dict[str, list[_Stored]] = defaultdict(list)
        """The stored runs that were claimed with a different input."""
        self._changed_to: dict[tuple[str, ...], list[int]] = defaultdict(list)
        """The numbers of those runs, by their name and new input."""
        self._equals: dict[tuple[str, ...], _Equals] = defaultdict(_Equals)
        self._arrived: dict[str, set[str]] = defaultdict(set)
        """For each name, the branches that have started a run, and their creators."""

    async def claim(self, steps: Steps, agent: str, digests: Json, branch: Branch, *, is_dynamic: bool) -> str:
        """Takes the digests of an agent run's input, and returns the name of its scope.

        It adds the branch and `SAME_AS` to `digests`, which the caller stores with each model step.
        """
        run = steps._run
        name = qualified(agent)
        if name not in self._unclaimed:
            self._unclaimed[name] = _stored_runs(run, name)
            self._with_tools[name] = [one for one in self._unclaimed[name].values() if one.has_tools]
        stored = self._unclaimed[name]

        may_differ = is_dynamic or any(one.matches(digests) for one in self._with_tools[name])
        claim = _Claim(run, name, digests, branch, may_differ)
        self._arrived[name].update(branch.ancestry)
        try:
            if branch.has_sibling or any(one.was_beside for one in stored.values()):
                number = await self._exact(claim) or await self._changed(claim)
            else:
                number = await self._exact(claim) or self._in_order(claim)
        except Misuse as misuse:
            await run.halt(misuse)

        found = stored.pop(number, None)
        self._record(claim, number, found)
        scope = numbered(name, number)
        # A parallel run stores its input at once, so that it keeps its number even if it never gets a response.
        if (not found and branch.has_sibling) or f"{scope}/{FIRST}" in run.journal.records:
            await steps.run(f"{scope}/{FIRST}", lambda _: digests)
        return scope

    def _record(self, claim: _Claim, number: int, found: _Stored | None) -> None:
        """Records that a number is taken. `found` is the stored run with that number, if there is one."""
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
        return None if self._unclaimed[name].get(number, _Stored()).prompt else number

    def _new(self, name: str) -> int:
        """Returns a number for a new run, which no stored input belongs to."""
        return self._next(name, {number for number, one in self._unclaimed[name].items() if one.prompt})

    def _in_order(self, claim: _Claim) -> int:
        """Matches sequential agent runs by their prompt and order, so their context may hold a time or a random id."""
        name = claim.name
        alike = (number for number, one in self._unclaimed[name].items() if one.prompt == claim.digests["prompt"])
        number = self._unanswered(name) or next(alike, self._next(name))

        if _name.get() is None and not self._unclaimed[name].get(number, _Stored()).has_context(claim.digests):
            remedy = "compute the context in steps, or start the run in `with named(...)`"
            claim.run.lease.warn_once(name, f"%s resumes agent %r with a different context; {remedy}", name)
        return number

    async def _exact(self, claim: _Claim) -> int | None:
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

    async def _by_branch(self, claim: _Claim, matching: list[int]) -> int:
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

    def _is_awaited(self, claim: _Claim, stored: _Stored) -> bool:
        """Returns true if the branch that stored a run is still on its way, for example behind a semaphore."""
        if _name.get() is not None:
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

    async def _changed(self, claim: _Claim) -> int:
        """Finds the number of a run that is either new or has a changed input."""
        run = claim.run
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
                if _name.get() is None:
                    fault = "%s resumes a parallel run of agent %r with a different context or model"
                    run.lease.warn_once(name, f"{fault}; {_NAME_IT}", name)
                return number

        return self._new(name) if stored.keys() & alike else await self._with_new_prompt(claim)

    async def _with_new_prompt(self, claim: _Claim) -> int:
        """Finds the number for a prompt that no unclaimed run has. The run is either new or has a changed prompt."""
        run = claim.run
        name = claim.name
        stored = self._unclaimed[name]
        may_others_come = _name.get() is None and stored and await self._may_others_come(run)
        if may_others_come and any(one.prompt for one in stored.values()):
            # Starting over would repeat the calls of a run whose prompt has only changed.
            if own := await self._of_same_branch(claim):
                return own
            for number, one in list(stored.items()):
                if one.has_response and one.branch is not None and not _has_other_owner(claim, one):
                    await _let_branches_reach(claim, one)
                    if number in stored:
                        raise claim.refusal(_LATE)

            remedy = (
                "if this is the same run with a changed prompt, its calls are repeated; start it in `with named(...)`"
            )
            run.lease.warn_once(
                name,
                f"%s starts a new run of agent %r, although a run with a different prompt is stored; {remedy}",
                name,
            )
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

    async def _of_same_branch(self, claim: _Claim) -> int | None:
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
        if own[0] not in stored:
            return None
        fault = "%s resumes a parallel run of agent %r with a different prompt"
        claim.run.lease.warn_once(claim.name, f"{fault}; {_NAME_IT}", claim.name)
        return own[0]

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


def _has_other_owner(claim: _Claim, stored: _Stored) -> bool:
    """Returns true if the task that stored a run is open, and is not the claim's own at another position."""
    owners = {id: task for id, task in claim.branch.others().items() if id in stored.ancestry}
    if stored.arguments != claim.branch.arguments:
        return bool(owners) or stored.branch == UNORDERED
    return any(has_arguments(task, stored.ancestry[id]) for id, task in owners.items())


def _asks_for_tools(response: Json) -> bool:
    """Reads a stored response of either library. Pydantic AI wraps a streamed one."""
    response = response.get("response", response)
    parts = response.get("parts") or response.get("output") or ()
    return any(part.get("part_kind", part.get("type")) not in _TEXT_PARTS for part in parts)


async def _let_branches_reach(claim: _Claim, stored: _Stored) -> None:
    """Waits until branches with a closer input have had time to claim this stored run.

    The wait ends just after the run's first step in the journal's order, so later outcomes keep their order.
    """
    # Closer matches go first. A different input outweighs different arguments, which outweigh a different branch.
    distance = 4 * sum(stored.differences(claim.digests))
    distance += 2 * (stored.arguments != claim.branch.arguments) + (stored.branch != claim.branch.id)
    await claim.run.order.turn(0, lambda: (stored.seq + 0.5, distance))


def _stored_runs(run: RunState, name: str) -> dict[int, _Stored]:
    """Reads the runs of the agent `name` from the journal, by number."""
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
            data=digests.get("data"),
            branch=digests.get("branch"),
            ancestry=digests.get("ancestry", {}),
            has_response="response" in digests,
            has_tools=isinstance(response := digests.get("response"), dict) and _asks_for_tools(response),
        )
        for earlier in stored.keys() & digests.get(SAME_AS, ()):
            stored[earlier] = replace(stored[earlier], **{key: digests[key] for key in _INPUT})
    return stored
