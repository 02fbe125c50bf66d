"""Finds the parts of an agent of Pydantic AI that may reject or change what its model has said."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Any

from pydantic_ai import RunContext
from pydantic_ai.capabilities import (
    AbstractCapability,
    Hooks,
    ProcessEventStream,
    RaiseContentFilterError,
    WrapperCapability,
)

_CHECKS = (
    "after_model_request",
    "wrap_model_request",
    "before_output_validate",
    "after_output_validate",
    "wrap_output_validate",
    "before_output_process",
    "after_output_process",
    "wrap_output_process",
    "after_run",
    "wrap_run",
)


def capabilities_of(ctx: RunContext[Any]) -> Iterator[AbstractCapability[Any]]:
    pending: list[AbstractCapability[Any]] = []
    if ctx.root_capability:
        ctx.root_capability.apply(pending.append)
    while pending:
        yield (capability := pending.pop())
        if isinstance(capability, WrapperCapability):
            capability.wrapped.apply(pending.append)


def has_validators(ctx: RunContext[Any]) -> bool:
    return bool(ctx.agent and ctx.agent._output_validators)


def checks_output(ctx: RunContext[Any]) -> bool:
    if has_validators(ctx) or _has_text_function(ctx):
        return True
    return any(
        isinstance(one, RaiseContentFilterError) or any(_has_hook(one, hook) for hook in _CHECKS)
        for one in capabilities_of(ctx)
    )


def filters_events(ctx: RunContext[Any]) -> bool:
    """Returns true if the application's own readers may get other text than the output has."""
    return any(
        not inspect.iscoroutinefunction(one.handler)
        if isinstance(one, ProcessEventStream)
        else _has_hook(one, "wrap_run_event_stream")
        for one in capabilities_of(ctx)
    )


def _has_text_function(ctx: RunContext[Any]) -> bool:
    """A run may have its own `output_type`, which only the graph knows."""
    submitter: Any = ctx._output_submitter
    schema = submitter.ctx.deps.output_schema if submitter else None
    return bool(schema and schema.text_processor and schema.text_processor.get_output_context(schema).has_function)


def _has_hook(capability: AbstractCapability[Any], hook: str) -> bool:
    """Only the application's code counts."""
    if isinstance(capability, Hooks) and capability._get(hook):
        return True
    return not getattr(type(capability), hook).__module__.startswith(("pydantic_ai.", "leasehold."))
