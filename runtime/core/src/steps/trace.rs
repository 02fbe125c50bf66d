//! Decides whether a run's span belongs to the distributed trace of its submit, or starts a new trace. Work that can
//! run for ever must start new ones, or a single trace would grow without bound.
//!
//! These start a new trace:
//!
//! - a workflow that has restarted;
//! - a detached child, which its parent does not wait for;
//! - work without a parent that an actor's method has sent;
//! - a `tell`, a message to an actor whose sender does not wait for the result.
//!
//! A `tell` is recognised by its `on_failure` option, which by default pauses the mailbox. So a client's `ask` also
//! starts a new trace if you set that option to pause the mailbox.
//!
//! Messages that an actor handles in one batch share the span of the first message.

use super::head::ChildRole;
use crate::error::EngineError;
use crate::mailbox::OnFailure;
use crate::record::Execution;

impl Execution {
    /// Returns true if a run belongs to the trace of the submit.
    ///
    /// Detached work and restarted workflows can continue for ever, so each of their runs starts a new trace.
    pub fn continues_trace(&self) -> Result<bool, EngineError> {
        let Some(trace) = self.extras.get().and_then(|extras| extras.trace_context.as_ref()) else { return Ok(false) };
        if self.journal()?.is_some_and(|journal| journal.restarted_at > 0) {
            return Ok(false);
        }
        if let Some(parent) = self.parent()? {
            return Ok(parent.role != ChildRole::Detached);
        }

        let is_tell = self.message()?.is_some_and(|message| message.is_actor && message.on_failure == OnFailure::Pause);
        Ok(!is_tell && !trace.is_from_actor())
    }
}
