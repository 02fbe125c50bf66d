//! Builds a flow, a graph of executions that depend on each other, and submits it as a whole. The nodes here are the
//! members of that graph. A node's *upstreams* are the nodes for which it waits.

use super::DEFAULT_NAMESPACE;
use super::draft::{FlowDraft, NodeDraft};
use super::outcome::SubmittedFlow;
use super::submission::Submission;
use super::target::Target;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::EngineResult;
use leasehold_core::error::EngineError;
use leasehold_core::flow::{EdgeGroupPolicy, OnSatisfied};
use leasehold_core::ids::{FlowId, Namespace};
use std::sync::Arc;

/// A flow that is not submitted yet; await it, or [`Self::send`] it.
///
/// [`Self::node`] adds a node. The calls after it set which nodes that one waits for, and how many of them it needs.
/// You can refer to a node before you add it. A flow has at most 10,000 nodes and 50,000 dependencies. A large flow is
/// stored in parts, and nothing runs until all of them are stored.
///
/// ```no_run
/// # use leasehold_sdk::{Client, TaskDef, client::OnSatisfied};
/// # use std::time::Duration;
/// const QUOTE: TaskDef<String, u64> = TaskDef::new("quote");
/// const BUY: TaskDef<u64> = TaskDef::new("buy");
///
/// # async fn order(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
/// let flow = client
///     .flow("purchase")
///     .node("north", client.submit_task(QUOTE, &"north".into()).untyped())
///     .node("south", client.submit_task(QUOTE, &"south".into()).untyped())
///     .node("buy", client.submit_task(BUY, &0).untyped()) // the first quote replaces this input
///     .takes(["north", "south"])
///     .any_of(OnSatisfied::CancelRemaining)
///     .await?;
/// let bought = client.wait(flow.members["buy"], Duration::from_secs(60)).await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a flow does nothing until it is awaited"]
#[derive(Clone, Debug)]
pub struct Flow {
    pub(super) target: Arc<dyn Target>,
    pub(super) draft: FlowDraft,
}

impl Flow {
    pub(super) fn new(target: Arc<dyn Target>, kind: String) -> Self {
        let namespace = Namespace::new(DEFAULT_NAMESPACE);
        Self {
            target,
            draft: FlowDraft {
                kind,
                namespace,
                names_namespace: false,
                given_id: None,
                nodes: Vec::new(),
                refused: None,
            },
        }
    }

    /// Remembers an error for [`Self::send`], unless an earlier argument was invalid too.
    fn refuse(mut self, error: EngineError) -> Self {
        self.draft.refused = self.draft.refused.or(Some(error));
        self
    }

    /// Sets the namespace of the flow, and of each node that names none. The default is `default`.
    pub fn namespace(mut self, namespace: impl AsRef<str>) -> Self {
        match Namespace::try_new(namespace) {
            Ok(namespace) => {
                self.draft.namespace = namespace;
                self.draft.names_namespace = true;
                self
            }
            Err(error) => self.refuse(error.into()),
        }
    }

    /// Sets the flow's id, so that a submission with an unknown outcome can be repeated. The same flow is then a
    /// duplicate, and any other is refused.
    ///
    /// A repeat stores the rest of an interrupted flow. The id is recognised while the flow is stored, and for at least
    /// a day.
    pub fn flow_id(mut self, id: FlowId) -> Self {
        self.draft.given_id = Some(id);
        self
    }

    /// Adds a node with a unique name of 1 to 256 bytes. A node has no idempotency key: use [`Self::flow_id`] to make a
    /// repeat safe.
    pub fn node(mut self, name: impl Into<String>, submission: Submission) -> Self {
        self.draft.nodes.push(NodeDraft {
            name: name.into(),
            submission: submission.draft,
            upstreams: Vec::new(),
            policy: None,
            takes_results: false,
        });
        self
    }

    /// Makes the node that was added last wait until these nodes have succeeded.
    pub fn after<N: Into<String>>(self, upstreams: impl IntoIterator<Item = N>) -> Self {
        self.depends(upstreams, false)
    }

    /// Acts as [`Self::after`], and replaces the node's payload with the result of the upstream whose success lets it
    /// run.
    ///
    /// With several upstreams, also call [`Self::any_of`] or [`Self::quorum`], or [`Self::with_results`] to pass all
    /// their results.
    ///
    /// If the upstream returns no result, the node keeps its own payload.
    pub fn takes<N: Into<String>>(self, upstreams: impl IntoIterator<Item = N>) -> Self {
        self.depends(upstreams, true)
    }

    /// Runs the node once one of its upstreams has succeeded. `on_satisfied` cancels the others or lets them run.
    pub fn any_of(self, on_satisfied: OnSatisfied) -> Self {
        self.policy(EdgeGroupPolicy::AnyOf { on_satisfied })
    }

    /// Acts as [`Self::any_of`], but needs `k` upstreams. `k` is at least 1.
    pub fn quorum(self, k: u32, on_satisfied: OnSatisfied) -> Self {
        self.policy(EdgeGroupPolicy::Quorum { k, on_satisfied })
    }

    /// Runs the node when all that it waits for have ended, however they ended.
    ///
    /// Cancelling the flow cancels this node too, and its success does not keep the flow from failing.
    pub fn always(self) -> Self {
        self.policy(EdgeGroupPolicy::Always)
    }

    /// Gives the node the results of all that it waits for, by name. Its handler extracts [`crate::Upstreams`].
    pub fn with_results(mut self) -> Self {
        match self.draft.nodes.last_mut() {
            Some(node) => {
                node.takes_results = true;
                self
            }
            None => self.refuse(no_node("with_results")),
        }
    }

    /// Adds upstreams to the last node. With `takes`, an upstream's result becomes the node's payload.
    fn depends<N: Into<String>>(mut self, upstreams: impl IntoIterator<Item = N>, takes: bool) -> Self {
        match self.draft.nodes.last_mut() {
            Some(node) => {
                node.upstreams.extend(upstreams.into_iter().map(|name| (name.into(), takes)));
                self
            }
            None => self.refuse(no_node(if takes { "takes" } else { "after" })),
        }
    }

    /// Sets how many upstreams the last node needs.
    fn policy(mut self, policy: EdgeGroupPolicy) -> Self {
        let is_always = |policy| policy == EdgeGroupPolicy::Always;
        match self.draft.nodes.last_mut() {
            Some(node) if node.policy.is_some_and(|before| is_always(before) != is_always(policy)) => {
                let detail = format!("node {}: always cannot be combined with any_of or quorum", node.name);
                self.refuse(EngineError::invalid_input(detail))
            }
            Some(node) => {
                node.policy = Some(policy);
                self
            }
            None => self.refuse(no_node("any_of, quorum or always")),
        }
    }

    /// Submits the flow, and returns once it is stored.
    ///
    /// # Errors
    ///
    /// A validation error such as `invalid_input`, `self_referencing_edge` or `cycle_detected`, or a retryable error
    /// during an outage.
    pub async fn send(mut self) -> EngineResult<SubmittedFlow> {
        self.draft.nodes.iter().try_for_each(refuse_dropped_results)?;
        self.draft.encode(&*self.target).await?;
        // If a live actor submits the flow, its stored state must be durable first.
        super::target::after_stored_state().await?;
        self.target.submit_flow(self.draft).await
    }
}

/// Refuses a node that waits for the results of several upstreams, and would get only the last one.
fn refuse_dropped_results(node: &NodeDraft) -> EngineResult<()> {
    let waits_for_all = node.policy.is_none_or(|policy| policy == EdgeGroupPolicy::Always);
    let mut taken = node.upstreams.iter().filter(|(_, takes)| *takes).map(|(name, _)| name);
    let takes_several = taken.next().is_some_and(|first| taken.any(|other| other != first));
    if takes_several && waits_for_all && !node.takes_results {
        return Err(EngineError::invalid_input(format!(
            "node {}: it takes several upstreams, but would get only one result; \
             call with_results to get them all, or any_of to take the first",
            node.name
        )));
    }
    Ok(())
}

/// Returns the error for an option of a node that is set before any node exists.
fn no_node(argument: &str) -> EngineError {
    EngineError::invalid_input(format!("{argument}: add a node to the flow before setting this option"))
}

impl IntoFuture for Flow {
    type Output = EngineResult<SubmittedFlow>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.send().boxed()
    }
}
