"""Measures additions to a `RunUsage` of Pydantic AI."""

from functools import wraps
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai.usage import RequestUsage, RunUsage

from .._values import Json
from ._usage import Meter, measuring, meter_of

_JSON = TypeAdapter(RunUsage)
_plain_incr = RunUsage.incr


class UsageMeter(Meter):
    def __init__(self, total: RunUsage) -> None:
        super().__init__(total, RunUsage())

    def dump(self, *, totals_only: bool = False) -> Json | None:
        return _JSON.dump_python(self.added, mode="json", exclude_defaults=True) or None

    def _add(self, stored: Json) -> None:
        self.total.incr(_JSON.validate_python(stored))


@wraps(_plain_incr)
def _incr(self: RunUsage, incr_usage: RunUsage | RequestUsage) -> None:
    if meter := meter_of(self):
        _plain_incr(meter.added, incr_usage)
    with measuring(None):  # `_setattr` must not count it again.
        _plain_incr(self, incr_usage)


def _setattr(self: RunUsage, name: str, value: Any) -> None:
    """The library counts requests and tool calls with `+=`."""
    if (meter := meter_of(self)) and isinstance(value, int | float):
        setattr(meter.added, name, getattr(meter.added, name, 0) + value - getattr(self, name, 0))
    object.__setattr__(self, name, value)


RunUsage.incr = _incr  # type: ignore[method-assign]
RunUsage.__setattr__ = _setattr  # type: ignore[method-assign,assignment]
