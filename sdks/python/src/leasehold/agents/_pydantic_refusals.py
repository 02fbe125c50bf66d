"""Refuses the work of Pydantic AI that would go on in memory, beside the steps of a run."""

from __future__ import annotations

from typing import Any, NoReturn

from pydantic_ai import RunContext

from ..errors import Permanent


def refuse_background_work(ctx: RunContext[Any]) -> None:
    # The library refuses it only inside a step.
    vars(ctx.in_flight).update(start=_refuse_in_flight, register=_refuse_in_flight)


def _refuse_in_flight(*arguments: object, **named: object) -> NoReturn:
    raise Permanent(
        "work in `ctx.in_flight` is not stored, so each run would repeat it; move it to a tool", category="step_refused"
    )
