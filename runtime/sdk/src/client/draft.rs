//! Holds the options that the builders of submissions and flows have collected, in a *draft*.
//!
//! The engine's arguments are built only when the draft is sent, because delays count from that moment, and ids depend
//! on all the options.

use super::keys::Keys;
use super::outbox::Destination;
use super::{CREATOR, DEFAULT_LANE, DEFAULT_NAMESPACE};
use bytes::Bytes;
use leasehold_backend::Entropy;
use leasehold_contract::{CreateExecution, EngineError, EngineResult, FlowEdgeSpec, FlowNodeSpec, FlowSpec};
use leasehold_core::flow::EdgeGroupPolicy;
use leasehold_core::ids::{BudgetId, ExecutionId, FlowId, LaneId, Namespace, QuotaPolicyId, Runs};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// Marks a dependency in a flow through which a member gets the result of the earlier member (its *upstream*) as its
/// payload.
const RESULT: &str = "result";

/// The default arguments. Cloning them shares their strings. The nil id is a placeholder.
static BLANK: LazyLock<CreateExecution> = LazyLock::new(|| CreateExecution {
    execution_id: ExecutionId::from_parts(0, uuid::Uuid::nil()),
    namespace: Namespace::new(DEFAULT_NAMESPACE),
    lane_id: LaneId::new(DEFAULT_LANE),
    execution_kind: "".into(),
    input_payload: Bytes::new(),
    payload_encoding: None,
    priority: 0,
    creator_identity: CREATOR.into(),
    idempotency_key: None,
    tags: BTreeMap::new(),
    policy_json: None,
    delay_until: None,
    execution_deadline_at: None,
});

/// The content of a submission.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub args: CreateExecution,
    pub given_id: Option<ExecutionId>,
    /// True if the caller has set the namespace. Otherwise the server may use the one to which the API key is confined.
    pub names_namespace: bool,
    /// True if a duplicate with other content is an error, and not only a warning.
    pub refuses_different: bool,
    pub budgets: Vec<BudgetId>,
    pub quota: Option<QuotaPolicyId>,
    pub keys: Keys,
    pub retention_ms: Option<u64>,
    pub delay: Option<Duration>,
    pub deadline: Option<Duration>,
    pub trace: Option<TraceContext>,
    /// The error of the first invalid argument.
    pub refused: Option<EngineError>,
}

impl Draft {
    pub fn new(execution_kind: Arc<str>, input_payload: Bytes) -> Self {
        Self {
            args: CreateExecution { execution_kind, input_payload, ..BLANK.clone() },
            given_id: None,
            names_namespace: false,
            refuses_different: false,
            budgets: Vec::new(),
            quota: None,
            keys: Keys::default(),
            retention_ms: None,
            delay: None,
            deadline: None,
            trace: leasehold_fleet::current_trace(),
            refused: None,
        }
    }

    /// Returns true if [`Self::finish`] needs the current time.
    #[cfg(feature = "remote")]
    pub const fn needs_now(&self) -> bool {
        self.refused.is_none() && (self.delay.is_some() || self.deadline.is_some())
    }

    /// Returns true if the caller chose the id.
    pub fn has_id(&self) -> bool {
        self.given_id.is_some()
    }

    /// Returns its mailbox, if it is ordered by a key.
    pub fn destination(&self) -> Option<Destination> {
        let mailbox = self.keys.queueing.as_ref()?.mailbox.as_ref()?;
        let namespace = self.names_namespace.then(|| self.args.namespace.clone());
        Some(Destination { namespace, name: mailbox.name.clone(), key: mailbox.key.clone() })
    }

    /// Rejects `refuse_different` for a submit inside the application's transaction, which gets no response that could
    /// report a duplicate.
    pub fn check_for_inbox(&self) -> EngineResult<()> {
        if self.refuses_different {
            return Err(EngineError::invalid_input(
                "refuse_different: the inbox does not support this option; remove it",
            ));
        }
        Ok(())
    }

    /// Returns the engine's arguments, and generates an execution id unless the caller chose one.
    ///
    /// An id determines its partition. A generated id falls into the partition of the submission's mailbox, or else
    /// into the one that would hold a duplicate of its idempotency key. Without either, `runs` chooses the partition.
    pub fn place(
        self,
        now: TimestampMs,
        entropy: &dyn Entropy,
        partitions: &PartitionConfig,
        runs: &Runs,
    ) -> EngineResult<CreateExecution> {
        let has_id = self.has_id();
        let mut args = self.finish(now)?;
        if !has_id {
            let uuid = entropy.ordered_uuid(now.0);
            args.execution_id = match args.mailbox()? {
                Some(mailbox) => mailbox.address(&args.namespace)?.place(uuid, partitions),
                None => runs.execution_id(&args.namespace, args.idempotency_key.as_deref(), uuid),
            };
        }
        Ok(args)
    }

    /// Makes the submission a member of a flow. It gets this id and this namespace, unless it has its own.
    pub fn into_member(mut self, id: ExecutionId, namespace: &Namespace) -> Self {
        self.given_id = self.given_id.or(Some(id));
        if !self.names_namespace {
            self.args.namespace = namespace.clone();
        }
        self
    }

    /// Returns the arguments, with `delay` and `deadline` counted from `now`. The id is valid only if it was given.
    pub fn finish(self, now: TimestampMs) -> EngineResult<CreateExecution> {
        if let Some(error) = self.refused {
            return Err(error);
        }

        // These options are stored in the policy, so they are merged into the one that the caller gave.
        let mut args = self.args;
        if !self.budgets.is_empty() || self.quota.is_some() || self.retention_ms.is_some() || self.keys.change_policy()
        {
            let given = args.policy_json.as_deref().filter(|json| !json.is_empty()).unwrap_or(b"{}");
            let mut policy = serde_json::from_slice(given)
                .map_err(|error| EngineError::invalid_input(format!("policy: {error}")))?;
            leasehold_input::attach_limits(&mut policy, &self.budgets, self.quota);
            if let (Some(members), Some(ms)) = (policy.as_object_mut(), self.retention_ms) {
                members.insert("retention_ms".to_owned(), ms.into());
            }
            self.keys.attach(&mut policy, &mut args)?;
            args.policy_json = Some(policy.to_string().into());
        }

        let after = |time: Duration| now.plus(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        if let Some(delay) = self.delay {
            args.delay_until = Some(after(delay));
        }
        if let Some(deadline) = self.deadline {
            args.execution_deadline_at = Some(after(deadline));
        }

        args.execution_id = self.given_id.unwrap_or(args.execution_id);
        if let Some(trace) = &self.trace {
            trace.attach(&mut args.policy_json);
        }
        Ok(args)
    }
}

/// The content of a flow.
#[derive(Clone, Debug)]
pub(super) struct FlowDraft {
    pub kind: String,
    pub namespace: Namespace,
    /// True if the caller has set the namespace. Otherwise the server may use the one to which the API key is confined.
    pub names_namespace: bool,
    pub given_id: Option<FlowId>,
    pub nodes: Vec<NodeDraft>,
    /// The error of the first invalid argument.
    pub refused: Option<EngineError>,
}

/// One member of a flow, with its dependencies.
#[derive(Clone, Debug)]
pub(super) struct NodeDraft {
    pub name: String,
    pub submission: Draft,
    /// The name of each upstream, with true if the member takes its result.
    pub upstreams: Vec<(String, bool)>,
    /// The number of upstreams that must succeed. `None` means all.
    pub policy: Option<EdgeGroupPolicy>,
    /// True if the member gets the results of all its upstreams, by name.
    pub takes_results: bool,
}

impl FlowDraft {
    /// Returns the submissions of its nodes, in order.
    pub fn submissions(&self) -> impl Iterator<Item = &Draft> {
        self.nodes.iter().map(|node| &node.submission)
    }

    /// Returns the flow as the engine takes it. A member without an id of its own gets one in `partition`.
    pub fn finish(self, flow_id: FlowId, partition: u16, now: TimestampMs) -> EngineResult<FlowSpec> {
        if let Some(error) = self.refused {
            return Err(error);
        }

        let mut nodes = Vec::with_capacity(self.nodes.len());
        let mut edges = Vec::new();
        for NodeDraft { name, submission, upstreams, policy, takes_results } in self.nodes {
            let id = FlowSpec::node_id(flow_id, partition, &name);
            let execution = submission.into_member(id, &self.namespace).finish(now)?;
            for (upstream, takes) in merge_repeats(upstreams) {
                edges.push(FlowEdgeSpec {
                    edge_id: FlowSpec::edge_id(flow_id, edges.len()),
                    upstream,
                    downstream: name.clone(),
                    data_passing_ref: takes.then(|| RESULT.to_owned()),
                });
            }

            let mut node = FlowNodeSpec { name, execution, policy: policy.map(EdgeGroupPolicy::spec) };
            if takes_results {
                node.take_results();
            }
            nodes.push(node);
        }
        Ok(FlowSpec { flow_id, flow_kind: self.kind, namespace: self.namespace, nodes, edges })
    }
}

/// Merges repeated upstreams. The member takes an upstream's result if any of its entries does.
fn merge_repeats(upstreams: Vec<(String, bool)>) -> Vec<(String, bool)> {
    let mut places = HashMap::with_capacity(upstreams.len());
    let mut once: Vec<(String, bool)> = Vec::with_capacity(upstreams.len());
    for (name, takes) in upstreams {
        let place = *places.entry(name.clone()).or_insert(once.len());
        match once.get_mut(place) {
            Some(known) => known.1 |= takes,
            None => once.push((name, takes)),
        }
    }
    once
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_waits_once_for_each_other() {
        let named = |all: &[(&str, bool)]| all.iter().map(|(name, takes)| ((*name).to_owned(), *takes)).collect();
        assert_eq!(
            merge_repeats(named(&[("a", false), ("b", false), ("a", true)])),
            named(&[("a", true), ("b", false)])
        );
    }
}
