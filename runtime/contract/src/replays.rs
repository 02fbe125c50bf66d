//! The answer of a replay, with its warnings.

use crate::{ReplaySteps, Replayed};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `replay_steps_with_warnings`.
pub type ReplayStepsWithWarnings = ReplaySteps;

/// The response of a replay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Replayed)]
#[non_exhaustive]
pub struct ReplayAnswer {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The state of the execution after the command.
    pub public_state: PublicState,
    /// Sentences that name failed undos, and the reversed work on which a forced replay may build.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl ReplayAnswer {
    /// Joins an outcome and its warnings.
    pub const fn new(Replayed { execution_id, public_state }: Replayed, warnings: Vec<String>) -> Self {
        Self { execution_id, public_state, warnings }
    }
}

impl From<Replayed> for ReplayAnswer {
    fn from(replayed: Replayed) -> Self {
        Self::new(replayed, Vec::new())
    }
}

impl From<ReplayAnswer> for Replayed {
    fn from(ReplayAnswer { execution_id, public_state, .. }: ReplayAnswer) -> Self {
        Self { execution_id, public_state }
    }
}
