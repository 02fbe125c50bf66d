"""Keeps a retried tool from changing its agent's context twice.

Of several parallel tools, the first to return stores the changes of all. If another then fails or is interrupted, its
changes stay in the context. To find out which tool made a change, the context is compared before and after each
*stretch*, the code of a tool between two awaits. The next try first undoes the changes of the earlier tries. If it
cannot, it fails as soon as it repeats one of them.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterator
from contextlib import AbstractContextManager, contextmanager
from itertools import pairwise
from typing import Any, NamedTuple
from uuid import uuid4

from .._values import Json
from ..errors import Permanent
from ..steps.awaits import _module, frames_of
from ._context import Watch, _Node
from ._edits import bounded, edits_between, repeats, undo

COMPARING_SECONDS_MAX = 0.5
"""The CPU time that one try may spend on comparisons. A large context would otherwise slow down every await."""

_THREAD_STARTS = {"to_thread", "run_in_executor", "run_sync", "wait_for"}
"""The functions in which an agent library may be waiting for a tool that runs in a thread."""


class _Edit(NamedTuple):
    holder: int
    """The `id()` of the object that contains the changed member."""
    value: Json
    kept: _Node
    """The state that a failed try went back to at that time."""


class _Try:
    """One try of a tool, with the edits that it may have made."""

    def __init__(self, watch: Watch, step: str) -> None:
        self.id = uuid4().hex
        self.watch = watch
        self.step = step
        self.parts = watch.part_ids()
        """The `id()` of each container in its context. Tries that share one can see each other's changes."""
        self.edits: list[_Edit] = []
        self.undone: list[_Edit] = []
        """The edits with which it has undone earlier tries."""
        self.work: object = None
        """The tool's coroutine."""
        self.seconds_left = COMPARING_SECONDS_MAX

    @property
    def is_in_thread(self) -> bool:
        """True while the tool runs in a thread, where it can change the context during another tool's stretch."""
        return any(
            _module(caller).startswith(("agents.", "pydantic_ai.")) and frame.f_code.co_name in _THREAD_STARTS
            for (_, caller), (_, frame) in pairwise(frames_of(self.work))
        )


class Overlaps:
    """The unfinished tools in one run of a handler."""

    def __init__(self) -> None:
        self._running: list[_Try] = []
        self._failed: list[_Try] = []
        """The failed tries of steps that have not succeeded since."""
        self._seen: dict[Watch, _Node] = {}
        """The snapshot of each context at its last comparison."""
        self._stored: dict[str, dict[str, list[Json]]] = defaultdict(dict)
        """The edits that another step has stored with its own, by the step and the try that made them."""

    async def attempt(self, watch: Watch, step: str, tool: str, body: Callable[[], Awaitable[object]]) -> object:
        """Runs one try of a tool."""
        own = _Try(watch, step)
        left = self._left_by(step)
        try:
            with watch.body(), self._tracking(own):
                if left:
                    with self._stretch(own):
                        left = [] if undo(watch, left) else left
                    self._collect(self._neighbours(own))
                    own.undone = list(own.edits)

                own.work = work = _called(body)
                result = await _InStretches(work, lambda: self._stretch(own))

                self._collect(self._neighbours(own))
                if twice := {edit.value["undo"]["name"] for edit in own.edits if repeats(edit.value, left)}:
                    raise _changed_twice(tool, twice)
                _refuse_lost_edits(tool, own)
        except BaseException:
            self._failed.append(own)
            # Forget the edits that `watch.body()` has just reverted by restoring its snapshot.
            for failed in self._failed:
                failed.edits = [edit for edit in failed.edits if edit.kept is not failed.watch.undone]
            watch.undone = None
            raise

        self._failed = [failed for failed in self._failed if failed.step != step]
        return result

    async def callback(self, watch: Watch, work: Callable[[], Awaitable[object]]) -> object:
        """Runs code between steps, whose changes are not those of a parallel tool."""
        return await _InStretches(_called(work), lambda: self.by_no_tool(watch))

    @contextmanager
    def by_no_tool(self, watch: Watch) -> Iterator[None]:
        """Surrounds synchronous code that changes a context, so that its changes are not attributed to a tool.

        A tool in a thread may have run meanwhile, so it gets those changes as uncertain edits.
        """
        tries = [one for one in self._running if one.watch is watch]
        self._collect(tries)
        try:
            yield
        finally:
            self._collect(tries, [one for one in tries if one.is_in_thread], is_certain=False)

    @contextmanager
    def _tracking(self, own: _Try) -> Iterator[None]:
        """Registers a try as running. Edits from before its start are first attributed to the other tries."""
        self._collect(self._neighbours(own))
        self._seen[own.watch] = own.watch._snapshot()
        self._running.append(own)
        try:
            yield
        finally:
            self._collect(self._neighbours(own))
            self._running.remove(own)

    @contextmanager
    def _stretch(self, own: _Try) -> Iterator[None]:
        """Attributes the changes inside the block to this try, and to any try that runs in a thread.

        It skips the comparisons if the try is alone and has undone nothing, or has used up its CPU time for them.
        """
        tries = self._neighbours(own)
        if (len(tries) < 2 and not own.undone) or own.seconds_left <= 0:
            yield
            return

        began = time.thread_time()
        self._collect(tries)
        # The comparison after the stretch costs about as much again.
        own.seconds_left -= 2 * (time.thread_time() - began)
        try:
            yield
        finally:
            self._collect(tries, [one for one in tries if one is own or one.is_in_thread])

    def _neighbours(self, own: _Try) -> list[_Try]:
        """Returns the running tries that have a part of this try's context."""
        return [one for one in self._running if not one.parts.isdisjoint(own.parts)]

    def _collect(self, tries: list[_Try], authors: list[_Try] | None = None, *, is_certain: bool = True) -> None:
        """Adds the latest edits to the tries that may have made them. By default, all may have."""
        authors = tries if authors is None else authors
        for watch in {one.watch for one in tries}:
            before = self._seen[watch]
            self._seen[watch] = watch._snapshot()
            for holder, edit in edits_between(before, self._seen[watch], is_certain=is_certain and len(authors) == 1):
                for author in authors:
                    if author.watch is watch and holder not in watch._foreign:
                        author.edits.append(_Edit(holder, edit, watch._kept))

    def _left_by(self, step: str) -> list[Json]:
        """Returns the edits of earlier tries that the context still has."""
        failed = {one.id: [edit.value for edit in one.edits] for one in self._failed if one.step == step}
        return [edit for edits in (self._stored[step] | failed).values() for edit in edits]

    def unfinished(self, watch: Watch) -> Json:
        """Returns, for a step that stores this context now, the edits of other tools that it includes."""
        tries = [*self._failed, *self._running]
        parts = watch.part_ids() if tries else set()
        found: Json = {}
        for one in tries:
            if edits := [edit.value for edit in one.edits if one.watch is watch or edit.holder in parts]:
                found.setdefault(one.step, {})[one.id] = bounded(edits)
        return found

    def restore(self, unfinished: Json) -> None:
        """Takes back what `unfinished` returned in an earlier run, from the step that stored it."""
        for step, tries in unfinished.items():
            self._stored[step].update(tries)


class _InStretches(Generator[Any, Any, Any]):
    """Awaits a coroutine, and enters `around` whenever it runs. `frames_of` finds the coroutine in its slots."""

    __slots__ = ("_around", "_work")

    def __init__(self, work: Coroutine[Any, Any, Any], around: Callable[[], AbstractContextManager[None]]) -> None:
        self._work = work
        self._around = around

    def __await__(self) -> Generator[Any, Any, Any]:
        return self

    def send(self, value: Any) -> Any:
        with self._around():
            return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        with self._around():
            return self._work.throw(*error)


async def _called(body: Callable[[], Awaitable[object]]) -> object:
    return await body()


def _changed_twice(tool: str, members: set[str]) -> Permanent:
    fault = f"the tool {tool} may have changed its context twice ({', '.join(sorted(members))})"
    return _refusal(fault, "an earlier try ran in parallel with another tool and could not be undone")


def _refuse_lost_edits(tool: str, own: _Try) -> None:
    """Fails a retry that undid a member and did not set it again.

    A parallel tool that set the same value leaves no trace, so the undo may have removed that tool's change too.
    """
    places = [edit.value["place"] for edit in own.edits[len(own.undone) :]]
    for _, edit, _ in own.undone:
        if edit["kind"] != "resize" and not any(edit["place"][: len(place)] == place for place in places):
            fault = f"the tool {tool} may have undone a parallel tool's change ({edit['undo']['name']})"
            raise _refusal(fault, "only its earlier try set that value, and the other tool may have set it too")


def _refusal(fault: str, cause: str) -> Permanent:
    remedy = "make the tools async and change the context after their last await, or run them one at a time"
    return Permanent(f"{fault}: {cause}; {remedy}", category="step_refused")
