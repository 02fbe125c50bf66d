//! Defines what a client returns for a submission, for a flow, and for a wait until an execution ends.

use bytes::Bytes;
use leasehold_contract::CreateOutcome;
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::state::PublicState;
use serde::de::{DeserializeOwned, Error as _};
use std::collections::BTreeMap;

/// The result of a submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Submitted {
    /// The new execution, or the existing one with the same key or id.
    pub execution_id: ExecutionId,
    /// True when it existed before. Its content was not changed;
    /// [`Submission::send_compared`](crate::Submission::send_compared) compares it.
    pub duplicate: bool,
}

/// The response to a create, from an embedded engine or a server.
#[derive(Clone)]
pub(super) struct Created {
    pub submitted: Submitted,
    /// The parts in which a duplicate differs, if the answer names them.
    pub differs: Option<Vec<String>>,
}

pub(super) fn created(outcome: CreateOutcome) -> Created {
    let submitted = match outcome {
        CreateOutcome::Created { execution_id, .. } => Submitted { execution_id, duplicate: false },
        CreateOutcome::Duplicate { execution_id } => Submitted { execution_id, duplicate: true },
    };
    Created { submitted, differs: None }
}

/// The result of submitting a whole flow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubmittedFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// The executions of its nodes, by name.
    pub members: BTreeMap<String, ExecutionId>,
    /// True if an identical flow was submitted before.
    pub duplicate: bool,
}

/// The outcome of an execution that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The final state, such as `completed` or `failed`.
    pub public_state: PublicState,
    /// The result that the handler returned, if any.
    pub result: Option<Bytes>,
}

impl Outcome {
    /// Returns true if the execution succeeded.
    pub fn is_success(&self) -> bool {
        self.public_state == PublicState::Completed
    }

    /// Reads the result as JSON. A missing result is read as `null`, and text that is not JSON as a string.
    ///
    /// # Errors
    ///
    /// Fails if the execution did not complete, or if its result has another type.
    /// [`TaskHandle::result`](crate::TaskHandle::result) also returns the reason for a failure.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        if !self.is_success() {
            let state = self.public_state;
            let message = format!("the execution ended as {state}, so it has no result; `explain` shows the reason");
            return Err(serde_json::Error::custom(message));
        }
        crate::results::decode(self.result.as_deref())
    }
}
