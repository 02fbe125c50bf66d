//! Checks the invariants of records and changes, whichever command caused them. Nothing here repairs a record.
//!
//! The server needs only the checks in `journal`, for the operation `check_journals`. The others require the feature
//! `test-checks`. Tests run them after every step, so that a failure names the step that broke the invariant.

#[cfg(feature = "test-checks")]
mod change;
#[cfg(feature = "test-checks")]
mod flow;
mod journal;
#[cfg(feature = "test-checks")]
mod record;
#[cfg(feature = "test-checks")]
mod steps;
#[cfg(feature = "test-checks")]
mod time_order;
#[cfg(feature = "test-checks")]
mod waits;

#[cfg(feature = "test-checks")]
pub use change::{check_change, check_changes};
#[cfg(feature = "test-checks")]
pub use flow::{FlowViolation, check_flow, check_flow_changes, check_member};
pub use journal::{check_child, check_journal};
#[cfg(feature = "test-checks")]
pub use record::check_execution;
#[cfg(feature = "test-checks")]
pub use time_order::{check_execution_times, check_time_order, check_waits_times};
#[cfg(feature = "test-checks")]
pub use waits::{check_wait_changes, check_waitpoint, check_waits, check_waits_of};

use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::Execution;

/// A rule that does not hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{execution_id}: broken rule: {rule} ({detail})")]
pub struct Violation {
    /// The execution that violates the invariant.
    pub execution_id: ExecutionId,
    /// Which rule, in words.
    pub rule: &'static str,
    /// A description of the violation.
    pub detail: String,
}

/// Fails with the rule unless it holds.
fn ensure(execution: &Execution, holds: bool, rule: &'static str) -> Result<(), Violation> {
    if holds {
        return Ok(());
    }
    let vector = execution.vector();
    let detail = format!(
        "{}, {}, {}, {}, {}, {}, lease epoch {}, {} attempts",
        vector.lifecycle_phase(),
        vector.ownership_state(),
        vector.eligibility_state(),
        vector.blocking_reason(),
        vector.terminal_outcome(),
        vector.attempt_state(),
        execution.lease_epoch,
        execution.total_attempt_count,
    );
    Err(Violation { execution_id: execution.id, rule, detail })
}

/// Turns the failure to decode one of an execution's extensions (optional fields) into a violation.
fn readable<T>(execution: &Execution, tag: Result<T, EngineError>) -> Result<T, Violation> {
    tag.map_err(|error| Violation {
        execution_id: execution.id,
        rule: "its tags can be read",
        detail: error.to_string(),
    })
}
