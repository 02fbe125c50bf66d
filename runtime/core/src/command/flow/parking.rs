//! Blocks and unblocks an execution according to its dependencies.
//!
//! "Parking" here only sets the reason why a runnable execution waits, and is not a workflow's park. The state
//! (`vector()`) has room for one reason, so the caller saves any hold or delay as a `Beneath` value.

use super::view::FlowView;
use crate::command::controls::saved_hold;
use crate::decision::Context;
use crate::error::EngineError;
use crate::record::Execution;
use crate::record::flow::Beneath;
use crate::state::{BlockedBy, EligibilityState, Park};
use std::sync::Arc;

/// Blocks a runnable execution on its dependencies. Returns the hold or delay it had, which `unblock` must restore.
pub(super) fn block(
    view: &mut FlowView<'_>,
    execution: &Execution,
    detail: String,
    context: &Context,
) -> Result<Option<Beneath>, EngineError> {
    let vector = execution.vector();
    let beneath = saved_hold::current(execution);

    let mut next = execution.clone();

    // Drop any reservation for a worker's later claim. The delay is saved in `beneath`.
    next.grant = None;
    next.delay_until = None;
    // The time allowed for starting counts only from the moment at which the execution could start.
    next.stop_counting_start()?;
    // An execution that is already blocked by its dependencies keeps the time at which that began.
    next.blocked_at = execution
        .blocked_at
        .filter(|_| vector.eligibility_state() == EligibilityState::BlockedByDependencies)
        .or(Some(context.now));
    next.blocking_detail = Some(detail);

    let vector = next.vector().parked(Park::Blocked(BlockedBy::Dependencies));
    next.transition(vector, context.now);
    view.view.put_execution(Arc::new(next));
    Ok(beneath)
}

/// Unblocks an execution that waits for its dependencies. It becomes eligible, unless `beneath` has a hold or delay.
pub(super) fn unblock(
    view: &mut FlowView<'_>,
    execution: &Execution,
    beneath: Option<Beneath>,
    context: &Context,
) -> Result<(), EngineError> {
    let waits = execution.vector().eligibility_state() == EligibilityState::BlockedByDependencies;
    if !(execution.vector().is_runnable() && waits) {
        return Ok(());
    }

    let mut next = execution.clone();
    let park = saved_hold::apply(&mut next, beneath, context.now);
    next.count_start_from(next.delay_until, context.now)?;
    let vector = next.vector().parked(park);
    next.transition(vector, context.now);
    view.view.put_execution(Arc::new(next));
    Ok(())
}
