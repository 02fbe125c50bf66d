//! The answer of a replay, with its warnings.

use crate::Replayed;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
