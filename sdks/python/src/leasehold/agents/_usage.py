"""Records the usage that a tool or a callback adds to its agent's run, so that later runs can add it again.

Parallel tools and agents share one usage object, so comparing it before and after a tool would count their usage too.
The libraries have no hook for additions. Each adapter therefore wraps the methods that add, and reports to `Meter`.
"""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

from .._values import Json
from .._worker.outcome import NOTE
from ..errors import StepFailed

_MARK = "\nleasehold.usage "
"""Precedes the usage in the reason of a failed step."""

_current: ContextVar[Meter | None] = ContextVar("meter", default=None)


class Meter(ABC):
    """Collects in `added` what one call adds to `total`. Both are usage objects of the library."""

    def __init__(self, total: Any, added: Any) -> None:
        self.total = total
        self.added = added
        self._has_measured = False

    @abstractmethod
    def dump(self, *, totals_only: bool = False) -> Json | None:
        """Returns the added usage, if there is any. `totals_only` omits details, to keep an error's reason short."""

    @abstractmethod
    def _add(self, stored: Json) -> None: ...

    def restore(self, stored: Json | None) -> None:
        """Adds stored usage, unless the call ran in this run of the handler."""
        if stored and not self._has_measured:
            self._add(stored)

    def attach(self, error: Exception) -> None:
        """Stores the usage in the reason of an error, because a failed step has no value."""
        usage = self.dump(totals_only=True) or {}
        # `detach` reads the last mark, which must not be one in the error's own text.
        if usage or _MARK in str(error):
            vars(error)[NOTE] = _MARK + json.dumps(usage, separators=(",", ":")) + vars(error).get(NOTE, "")

    def detach(self, failure: StepFailed) -> None:
        """Restores the usage that `attach` stored, and removes it from the reason."""
        reason, mark, rest = failure.reason.rpartition(_MARK)
        if mark:
            with suppress(ValueError):  # The mark is part of the error's own text.
                usage, end = json.JSONDecoder().raw_decode(rest)
                self.restore(usage)
                failure.reason = reason + rest[end:]


@contextmanager
def measuring(meter: Meter | None) -> Iterator[None]:
    """Makes `meter` the meter of the running call inside the block. `None` turns measuring off."""
    if meter:
        meter._has_measured = True
    outer = _current.set(meter)
    try:
        yield
    finally:
        _current.reset(outer)


def meter_of(usage: object) -> Meter | None:
    """Returns the meter of the running call, if it measures this object."""
    meter = _current.get()
    return meter if meter and meter.total is usage else None
