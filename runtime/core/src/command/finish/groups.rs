//! Applies the stored cancel of a [group](crate::record::group) to its members.
//!
//! A group is a name that executions are submitted with, so that they can be cancelled together. Each partition stores
//! the time of the cancellation, the *cut-off*. It *covers* the executions that joined the group up to that time.

use super::cancel_execution::CancelExecution;
use crate::command::execution_rule::ExecutionRule;
use crate::command::leases::fencing::{FenceTriple, Source};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::log::Notice;
use crate::record::Execution;
use crate::record::group::{GroupCancel, Membership};
use crate::view::View;
use std::sync::Arc;

/// The source of the cancellation of a member.
const CANCELLED_BY: &str = "group";

/// Returns the group cancellation that covers an execution. Reads no record if the execution has no group.
pub(crate) fn cancel_of(view: &mut View<'_>, execution: &Execution) -> Result<Option<Arc<GroupCancel>>, EngineError> {
    let Some((name, _)) = execution.group()? else { return Ok(None) };
    match view.named::<GroupCancel>(&GroupCancel::key_of(&execution.spec.namespace, &name)) {
        Some(cancel) if cancel.covers(execution)? => Ok(Some(cancel)),
        _ => Ok(None),
    }
}

/// Exempts an execution from its group's stored cancellation, by dating its membership after the cut-off. Work that
/// starts after a cancellation must survive it, even if the nodes' clocks differ.
pub(crate) fn exempt(view: &mut View<'_>, next: &mut Execution) -> Result<(), EngineError> {
    let Some(cancel) = cancel_of(view, next)? else { return Ok(()) };
    next.set_extension(&Membership { name: cancel.name.clone(), since: Some(cancel.cut_off.plus(1)) })
}

/// Calls [`exempt`] for a new execution, unless it inherited its group from a parent.
pub(crate) fn exempt_root(view: &mut View<'_>, next: &mut Execution) -> Result<(), EngineError> {
    // An inherited membership carries the time at which the parent joined. A *root*, which names its group itself, has
    // no such time.
    let is_root = next.extension::<Membership>()?.is_some_and(|own| own.since.is_none());
    if is_root { exempt(view, next) } else { Ok(()) }
}

/// Cancels an unfinished execution if its group's cancellation covers it. Returns true if it did.
///
/// Pass `reporter`, the worker's fence, if the handler has already returned. The cancellation then counts as the
/// worker's own, so nothing waits for the handler to stop.
pub(crate) fn cancel_if_covered(
    view: &mut View<'_>,
    context: &Context,
    execution: &Execution,
    reporter: Option<FenceTriple>,
) -> Result<bool, Rejection> {
    let Some(cancel) = cancel_of(view, execution)?.filter(|_| !execution.vector().is_terminal()) else {
        return Ok(false);
    };

    let source = if reporter.is_some() { Source::LeaseHolder } else { Source::Custom(CANCELLED_BY.to_owned()) };
    let fence = reporter.unwrap_or_default();
    CancelExecution { execution_id: execution.id, reason: cancel.reason.clone(), source, fence, if_replays: None }
        .decide(view, context)?;
    let notice = Notice::CancelRequested { reason: cancel.reason.clone(), source: CANCELLED_BY.to_owned() };
    view.notify_of(execution.id, context.now, notice);
    Ok(true)
}

/// Gives an execution the group of a later request for the same work.
pub(crate) fn rejoin(view: &mut View<'_>, next: &mut Execution, wanted: &Execution) -> Result<(), EngineError> {
    next.copy_extension::<Membership>(wanted)?;
    next.show_group()?;
    exempt_root(view, next)
}
