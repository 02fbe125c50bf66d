"""Measures additions to a `Usage` of the OpenAI Agents SDK."""

from dataclasses import replace
from functools import wraps

from agents.usage import Usage, deserialize_usage, serialize_usage

from .._values import Json
from ._usage import Meter, meter_of

_plain_add = Usage.add


class UsageMeter(Meter):
    def __init__(self, total: Usage) -> None:
        super().__init__(total, Usage())

    def dump(self, *, totals_only: bool = False) -> Json | None:
        if self.added == Usage():
            return None
        return serialize_usage(replace(self.added, request_usage_entries=[]) if totals_only else self.added)

    def _add(self, stored: Json) -> None:
        self.total.add(deserialize_usage(stored))


@wraps(_plain_add)
def _add(self: Usage, other: Usage) -> None:
    if meter := meter_of(self):
        _plain_add(meter.added, other)
    _plain_add(self, other)


Usage.add = _add  # type: ignore[method-assign]
