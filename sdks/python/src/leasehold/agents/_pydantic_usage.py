"""Measures the usage (tokens, requests and tool calls) that one tool or callback adds to a run of Pydantic AI.

A tool adds usage when it runs another agent with `usage=ctx.usage`, for example. The tool's step stores that amount, so
that the totals and usage limits are right after a resume, when the tool does not run again.

The library has no hook for this, so importing this module patches `RunUsage.incr` and `RunUsage.__setattr__` for the
whole process. The patches ask `meter_of` whether the running call is measuring this usage object, and change nothing if
it is not.
"""

from functools import wraps
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai.usage import RequestUsage, RunUsage

from .._values import Json
from ._usage import Meter, measuring, meter_of

_JSON = TypeAdapter(RunUsage)
_plain_incr = RunUsage.incr


class UsageMeter(Meter):
    """Collects in `added` what one call adds to `total`, the usage of the agent's whole run."""

    def __init__(self, total: RunUsage) -> None:
        super().__init__(total, RunUsage())

    def dump(self, *, totals_only: bool = False) -> Json | None:
        """Returns the added usage as JSON, if there is any.

        `totals_only` makes no difference here. It omits a list of requests that only the OpenAI Agents SDK keeps.
        """
        return _JSON.dump_python(self.added, mode="json", exclude_defaults=True) or None

    def _add(self, stored: Json) -> None:
        """Adds stored usage to the run's total. `Meter.restore` calls it for a call that did not run again."""
        self.total.incr(_JSON.validate_python(stored))


@wraps(_plain_incr)
def _incr(self: RunUsage, incr_usage: RunUsage | RequestUsage) -> None:
    """Replaces `RunUsage.incr`, and also adds to the meter of the running call."""
    if meter := meter_of(self):
        _plain_incr(meter.added, incr_usage)
    # Turn the meter off, because the original method assigns attributes and `_setattr` would count them again.
    with measuring(None):
        _plain_incr(self, incr_usage)


def _setattr(self: RunUsage, name: str, value: Any) -> None:
    """Replaces `RunUsage.__setattr__`, because the library counts requests and tool calls with `+=`, not `incr`."""
    if (meter := meter_of(self)) and isinstance(value, int | float):
        setattr(meter.added, name, getattr(meter.added, name, 0) + value - getattr(self, name, 0))
    object.__setattr__(self, name, value)


RunUsage.incr = _incr  # type: ignore[method-assign]
RunUsage.__setattr__ = _setattr  # type: ignore[method-assign,assignment]
