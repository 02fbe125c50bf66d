//! Selects what the access check must look at, for the operations where that depends on the arguments.
//!
//! Each function returns the [`Name`]s of one call: the ids, lanes and limits to check, and the details for its audit
//! entry. To "name" a call means to build that list. An operation's row in the table of operations refers to its
//! function with `names_from`.

use super::subject::Name::{self, Execution, Flow, Label, Lane, Output};
use leasehold_contract::{
    CancelExecution, CompleteExecution, DeliverApproval, EdgeDirection, EventFamily, FenceTriple, ImportActors,
    SetFlowRetention, StartBulk, Subscribe,
};
use leasehold_core::ids::{BudgetId, ExecutionId, FlowId, LaneId};
use leasehold_operations::Scope;
use serde_json::json;
use std::collections::BTreeSet;

/// Names any number of lanes, and then the `others`.
pub(super) fn lanes<'l, 'a>(
    lanes: impl IntoIterator<Item = &'l LaneId>,
    others: impl IntoIterator<Item = Name<'a>>,
) -> Vec<Name<'a>> {
    lanes.into_iter().cloned().map(Lane).chain(others).collect()
}

/// Names a completion or a failure. Without a fence it is an operator's action, and needs the scope `operate`.
pub(super) fn ending(id: &mut ExecutionId, fence: FenceTriple) -> Vec<Name<'_>> {
    if fence == FenceTriple::NONE {
        return vec![Name::Scope(Scope::Operate), Execution(id)];
    }
    vec![Name::fenced(*id, fence)]
}

/// Like [`ending`], but an operator's completion also sets a result that other flow members may receive.
pub(super) fn completing(args: &mut CompleteExecution) -> Vec<Name<'_>> {
    if args.fence == FenceTriple::NONE {
        return vec![Name::Scope(Scope::Operate), Output(&mut args.execution_id)];
    }
    ending(&mut args.execution_id, args.fence)
}

/// Names a cancel, which needs the scope `work` if a worker sends it. A repeated cancel succeeds under any fence, so
/// the engine cannot be relied on to check the lease.
pub(super) fn cancelling(args: &mut CancelExecution) -> Vec<Name<'_>> {
    if args.source.is_worker() {
        return vec![Name::Scope(Scope::Work), Name::unfenced(args.execution_id)];
    }
    vec![Execution(&mut args.execution_id), Name::change(json!({"reason": args.reason}))]
}

/// Names a vote on an approval. The voter that the request claims goes only into the audit entry.
pub(super) fn voting(args: &mut DeliverApproval) -> Vec<Name<'_>> {
    let change = json!({
        "vote": args.signal_name,
        "sent_as": args.source_identity,
        "at": args.waitpoint.key(),
        "waitpoint_id": args.waitpoint.id(),
    });
    vec![Execution(&mut args.execution_id), Name::change(change)]
}

/// Names an execution, and its flow if the call gives one.
pub(super) fn cascading<'a>(id: &'a mut ExecutionId, flow: Option<&'a mut FlowId>) -> Vec<Name<'a>> {
    [Execution(id)].into_iter().chain(flow.map(Flow)).collect()
}

/// Names a flow, and the member whose dependencies are listed.
pub(super) fn edges_of<'a>(flow: &'a mut FlowId, direction: &'a mut EdgeDirection) -> Vec<Name<'a>> {
    let (EdgeDirection::Outgoing(id) | EdgeDirection::Incoming(id)) = direction;
    vec![Flow(flow), Execution(id)]
}

/// Names a charge to a budget. It carries no fence, so the execution's lane is read each time.
pub(super) fn spending(budget_id: BudgetId, execution_id: Option<ExecutionId>) -> Vec<Name<'static>> {
    [Name::Budget(budget_id)].into_iter().chain(execution_id.map(Name::unfenced)).collect()
}

/// Names a flow, and the time for which the call would keep it.
pub(super) fn flow_retention(args: &mut SetFlowRetention) -> Vec<Name<'_>> {
    // Without a maximum age, the flow either inherits the server's rule or is kept for ever. Inheriting counts as 0, so
    // that it passes any maximum retention of the caller.
    let kept_ms = args.max_age_ms.unwrap_or(if args.inherit { 0 } else { u64::MAX });
    vec![Name::whole(args), Flow(&mut args.flow_id), Name::Retention(kept_ms)]
}

/// Names a subscription to events. Those of the audit log span all namespaces, and need the scope `admin`.
pub(super) fn subscribing(args: &mut Subscribe) -> Vec<Name<'_>> {
    match args.family {
        Some(EventFamily::Audit) => vec![Name::Scope(Scope::Admin), Name::Everything("the audit log")],
        _ => vec![Name::Namespace(&mut args.namespace)],
    }
}

/// Names a bulk job. `Checked::start_bulk` confines its filter.
pub(super) fn bulk_job(args: &mut StartBulk) -> Vec<Name<'_>> {
    let change = Name::whole(args);
    let priority = Name::Priority(args.priority.unwrap_or(0));
    let job = (!args.dry_run || args.bulk_id.is_some()).then_some(Name::Job(&mut args.bulk_id));
    [change, priority, Label(if args.dry_run { &"preview" } else { &args.action })].into_iter().chain(job).collect()
}

/// Describes an import for the audit entry. `Checked::import_actors` confines its states.
pub(super) fn importing(args: &ImportActors) -> Vec<Name<'static>> {
    let names: BTreeSet<_> = args.items.iter().map(|item| &item.name).collect();
    let states = args.items.len();
    vec![Name::change(json!({"states": states, "overwrite": args.overwrite, "dry_run": args.dry_run, "names": names}))]
}
