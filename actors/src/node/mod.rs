//! Registers the node, takes partitions and supervises their actors.
//!
//! # Model
//!
//! An *incarnation* is the period in which the node has one identity and one lease. Heartbeats renew that lease. The
//! partitions, the dispatcher, the inbox, the committers and the heartbeat end with it. The duties keep running.
//!
//! The lease here is the node's registration in the store, and not a worker's lease. Each time it registers, the node
//! draws a random `nonce`, which the store checks together with the epoch. The node first takes a partition in the
//! store under a new epoch, and then starts the partition's actor.
//!
//! The actor never awaits the store. A task makes each call and sends the result back as a message: `Begin` leads to
//! `Begun`, and `Retake` to `Retaken`. Results name their incarnation, so that late ones can be ignored.
//!
//! # Authority
//!
//! The store decides whether the lease is valid and which node owns a partition.
//! An expired lease is renewed only by a store that no other node can open.
//!
//! # Failures
//!
//! A node that loses its lease begins a new incarnation at once. `children.rs` handles all other failures.

mod children;
mod heartbeat;
pub mod identity;
mod incarnation;
pub mod lease;

use crate::env::Env;
use crate::supervision::{Role, Tasks};
use crate::write::router::Router;
use crate::write::routes::Routes;
use children::Children;
pub use children::Duty;
use incarnation::Incarnation;
pub(crate) use incarnation::{advertise, note_taken};
use lease::NodeLease;
use leasehold_backend::{StoreError, StoreResult, StretchedLeases, Taken};
use leasehold_core::ids::NodeId;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The pause before an incarnation that could not begin is tried again.
const BEGIN_PAUSE: Duration = Duration::from_millis(200);

/// A snapshot of a node's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The id of the current incarnation, if there is one.
    pub node: Option<NodeId>,
    /// The number of execution partitions whose actors run on this node.
    pub served: u16,
    /// The total number of execution partitions.
    pub partitions: u16,
    /// True if the node's lease is valid.
    pub lease_holds: bool,
    /// Remaining time of the lease without another heartbeat.
    pub lease_left: Duration,
}

/// A message to the node actor.
pub enum NodeMsg {
    /// Begins an incarnation. The reply channel is notified when the node serves.
    Begin(Option<oneshot::Sender<StoreResult<()>>>),
    /// An incarnation was registered.
    Begun {
        /// Its identity and nonce.
        result: StoreResult<(NodeId, u64)>,
        /// The uptime at which the registration was sent.
        sent: Duration,
    },
    /// A heartbeat was answered.
    Beat {
        /// The incarnation that the message belongs to.
        node: NodeId,
        /// The uptime at which it was sent.
        sent: Duration,
        /// True if the lease was renewed, and false if it is lost.
        result: StoreResult<bool>,
    },
    /// Partitions were taken again.
    Retaken {
        /// The incarnation that the message belongs to.
        node: NodeId,
        /// The partitions that it got.
        result: StoreResult<Vec<Taken>>,
    },
    /// The cluster's rebalancer has taken partitions.
    Serve {
        /// The incarnation that the message belongs to.
        node: NodeId,
        /// The partitions to serve.
        taken: Vec<Taken>,
        /// The reply channel, which is notified once the partitions have their routes.
        port: oneshot::Sender<()>,
    },
    /// A task of this incarnation has panicked, such as a committer.
    TaskFailed(NodeId),
    /// Frees all partitions of this incarnation for other nodes, and begins the next one.
    EndLease(NodeId),
    /// The pause after the failure of a partition is over.
    Retake,
    /// Starts these duties.
    Supervise(Vec<Duty>),
    /// Requests the node's status.
    Status(oneshot::Sender<NodeStatus>),
    /// Ends the incarnation, marks the node as dead in the store, and stops the actor.
    Shutdown(oneshot::Sender<()>),
}

/// The root of a node's supervision tree.
pub struct NodeActor;

/// The start arguments of the node actor.
pub struct NodeArgs {
    /// The store, time and options.
    pub env: Arc<Env>,
    /// Sends commands to the partitions.
    pub router: Router,
    /// The table in which the node registers its partition actors.
    pub routes: Arc<Routes>,
    /// The dispatcher of the current incarnation, for workers.
    pub dispatcher: Arc<crate::write::dispatcher::CurrentDispatcher>,
    /// The node's lease, which the heartbeat renews.
    pub lease: Arc<NodeLease>,
    /// The identity of the present incarnation.
    pub identity: Arc<crate::node::identity::Identity>,
}

/// The state of a node actor.
pub struct NodeState {
    args: NodeArgs,
    incarnation: Option<Incarnation>,
    children: Children,
    /// Ends the tasks of the environment with this actor.
    tasks: Tasks,
    retaking: Retaking,
    /// Recognises dead nodes whose leases lie far in the future, because the clock was set back.
    stretched_leases: Arc<StretchedLeases>,
    /// The caller of [`start`], until the node serves for the first time.
    starter: Option<oneshot::Sender<StoreResult<()>>>,
}

/// The progress of taking partitions again. Only one call runs at a time. A second would take the same
/// partitions under another epoch and fence out the actors of the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retaking {
    /// No call is running.
    Idle,
    /// A call is running.
    Running,
    /// A call is running, and another must follow it.
    RunningAndRequested,
}

impl Actor for NodeActor {
    type Msg = NodeMsg;
    type State = NodeState;
    type Arguments = NodeArgs;

    async fn pre_start(
        &self,
        _: ActorRef<Self::Msg>,
        args: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(NodeState {
            tasks: Tasks(args.env.tasks.clone()),
            args,
            incarnation: None,
            children: Children::default(),
            retaking: Retaking::Idle,
            stretched_leases: Arc::default(),
            starter: None,
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        state.handle(&myself, message).await;
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Self::Msg>,
        event: SupervisionEvent,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some((child, cause)) = crate::supervision::ended(event) {
            state.child_ended(&myself, child, &cause);
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Self::Msg>, state: &mut Self::State) -> Result<(), ActorProcessingErr> {
        state.end_incarnation();
        Ok(())
    }
}

impl Drop for NodeState {
    /// An actor that panics or is killed skips `post_stop`.
    fn drop(&mut self) {
        self.args.env.terms.node_ended.set();
    }
}

impl NodeState {
    async fn handle(&mut self, myself: &ActorRef<NodeMsg>, message: NodeMsg) {
        match message {
            NodeMsg::Begin(reply_to) => {
                self.starter = reply_to.or(self.starter.take());
                self.begin(myself);
            }
            NodeMsg::Begun { result, sent } => self.begun(myself, result, sent).await,
            NodeMsg::Beat { node, sent, result } => self.beat(myself, node, sent, result),
            NodeMsg::Retaken { node, result } => self.retaken(myself, node, result).await,
            NodeMsg::Serve { node, taken, port: reply_to } => {
                if self.node_id() == Some(node) {
                    self.serve(myself, taken).await;
                    reply_to.send(()).unwrap_or(());
                }
            }
            NodeMsg::TaskFailed(node) => {
                if self.node_id() == Some(node) {
                    self.incarnation_failed(myself);
                }
            }
            NodeMsg::EndLease(node) => {
                if self.node_id() == Some(node) {
                    self.end_lease(myself, node);
                }
            }
            NodeMsg::Retake => {
                if let Some(node) = self.node_id() {
                    self.retake(myself, node);
                }
            }
            NodeMsg::Supervise(duties) => self.supervise(myself, duties),
            NodeMsg::Status(reply_to) => drop(reply_to.send(self.status())),
            NodeMsg::Shutdown(reply_to) => self.shut_down(myself, reply_to),
        }
    }

    /// Returns the id of the current incarnation.
    fn node_id(&self) -> Option<NodeId> {
        self.incarnation.as_ref().map(|incarnation| incarnation.node)
    }

    /// Stops the duties and the incarnation. Then marks the node as dead, so that others need not wait for its lease.
    fn shut_down(&mut self, myself: &ActorRef<NodeMsg>, reply_to: oneshot::Sender<()>) {
        let node = self.node_id();
        self.children = Children::default();
        self.end_incarnation();

        let env = self.args.env.clone();
        let myself = myself.clone();
        self.tasks.spawn(Role::Ownership, async move {
            if let Some(node) = node {
                incarnation::release(&env, node).await;
            }
            // The caller may have stopped waiting.
            reply_to.send(()).unwrap_or(());
            myself.stop(None);
        });
    }

    /// Stops the incarnation, marks it as dead, and registers again.
    fn end_lease(&mut self, myself: &ActorRef<NodeMsg>, node: NodeId) {
        self.end_incarnation();

        let env = self.args.env.clone();
        let myself = myself.clone();
        self.tasks.spawn(Role::Ownership, async move {
            incarnation::release(&env, node).await;
            drop(myself.cast(NodeMsg::Begin(None)));
        });
    }

    fn status(&self) -> NodeStatus {
        let partitions = self.args.router.flow_count();
        let unserved =
            self.args.routes.unserved().iter().filter(|partition| partition.holds_executions()).count() as u16;
        NodeStatus {
            node: self.node_id(),
            served: partitions.saturating_sub(unserved),
            partitions,
            lease_holds: self.args.lease.holds(),
            lease_left: self.args.lease.left(),
        }
    }

    /// Registers under a new identity.
    fn begin(&mut self, myself: &ActorRef<NodeMsg>) {
        let env = self.args.env.clone();
        let lease = self.args.lease.clone();
        let myself = myself.clone();
        self.tasks.spawn(Role::Ownership, async move {
            let node = NodeId::from_uuid(env.entropy.uuid());
            let nonce = env.entropy.next_u64();
            // Check first, because taking the partitions may overwrite the stored commit counts that reveal a loss.
            env.check_for_lost_commits().await;
            let sent = lease.sending();
            let result = env.tasks.guard(Role::Ownership, Box::pin(incarnation::register(&env, node))).await;
            drop(myself.cast(NodeMsg::Begun { result: result.map(|()| (node, nonce)), sent }));
        });
    }

    /// Starts the incarnation once its registration has succeeded.
    async fn begun(&mut self, myself: &ActorRef<NodeMsg>, result: StoreResult<(NodeId, u64)>, sent: Duration) {
        let (node, nonce) = match result {
            Ok(registered) => registered,
            Err(error) => {
                self.args.env.store_health.note(&error);
                return self.begin_failed(myself, error);
            }
        };
        self.renewed(sent);
        // The registration shows that writes work again. `false` means that it did not prove room for new work.
        self.args.env.store_health.wrote(|| false);
        self.args.identity.set(node);

        // Start the heartbeat before taking partitions. On a slow store, the takeover lasts longer than the lease.
        let incarnation = match Incarnation::start(&self.args, myself, node, nonce).await {
            Ok(incarnation) => self.incarnation.insert(incarnation),
            Err(error) => {
                tracing::error!(
                    %error,
                    "the node's internal components could not start, so the node cannot process executions yet"
                );
                return self.begin_failed(myself, StoreError::busy(error.to_string()));
            }
        };

        let Some(cluster) = &self.args.env.cluster else { return self.retake(myself, node) };
        // In a cluster, the rebalancer takes the partitions.
        let shared = crate::cluster::Incarnation {
            node,
            nonce,
            ended: incarnation.ended.clone(),
            tasks: incarnation.tasks.clone(),
        };
        cluster.incarnation.send_replace(Some(shared));
        // Wake the inbox's reader, for the entries that were written while the node was down.
        self.args.env.announcements.hint();
        self.report_start(Ok(()));
    }

    /// Fails the start of the node. A node that has served before tries again instead.
    fn begin_failed(&mut self, myself: &ActorRef<NodeMsg>, error: StoreError) {
        if self.starter.is_none() {
            self.send_after(BEGIN_PAUSE, myself, NodeMsg::Begin(None));
        }
        self.report_start(Err(error));
    }

    fn report_start(&mut self, result: StoreResult<()>) {
        if let Some(starter) = self.starter.take() {
            // The caller may have stopped waiting.
            drop(starter.send(result));
        }
    }

    fn send_after(&self, pause: Duration, myself: &ActorRef<NodeMsg>, message: NodeMsg) {
        let pause = self.args.env.clock.sleep(pause);
        let myself = myself.clone();
        self.tasks.spawn(Role::Ownership, async move {
            pause.await;
            drop(myself.cast(message));
        });
    }

    /// Starts actors for partitions that were taken.
    async fn serve(&mut self, myself: &ActorRef<NodeMsg>, taken: Vec<Taken>) {
        let Some(incarnation) = self.incarnation.as_mut() else { return };
        if !taken.is_empty() {
            tracing::info!(
                count = taken.len(),
                of = self.args.routes.count(),
                node = %incarnation.node,
                "partitions gained"
            );
        }
        for taken in taken {
            if let Err(error) = incarnation.serve(&self.args, myself, taken).await {
                tracing::error!(
                    partition = %taken.partition,
                    %error,
                    "could not start serving a partition, so its executions cannot make progress for now"
                );
            }
        }
        // The inbox rows that waited for these partitions can be processed now.
        self.args.env.announcements.hint();
    }

    /// Handles the result of a heartbeat, which also drives the periodic housekeeping.
    fn beat(&mut self, myself: &ActorRef<NodeMsg>, node: NodeId, sent: Duration, result: StoreResult<bool>) {
        let Some(incarnation) = self.incarnation.as_ref().filter(|incarnation| incarnation.node == node) else {
            return;
        };
        incarnation.heartbeat.note_handled();
        self.args.env.failure_log.flush();

        match result {
            Ok(true) => {
                // A full store may still accept heartbeats, so they do not show that it has recovered.
                if !self.args.env.backend.is_full() {
                    self.args.env.store_health.beat();
                }
                // The size limits for a slow store use heartbeats to measure how long they have been unneeded.
                self.args.env.commit_allowance.beat();
                self.args.env.loads.allowance.beat();
                self.renewed(sent);
                self.retake(myself, node);
                incarnation::advertise(&self.args.routes);
            }
            Ok(false) => {
                tracing::error!(%node, "the node lost its lease; restarting the node's engine");
                self.end_incarnation();
                self.begin(myself);
            }
            Err(error) => {
                // The store has failed, so the lease must be able to expire even if no other node can open that store.
                self.args.lease.set_unrivalled(false);
                self.args.env.store_health.missed_beat(&error);
                // Workers could not report either, so their leases qualify for a grace period.
                self.args.env.stalls.note(self.args.env.clock.monotonic());
            }
        }
    }

    /// Extends the lease after a successful registration or heartbeat that was sent at the uptime `sent`.
    fn renewed(&self, sent: Duration) {
        self.args.lease.extend(sent, self.args.env.options.node_lease);
        self.args.lease.set_unrivalled(self.args.env.backend.exclusive());
    }

    /// Takes the partitions that have no actor on this node. In a cluster, the rebalancer decides that instead.
    fn retake(&mut self, myself: &ActorRef<NodeMsg>, node: NodeId) {
        if let Some(cluster) = &self.args.env.cluster {
            return cluster.wake();
        }
        let unserved = self.args.routes.unserved();
        let Some(incarnation) = self.incarnation.as_ref().filter(|_| !unserved.is_empty()) else { return };
        if self.retaking != Retaking::Idle {
            self.retaking = Retaking::RunningAndRequested;
            return;
        }
        self.retaking = Retaking::Running;

        let env = self.args.env.clone();
        let myself = myself.clone();
        let nonce = incarnation.nonce;
        let stretched_leases = self.stretched_leases.clone();
        self.tasks.spawn(Role::Ownership, async move {
            let take = incarnation::take(&env, &stretched_leases, node, nonce, &unserved);
            let result = env.tasks.guard(Role::Ownership, Box::pin(take)).await;
            drop(myself.cast(NodeMsg::Retaken { node, result }));
        });
    }

    /// Serves the partitions that [`Self::retake`] has taken, and repeats the call if that was requested meanwhile.
    async fn retaken(&mut self, myself: &ActorRef<NodeMsg>, node: NodeId, result: StoreResult<Vec<Taken>>) {
        if self.node_id() != Some(node) {
            return;
        }
        let again = std::mem::replace(&mut self.retaking, Retaking::Idle) == Retaking::RunningAndRequested;
        match result {
            Ok(taken) => {
                self.serve(myself, taken).await;
                self.report_start(Ok(()));
            }
            Err(error) => {
                self.args.env.store_health.note(&error);
                self.report_start(Err(error));
            }
        }
        if again {
            self.retake(myself, node);
        }
    }

    /// Ends the node's lease locally, and stops the actors and tasks of the incarnation. The duties keep running.
    fn end_incarnation(&mut self) {
        self.args.env.failure_log.flush();
        self.args.lease.end();
        self.retaking = Retaking::Idle;
        if let Some(incarnation) = self.incarnation.take() {
            incarnation.end(&self.args.routes);
        }
    }
}

/// Starts a node and waits until it serves.
///
/// # Errors
///
/// Any error of the store.
pub async fn start(args: NodeArgs) -> StoreResult<ActorRef<NodeMsg>> {
    let (actor, _) = NodeActor::spawn(None, NodeActor, args)
        .await
        .map_err(|error| StoreError::busy(format!("the node's actor could not start: {error}")))?;
    let (reply_to, started) = oneshot::channel();
    if actor.cast(NodeMsg::Begin(Some(reply_to))).is_err() {
        return Err(StoreError::busy("the node has stopped"));
    }
    match started.await {
        Ok(Ok(())) => Ok(actor),
        Ok(Err(error)) => {
            actor.stop(None);
            Err(error)
        }
        Err(_) => Err(StoreError::busy("the node has stopped")),
    }
}
