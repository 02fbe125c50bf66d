"""Connects submits and runs to OpenTelemetry, if the application has imported it."""

from __future__ import annotations

import sys
from contextlib import AbstractContextManager, nullcontext

from ._values import Json


def _is_used() -> bool:
    return "opentelemetry.trace" in sys.modules


def current() -> Json:
    """Returns `traceparent` and `tracestate` of the current span, if there is one."""
    carrier: Json = {}
    if _is_used():
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        TraceContextTextMapPropagator().inject(carrier)
    return carrier


def run_span(task: Json) -> AbstractContextManager[object]:
    """Opens the span of a run. It links to the submit, and the server decides whether that is also its parent."""
    if not _is_used():
        return nullcontext()
    from opentelemetry import context, trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    carrier = {name: value for name, value in (task.get("trace_context") or {}).items() if value}
    stored = TraceContextTextMapPropagator().extract(carrier, context.Context())
    submit = trace.get_current_span(stored).get_span_context()
    parent = stored if (task.get("terms") or {}).get("continues_trace") else context.Context()

    attributes = {"execution_id": task["id"], "kind": task["execution_kind"], "attempt": task["attempt_index"]}
    links = [trace.Link(submit)] if submit.is_valid else []
    return trace.get_tracer("leasehold").start_as_current_span(
        f"run {task['execution_kind']}", parent, trace.SpanKind.CONSUMER, attributes=attributes, links=links
    )


def step_span(name: str) -> AbstractContextManager[object]:
    if not _is_used():
        return nullcontext()
    from opentelemetry import trace

    return trace.get_tracer("leasehold").start_as_current_span(f"step {name}", attributes={"name": name})
