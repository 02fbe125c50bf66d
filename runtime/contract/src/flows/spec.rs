//! The declaration of a whole flow, before it is stored.
//!
//! Nodes have names of the author's own, so that dependencies can be written
//! down before an execution has an id. What can be judged without a store is
//! judged by [`FlowSpec::check`]: sizes, names, ends, cycles and joins.

use leasehold_core::command::{CreateExecution, KIND_BYTES_MAX};
use leasehold_core::error::{EngineError, RefusalCause};
use leasehold_core::flow::{EdgeGroupPolicy, PolicySpec, Shape, ShapeEdge, check_edges, check_nodes, results};
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId, Namespace};
use leasehold_core::partition::fnv1a64;
use std::collections::HashMap;
use uuid::Uuid;

/// One node.
#[derive(Clone, Debug)]
pub struct FlowNodeSpec {
    /// The name that dependencies refer to; 1 to 256 bytes, unique in the flow.
    pub name: String,
    /// The execution to create. It has the flow's partition and namespace. It has no idempotency key, because the
    /// flow's id makes a repeat safe.
    pub execution: CreateExecution,
    /// The policy for its join; without one, all upstreams must succeed.
    pub policy: Option<PolicySpec>,
}

impl FlowNodeSpec {
    /// Makes the node take the results of all its upstreams by name.
    ///
    /// Call it after the payload is set: it becomes `{"payload": …, "results": {name: …}}`.
    pub fn take_results(&mut self) {
        results::request(&mut self.execution);
    }
}

/// One dependency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowEdgeSpec {
    /// Minted by the author.
    pub edge_id: EdgeId,
    /// The name of what must succeed.
    pub upstream: String,
    /// The name of what waits for it.
    pub downstream: String,
    /// Not empty: the upstream's result becomes the downstream's payload.
    pub data_passing_ref: Option<String>,
}

/// A whole flow.
#[derive(Clone, Debug)]
pub struct FlowSpec {
    /// The flow.
    pub flow_id: FlowId,
    /// The kind of flow, a label chosen by its creator.
    pub flow_kind: String,
    /// Of the flow and of every node.
    pub namespace: Namespace,
    /// At most 10,000.
    pub nodes: Vec<FlowNodeSpec>,
    /// At most 50,000; two may have the same ends.
    pub edges: Vec<FlowEdgeSpec>,
}

/// The result of submitting a whole flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubmitFlowOutcome {
    /// It exists now and runs.
    Submitted {
        /// The number of members.
        node_count: u32,
        /// The number of dependencies.
        edge_count: u32,
    },
    /// It was submitted before, exactly so.
    AlreadySatisfied {
        /// The number of members.
        node_count: u32,
        /// The number of dependencies.
        edge_count: u32,
    },
}

/// Hashes a flow's id and some words into a uuid, which is the same on every submit.
fn derived(flow_id: FlowId, words: &[&[u8]]) -> Uuid {
    let mut text = flow_id.as_uuid().as_bytes().to_vec();
    for word in words {
        text.extend_from_slice(&(word.len() as u64).to_be_bytes());
        text.extend_from_slice(word);
    }
    let half = |salt: u8| {
        let salted: Vec<u8> = std::iter::once(salt).chain(text.iter().copied()).collect();
        fnv1a64(&salted)
    };
    let bits = u128::from(half(1)) << 64 | u128::from(half(2));
    uuid::Builder::from_custom_bytes(bits.to_be_bytes()).into_uuid()
}

impl FlowSpec {
    /// Returns the default execution id of a member. It is the same on every submit, so that a repeat is recognised,
    /// and starts like the flow's id, so that the members are adjacent in the store.
    pub fn node_id(flow_id: FlowId, partition: u16, name: &str) -> ExecutionId {
        const SHARED: usize = 6;
        let mut id = derived(flow_id, &[b"node", name.as_bytes()]).into_bytes();
        id[..SHARED].copy_from_slice(&flow_id.as_uuid().as_bytes()[..SHARED]);
        ExecutionId::from_parts(partition, Uuid::from_bytes(id))
    }

    /// The id of a dependency whose author names none, by its place in the
    /// declaration.
    pub fn edge_id(flow_id: FlowId, index: usize) -> EdgeId {
        derived(flow_id, &[b"edge", &(index as u64).to_be_bytes()]).into()
    }

    /// Validates everything that needs no store, for a flow whose id hashes to `partition`.
    ///
    /// Returns the graph, with the members numbered as they are listed, and an order in which each member follows its
    /// upstreams.
    ///
    /// # Errors
    ///
    /// In this order: `invalid_input` for a size, a member's name, a member outside the flow's partition or namespace
    /// or with an idempotency key, a join, or a dependency on an unknown member; then `self_referencing_edge` and
    /// `cycle_detected`; and last `invalid_input` for a quorum that is larger than its join, or a member that would
    /// lose one of the results that it takes.
    pub fn check(&self, partition: u16) -> Result<(Shape, Vec<u32>), EngineError> {
        if self.nodes.is_empty() {
            return Err(EngineError::invalid_input("nodes: a flow needs at least one member"));
        }
        check_nodes(self.nodes.len())?;
        check_edges(self.edges.len())?;

        let refuse = |index: usize, what: &str| EngineError::invalid_input(format!("nodes[{index}]: {what}"));
        let mut numbers: HashMap<&str, u32> = HashMap::with_capacity(self.nodes.len());
        let mut policies = Vec::with_capacity(self.nodes.len());
        for (index, node) in self.nodes.iter().enumerate() {
            node.execution.refuse_mailbox("a flow")?;
            if node.name.is_empty() || node.name.len() > KIND_BYTES_MAX || node.name.contains('\0') {
                return Err(refuse(index, "name: must have 1 to 256 bytes and no NUL byte"));
            }
            if numbers.insert(&node.name, index as u32).is_some() {
                return Err(refuse(index, &format!("name: {} is taken", node.name)));
            }
            if node.execution.execution_id.partition() != partition {
                return Err(refuse(index, "execution_id: not in the flow's partition"));
            }
            if node.execution.namespace != self.namespace {
                return Err(refuse(index, "namespace: not the flow's"));
            }
            if node.execution.idempotency_key.is_some() {
                return Err(refuse(index, "idempotency_key: the flow's id makes a repeat safe"));
            }
            policies.push(node.policy.as_ref().map(PolicySpec::check).transpose()?.unwrap_or_default());
        }

        let mut edges = Vec::with_capacity(self.edges.len());
        for (index, edge) in self.edges.iter().enumerate() {
            let number = |name: &str| {
                let missing = || {
                    RefusalCause::UnknownMember.of("edges").error(format!("edges[{index}]: there is no node {name}"))
                };
                numbers.get(name).copied().ok_or_else(missing)
            };
            edges.push(ShapeEdge { upstream: number(&edge.upstream)?, downstream: number(&edge.downstream)? });
        }

        let shape = Shape { policies, edges };
        let order = shape.check()?;
        for (index, (policy, has)) in shape.policies.iter().zip(shape.inbound_counts()).enumerate() {
            if let EdgeGroupPolicy::Quorum { k, .. } = *policy
                && k > has
            {
                let name = &self.nodes[index].name;
                let what =
                    format!("join: {name} needs a quorum of {k} but has {has} dependencies; lower k or add some");
                return Err(refuse(index, &what));
            }
        }

        let references = self.edges.iter().map(|edge| edge.data_passing_ref.as_deref());
        shape.check_taken_results(references, |at| {
            (&self.nodes[at].name, self.nodes[at].execution.payload_encoding.as_deref())
        })?;
        Ok((shape, order))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::ids::{ExecutionId, LaneId};
    use uuid::Uuid;

    fn node(name: &str, number: u128) -> FlowNodeSpec {
        FlowNodeSpec {
            name: name.to_owned(),
            execution: CreateExecution {
                execution_id: ExecutionId::from_parts(3, Uuid::from_u128(number)),
                namespace: Namespace::new("tenant"),
                lane_id: LaneId::new("mail"),
                execution_kind: "send".into(),
                input_payload: bytes::Bytes::new(),
                payload_encoding: None,
                priority: 0,
                creator_identity: "".into(),
                idempotency_key: None,
                tags: std::collections::BTreeMap::new(),
                policy_json: None,
                delay_until: None,
                execution_deadline_at: None,
            },
            policy: None,
        }
    }

    fn spec(names: &[&str], edges: &[(&str, &str)]) -> FlowSpec {
        let edge = |(number, (upstream, downstream)): (usize, &(&str, &str))| FlowEdgeSpec {
            edge_id: Uuid::from_u128(number as u128).into(),
            upstream: (*upstream).to_owned(),
            downstream: (*downstream).to_owned(),
            data_passing_ref: None,
        };
        FlowSpec {
            flow_id: Uuid::from_u128(1).into(),
            flow_kind: "deploy".to_owned(),
            namespace: Namespace::new("tenant"),
            nodes: names.iter().zip(1..).map(|(name, number)| node(name, number)).collect(),
            edges: edges.iter().enumerate().map(edge).collect(),
        }
    }

    fn refusal(spec: &FlowSpec) -> String {
        spec.check(3).unwrap_err().to_string()
    }

    #[test]
    fn nodes_are_numbered_as_listed_and_ordered_by_what_they_need() {
        let (shape, order) = spec(&["c", "a", "b"], &[("a", "b"), ("b", "c")]).check(3).unwrap();
        assert_eq!(order, [1, 2, 0]);
        assert_eq!(shape.edges[0], ShapeEdge { upstream: 1, downstream: 2 });
    }

    #[test]
    fn a_member_takes_several_results_only_if_it_gets_them_all_or_has_a_quorum() {
        let mut both = spec(&["a", "b", "c"], &[("a", "c"), ("b", "c")]);
        both.edges[0].data_passing_ref = Some("result".to_owned());
        both.check(3).unwrap();
        both.edges[1].data_passing_ref = Some("result".to_owned());
        assert!(refusal(&both).contains("the member c takes the results of a and b"));

        let mut all = both.clone();
        all.nodes[2].execution.payload_encoding = Some(results::ENCODING.into());
        all.check(3).unwrap();
        both.nodes[2].policy =
            Some(PolicySpec { kind: "quorum".into(), on_satisfied: Some("let_run".into()), k: Some(1) });
        both.check(3).unwrap();
    }

    #[test]
    fn what_an_author_leaves_unnamed_is_named_the_same_each_time() {
        let flow: FlowId = Uuid::from_u128(1).into();
        let other: FlowId = Uuid::from_u128(2).into();
        assert_eq!(FlowSpec::node_id(flow, 3, "a"), FlowSpec::node_id(flow, 3, "a"));
        let ids = [
            FlowSpec::node_id(flow, 3, "a").uuid(),
            FlowSpec::node_id(flow, 3, "b").uuid(),
            FlowSpec::node_id(other, 3, "a").uuid(),
            FlowSpec::edge_id(flow, 0).as_uuid(),
            FlowSpec::edge_id(flow, 1).as_uuid(),
        ];
        assert_eq!(ids.iter().collect::<std::collections::BTreeSet<_>>().len(), ids.len());
    }

    #[test]
    fn members_lie_where_their_flow_lies_in_the_order_of_ids() {
        let flow = |start: u128| FlowId::from(Uuid::from_u128(start << 80 | 5));
        let member = |start, name| FlowSpec::node_id(flow(start), 3, name).uuid();
        assert!(["a", "b"].iter().all(|name| member(1, name) < member(2, "a") && member(2, name) < member(3, "a")));
    }

    #[test]
    fn a_digest_tells_declarations_apart() {
        let plain = spec(&["a", "b"], &[("a", "b")]);
        assert_eq!(plain.digest(), plain.clone().digest());
        let mut changed = vec![plain.digest()];
        for change in [
            |spec: &mut FlowSpec| spec.flow_kind = "other".to_owned(),
            |spec: &mut FlowSpec| spec.nodes[1].execution.input_payload = bytes::Bytes::from_static(b"x"),
            |spec: &mut FlowSpec| spec.nodes[0].execution.priority = 1,
            |spec: &mut FlowSpec| spec.edges[0].data_passing_ref = Some("all".to_owned()),
            |spec: &mut FlowSpec| spec.edges.clear(),
            |spec: &mut FlowSpec| {
                spec.nodes[1].policy = Some(PolicySpec { kind: "all_of".into(), on_satisfied: None, k: None });
            },
        ] {
            let mut spec = plain.clone();
            change(&mut spec);
            changed.push(spec.digest());
        }
        assert_eq!(changed.iter().collect::<std::collections::BTreeSet<_>>().len(), changed.len());
    }

    #[test]
    fn what_cannot_become_a_flow_says_why() {
        let mut elsewhere = spec(&["a"], &[]);
        elsewhere.nodes[0].execution.execution_id = ExecutionId::from_parts(4, Uuid::from_u128(1));
        let mut foreign = spec(&["a"], &[]);
        foreign.namespace = Namespace::new("other");
        let mut keyed = spec(&["a"], &[]);
        keyed.nodes[0].execution.idempotency_key = Some("k".into());
        let mut quorum = spec(&["a"], &[]);
        quorum.nodes[0].policy = Some(PolicySpec { kind: "quorum".into(), on_satisfied: None, k: None });
        for (spec, expected) in [
            (spec(&["a", "a"], &[]), "nodes[1]: name: a is taken"),
            (spec(&[""], &[]), "nodes[0]: name: must have 1 to 256 bytes"),
            (spec(&[&"x".repeat(257)], &[]), "nodes[0]: name: must have 1 to 256 bytes"),
            (spec(&["a"], &[("a", "b")]), "edges[0]: there is no node b"),
            (spec(&["a"], &[("a", "a")]), "self_referencing_edge"),
            (spec(&["a", "b"], &[("a", "b"), ("b", "a")]), "cycle_detected"),
            (elsewhere, "nodes[0]: execution_id: not in the flow's partition"),
            (foreign, "nodes[0]: namespace: not the flow's"),
            (keyed, "nodes[0]: idempotency_key: "),
            (quorum, "quorum k must be >= 1"),
        ] {
            let refused = refusal(&spec);
            assert!(refused.contains(expected), "{refused}");
        }
    }
}
