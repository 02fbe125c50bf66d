//! `replay_flow`: run a [flow](crate::flow) again from where it failed, or from one member.
//!
//! The whole replay is planned and checked first, so a refusal changes nothing. The items of the plan (`ReplayStep`)
//! that do not fit in one change set are stored as the flow's `Continuation`, and survive a crash.
//!
//! Members with `always` downstream of a replayed member run again too, with their dependents. With `from`, a dependent
//! is left out if another upstream that it needs has not succeeded. Replayed members wait for their upstreams again,
//! and receive the new results. A second replay without `from` has no effect until a member fails again.

use super::cascade::{Cascade, members_at};
use super::edges::in_edges;
use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::error::EngineError;
use crate::flow::Graph;
use crate::ids::{ExecutionId, FlowId};
use crate::record::bulk::Target;
use crate::record::flow::{Flow, FlowKey, Replays, Work};
use crate::text;
use crate::view::Need;
use serde::Serialize;

/// Arguments of `replay_flow`.
///
/// Refused with `invalid_input` (texts, no such member, not sealed),
/// `flow_not_found` and `flow_already_terminal` (cancelled). Refused because of
/// a member, which the message names, with `invalid_dependency`,
/// `execution_not_terminal`, `max_replays_exhausted` and `unsafe_replay`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ReplayFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// The name or id of the member to start at, whatever its outcome.
    /// None starts at every wanted member that did not succeed.
    pub from: Option<String>,
    /// The caller; at most [`text::KIND_BYTES_MAX`] bytes.
    pub requested_by: Option<String>,
    /// The caller's reason; at most [`text::REASON_BYTES_MAX`] bytes.
    pub reason: Option<String>,
    /// Replays even if that could build on reversed work, such as shipping an order that was refunded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// The `replays` that you last saw. Refused with `replayed_since` if the member `from` has been replayed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_replays: Option<u32>,
    /// The members whose journals the engine has checked for reversed work. It replaces whatever a caller puts here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reviewed: Option<Vec<Target>>,
}

impl ReplayFlow {
    /// Returns the arguments that replay the members which did not succeed.
    pub const fn new(flow_id: FlowId) -> Self {
        Self { flow_id, from: None, requested_by: None, reason: None, force: false, if_replays: None, reviewed: None }
    }
}

/// A member that runs again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
pub struct ReplayedMember {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its name, where the flow was declared as a whole.
    pub name: Option<String>,
}

/// Answer of `replay_flow`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ReplayFlowOutcome {
    /// These members run again, upstreams first.
    Replayed(Vec<ReplayedMember>),
    /// The flow still had deferred work, of which this call did one step, or a member has changed since it was
    /// reviewed. Send the command again.
    Behind,
}

impl DecideFlow for ReplayFlow {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<ReplayFlowOutcome, Halt> {
        text::optional(text::name, "from", self.from.as_deref())?;
        text::optional(text::label, "requested_by", self.requested_by.as_deref())?;
        text::optional(text::reason, "reason", self.reason.as_deref())?;
        if self.if_replays.is_some() && self.from.is_none() {
            return Err(EngineError::invalid_input("if_replays: applies to the member `from`, so give that too").into());
        }

        let flow = view.growing_flow(self.flow_id)?;
        // The plan must be made from final states, so first finish the work that earlier commits have left.
        if view.summary(self.flow_id)?.work_left {
            Cascade::open(view, on.context, on.limits, self.flow_id, Vec::new())?.run()?;
            return Ok(ReplayFlowOutcome::Behind);
        }

        let steps = graph(view, &flow)?.plan_replay(self.from.as_deref())?;
        // A step without a replay count only makes an unfinished member wait again.
        let targets = steps
            .iter()
            .filter_map(|step| Some(Target { execution_id: step.execution_id, replay_count: step.replay_count? }));
        let targets: Vec<_> = targets.collect();
        if self.reviewed.as_ref().is_some_and(|reviewed| *reviewed != targets) {
            return Ok(ReplayFlowOutcome::Behind);
        }
        // Upstreams come first, so that is the member `from`.
        if let Some(first) = targets.first() {
            view.execution(first.execution_id)?.check_replays(self.if_replays)?;
        }

        let mut members = Vec::new();
        for Target { execution_id, .. } in targets {
            members.push(ReplayedMember { execution_id, name: view.member(self.flow_id, execution_id)?.name.clone() });
        }

        let replays = Replays { steps, requested_by: self.requested_by.clone(), reason: self.reason.clone() };
        Cascade::open(view, on.context, on.limits, self.flow_id, vec![Work::Replay(Box::new(replays))])?.run()?;
        Ok(ReplayFlowOutcome::Replayed(members))
    }
}

/// Loads every member with its execution and its incoming dependencies, for planning.
fn graph(view: &mut FlowView<'_>, flow: &Flow) -> Result<Graph, Halt> {
    let flow_id = flow.flow_id;
    let ids = members_at(view, flow_id, &(0..flow.node_count).collect::<Vec<_>>())?;
    view.need(ids.iter().flat_map(|id| [Need::flow(FlowKey::Member(flow_id, id.uuid())), Need::execution(*id)]))?;
    let members = ids.iter().map(|id| view.member(flow_id, *id)).collect::<Result<Vec<_>, _>>()?;
    view.need(members.iter().flat_map(|member| member.in_pages()).map(Need::flow))?;

    let mut nodes = Vec::with_capacity(members.len());
    for member in members {
        let execution = view.execution(member.execution_id)?;
        let edges = in_edges(view, &member)?;
        nodes.push((member, execution, edges));
    }
    Ok(Graph::new(nodes)?)
}
