"""Fails a tool that may have changed its context twice.

Nothing tells which of several parallel tools made a change, so the first to return stores them all. If another then
fails or is interrupted, its changes stay. Its next try is valid only if it leaves those members alone.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from ..errors import Permanent
from ._context import Mark, Touched, Watch


class _Failed(NamedTuple):
    step: str
    start: Mark
    touched: Touched


class Overlaps:
    """The unfinished tools in one run of a handler, by the names of their steps."""

    def __init__(self) -> None:
        self._running: dict[str, Mark] = {}
        self._failed: list[_Failed] = []
        self._stored: dict[str, set[str]] = defaultdict(set)
        """The members that each tool may have changed, and that another step has stored."""

    @contextmanager
    def attempt(self, watch: Watch, step: str, tool: str) -> Iterator[None]:
        """Surrounds one try of a tool."""
        doubtful = self._stored[step] | {name for _, name in self._left_by(step)}
        start = None
        try:
            with watch.body():
                start = self._running[step] = Mark(watch)
                yield
                if doubtful and (twice := doubtful & {name for _, name in start.touched()}):
                    raise _changed_twice(tool, twice)
        except BaseException:
            if start:
                self._failed.append(_Failed(step, start, start.touched()))
            self._failed = [failed for failed in self._failed if not failed.start.is_undone]
            raise
        else:
            self._failed = [failed for failed in self._failed if failed.step != step]
        finally:
            # A try that has timed out may end after the next one has begun.
            if start and self._running.get(step) is start:
                del self._running[step]

    def _left_by(self, step: str) -> Touched:
        """Returns the changes during failed tries that have not been undone since."""
        tries = (failed for failed in self._failed if failed.step == step)
        return {change for failed in tries for change in failed.touched}

    def unfinished(self, watch: Watch) -> dict[str, list[str]]:
        """Returns, for a step that stores this context now, the members that other tools may have changed."""
        touched = {failed.step: self._left_by(failed.step) for failed in self._failed}
        for step, start in self._running.items():
            touched[step] = touched.get(step, set()) | start.touched()

        parts = watch.part_ids() if touched else set()
        names = {step: {name for part, name in changes if part in parts} for step, changes in touched.items()}
        return {step: sorted(members) for step, members in names.items() if members}

    def restore(self, unfinished: dict[str, list[str]]) -> None:
        for step, names in unfinished.items():
            self._stored[step].update(names)


def _changed_twice(tool: str, members: set[str]) -> Permanent:
    fault = f"the tool {tool} may have changed its context twice ({', '.join(sorted(members))})"
    cause = "an earlier try ran in parallel with another tool and could not be undone"
    return Permanent(f"{fault}: {cause}; run these tools one at a time, or return the values", category="step_refused")
