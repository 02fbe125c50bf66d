//! `complete_execution`: end the execution with success.
//!
//! This is how a worker reports its handler's result. An operator may also complete a running execution, without a
//! fence. A retry under the same lease gets the same response.

use crate::command::create::create_execution::PAYLOAD_BYTES_MAX;
use crate::command::leases::fencing::{self, FenceTriple, OnExpiry, Source};
use crate::command::leases::leasing;
use crate::command::{ExecutionRule, text};
use crate::decision::{Context, Rejection};
use crate::error::{EngineError, StateKind, ValidationKind};
use crate::ids::{AttemptIndex, ExecutionId};
use crate::record::{BlobKey, BlobKind, Execution, INLINE_RESULT_BYTES_MAX, ResultRef};
use crate::state::{AttemptLifecycle, PublicState, TerminalOutcome};
use crate::view::View;
use bytes::Bytes;
use std::sync::Arc;

/// Arguments of `complete_execution`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CompleteExecution {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// Proof of the lease; optional for an operator.
    pub fence: FenceTriple,
    /// The attempt that ends, if the caller names it.
    pub attempt_index: Option<AttemptIndex>,
    /// The result, at most [`PAYLOAD_BYTES_MAX`] bytes. An empty result is different from `None`.
    pub result_payload: Option<Bytes>,
    /// The encoding of the result; the engine does not interpret it.
    pub result_encoding: Option<String>,
    /// The party that requests the change.
    pub source: Source,
}

/// The response of `complete_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Completed {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Always completed.
    pub public_state: PublicState,
}

impl ExecutionRule for CompleteExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Completed, Rejection> {
        if self.result_payload.as_ref().is_some_and(|bytes| bytes.len() > PAYLOAD_BYTES_MAX) {
            return Err(EngineError::validation(
                ValidationKind::PayloadTooLarge,
                format!("result over {PAYLOAD_BYTES_MAX} bytes"),
            )
            .into());
        }
        text::optional(text::label, "result_encoding", self.result_encoding.as_deref())?;

        let done = Completed { execution_id: self.execution_id, public_state: PublicState::Completed };
        // Recognize a retry before validating the fence, because the first call has released the lease.
        if let Some(execution) = view.find_execution(self.execution_id)
            && execution.vector().terminal_outcome() == TerminalOutcome::Success
            && fencing::ended_under(&execution, &self.fence)
        {
            return Ok(done);
        }

        // Check the lease. An operator needs no fence, and an overdue lease is marked as expired although the call
        // fails.
        let held = fencing::validate(view, context, self.execution_id, &self.fence, &self.source, OnExpiry::Mark)?;
        check_index(&held.execution, self.attempt_index)?;
        // A result that must be sent to a parent in another partition has a lower size limit.
        crate::command::posts::check_result(&held.execution, self.result_payload.as_ref().map_or(0, Bytes::len))?;

        let now = context.now;
        let mut next = (*held.execution).clone();
        leasing::end_attempt(&mut next, AttemptLifecycle::EndedSuccess, None, None, now);
        self.store_result(view, &mut next);
        leasing::release(view, &mut next, "completed", now);
        leasing::terminate(view, &mut next, TerminalOutcome::Success, false, now);
        view.put_execution(Arc::new(next));
        Ok(done)
    }
}

impl CompleteExecution {
    /// Stores a small result inside the execution's record, and a larger one as a separate blob.
    fn store_result(&self, view: &mut View<'_>, next: &mut Execution) {
        next.result_encoding.clone_from(&self.result_encoding);
        next.result = self.result_payload.as_ref().map(|bytes| {
            if bytes.len() <= INLINE_RESULT_BYTES_MAX {
                return ResultRef::Inline(bytes.to_vec());
            }
            view.put_blob(BlobKey { execution: self.execution_id.uuid(), kind: BlobKind::Result }, Some(bytes.clone()));
            ResultRef::Stored(bytes.len() as u32)
        });
    }
}

/// Refuses an attempt index that is not the current one.
pub(crate) fn check_index(execution: &Execution, index: Option<AttemptIndex>) -> Result<(), Rejection> {
    if index.is_some_and(|index| index != execution.current_attempt_index()) {
        return Err(StateKind::StaleLease.into());
    }
    Ok(())
}
