"""Finds the parts of a Pydantic AI agent that may reject or change its model's text.

The adapter normally sends that text to the execution's stream as it arrives. That would show readers text that a
validator or hook later rejects or redacts. So if `checks_output` is true, only the final output is streamed, and if
`filters_events` is true, nothing is.
"""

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
"""The hooks that can see a response or the output, and replace or reject it."""


def capabilities_of(ctx: RunContext[Any]) -> Iterator[AbstractCapability[Any]]:
    """Yields all capabilities of the agent's run, including those inside wrappers."""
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
    """Returns true if a validator, an output function, a content filter or a hook may reject or change the text."""
    if has_validators(ctx) or _has_text_function(ctx):
        return True
    return any(
        isinstance(one, RaiseContentFilterError) or any(_has_hook(one, hook) for hook in _CHECKS)
        for one in capabilities_of(ctx)
    )


def filters_events(ctx: RunContext[Any]) -> bool:
    """Returns true if a capability can rewrite the library's stream of events, for example to redact it.

    The application then shows its users other text than the final output has, so even that output is not safe to
    stream. A `ProcessEventStream` whose handler is a coroutine function only observes the events. Any other handler,
    such as an async generator, may replace them.
    """
    return any(
        not inspect.iscoroutinefunction(one.handler)
        if isinstance(one, ProcessEventStream)
        else _has_hook(one, "wrap_run_event_stream")
        for one in capabilities_of(ctx)
    )


def _has_text_function(ctx: RunContext[Any]) -> bool:
    """Returns true if the model's text is passed to an output function, which may change or reject it.

    A run can override the agent's `output_type`, and only the library's internal execution graph knows the type in
    effect. The private `_output_submitter` leads to that graph's state.
    """
    submitter: Any = ctx._output_submitter
    schema = submitter.ctx.deps.output_schema if submitter else None
    return bool(schema and schema.text_processor and schema.text_processor.get_output_context(schema).has_function)


def _has_hook(capability: AbstractCapability[Any], hook: str) -> bool:
    """Returns true if the application implements this hook. Hooks of Pydantic AI and of Leasehold do not count."""
    if isinstance(capability, Hooks) and capability._get(hook):
        return True
    return not getattr(type(capability), hook).__module__.startswith(("pydantic_ai.", "leasehold."))
