//! `change_priority`: set the priority of an execution that neither runs nor has ended.
//!
//! A suspended execution is accepted too, and keeps the new priority when it resumes.

use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::error::ContentionKind;
use crate::event::Fact;
use crate::ids::ExecutionId;
use crate::record::PRIORITY_MAX;
use crate::state::PublicState;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `change_priority`.
///
/// Refused with `execution_not_found` and `execution_not_eligible` (active or ended), in this order.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ChangePriority {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// Higher first; clamped to 0..=9000.
    pub new_priority: i32,
}

/// The response of `change_priority`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Changed {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The priority as stored.
    pub priority: i32,
}

impl ExecutionRule for ChangePriority {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Changed, Rejection> {
        let execution = view.execution(self.execution_id)?;
        if !execution.vector().is_runnable() && execution.vector().public_state() != PublicState::Suspended {
            return Err(ContentionKind::ExecutionNotEligible.into());
        }

        let old = execution.priority;
        let new = self.new_priority.clamp(0, PRIORITY_MAX);
        if old != new {
            let mut next = (*execution).clone();
            next.priority = new;
            // Also drop any boost that has moved the execution ahead of all priorities after a long wait.
            next.extras.change(|extras| extras.aged_in = None);
            next.last_mutation_at = context.now;
            view.emit(next.id, context.now, Fact::PriorityChanged { old, new });
            view.put_execution(Arc::new(next));
        }
        Ok(Changed { execution_id: self.execution_id, priority: new })
    }
}
