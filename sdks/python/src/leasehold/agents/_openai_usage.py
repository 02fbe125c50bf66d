"""Measures the usage (tokens and requests) that one tool or callback adds to a run of the OpenAI Agents SDK.

A tool adds usage when it runs another agent, for example. The tool's step stores that amount, so that the totals are
right after a resume, when the tool does not run again.

The library has no hook for this, so importing this module patches `Usage.add` for the whole process. The patch changes
nothing while no meter is active.
"""

from dataclasses import replace
from functools import wraps

from agents.usage import Usage, deserialize_usage, serialize_usage

from .._values import Json
from ._usage import Meter, meter_of

_plain_add = Usage.add


class UsageMeter(Meter):
    """Collects in `added` what one call adds to `total`, the usage of the agent's whole run."""

    def __init__(self, total: Usage) -> None:
        super().__init__(total, Usage())

    def dump(self, *, totals_only: bool = False) -> Json | None:
        """Returns the added usage as JSON, if there is any. `totals_only` omits the list of individual requests."""
        if self.added == Usage():
            return None
        return serialize_usage(replace(self.added, request_usage_entries=[]) if totals_only else self.added)

    def _add(self, stored: Json) -> None:
        """Adds stored usage to the run's total. `Meter.restore` calls it for a call that did not run again."""
        self.total.add(deserialize_usage(stored))


@wraps(_plain_add)
def _add(self: Usage, other: Usage) -> None:
    """Replaces `Usage.add`, and also adds to the meter of the running call."""
    if meter := meter_of(self):
        _plain_add(meter.added, other)
    _plain_add(self, other)


Usage.add = _add  # type: ignore[method-assign]
