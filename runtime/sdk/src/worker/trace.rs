//! Gives a handler the trace context of the code that submitted its execution.

use super::extract::{Call, FromCall, Rejection};
use leasehold_core::trace::TraceContext;

/// The span that submitted the execution, if it was given. A [`TraceBridge`](crate::TraceBridge) connects the run to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace(pub Option<TraceContext>);

impl FromCall for Trace {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.erased().trace_context().cloned()))
    }
}
