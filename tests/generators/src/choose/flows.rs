//! Flows, whole and piece by piece.

use super::Chooser;
use crate::call::Call;
use crate::model::KnownFlow;
use crate::shapes::{self, Declared, Size};
use leasehold_contract::{
    ApplyDependencyToChild, CancelFlow, CancelFlowHeader, CancelWait, EdgeDirection, ResolveDependency,
    SetEdgeGroupPolicy, SetFlowTag, StageDependencyEdge,
};
use leasehold_core::flow::{PolicySpec, SUCCESS_ONLY};
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_core::record::flow::CancellationPolicy;
use leasehold_core::state::TerminalOutcome;
use std::collections::BTreeMap;

const POLICIES: &[CancellationPolicy] =
    &[CancellationPolicy::CancelAll, CancellationPolicy::CancelPending, CancellationPolicy::FlowOnly];

const OUTCOMES: &[TerminalOutcome] =
    &[TerminalOutcome::Success, TerminalOutcome::Failed, TerminalOutcome::Skipped, TerminalOutcome::None];

/// Returns the command that applies a staged dependency.
fn applied(staged: StageDependencyEdge) -> ApplyDependencyToChild {
    ApplyDependencyToChild {
        flow_id: staged.flow_id,
        edge_id: staged.edge_id,
        downstream_execution_id: staged.downstream_execution_id,
        upstream_execution_id: staged.upstream_execution_id,
        graph_revision: staged.expected_graph_revision + 1,
        dependency_kind: staged.dependency_kind,
        data_passing_ref: staged.data_passing_ref,
    }
}

impl Chooser<'_> {
    /// Something about a flow.
    pub(super) fn flowing(&mut self) -> Vec<Call> {
        if self.dice.one_in(8) {
            return self.by_hand();
        }
        let call = match self.dice.below(112) {
            0..=19 | 100.. => self.submit(),
            20..=24 => self.create_flow(),
            25..=34 => self.add(),
            35..=45 => self.stage(),
            46..=56 => self.apply(),
            57..=60 => self.set_policy(),
            61..=62 => self.resolve(),
            63..=65 => self.cascade(),
            66..=77 => self.cancel(),
            78..=80 => {
                let key = if self.dice.one_in(5) { "Not A Key" } else { "sim.tag" }.to_owned();
                Call::SetFlowTag(SetFlowTag { flow_id: self.flow_id(), key, value: self.text() })
            }
            _ => self.look_at_flows(),
        };
        vec![call]
    }

    fn flow(&self) -> Option<&KnownFlow> {
        self.dice.recent(&self.model.flows)
    }

    /// Chooses a flow whose graph is to change, most likely one that is built by hand.
    fn growing(&self) -> FlowId {
        let by_hand: Vec<_> = self.model.flows.iter().filter(|flow| !flow.declared).collect();
        match self.dice.recent(&by_hand) {
            Some(flow) if !self.profile.overrules || self.dice.one_in(2) => flow.flow_id,
            _ if self.profile.overrules => self.flow_id(),
            _ => self.dice.uuid().into(),
        }
    }

    /// Mostly a flow that exists.
    pub(super) fn flow_id(&self) -> FlowId {
        let other = FlowId::from_uuid(self.dice.uuid());
        if self.dice.one_in(20) { other } else { self.flow().map_or(other, |flow| flow.flow_id) }
    }

    /// Mostly a member of this flow.
    pub(super) fn member_of(&self, flow_id: FlowId) -> ExecutionId {
        let members = self.model.flows.iter().find(|flow| flow.flow_id == flow_id).map(|flow| &flow.members[..]);
        let known = self.dice.any(&self.model.known).unwrap_or_else(|| {
            ExecutionId::deterministic_for_flow(flow_id, &self.profile.partitions, self.dice.uuid())
        });
        if self.dice.one_in(15) { known } else { self.dice.any(members.unwrap_or_default()).unwrap_or(known) }
    }

    fn submit(&mut self) -> Call {
        let again = if self.dice.one_in(5) { self.dice.any(&self.model.declared) } else { None };
        let declared = again.unwrap_or_else(|| {
            let size = if self.dice.below(100) < self.profile.large_flows { Size::Any } else { Size::Small };
            let mut spec = shapes::flow(self.dice, self.now, &self.profile.partitions, size);
            match self.dice.below(14) {
                0 => spec.flow_kind = self.text(),
                1 => spec.edges.iter_mut().take(1).for_each(|edge| "nobody".clone_into(&mut edge.upstream)),
                // A cycle, where there is more than one node.
                2 => {
                    if let Some(mut edge) = spec.edges.last().cloned() {
                        std::mem::swap(&mut edge.upstream, &mut edge.downstream);
                        edge.edge_id = self.dice.uuid().into();
                        spec.edges.push(edge);
                    }
                }
                _ => {}
            }
            Declared(spec)
        });
        for node in &declared.0.nodes {
            self.model.lanes.entry(node.execution.execution_id).or_insert_with(|| node.execution.lane_id.clone());
        }
        self.model.declared.push(declared.clone());
        Call::SubmitFlow(declared)
    }

    /// A small flow with the operations one by one, in the order in which a
    /// caller gives them.
    fn by_hand(&mut self) -> Vec<Call> {
        let spec = shapes::flow(self.dice, self.now, &self.profile.partitions, Size::Small);
        let flow_id = spec.flow_id;
        let mut calls = vec![Call::CreateFlow(flow_id, spec.flow_kind, spec.namespace)];
        let mut ids = BTreeMap::new();
        for node in spec.nodes {
            let id = node.execution.execution_id;
            self.model.lanes.entry(id).or_insert_with(|| node.execution.lane_id.clone());
            ids.insert(node.name, id);
            calls.push(Call::CreateExecution(node.execution));
            calls.push(Call::AddExecutionToFlow(flow_id, id));
            let set = node.policy.map(|policy| SetEdgeGroupPolicy { flow_id, downstream_execution_id: id, policy });
            calls.extend(set.map(Call::SetEdgeGroupPolicy));
        }
        for (revision, edge) in (ids.len() as u64..).zip(spec.edges) {
            let staged = StageDependencyEdge {
                flow_id,
                edge_id: edge.edge_id,
                upstream_execution_id: ids[&edge.upstream],
                downstream_execution_id: ids[&edge.downstream],
                dependency_kind: SUCCESS_ONLY.to_owned(),
                data_passing_ref: edge.data_passing_ref,
                expected_graph_revision: revision,
            };
            calls.push(Call::StageDependencyEdge(staged.clone()));
            if !self.dice.one_in(8) {
                calls.push(Call::ApplyDependencyToChild(applied(staged)));
            }
        }
        calls
    }

    fn create_flow(&self) -> Call {
        let again = self.flow().filter(|_| self.dice.one_in(6)).map(|flow| flow.flow_id);
        let flow_id = again.unwrap_or_else(|| FlowId::from_uuid(self.dice.uuid()));
        Call::CreateFlow(flow_id, self.text(), Namespace::new(self.dice.pick(&["sim", "Straße"])))
    }

    fn add(&self) -> Call {
        let flow_id = self.growing();
        let home = self.profile.partitions.of_flow(flow_id);
        let near: Vec<ExecutionId> = self.model.known.iter().filter(|id| id.partition() == home).copied().collect();
        Call::AddExecutionToFlow(
            flow_id,
            self.dice.any(&near).filter(|_| !self.dice.one_in(8)).unwrap_or_else(|| self.any()),
        )
    }

    fn stage(&self) -> Call {
        let flow_id = self.growing();
        let (one, two) = (self.member_of(flow_id), self.member_of(flow_id));
        let place = |id: ExecutionId| {
            let flow = self.model.flows.iter().find(|flow| flow.flow_id == flow_id);
            flow.and_then(|flow| flow.members.iter().position(|member| *member == id))
        };
        // Mostly from an older member to a younger one, so that there is no cycle.
        let (from, to) = if place(one) <= place(two) || self.dice.one_in(6) { (one, two) } else { (two, one) };
        let known = self.model.flows.iter().find(|flow| flow.flow_id == flow_id).map_or(0, |flow| flow.revision);
        Call::StageDependencyEdge(StageDependencyEdge {
            flow_id,
            edge_id: self.dice.uuid().into(),
            upstream_execution_id: from,
            downstream_execution_id: to,
            dependency_kind: if self.dice.one_in(25) { "any" } else { SUCCESS_ONLY }.to_owned(),
            data_passing_ref: self.dice.one_in(3).then(|| self.text()),
            expected_graph_revision: known + u64::from(self.dice.one_in(10)),
        })
    }

    fn staged(&self) -> Option<StageDependencyEdge> {
        self.dice.any(&self.model.staged)
    }

    fn apply(&self) -> Call {
        let unapplied = self.dice.recent(&self.model.unapplied).filter(|_| !self.dice.one_in(4)).cloned();
        let Some(staged) = unapplied.or_else(|| self.staged()) else { return self.stage() };
        let mut apply = applied(staged);
        match self.dice.below(15) {
            0 => apply.upstream_execution_id = self.member_of(apply.flow_id),
            1 => apply.data_passing_ref = Some("another".to_owned()),
            _ => {}
        }
        Call::ApplyDependencyToChild(apply)
    }

    fn set_policy(&self) -> Call {
        let flow_id = self.growing();
        let plain = || PolicySpec { kind: "all_of".to_owned(), on_satisfied: None, k: None };
        let mut policy = shapes::policy(self.dice, 2).unwrap_or_else(plain);
        if self.dice.one_in(10) {
            policy.k = Some(0);
        }
        let downstream_execution_id = self.member_of(flow_id);
        Call::SetEdgeGroupPolicy(SetEdgeGroupPolicy { flow_id, downstream_execution_id, policy })
    }

    fn resolve(&self) -> Call {
        let Some(staged) = self.staged() else { return self.cascade() };
        Call::ResolveDependency(ResolveDependency {
            flow_id: staged.flow_id,
            edge_id: staged.edge_id,
            downstream_execution_id: staged.downstream_execution_id,
            upstream_execution_id: staged.upstream_execution_id,
            upstream_outcome: self.dice.pick(OUTCOMES),
        })
    }

    fn cascade(&self) -> Call {
        let flow_id = self.flow_id();
        Call::CascadeCompletion(self.member_of(flow_id), (!self.dice.one_in(6)).then_some(flow_id))
    }

    fn cancel(&self) -> Call {
        let (flow_id, reason) = (self.flow_id(), self.text());
        let cancellation_policy = self.dice.pick(POLICIES);
        match self.dice.below(10) {
            0..=3 => {
                let wait = self.dice.pick(&[CancelWait::NoWait, CancelWait::Timeout(2000), CancelWait::Indefinite]);
                Call::CancelFlow(CancelFlow { flow_id, reason, cancellation_policy, if_open: false }, wait)
            }
            4 | 5 => {
                let grace_ms = self.dice.pick(&[0, 1500, 30_000, u64::MAX]);
                Call::CancelFlowHeader(CancelFlowHeader { flow_id, reason, cancellation_policy, grace_ms })
            }
            6 | 9 => Call::AckCancelMember(flow_id, self.member_of(flow_id)),
            7 => Call::DrainSiblingCancelGroup(flow_id, self.member_of(flow_id)),
            _ => Call::ReconcileSiblingCancelGroup(flow_id, self.member_of(flow_id)),
        }
    }

    fn look_at_flows(&self) -> Call {
        let dice = self.dice;
        let flow_id = self.flow_id();
        let limit = dice.pick(&[0, 1, 2, 5000]);
        match dice.below(12) {
            0 => Call::EvaluateFlowEligibility(self.member_of(flow_id)),
            1 => Call::ProjectFlowSummary(flow_id),
            2..=4 => Call::DescribeFlow(flow_id),
            5 => {
                let staged = self.staged().map(|staged| (staged.flow_id, staged.edge_id));
                let (flow_id, edge_id) = staged.unwrap_or_else(|| (flow_id, dice.uuid().into()));
                Call::DescribeEdge(flow_id, edge_id)
            }
            6 => {
                let member = self.member_of(flow_id);
                let both = [EdgeDirection::Incoming(member), EdgeDirection::Outgoing(member)];
                Call::ListEdges(flow_id, dice.pick(&both))
            }
            7 => {
                let partition = self.partition();
                Call::ListFlows(partition, dice.one_in(2).then_some(flow_id), limit)
            }
            8 | 9 => Call::ListFlowMembers(flow_id, dice.one_in(3).then(|| dice.below(5) as u32), limit),
            10 => Call::ResolveExecutionFlowId(self.member_of(flow_id)),
            _ => Call::GetFlowTag(flow_id, "sim.tag".to_owned()),
        }
    }
}
