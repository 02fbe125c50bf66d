//! Validates the request for a *bulk job*, which cancels, replays or reprioritises all executions that match a filter.
//! One mistake can change very many executions, so a doubtful request is rejected.
//!
//! The request is called an `Order`. This file also defines the limits of such jobs. Their records are in
//! [`crate::record::bulk`].

use crate::error::EngineError;
use crate::ids::BulkId;
use crate::record::PRIORITY_MAX;
use crate::search::{Filter, is_end};
use crate::state::PublicState;
use crate::text;

pub use crate::record::bulk::{
    BulkAction, BulkJob, BulkRefusal, BulkRoll, BulkState, IncompleteFlows, Order, ReplayProgress, Target,
};

/// The most jobs that run at once.
pub const RUNNING_MAX: usize = 16;

/// The most jobs that are kept. A new one replaces the oldest that has ended.
pub const KEPT_MAX: usize = 100;

/// The most refused executions, and the most incomplete flows, that a report names.
pub const EXAMPLES_MAX: usize = 20;

impl Order {
    /// Rejects a request that is incomplete or probably a mistake, and narrows its filter to the states that the action
    /// applies to.
    pub fn checked(mut self) -> Result<Self, EngineError> {
        let refuse = |detail: &str| Err(EngineError::invalid_input(detail));
        let action = self.action;
        let applies = |state: &PublicState| match action {
            BulkAction::Cancel => !is_end(*state),
            BulkAction::Replay => is_end(*state),
            BulkAction::Priority => {
                matches!(
                    state,
                    PublicState::Waiting | PublicState::Delayed | PublicState::Resumable | PublicState::RateLimited
                )
            }
        };

        self.filter.check()?;
        text::optional(text::reason, "reason", self.reason.as_deref())?;
        match (action, self.priority) {
            (BulkAction::Priority, Some(0..=PRIORITY_MAX)) | (BulkAction::Cancel | BulkAction::Replay, None) => {}
            (BulkAction::Priority, _) => return refuse(&format!("priority: must be from 0 to {PRIORITY_MAX}")),
            _ => return refuse(&format!("priority: a bulk {action} does not accept a priority; leave it out")),
        }
        if self.limit == Some(0) {
            return refuse("limit: must be at least 1; leave it out for no limit");
        }

        // A filter without states means all states, unless that could change far more than the caller meant.
        if self.filter.states.is_empty() {
            if action == BulkAction::Replay {
                return refuse("state: name the states to replay, such as failed; `ended` includes completed ones");
            }
            if self.filter == Filter::default() {
                return refuse(
                    "filter: a bulk job needs at least one condition; \
                     use the state `open` to select all unfinished executions",
                );
            }
            self.filter.states = PublicState::ALL.to_vec();
        }

        self.filter.states.retain(applies);
        if self.filter.states.is_empty() {
            return refuse(&format!(
                "state: a bulk {action} does not apply to executions in any of these states; select other states"
            ));
        }
        Ok(self)
    }
}

/// Returns the error for an unknown job.
pub fn unknown(bulk_id: BulkId) -> EngineError {
    EngineError::invalid_input(format!("bulk_id: there is no job {bulk_id}; the last {KEPT_MAX} are kept"))
}
