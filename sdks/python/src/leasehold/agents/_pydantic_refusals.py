"""Rejects background work that a Pydantic AI agent starts through `ctx.in_flight`.

Such work runs in memory, outside any step. Nothing stores it, so each run of the handler would repeat it.
"""

from __future__ import annotations

from typing import Any, NoReturn

from pydantic_ai import RunContext

from ..errors import Permanent


def refuse_background_work(ctx: RunContext[Any]) -> None:
    """Makes `ctx.in_flight` fail the execution when this agent run uses it."""
    # The library refuses it only inside a step.
    vars(ctx.in_flight).update(start=_refuse_in_flight, register=_refuse_in_flight)


def _refuse_in_flight(*arguments: object, **named: object) -> NoReturn:
    raise Permanent(
        "work in `ctx.in_flight` is not stored, so each run would repeat it; move it to a tool", category="step_refused"
    )
