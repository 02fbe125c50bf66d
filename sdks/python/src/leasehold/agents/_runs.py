"""Gives each run of an agent the scope of steps that it had in earlier runs of the handler.

Each run of an agent has a prefix for its step names. `_matching.py` finds the most likely one. Parallel branches may
start in any order, so only a run's name or its input can prove that match. This module parks the execution if neither
does, before the run calls its model.

Two kinds of stored runs keep the most likely match, because their calls must not be repeated: those of an SDK without
these rules, and unnamed ones whose code has since been given a name. The named run then adopts the unnamed one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from .._values import Json, decode, encode
from ..steps.api import Steps
from ..steps.entries import INNER, Entry, Misuse
from ..steps.state import RunState
from ._branches import Branch
from ._matching import Claim, Matcher
from ._names import clean, digest_of, numbered
from ._stored_runs import CHECKED, FIRST, StoredRun

_name: ContextVar[str | None] = ContextVar("name", default=None)


@contextmanager
def named(name: object) -> Iterator[None]:
    """Names the agent runs in a `with` block, so that they find their stored steps in any starting order.

    Their step names begin with `AGENT:NAME/`. Choose a name that identifies the work, such as an order's id.

    Unnamed runs of an agent called `support` are numbered `support`, `support#2` and so on. When the handler resumes,
    the adapter matches each agent run to its stored steps by its input: the prompt, context, model and any fixed
    instructions. Sequential agent runs are also matched by their order.

    A parallel agent run needs its own name unless its input identifies it. The execution parks before the run calls its
    model in these cases:

    * A function computes the agent's instructions.
    * Another parallel run of the agent has equal input.
    * The input has changed, for example through a timestamp, and the rest of it does not single out a stored run.

    Add the names and deploy, and the execution continues. A run that has already stored steps keeps them, with their
    idempotency keys. The adapter finds them by the run's input and by the asyncio task that started it, so do not
    change the prompt or reorder the tasks in the same deploy.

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


class Runs:
    """The runs of all agents in one run of a handler."""

    def __init__(self) -> None:
        self._matcher = Matcher()
        self._branches: dict[tuple[str, ...], list[Branch]] = defaultdict(list)
        """The branches that have started a run, by its name and input."""
        self._adopted: dict[str, dict[int, StoredRun]] = defaultdict(dict)
        """For each name, the unclaimed runs that it has adopted in earlier runs of the handler."""
        self._has_read_adoptions: set[str] = set()

    async def claim(
        self, steps: Steps, agent: str, digests: Json, branch: Branch, *, is_dynamic: bool, is_callback: bool
    ) -> str:
        """Takes the digests of an agent run's input, and returns the name of its scope.

        It adds to `digests`, which the caller stores with each model step. `is_callback` is true in a guardrail or a
        hook of another agent, whose library creates the parallel tasks.
        """
        run = steps._run
        claim = self._claim_of(
            run, qualified(agent), digests, branch, is_dynamic=is_dynamic, is_named=run_name() is not None
        )
        scope, is_new = None, False
        try:
            if claim.is_named:
                unnamed = self._claim_of(run, clean(agent), digests, branch, is_dynamic=is_dynamic, is_named=False)
                scope = await self._adopt(claim.name, unnamed)
            if not scope:
                scope, is_new = await self._match(claim, needs_name=is_dynamic and not is_callback)
        except Misuse as misuse:
            await run.halt(misuse)

        # A parallel run stores its input at once, so that it keeps its number even if it never gets a response.
        if (is_new and branch.has_sibling) or f"{scope}/{FIRST}" in run.journal.records:
            await steps.run(f"{scope}/{FIRST}", lambda _: digests)
        return scope

    def _claim_of(
        self, run: RunState, name: str, digests: Json, branch: Branch, *, is_dynamic: bool, is_named: bool
    ) -> Claim:
        has_tools = any(one.has_tools and one.matches(digests) for one in self._matcher.stored(run, name))
        return Claim(run, name, digests, branch, may_differ=is_dynamic or has_tools, is_named=is_named)

    async def _match(self, claim: Claim, *, needs_name: bool) -> tuple[str, bool]:
        """Returns the scope of a run under its own name, and whether that scope is new."""
        stored = self._matcher.stored(claim.run, claim.name)
        is_checked = _are_checked(stored)
        if is_checked:
            self._refuse_equal_input(claim)

        number = await self._matcher.find(claim)
        found = self._matcher.unclaimed(claim.run, claim.name).get(number)
        if is_checked:
            if needs_name and claim.branch.has_sibling and not (claim.is_named or found):
                raise _unidentified(claim, "a function computes its instructions")
            if found and not _is_identified(claim, found, stored):
                raise _unidentified(claim, "its input differs from the stored input")
            claim.digests[CHECKED] = True

        self._matcher.take(claim, number)
        return numbered(claim.name, number), not found

    def _refuse_equal_input(self, claim: Claim) -> None:
        """Raises `Misuse` if a parallel branch has the same input, in this run of the handler or an earlier one."""
        run, branch = claim.run, claim.branch
        # Without this entry, the branch that comes first in the next run would get the stored steps.
        entry = f"{INNER}equal/{digest_of(claim.input)}"
        has_equal = any(branch.is_beside(other) for other in self._branches[claim.input])
        if has_equal or (branch.has_sibling and entry in run.journal.records):
            if not (entry in run.journal.records or run.ending):
                _write(run, entry, True)
            raise _unidentified(claim, "another run has equal input")
        self._branches[claim.input].append(branch)

    async def _adopt(self, name: str, claim: Claim) -> str | None:
        """Returns the scope that the run called `name` has stored before it had that name, if any.

        `claim` describes the run as if it had no name.
        """
        run = claim.run
        self._read_adoptions(run, claim.name)
        if own := self._adopted[name]:
            number = min(own, key=lambda number: not own[number].matches(claim.digests))
            del own[number]
            return numbered(claim.name, number)

        unclaimed = self._matcher.unclaimed(run, claim.name)
        has_started = self._matcher.stored(run, name) or any(one.startswith(f"{name}/") for one in run.journal.given_up)
        if has_started or not unclaimed:
            return None

        number = await self._matcher.find(claim)
        if not (found := unclaimed.get(number)):
            return None
        # The last of several branches may start its run after its siblings have ended.
        is_last_branch = not claim.branch.is_handler and found.ancestry == claim.branch.ancestry
        is_parallel = claim.branch.has_sibling or found.was_beside or is_last_branch
        if found.prompt not in (None, claim.digests["prompt"]) and not is_parallel:
            fault = f"the run {name!r} is either new, or continues an unnamed run that has a different prompt"
            raise Misuse(f"{fault}; if it is new, use an agent with another name, and otherwise remove the run's name")

        self._matcher.take(claim, number)
        scope = numbered(claim.name, number)
        _write(run, _adoption(scope), name)
        return scope

    def _read_adoptions(self, run: RunState, agent: str) -> None:
        """Sets aside the unnamed runs of an agent that named runs have adopted before."""
        if agent in self._has_read_adoptions:
            return
        self._has_read_adoptions.add(agent)

        for number in list(self._matcher.unclaimed(run, agent)):
            if record := run.journal.records.get(_adoption(numbered(agent, number))):
                self._adopted[decode(record.value)][number] = self._matcher.reserve(agent, number)


def _are_checked(stored: list[StoredRun]) -> bool:
    """Returns false if an SDK without the rules for parallel runs has stored one of the runs."""
    return all(one.is_checked for one in stored if one.prompt)


def _is_identified(claim: Claim, found: StoredRun, stored: list[StoredRun]) -> bool:
    """Returns true if its order, its name or the unchanged part of its input shows that a run continues `found`."""
    is_parallel = claim.branch.has_sibling or found.was_beside
    if not (is_parallel and found.prompt) or found.matches(claim.digests):
        return True
    if claim.is_named and all(one.branch == found.branch for one in stored if one.prompt):
        return True

    unchanged = [key for key in ("prompt", "data") if getattr(found, key) == claim.digests[key]]
    alike = [one for one in stored if all(getattr(one, key) == claim.digests[key] for key in unchanged)]
    # With only one stored run, nothing shows that a prompt or a context by itself differs between the runs.
    return len(alike) == 1 and (len(unchanged) == 2 or len(stored) > 1)


def _unidentified(claim: Claim, cause: str) -> Misuse:
    fault = f"a parallel run of agent {claim.name!r} could get another run's stored answers, because {cause}"
    return Misuse(f"{fault}; start each run in its own `with leasehold.agents.named(...)`")


def _adoption(scope: str) -> str:
    """Returns the name of the journal entry that says which named run has adopted an unnamed one."""
    return f"{INNER}named/{digest_of(scope)}"


def _write(run: RunState, name: str, value: object) -> None:
    run.write(Entry({"kind": "result", "name": name}, encode(value)))
