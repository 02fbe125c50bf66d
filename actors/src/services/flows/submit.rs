//! Implements `submit_flow`, which stores a whole flow in as many commits as it needs.
//!
//! The flow is split into *parts*, each sent as one `BuildFlow` command. The last part *seals* the flow, and only then
//! may its members run. The split is deterministic, so a retry finds the stored parts and continues with the first
//! missing one. A digest of the whole flow tells a retry from a different flow with the same id.

use crate::engine::EngineHandle;
use crate::services::limits::known::LimitCheck;
use leasehold_contract::{EngineResult, FlowSpec, SubmitFlowOutcome};
use leasehold_core::command::Minted;
use leasehold_core::command::flow::{BuildFlow, BuildOutcome, NewEdge, NewNode};
use leasehold_core::error::{BugKind, EngineError};
use leasehold_core::flow::Shape;

/// The most nodes and dependencies in one part, so that it fits into one commit.
const PART_ITEMS: usize = 96;

/// The most payload bytes in one part, unless its first node alone has more.
const PART_BYTES: usize = 2 << 20;

/// The additions that one part makes to the flow.
#[derive(Debug, Default)]
struct Part {
    nodes: Vec<NewNode>,
    edges: Vec<NewEdge>,
    bytes: usize,
}

impl Part {
    const fn items(&self) -> usize {
        self.nodes.len() + self.edges.len()
    }

    const fn has_room_for(&self, bytes: usize) -> bool {
        self.items() == 0 || (self.items() < PART_ITEMS && self.bytes + bytes <= PART_BYTES)
    }
}

/// Cuts a declaration into parts: first all nodes, then all dependencies.
fn parts(spec: FlowSpec, shape: &Shape) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut open = Part::default();
    let mut make_room = |open: &mut Part, bytes: usize| {
        if !open.has_room_for(bytes) {
            parts.push(std::mem::take(open));
        }
        open.bytes += bytes;
    };

    let ids: Vec<_> = spec.nodes.iter().map(|node| node.execution.execution_id).collect();
    for (node, policy) in spec.nodes.into_iter().zip(&shape.policies) {
        make_room(&mut open, node.execution.input_payload.len());
        let policy = node.policy.is_some().then_some(*policy);
        open.nodes.push(NewNode { name: node.name, create: node.execution, policy });
    }

    for (edge, ends) in spec.edges.into_iter().zip(&shape.edges) {
        make_room(&mut open, 0);
        open.edges.push(NewEdge {
            edge_id: edge.edge_id,
            upstream: ids[ends.upstream as usize],
            downstream: ids[ends.downstream as usize],
            data_passing_ref: edge.data_passing_ref,
        });
    }
    parts.push(open);
    parts
}

/// Returns the number of nodes and dependencies that are stored after each part.
fn ends(parts: &[Part]) -> Vec<usize> {
    let add = |sum: &mut usize, part: &Part| {
        *sum += part.items();
        Some(*sum)
    };
    parts.iter().scan(0, add).collect()
}

impl EngineHandle {
    /// Submits a flow whose own id and node ids were generated for this call, which saves looking them up.
    ///
    /// # Errors
    ///
    /// As [`Flows::submit_flow`](leasehold_contract::Flows::submit_flow).
    pub async fn submit_new_flow(&self, spec: FlowSpec) -> EngineResult<SubmitFlowOutcome> {
        self.build(spec, true).await
    }

    /// Stores one part of a flow that may already exist.
    ///
    /// An earlier submit may have computed its digest with another codec key or store format. So this tries each digest
    /// in turn, and removes the rejected ones for the following parts.
    async fn build_part(&self, mut build: BuildFlow, digests: &mut Vec<u64>) -> EngineResult<BuildOutcome> {
        while digests.len() > 1 {
            match self.submit_to_flow(build.flow_id, build.clone()).await {
                Err(error) if error == BuildFlow::id_taken() => digests.remove(0),
                answer => return answer,
            };
            build.digest = digests[0];
        }
        self.submit_to_flow(build.flow_id, build).await
    }

    /// Stores all parts. `minted` means that the ids were generated for this call.
    pub(super) async fn build(&self, spec: FlowSpec, minted: bool) -> EngineResult<SubmitFlowOutcome> {
        let partition = self.flow_home(spec.flow_id).index;
        let (shape, _) = spec.check(partition)?;
        let mut limits = LimitCheck::new(self);
        for node in &spec.nodes {
            limits.require(&node.execution).await?;
        }

        let flow_id = spec.flow_id;
        let mut digests = spec.digests();
        let flow_kind = spec.flow_kind.clone();
        let namespace = spec.namespace.clone();
        let parts = parts(spec, &shape);
        let last = parts.len() - 1;
        let ends = ends(&parts);

        let mut built = None;
        for (number, part) in parts.into_iter().enumerate() {
            let build = BuildFlow {
                flow_id,
                partition,
                flow_kind: flow_kind.clone(),
                namespace: namespace.clone(),
                digest: digests[0],
                part: number as u32,
                last: number == last,
                nodes: part.nodes,
                edges: part.edges,
            };
            let outcome: BuildOutcome = if minted {
                self.submit_to_flow(flow_id, Minted(build)).await?
            } else {
                self.build_part(build, &mut digests).await?
            };
            built = Some(outcome);
            if outcome.sealed {
                break;
            }

            // The stored flow must end where one of our parts does. Another codec key changes the size of encrypted
            // payloads, so an earlier submit may have split the flow differently.
            if !ends[number..].contains(&((outcome.node_count + outcome.edge_count) as usize)) {
                let detail = "flow_id: this flow was partly submitted with different codec keys, and has not started; \
                     use a new id";
                return Err(EngineError::invalid_input(detail));
            }
        }

        let built = built.ok_or_else(|| EngineError::bug(BugKind::Panic, "a declared flow has no part"))?;
        let BuildOutcome { node_count, edge_count, repeated, .. } = built;
        Ok(if repeated {
            SubmitFlowOutcome::AlreadySatisfied { node_count, edge_count }
        } else {
            SubmitFlowOutcome::Submitted { node_count, edge_count }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use leasehold_contract::{CreateExecution, FlowEdgeSpec, FlowNodeSpec};
    use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
    use std::collections::BTreeMap;
    use uuid::Uuid;

    fn spec(nodes: usize, edges: usize, payload: usize) -> FlowSpec {
        let node = |number: usize| FlowNodeSpec {
            name: number.to_string(),
            execution: CreateExecution {
                execution_id: ExecutionId::from_parts(0, Uuid::from_u128(number as u128)),
                namespace: Namespace::new("tenant"),
                lane_id: LaneId::new("mail"),
                execution_kind: "send".into(),
                input_payload: Bytes::from(vec![0; payload]),
                payload_encoding: None,
                priority: 0,
                creator_identity: "".into(),
                idempotency_key: None,
                tags: BTreeMap::new(),
                policy_json: None,
                delay_until: None,
                execution_deadline_at: None,
            },
            policy: None,
        };
        let edge = |number: usize| FlowEdgeSpec {
            edge_id: Uuid::from_u128(number as u128).into(),
            upstream: "0".to_owned(),
            downstream: "1".to_owned(),
            data_passing_ref: None,
        };
        FlowSpec {
            flow_id: Uuid::from_u128(9).into(),
            flow_kind: "deploy".to_owned(),
            namespace: Namespace::new("tenant"),
            nodes: (0..nodes).map(node).collect(),
            edges: (0..edges).map(edge).collect(),
        }
    }

    fn cut(spec: FlowSpec) -> Vec<(usize, usize)> {
        let (shape, _) = spec.check(0).unwrap();
        parts(spec, &shape).iter().map(|part| (part.nodes.len(), part.edges.len())).collect()
    }

    #[test]
    fn a_small_flow_is_one_part() {
        assert_eq!(cut(spec(2, 94, 10)), [(2, 94)]);
    }

    #[test]
    fn a_large_flow_is_cut_by_items_and_by_bytes() {
        assert_eq!(cut(spec(100, 100, 0)), [(96, 0), (4, 92), (0, 8)]);
        assert_eq!(cut(spec(5, 1, 1 << 20)), [(2, 0), (2, 0), (1, 1)]);
        assert_eq!(cut(spec(2, 0, 3 << 20)), [(1, 0), (1, 0)]);
    }
}
