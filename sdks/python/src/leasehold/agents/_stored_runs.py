"""Reads the runs of an agent from the journal."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace

from .._values import Json, decode
from ..steps.state import RunState
from ._branches import Ancestry
from ._names import numbered

FIRST = "start"
"""The step that stores the input's digests for a run beside other branches. Each model step has them too."""

SAME_AS = "same_as"
"""The key that lists the earlier agent runs whose input has changed to this run's input.

After a resume they would otherwise match this run exactly, and take its steps.
"""

INPUT = ("prompt", "data", "settings")
"""The digests that together identify an agent run's input."""

CHECKED = "checked"
"""The key that marks a run which had to pass the rules for parallel runs. SDKs before 0.7.0 had no such rules."""

_TEXT_PARTS = ("text", "thinking", "message", "reasoning")
"""The kinds of response parts that are not tool calls, in either library."""


@dataclass(frozen=True)
class StoredRun:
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
    is_checked: bool = False
    """True if it has the mark `CHECKED`."""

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


def stored_runs(run: RunState, name: str) -> dict[int, StoredRun]:
    """Reads the runs of the agent `name` from the journal, by number."""
    pattern, records = re.compile(rf"{re.escape(name)}(?:#(\d+))?/"), run.journal.records
    stored = {}
    for number in sorted({int(found[1] or 1) for found in map(pattern.match, records) if found}):
        first, model = (records.get(f"{numbered(name, number)}/{step}") for step in (FIRST, "model"))
        # Another input may have taken the run over before its first response.
        value = decode(record.value) if (record := model if model and model.value else first) else None
        digests = value if isinstance(value, dict) else {}
        stored[number] = StoredRun(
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
            is_checked=CHECKED in digests,
        )
        for earlier in stored.keys() & digests.get(SAME_AS, ()):
            stored[earlier] = replace(stored[earlier], **{key: digests[key] for key in INPUT})
    return stored


def _asks_for_tools(response: Json) -> bool:
    """Reads a stored response of either library. Pydantic AI wraps a streamed one."""
    response = response.get("response", response)
    parts = response.get("parts") or response.get("output") or ()
    return any(part.get("part_kind", part.get("type")) not in _TEXT_PARTS for part in parts)
