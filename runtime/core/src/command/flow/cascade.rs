//! Propagates the outcome of a finished member through its [flow](crate::flow).
//!
//! A finished member resolves its outgoing dependencies. That may satisfy a dependent's join (`inbound`), which
//! unblocks the dependent, or make the join impossible, which skips it. A skipped member has finished too, so the
//! process repeats.
//!
//! The work is a stack of items, processed until the change set is full. The same commit stores the rest as the flow's
//! [`Continuation`]. Each item rereads its member first, so it is safe to repeat, or to run after the member has
//! changed.
//!
//! ```text
//!  ended ──▶ Resolve ──▶ join ──▶ Pending      counters
//!    ▲                     ├────▶ Satisfied    payload, unblock ─┐
//!    │                     └────▶ Impossible   skip ─────────────┤
//!    └─────────────────────────────┴──────── CancelSiblings ◀────┘
//! ```
//!
//! The traversal is depth-first, and a member leaves the stack before its last dependency is followed. So the stack is
//! no deeper than the longest path in the graph.
//!
//! `Bucket` classifies the finished member's outcome for the join. `CancelSiblings` cancels the other members that a
//! decided join was still waiting for. An unblocked member gets back the hold or start date saved in `beneath`.

use super::edges::{in_page, out_page, upstreams};
use super::view::{FlowView, Halt};
use super::{parking, passing, replay_step};
use crate::command::controls::saved_hold;
use crate::command::finish::cancel_execution::CancelExecution;
use crate::command::leases::leasing;
use crate::command::{CommandSource, ExecutionRule, FenceTriple};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::flow::{Bucket, EdgeGroupPolicy, Resolution, SlotState};
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::{
    Continuation, FlowKey, Listed, Member, OutEdge, PAGE_MEMBERS, PendingCancels, Replays, SiblingCancels, Work,
};
use crate::state::{AttemptLifecycle, TerminalOutcome};
use crate::view::Need;
use std::sync::Arc;

/// The size limits of a change set. Work beyond them is left for later commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of rows or keys written.
    pub rows: usize,
    /// The maximum bytes of results copied into payloads.
    pub bytes: usize,
}

impl Limits {
    /// The limits of the engine.
    pub const DEFAULT: Self = Self { rows: 512, bytes: 4 << 20 };
}

/// The most rows one piece of work writes: a member, its execution, its event
/// and its payload, and the record of what its join cancels.
const PIECE_ROWS: usize = 5;

/// Counts of the work that a cascade has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    /// Dependencies that were resolved.
    pub resolved: u32,
    /// Members that were skipped.
    pub skipped: u32,
    /// Members that were cancelled.
    pub cancelled: u32,
}

/// The work on one flow within one decision.
pub(super) struct Cascade<'v, 'a> {
    view: &'v mut FlowView<'a>,
    context: &'v Context,
    limits: Limits,
    flow_id: FlowId,
    /// The stack of work. The last item runs first.
    work: Vec<Work>,
    /// The members that the flow's cancellation still has to cancel.
    pending: Option<PendingCancels>,
    pub(super) tally: Tally,
}

impl<'v, 'a> Cascade<'v, 'a> {
    /// Loads the work that earlier commits left. `fresh` work goes below it on the stack, so it runs afterward.
    pub(super) fn open(
        view: &'v mut FlowView<'a>,
        context: &'v Context,
        limits: Limits,
        flow_id: FlowId,
        fresh: Vec<Work>,
    ) -> Result<Self, Halt> {
        let summary = view.summary(flow_id)?;
        let mut work = fresh;
        if summary.work_left
            && let Some(left) = view.find_continuation(FlowKey::Continuation(flow_id))?
        {
            work.extend(left.work.iter().cloned());
        }

        let pending = if summary.cancels_pending {
            view.find_pending_cancels(FlowKey::PendingCancels(flow_id))?.map(|pending| (*pending).clone())
        } else {
            None
        };
        Ok(Self { view, context, limits, flow_id, work, pending, tally: Tally::default() })
    }

    /// Works until nothing is left or the change set is full. Always processes one item, so every call makes progress.
    pub(super) fn run(mut self) -> Result<Tally, Halt> {
        let mut acted = false;
        while !acted || self.has_room() {
            if let Some(work) = self.work.pop() {
                // Stop after a replay, because a member must not be replayed and end again in one change set.
                let is_last = matches!(work, Work::Replay(_));
                self.process(work)?;
                if is_last {
                    break;
                }
            } else if !self.cancel_next()? {
                break;
            }
            acted = true;
        }
        self.close()
    }

    /// Stores the remaining work without doing any of it.
    pub(super) fn close(self) -> Result<Tally, Halt> {
        let summary = self.view.summary(self.flow_id)?;
        let mut next = (*summary).clone();
        next.work_left = !self.work.is_empty();
        next.cancels_pending = self.pending.is_some();

        if next.work_left {
            self.view.put(Continuation { flow_id: self.flow_id, work: self.work });
        } else if summary.work_left {
            self.view.delete(FlowKey::Continuation(self.flow_id));
        }
        match self.pending {
            Some(pending) => self.view.put(pending),
            None if summary.cancels_pending => self.view.delete(FlowKey::PendingCancels(self.flow_id)),
            None => {}
        }

        if next != *summary {
            next.last_summary_update_at = self.context.now;
            self.view.put(next);
        }
        Ok(self.tally)
    }

    fn has_room(&self) -> bool {
        self.view.rows() + PIECE_ROWS <= self.limits.rows && self.view.blob_bytes < self.limits.bytes
    }

    /// Estimates how many more pieces fit, which sets how far to load ahead.
    fn room(&self) -> usize {
        // A typical piece writes two rows, the member and its execution.
        (self.limits.rows.saturating_sub(self.view.rows()) / 2).max(1)
    }

    fn process(&mut self, work: Work) -> Result<(), Halt> {
        match work {
            Work::Resolve { upstream, next, outcome } => self.resolve_next(upstream, next, outcome),
            Work::Recheck { downstream, next } => self.recheck(downstream, next),
            Work::Release { next } => self.release(next),
            Work::CancelSiblings { downstream } => self.cancel_siblings(downstream),
            Work::Replay(replays) => self.replay(replays),
        }
    }

    /// Starts the members of a flow whose last part `build_flow` has just stored, which *seals* it.
    ///
    /// Each call handles one member, the first from position `next` on that needs it. It unblocks a member without
    /// dependencies, or resolves the dependents of one that finished before the seal.
    fn release(&mut self, next: u32) -> Result<(), Halt> {
        let count = self.view.flow(self.flow_id)?.node_count;
        let ahead: Vec<u32> = (next..count).take(self.room()).collect();
        let ids = members_at(self.view, self.flow_id, &ahead)?;
        self.need_members(&ids)?;

        for (ordinal, id) in ahead.iter().zip(&ids) {
            let mut member = (*self.view.member(self.flow_id, *id)?).clone();
            let execution = self.view.execution(*id)?;
            let ended = execution.vector().is_terminal();
            // An unfinished member with dependencies stays blocked until its join fires.
            if member.inbound.applied > 0 && !ended {
                continue;
            }

            if ordinal + 1 < count {
                self.work.push(Work::Release { next: ordinal + 1 });
            }
            if ended {
                self.ended(*id, member.out_edges, execution.vector().terminal_outcome());
                return Ok(());
            }
            parking::unblock(self.view, &execution, member.beneath.take(), self.context)?;
            self.view.put(member);
            return Ok(());
        }

        // None of the loaded members needed anything, so continue after them.
        if let Some(last) = ahead.last().filter(|last| *last + 1 < count) {
            self.work.push(Work::Release { next: last + 1 });
        }
        Ok(())
    }

    /// Resolves a member's outgoing dependency number `next`, and queues the one after it.
    fn resolve_next(&mut self, upstream: ExecutionId, next: u32, outcome: TerminalOutcome) -> Result<(), Halt> {
        let Some(bucket) = Bucket::of(outcome) else { return Ok(()) };
        let member = self.view.member(self.flow_id, upstream)?;
        if next >= member.out_edges {
            return Ok(());
        }

        let page;
        // A member's first few dependencies are in its own record, and the rest in pages.
        let edges = match Listed::at(next) {
            Listed::Own(at) => member.first_out.get(at..),
            Listed::Page(number, at) => {
                page = out_page(self.view, &member, number)?;
                page.edges.get(at..)
            }
        };
        let edges = edges.unwrap_or_default();
        let Some(edge) = edges.first() else { return Err(unlisted(&member, "out_edges", next)) };

        // Load the following downstreams too, to avoid one load per dependency.
        self.view.need(edges.iter().take(self.room()).flat_map(|edge| {
            let child = edge.downstream.uuid();
            [Need::flow(FlowKey::Member(self.flow_id, child)), Need::execution(edge.downstream)]
        }))?;
        if next + 1 < member.out_edges {
            self.work.push(Work::Resolve { upstream, next: next + 1, outcome });
        }
        self.resolve(upstream, edge, bucket).map(drop)
    }

    /// Resolves one dependency, unless that was done before or its downstream
    /// is about to be cancelled with the flow.
    pub(super) fn resolve(
        &mut self,
        upstream: ExecutionId,
        edge: &OutEdge,
        bucket: Bucket,
    ) -> Result<Resolution, Halt> {
        let mut child = (*self.view.member(self.flow_id, edge.downstream)?).clone();
        // A *slot* is one dependency's entry in the join.
        let is_open = child.inbound.slot(edge.slot) == Some(SlotState::Unsatisfied);
        if !is_open || self.is_cancel_pending(child.ordinal) {
            return Ok(Resolution::AlreadyResolved);
        }

        let resolution = child.inbound.resolve(edge.slot, bucket, self.context.now)?;
        self.tally.resolved += 1;

        // A join over all upstreams takes each result in turn. Any other takes only the one that satisfies it.
        let passes = edge.passes_data && bucket == Bucket::Succeeded;
        let copies = match child.inbound.policy() {
            EdgeGroupPolicy::AllOf | EdgeGroupPolicy::Always => {
                matches!(resolution, Resolution::Pending | Resolution::Satisfied)
            }
            EdgeGroupPolicy::AnyOf { .. } | EdgeGroupPolicy::Quorum { .. } => resolution == Resolution::Satisfied,
        };
        if passes && copies {
            passing::pass_one(self.view, upstream, edge.downstream)?;
        }

        self.settle(child, resolution)?;
        Ok(resolution)
    }

    /// Stages a member whose join has changed. If the join fired, unblocks or skips the member.
    pub(super) fn settle(&mut self, mut child: Member, resolution: Resolution) -> Result<(), Halt> {
        child.last_dependency_update_at = self.context.now;
        let fired = matches!(resolution, Resolution::Satisfied | Resolution::Impossible);
        let id = child.execution_id;
        let out_edges = child.out_edges;
        let cancels = child.inbound.policy().cancels_remaining();

        if resolution == Resolution::Satisfied {
            let execution = self.view.execution(id)?;
            passing::pass_all(self.view, self.flow_id, &execution)?;
            // A finished member keeps its saved hold and start time for a replay.
            let beneath = child.beneath.take_if(|_| !execution.vector().is_terminal());
            parking::unblock(self.view, &execution, beneath, self.context)?;
        }
        self.view.put(child);
        if resolution == Resolution::Impossible {
            self.skip(id, out_edges)?;
        }

        // In a cancelled flow, only the cancellation policy decides which members are cancelled.
        if fired && cancels && self.view.flow(self.flow_id)?.cancelled.is_none() {
            self.flag_siblings(id, resolution)?;
        }
        Ok(())
    }

    /// Finishes a member as skipped, because its join has become impossible, and queues its own dependents.
    fn skip(&mut self, id: ExecutionId, out_edges: u32) -> Result<(), Halt> {
        let execution = self.view.execution(id)?;
        if execution.vector().is_terminal() {
            return Ok(());
        }

        let now = self.context.now;
        let mut next = (*execution).clone();
        let why = Some("dependency_impossible");
        saved_hold::save(&mut self.view.view, &mut next, now)?;
        leasing::end_attempt(&mut next, AttemptLifecycle::EndedCancelled, why, None, now);
        leasing::release(&mut self.view.view, &mut next, "skipped", now);
        leasing::terminate(&mut self.view.view, &mut next, TerminalOutcome::Skipped, false, now);
        self.view.view.put_execution(Arc::new(next));

        self.tally.skipped += 1;
        self.ended(id, out_edges, TerminalOutcome::Skipped);
        Ok(())
    }

    /// Queues the resolution of a finished member's outgoing dependencies.
    fn ended(&mut self, upstream: ExecutionId, out_edges: u32, outcome: TerminalOutcome) {
        if out_edges > 0 {
            self.work.push(Work::Resolve { upstream, next: 0, outcome });
        }
    }

    /// Replays as many members as fit in the change set. Their joins are evaluated after the last one.
    fn replay(&mut self, mut replays: Box<Replays>) -> Result<(), Halt> {
        if self.view.flow(self.flow_id)?.cancelled.is_some() {
            return Ok(());
        }
        let ahead: Vec<_> = replays.steps.iter().take(self.room()).map(|step| step.execution_id).collect();
        self.need_members(&ahead)?;

        let mut done = 0;
        while done < ahead.len() && (done == 0 || self.has_room()) {
            self.work.extend(replay_step::step(self.view, self.context, self.flow_id, &replays, replays.steps[done])?);
            done += 1;
        }

        replays.steps.drain(..done);
        if !replays.steps.is_empty() {
            self.work.push(Work::Replay(replays));
        }
        Ok(())
    }

    /// Resolves the next dependency of a replayed member whose upstream has
    /// ended already.
    fn recheck(&mut self, downstream: ExecutionId, next: u32) -> Result<(), Halt> {
        let member = self.view.member(self.flow_id, downstream)?;
        for slot in next..member.inbound.staged() {
            if member.inbound.slot(slot) != Some(SlotState::Unsatisfied) {
                continue;
            }

            let page;
            let edges = match Listed::at(slot) {
                Listed::Own(at) => member.first_in.get(at..),
                Listed::Page(number, at) => {
                    page = in_page(self.view, &member, number)?;
                    page.edges.get(at..)
                }
            };
            let edges = edges.unwrap_or_default();
            self.view.need(edges.iter().map(|edge| Need::execution(edge.upstream)))?;
            let Some(edge) = edges.first() else { return Err(unlisted(&member, "inbound", slot)) };

            let outcome = self.view.execution(edge.upstream)?.vector().terminal_outcome();
            let Some(bucket) = Bucket::of(outcome) else { continue };
            self.work.push(Work::Recheck { downstream, next: slot + 1 });
            let edge_id = edge.edge_id;
            let passes_data = edge.passes_data;
            self.resolve(edge.upstream, &OutEdge { edge_id, downstream, slot, passes_data }, bucket)?;
            return Ok(());
        }
        Ok(())
    }

    /// Notes which upstreams a fired join cancels: those that have not ended.
    fn flag_siblings(&mut self, downstream: ExecutionId, resolution: Resolution) -> Result<(), Halt> {
        let upstreams = upstreams(self.view, self.flow_id, downstream)?;
        let mut members = Vec::new();
        for upstream in upstreams {
            if self.view.find_execution(upstream)?.is_some_and(|execution| !execution.vector().is_terminal()) {
                members.push(upstream);
            }
        }
        if members.is_empty() {
            return Ok(());
        }

        let reason = match resolution {
            Resolution::Satisfied => "sibling_quorum_satisfied",
            _ => "sibling_quorum_impossible",
        };
        // The list is consumed from its end, so reverse it to cancel in id order.
        members.reverse();
        let reason = reason.to_owned();
        self.view.put(SiblingCancels { flow_id: self.flow_id, downstream, reason, members });
        self.work.push(Work::CancelSiblings { downstream });
        Ok(())
    }

    /// Cancels as many of a join's remaining upstreams as there is room for.
    fn cancel_siblings(&mut self, downstream: ExecutionId) -> Result<(), Halt> {
        let key = FlowKey::SiblingCancels(self.flow_id, downstream.uuid());
        let Some(group) = self.view.find_sibling_cancels(key)? else { return Ok(()) };
        let mut left = (*group).clone();
        let mut ended = Vec::new();
        let ahead: Vec<_> = left.members.iter().rev().take(self.room()).copied().collect();
        self.need_members(&ahead)?;

        for id in ahead {
            if !ended.is_empty() && !self.has_room() {
                break;
            }
            left.members.pop();
            ended.extend(self.cancel(id, &left.reason, CommandSource::OperatorOverride)?);
        }

        if left.members.is_empty() {
            self.view.delete(key);
        } else {
            self.view.put(left);
            self.work.push(Work::CancelSiblings { downstream });
        }

        // Queue the dependents of the cancelled members. The work is a stack, so push them in reverse order.
        for id in ended.into_iter().rev() {
            let out_edges = self.view.member(self.flow_id, id)?.out_edges;
            self.ended(id, out_edges, TerminalOutcome::Cancelled);
        }
        Ok(())
    }

    /// Cancels the next member that the flow's cancellation selected. Returns false if none is left or due.
    fn cancel_next(&mut self) -> Result<bool, Halt> {
        let Some(pending) = self.pending.as_ref().filter(|pending| pending.due_at <= self.context.now) else {
            return Ok(false);
        };

        let flow = self.view.flow(self.flow_id)?;
        let ahead: Vec<u32> = pending.members.iter().take(self.room()).collect();
        let members = members_at(self.view, self.flow_id, &ahead)?;
        self.need_members(&members)?;
        let (Some(ordinal), Some(id)) = (ahead.first(), members.first()) else {
            self.pending = None;
            return Ok(false);
        };

        let reason = flow.cancelled.as_ref().map_or("flow_cancelled", |cancelled| &cancelled.reason);
        if let Some(id) = self.cancel(*id, reason, CommandSource::FlowCascade)? {
            let out_edges = self.view.member(self.flow_id, id)?.out_edges;
            self.ended(id, out_edges, TerminalOutcome::Cancelled);
        }
        self.acknowledge(*ordinal);
        Ok(true)
    }

    /// Removes a member from the pending cancellations.
    pub(super) fn acknowledge(&mut self, ordinal: u32) {
        if let Some(pending) = &mut self.pending {
            pending.members.remove(ordinal);
            if pending.members.is_empty() {
                self.pending = None;
            }
        }
    }

    /// Cancels a member and returns its id. Returns `None` if it is missing or has already finished.
    fn cancel(&mut self, id: ExecutionId, reason: &str, source: CommandSource) -> Result<Option<ExecutionId>, Halt> {
        if self.view.find_execution(id)?.is_none_or(|execution| execution.vector().is_terminal()) {
            return Ok(None);
        }
        cancel_member(self.view, self.context, id, reason, source)?;
        self.tally.cancelled += 1;
        Ok(Some(id))
    }

    /// Returns true if the flow's cancellation has selected this member and has not yet cancelled it.
    fn is_cancel_pending(&self, ordinal: u32) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.members.contains(ordinal))
    }

    /// Asks for the member records and executions in one load. Halts the rule if any are not in memory.
    fn need_members(&mut self, members: &[ExecutionId]) -> Result<(), Halt> {
        self.view.need(
            members.iter().flat_map(|id| [Need::flow(FlowKey::Member(self.flow_id, id.uuid())), Need::execution(*id)]),
        )
    }
}

/// Cancels a member with the ordinary `cancel_execution` rule.
pub(super) fn cancel_member(
    view: &mut FlowView<'_>,
    context: &Context,
    id: ExecutionId,
    reason: &str,
    source: CommandSource,
) -> Result<(), Rejection> {
    let reason = reason.to_owned();
    let args = CancelExecution { execution_id: id, reason, source, fence: FenceTriple::NONE, if_replays: None };
    args.decide(&mut view.view, context).map(drop)
}

/// Returns the corruption error for a dependency that a member counts but does not list.
fn unlisted(member: &Member, field: &'static str, place: u32) -> Halt {
    let id = member.execution_id;
    EngineError::corruption("flow_member", field, &format!("dependency {place} of {id} is missing")).into()
}

/// Returns the members with these *ordinals*, which are positions in the flow's list of members.
pub(super) fn members_at(view: &mut FlowView<'_>, flow_id: FlowId, ordinals: &[u32]) -> Result<Vec<ExecutionId>, Halt> {
    let key = |ordinal: &u32| FlowKey::MemberPage(flow_id, ordinal / PAGE_MEMBERS);
    view.need(ordinals.iter().map(|ordinal| Need::flow(key(ordinal))))?;
    let mut members = Vec::with_capacity(ordinals.len());
    for ordinal in ordinals {
        let page = view.find_member_page(key(ordinal))?.ok_or_else(|| super::view::missing(key(ordinal), ordinal))?;
        let id = page.members.get((ordinal % PAGE_MEMBERS) as usize);
        members.push(*id.ok_or_else(|| super::view::missing(key(ordinal), ordinal))?);
    }
    Ok(members)
}
