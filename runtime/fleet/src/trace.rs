//! Opens the span of a run, and connects it to the trace of its submit.
//!
//! The span `run KIND` is a consumer span with a link to the span that submitted it. Its attributes are `execution_id`,
//! `kind`, `attempt`, `link.trace_id` and `link.span_id`. The span `step NAME` covers one try of a step, and has the
//! attribute `name`. A run or a try that fails has the status `ERROR`. The Python and TypeScript SDKs use the same
//! spans, without the two `link.` attributes.

use crate::lease::Lease;
use leasehold_contract::Task;
use leasehold_core::trace::TraceContext;
use std::sync::OnceLock;
use tracing::Span;
use tracing::field::Empty;

static BRIDGE: OnceLock<&dyn TraceBridge> = OnceLock::new();

/// Translates between `tracing` spans and W3C trace contexts, usually with `tracing-opentelemetry`.
///
/// Install it with [`set_trace_bridge`]. The manual's page on traces has a complete implementation.
pub trait TraceBridge: Send + Sync {
    /// Returns the context of a span, or `None` if it is not part of a trace.
    fn context_of(&self, span: &Span) -> Option<TraceContext>;

    /// Sets the parent of a span that has not been entered yet.
    fn set_parent(&self, span: &Span, parent: &TraceContext);

    /// Links a span to the span that submitted its task.
    fn add_link(&self, span: &Span, submit: &TraceContext);
}

/// Makes submits carry the current span, and runs continue its trace.
///
/// The bridge applies to the whole process, like a global subscriber. Returns false if one is already installed.
pub fn set_trace_bridge(bridge: &'static dyn TraceBridge) -> bool {
    BRIDGE.set(bridge).is_ok()
}

/// Returns the context of the current span, if a bridge is installed.
pub fn current_trace() -> Option<TraceContext> {
    BRIDGE.get()?.context_of(&Span::current())
}

/// Opens the span of one run. It is linked to the submit's span, and is also its child if the task continues the
/// trace.
pub(crate) fn run_span(task: &Task, lease: &Lease) -> Span {
    let submit = lease.trace.as_deref();
    let bridge = BRIDGE.get();
    let span = tracing::info_span!(
        parent: None,
        "run",
        otel.name = exported_name("run", &task.execution_kind),
        otel.kind = "consumer",
        otel.status_code = Empty,
        execution_id = %task.claimed.execution_id,
        attempt = task.claimed.attempt_index.0,
        kind = &*task.execution_kind,
        link.trace_id = submit.map(TraceContext::trace_id),
        link.span_id = submit.map(TraceContext::span_id),
    );

    if let Some((bridge, submit)) = bridge.zip(submit) {
        if lease.terms.as_ref().is_some_and(|terms| terms.continues_trace) {
            bridge.set_parent(&span, submit);
        }
        bridge.add_link(&span, submit);
    }
    span
}

/// Opens the span of a call from another node, as a child of the caller's. A call without a trace gets none.
pub fn remote_call_span(caller: Option<&TraceContext>) -> Span {
    let Some((bridge, caller)) = BRIDGE.get().zip(caller) else { return Span::none() };
    let span = tracing::info_span!(parent: None, "remote_call", otel.kind = "server");
    bridge.set_parent(&span, caller);
    span
}

/// Opens the span of one try of a step.
pub fn step_span(name: &str) -> Span {
    tracing::info_span!("step", otel.name = exported_name("step", name), otel.status_code = Empty, name)
}

/// Gives the span of a run or a try the status of a failure.
pub fn mark_failed(span: &Span) {
    span.record("otel.status_code", "ERROR");
}

/// Returns the span's name for OpenTelemetry. Without a bridge it returns `None`, because the name would only
/// repeat another field in each log line.
fn exported_name(prefix: &str, name: &str) -> Option<String> {
    BRIDGE.get().map(|_| format!("{prefix} {name}"))
}
