//! Derives, on each read, the text that explains why an execution waits or did not succeed.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::command::MAX_RECLAIMS_EXCEEDED;
use leasehold_core::envelope::readable;
use leasehold_core::flow::{NAMES_SHOWN, SlotState, name_list};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::flow::{FlowKey, InEdge, Member};
use leasehold_core::record::{Execution, Pending};
use leasehold_core::state::{BlockingReason, PublicState};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// Returns the stored detail of a block, or the end of a delay.
pub(crate) fn blocking_detail(execution: &Execution) -> Option<String> {
    execution.blocking_detail.clone().or_else(|| {
        let until = execution.delay_until?;
        Some(match (execution.vector().blocking_reason(), &execution.pending) {
            (BlockingReason::WaitingForRetryBackoff, Some(Pending::Retry { reason, previous_attempt_index, .. })) => {
                format!("retry backoff until {until} (attempt {previous_attempt_index} failed: {})", readable(reason))
            }
            (BlockingReason::PausedByOperator, _) => format!("held; once released, delayed until {until}"),
            _ => format!("delayed until {until}"),
        })
    })
}

/// Returns the reason that the execution's own record gives.
fn own_reason(execution: &Execution) -> Option<String> {
    match execution.vector().public_state() {
        PublicState::Failed if execution.failure_reason.as_deref() == Some(MAX_RECLAIMS_EXCEEDED) => Some(format!(
            "{MAX_RECLAIMS_EXCEEDED}: lost its worker again after {} reclaims in a row (policy max_reclaim_count); \
             check whether it crashes the worker or fails to renew its lease",
            execution.lease_reclaim_count
        )),
        PublicState::Failed | PublicState::Expired => execution.failure_reason.clone(),
        PublicState::Cancelled => execution.cancellation_reason.clone(),
        _ if execution.vector().blocking_reason() == BlockingReason::PausedByOperator => {
            blocking_detail(execution).filter(|reason| !reason.is_empty()).or_else(|| Some("held".to_owned()))
        }
        _ => blocking_detail(execution),
    }
}

/// If dependencies explain the state, returns the verb for the message and the state of the dependencies to name.
fn caused_by(execution: &Execution) -> Option<(&'static str, SlotState)> {
    match execution.vector().public_state() {
        PublicState::WaitingChildren => Some(("waits for", SlotState::Unsatisfied)),
        PublicState::Skipped => Some(("needs", SlotState::Impossible)),
        _ => None,
    }
}

/// A flow member, its execution and its dependencies. A dependency's index in the list is called its *slot*.
pub(crate) type MemberRow = (Arc<Member>, Arc<Execution>, Vec<InEdge>);

impl EngineHandle {
    /// Returns `blocking_detail` for a response. For an open flow member with a name, it lists the awaited upstreams.
    pub(super) async fn detail_of(&self, op: &'static str, execution: &Arc<Execution>) -> EngineResult<Option<String>> {
        if !execution.vector().is_terminal()
            && let Some(row) = self.row_of(op, execution).await?.filter(|(member, ..)| member.name.is_some())
        {
            return Ok(self.reasons(op, &[row]).await?.pop().flatten());
        }
        Ok(blocking_detail(execution))
    }

    /// Returns the reason of an execution's state.
    pub(super) async fn reason_of(&self, op: &'static str, execution: &Arc<Execution>) -> EngineResult<Option<String>> {
        match self.row_of(op, execution).await? {
            Some(row) => Ok(self.reasons(op, &[row]).await?.pop().flatten()),
            None => Ok(own_reason(execution)),
        }
    }

    /// Reads the dependencies of an execution whose state they explain.
    async fn row_of(&self, op: &'static str, execution: &Arc<Execution>) -> EngineResult<Option<MemberRow>> {
        let (Some(flow_id), Some(_)) = (execution.flow_id, caused_by(execution)) else { return Ok(None) };
        let home = execution.id.home();
        let mut members = self.read_required(op, home, [FlowKey::Member(flow_id, execution.id.uuid())]).await?;
        let edges = self.in_edges(op, home, &members).await?.pop();
        Ok(members.pop().zip(edges).map(|(member, edges)| (member, execution.clone(), edges)))
    }

    /// Returns the reason of each of these members of one flow.
    pub(crate) async fn reasons(&self, op: &'static str, rows: &[MemberRow]) -> EngineResult<Vec<Option<String>>> {
        let Some((first, ..)) = rows.first() else { return Ok(Vec::new()) };
        let causes: Vec<_> = rows.iter().map(blocking_upstreams).collect();
        // Read the names of the upstreams that the reasons will show, all in one call.
        let shown = causes.iter().flatten().flat_map(|(_, ids)| ids.iter().take(NAMES_SHOWN));
        let keys: BTreeSet<_> = shown.map(|id| FlowKey::Member(first.flow_id, id.uuid())).collect();
        let upstreams = self.read_required::<Member>(op, first.execution_id.home(), keys).await?;
        let names: HashMap<_, _> = upstreams.iter().map(|member| (member.execution_id, member.label())).collect();

        let reasons = rows.iter().zip(causes).map(|((_, execution, _), causes)| match causes {
            Some((verb, ids)) => {
                Some(format!("{verb} {}", name_list(ids.iter().filter_map(|id| names.get(id).cloned()), ids.len())))
            }
            None => own_reason(execution),
        });
        Ok(reasons.collect())
    }
}

/// Returns the verb and the upstreams, each once, that explain a member's state.
fn blocking_upstreams((member, execution, edges): &MemberRow) -> Option<(&'static str, Vec<ExecutionId>)> {
    let (verb, state) = caused_by(execution)?;
    let mut seen = BTreeSet::new();
    let edges = (0..).zip(edges).filter(|(slot, _)| member.inbound.slot(*slot) == Some(state));
    let ids: Vec<_> = edges.map(|(_, edge)| edge.upstream).filter(|id| seen.insert(*id)).collect();
    (!ids.is_empty()).then_some((verb, ids))
}
