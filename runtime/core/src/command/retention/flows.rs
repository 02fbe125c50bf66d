//! Removes a finished flow in bounded steps.
//!
//! The first steps check, one page at a time, that every member may be removed. Then the flow's main record (the
//! header) is deleted, which hides the flow, followed by the members in order. The summary, which counts the members by
//! state, also stores the progress, so it is deleted last.
//!
//! Cleanup markers bring the retention duty back to a flow at a given time. `FlowAgain` requests another check.
//! `FlowRemains` marks a partly removed flow, and is written automatically with its summary (`CleanupMarker::derived`).
//!
//! If you reuse the id of a large flow that is still being deleted, you get a retryable error.

use super::executions::{is_due, is_idle, is_past_retention, raise_horizon, remove};
use super::markers::{discard, set_marker};
use crate::command::Subject;
use crate::command::create::create_execution::DEDUP_WINDOW_MS;
use crate::command::flow::{FlowCommand, FlowView, Halt, On};
use crate::command::partition_rule::PartitionRule;
use crate::error::{EngineError, Entity};
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::{Flow, FlowKey, FlowRecord, FlowSummary, PAGE_MEMBERS};
use crate::record::{Execution, Named, Record, RecordKey};
use crate::retention::{CleanupMarker, Cutoffs, FlowRemoval, Reminded, RemovedFlow, check_age};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The most members that one step removes.
const STEP_MEMBERS: usize = 64;

/// The delay before rechecking a flow whose members have finished but which still has work left.
const AGAIN_MS: u64 = 60_000;

/// Reads a record without halting if it is not loaded, so that all missing records are loaded together.
fn find(view: &mut View<'_>, key: FlowKey) -> Option<FlowRecord> {
    match view.get(&key.into())? {
        Record::Flow(record) => Some(record),
        _ => None,
    }
}

fn summary(view: &mut View<'_>, flow_id: FlowId) -> Option<Arc<FlowSummary>> {
    match find(view, FlowKey::Summary(flow_id))? {
        FlowRecord::Summary(summary) => Some(summary),
        _ => None,
    }
}

fn members(view: &mut View<'_>, flow_id: FlowId, page: u32) -> Result<Vec<ExecutionId>, EngineError> {
    match find(view, FlowKey::MemberPage(flow_id, page)) {
        Some(FlowRecord::MemberPage(page)) => Ok(page.members.clone()),
        _ => Err(EngineError::corruption("flow_member_page", "record", &format!("{flow_id} lacks page {page}"))),
    }
}

/// Refuses a command on a flow whose removal is under way. Its id is free again afterwards.
pub(in crate::command) fn refuse_removed(view: &mut View<'_>, command: &FlowCommand) -> Result<(), EngineError> {
    let flow_id = command.flow_id();
    if find(view, FlowKey::Flow(flow_id)).is_some()
        || summary(view, flow_id).is_none_or(|left| left.removal().is_none())
    {
        return Ok(());
    }
    Err(match command {
        FlowCommand::CreateFlow(_) | FlowCommand::BuildFlow(_) => {
            EngineError::ResourceExhausted { pool: "flow_removal", max: 0, retry_after_ms: Some(1000) }
        }
        _ => EngineError::not_found(Entity::Flow),
    })
}

/// Sets or clears a flow's own retention period.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct KeepFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// The time for which the flow is kept after it finishes.
    pub retention_ms: Option<u64>,
}

impl PartitionRule for KeepFlow {
    fn subject(&self) -> Subject {
        Subject::Flow(self.flow_id)
    }

    fn decide(&self, view: &mut FlowView<'_>, _on: &On<'_>) -> Result<Arc<FlowSummary>, Halt> {
        check_age("max_age_ms", self.retention_ms)?;
        let view = &mut view.view;
        let before = summary(view, self.flow_id).filter(|summary| summary.removal().is_none());
        let mut next = before.ok_or(EngineError::not_found(Entity::Flow))?;

        if next.kept_until().is_some() && self.retention_ms.is_none() {
            set_marker(view, CleanupMarker::at_once(Reminded::FlowAgain(self.flow_id)));
        }
        Arc::make_mut(&mut next).retention.change(|own| own.retention_ms = self.retention_ms);
        view.put(Record::Flow(FlowRecord::Summary(next.clone())));
        Ok(next)
    }
}

/// Checks one page of a flow's members, or performs one step of the flow's removal.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RemoveFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// The retention rules, with the cut-offs of this sweep.
    pub cuts: Arc<Cutoffs>,
    /// The outcome of the previous step.
    pub checked: Option<FlowChecked>,
}

/// Records that all members from `page` on may be removed. Valid only while the summary is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FlowChecked {
    summary: Arc<FlowSummary>,
    page: u32,
}

/// The outcome of [`RemoveFlow`].
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FlowSwept {
    /// Set if more members must be checked. Pass it to the next step.
    pub checked: Option<FlowChecked>,
    /// True if this step deleted the header.
    pub begun: bool,
    /// The number of members removed.
    pub executions: u64,
}

impl PartitionRule for RemoveFlow {
    fn subject(&self) -> Subject {
        Subject::Flow(self.flow_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![
            FlowKey::Flow(self.flow_id).into(),
            FlowKey::Summary(self.flow_id).into(),
            RemovedFlow::key_of(self.flow_id),
        ]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<FlowSwept, Halt> {
        let view = &mut view.view;
        let flow_id = self.flow_id;
        let now = on.context.now;
        let unchanged = FlowSwept::default();

        // Delete the expired tombstone that `reserve_id` left. The sweep deletes its marker by the sweep's own time, so
        // if that is ahead of `now`, comparing only with `now` would leave the tombstone behind for ever.
        let has_expired = |removed: &Arc<RemovedFlow>| removed.expires_at <= now.max(self.cuts.at);
        if let Some(removed) = view.named(&RemovedFlow::key_of(flow_id)).filter(has_expired) {
            view.set(removed.key(), None);
        }

        let Some(summary) = summary(view, flow_id) else {
            discard(view, CleanupMarker::at_once(Reminded::FlowRemains(flow_id)).key());
            return Ok(unchanged);
        };
        if summary.removal().is_some() {
            return Ok(FlowSwept { executions: remove_members(view, &summary, on)?, ..unchanged });
        }

        let Some(FlowRecord::Flow(flow)) = find(view, FlowKey::Flow(flow_id)) else { return Ok(unchanged) };
        let kept_until = summary.kept_until();
        // Keep the flow while it or any member is unfinished, or its own retention period, if any, is still running.
        if summary.ended_at().is_none() || summary.counts.total() != flow.node_count || Some(now) < kept_until {
            return Ok(unchanged);
        }
        // Check again later if it has deferred work, or is still being built (not yet `sealed`).
        if summary.work_left || summary.cancels_pending || !(flow.sealed || flow.cancelled.is_some()) {
            set_marker(view, CleanupMarker { due_at: self.cuts.at.plus(AGAIN_MS), of: Reminded::FlowAgain(flow_id) });
            return Ok(unchanged);
        }

        // Check the pages backward: the last members tend to finish last, so they are the likeliest to be kept.
        let checked = self.checked.as_ref().filter(|checked| checked.summary == summary);
        let page = checked.map_or(flow.node_count.div_ceil(PAGE_MEMBERS), |checked| checked.page) - 1;
        let found: Vec<_> = members(view, flow_id, page)?.into_iter().map(|id| view.find_execution(id)).collect();
        if view.is_missing_something() {
            return Err(Halt::Missing);
        }

        let failures = self.cuts.rules.kept_failures()?;
        let is_removable = |member: &Arc<Execution>| {
            // The flow's own retention, which has passed by now, replaces the rule of the member's lane.
            let is_released = kept_until.is_some() || is_past_retention(view, member, &self.cuts, &failures, now);
            // The member may also have its own reason to be kept longer, such as its own retention period.
            is_due(view, member, is_released, now)
        };
        if !found.iter().flatten().all(is_removable) {
            return Ok(unchanged);
        }
        for member in found.iter().flatten() {
            // A finished member may still be settling, trimming its journal or pausing a mailbox.
            if !is_idle(view, member, &self.cuts)? {
                return Ok(unchanged);
            }
        }
        if page > 0 {
            return Ok(FlowSwept { checked: Some(FlowChecked { summary, page }), ..unchanged });
        }

        discard(view, FlowKey::Flow(flow_id));
        reserve_id(view, &flow, found.iter().flatten().next(), now);
        // Retention's horizon is the latest finish time of anything that this partition has removed.
        raise_horizon(view, summary.ended_at());
        Ok(FlowSwept { begun: true, executions: remove_members(view, &summary, on)?, ..unchanged })
    }
}

/// Keeps deduplicating the id of a removed `build_flow` flow until its first member's deduplication window ends.
fn reserve_id(view: &mut View<'_>, flow: &Flow, first: Option<&Arc<Execution>>, now: TimestampMs) {
    let window_ms = first.and_then(|first| first.spec.policy.as_ref()?.dedup_window_ms).unwrap_or(DEDUP_WINDOW_MS);
    let &Flow { flow_id, node_count, edge_count, .. } = flow;
    let expires_at = flow.created_at.plus(window_ms);
    if let Some(digest) = flow.digest.filter(|_| now < expires_at) {
        let is_cancelled = flow.cancelled.is_some();
        view.put_named(RemovedFlow { flow_id, digest, node_count, edge_count, is_cancelled, expires_at });
        set_marker(view, CleanupMarker { due_at: expires_at, of: Reminded::FlowAgain(flow_id) });
    }
}

/// Removes the next members with their inbound dependencies, and returns their number.
fn remove_members(view: &mut View<'_>, summary: &FlowSummary, on: &On<'_>) -> Result<u64, EngineError> {
    let flow_id = summary.flow_id;
    let mut cursor = summary.removal().unwrap_or_default();
    let mut removed = 0;
    // `page` is a page of members, whereas `cursor.page` counts the current member's pages of inbound edges.
    let page = cursor.member / PAGE_MEMBERS;

    let offset = (cursor.member % PAGE_MEMBERS) as usize;
    for id in members(view, flow_id, page)?.into_iter().skip(offset).take(STEP_MEMBERS) {
        let key = FlowKey::Member(flow_id, id.uuid());
        if let Some(FlowRecord::Member(member)) = find(view, key) {
            // A member with many inbound edges takes one step for each extra page of them.
            if let Some(further) = member.in_pages().nth(cursor.page as usize) {
                if let Some(FlowRecord::InPage(listed)) = find(view, further) {
                    listed.edges.iter().for_each(|edge| discard(view, FlowKey::Edge(flow_id, edge.edge_id)));
                }
                discard(view, further);
                cursor.page += 1;
                break;
            }

            let edges = member.first_in.iter().map(|edge| FlowKey::Edge(flow_id, edge.edge_id));
            let cancels = member.inbound.policy.map(|_| FlowKey::SiblingCancels(flow_id, id.uuid()));
            edges.chain(member.out_pages()).chain(cancels).chain([key]).for_each(|key| discard(view, key));
        }

        if let Some(execution) = view.find_execution(id).filter(|found| found.flow_id == Some(flow_id)) {
            remove(view, &execution, on.context.now);
            removed += 1;
        }
        cursor = FlowRemoval { member: cursor.member + 1, page: 0 };
        if view.staged_set().rows() >= on.limits.rows {
            break;
        }
    }

    let done = cursor.member >= summary.counts.total();
    if done || cursor.member / PAGE_MEMBERS > page {
        discard(view, FlowKey::MemberPage(flow_id, page));
    }
    let mut next = summary.clone();
    next.retention.change(|own| own.removal = Some(cursor));
    view.set(FlowKey::Summary(flow_id).into(), (!done).then(|| Record::Flow(next.into())));
    Ok(removed)
}
