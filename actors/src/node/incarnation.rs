//! Starts and ends one incarnation of a node: its identity, its lease and its actors.
//!
//! The node begins a new incarnation, under a new node id, after it has lost its own lease in the store or after an
//! essential component has failed. Everything that acts under the old id stops, so that nothing can write under a lease
//! that is gone. Each incarnation draws a random `nonce`, which the store checks together with the epoch.
//!
//! This file also sets the time that the node uses for its decisions (`env.time`), which follows the store's clock.

use super::heartbeat::Heartbeat;
use super::{NodeArgs, NodeMsg};
use crate::env::Env;
use crate::services::inbox::actor::{InboxActor, InboxArgs};
use crate::supervision::{Role, RunningGuard, Scope, Tasks};
use crate::write::commit_queue::{CommitQueue, CommitterHandle};
use crate::write::committer::Committer;
use crate::write::dispatcher::{DispatcherActor, DispatcherHandle};
use crate::write::gather::Gather;
use crate::write::partition::{PartitionActor, PartitionArgs, PartitionHandle, PartitionMsg};
use crate::write::permits::{NodePermits, Permits};
use crate::write::routes::Routes;
use leasehold_backend::{StoreResult, StretchedLeases, Taken, upgrade};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use ractor::{Actor, ActorCell, ActorId, ActorRef, SpawnErr};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Registers a node, which starts its lease.
pub(super) async fn register(env: &Arc<Env>, node: NodeId) -> StoreResult<()> {
    let ttl_ms = u64::try_from(env.options.node_lease.as_millis()).unwrap_or(u64::MAX);
    // A failover of the store can lose an upgrade that this node has seen.
    upgrade::switch(&*env.backend, &*env.clock).await?;
    if env.cluster.is_some() {
        // Node info and forwarded deadlines carry `env.time`, so it is set before the incarnation begins.
        let sent = env.clock.monotonic();
        env.time.measured(sent, env.backend.now().await?);
    }
    env.backend.register_node(node, ttl_ms).await
}

/// Marks an incarnation that has stopped as dead, so that other nodes need not wait for its lease to expire.
pub(super) async fn release(env: &Env, node: NodeId) {
    if let Err(error) = env.tasks.guard(Role::Ownership, env.backend.bury_node(node, true)).await {
        tracing::warn!(
            %error,
            "could not release the node's lease; other nodes can take over this node's partitions only after the \
             lease expires"
        );
    }
}

/// Marks the nodes that are gone as dead, and takes those of `partitions` that are free. A cluster has
/// its rebalancer for this instead.
pub(super) async fn take(
    env: &Arc<Env>,
    stretched_leases: &StretchedLeases,
    node: NodeId,
    nonce: u64,
    partitions: &[Partition],
) -> StoreResult<Vec<Taken>> {
    let sent = env.clock.monotonic();
    let now = env.backend.now().await?;
    env.time.measured(sent, now);

    let rows = env.backend.nodes().await?;
    // These nodes have stopped their heartbeats, but look alive because the store's clock has jumped back.
    let stretched = stretched_leases.dead(&rows, now, sent, env.options.node_lease);
    let last_lease = rows.iter().filter(|row| row.node != node).map(|row| row.expires_at).max();
    for row in rows {
        // On an exclusive store, no other node can be running, whatever its lease says.
        let gone = env.backend.exclusive() || stretched.contains(&row.node);
        if row.node != node && !row.dead && (gone || row.expires_at <= now) {
            env.backend.bury_node(row.node, gone).await?;
        }
    }

    // The new epoch is at least the current time in milliseconds.
    let floor = u64::try_from(env.time.now().0).unwrap_or(0);
    let taken = env.backend.take_partitions(node, nonce, partitions, floor).await?;
    note_taken(env, &taken, now, last_lease);
    Ok(taken)
}

/// Advances `env.time` to the time of partitions just taken, so that it does not run backwards for them.
///
/// The first call also tells retention for how long the store was unused. `last_lease` is the latest expiry among the
/// leases of other nodes.
pub(crate) fn note_taken(env: &Env, taken: &[Taken], now: TimestampMs, last_lease: Option<TimestampMs>) {
    // A store forgets dead nodes, but not the time of a partition's last commit.
    let last_use = taken.iter().map(|taken| taken.time).filter(|time| time.0 > 0).chain(last_lease).max();
    env.retention.unused_ms.get_or_init(|| last_use.map_or(0, |at| now.since(at)));
    if let Some(reached) = taken.iter().map(|taken| taken.time).max() {
        env.time.not_before(reached);
    }
}

/// Makes all partitions do their housekeeping: they repeat their offers to the dispatcher, and evict cached records.
pub(crate) fn advertise(routes: &Routes) {
    for &partition in routes.partitions() {
        if let Some(handle) = routes.get(partition)
            && handle.send(PartitionMsg::Advertise).is_err()
        {
            tracing::debug!(%partition, "could not ask a stopped partition for its ready work");
        }
    }
}

/// One incarnation of a node.
pub(super) struct Incarnation {
    pub(super) node: NodeId,
    pub(super) nonce: u64,
    dispatcher: DispatcherHandle,
    /// The actors whose end also ends this incarnation: the dispatcher, and the inbox's reader if the store has an
    /// inbox.
    essentials: Vec<(Role, ActorCell, RunningGuard)>,
    committers: CommitterHandle,
    /// The committers, the heartbeat and the cluster's tasks. A panic in one ends this incarnation.
    pub(super) tasks: Tasks,
    pub(super) heartbeat: Heartbeat,
    /// Cancelled at the end.
    pub(super) ended: CancellationToken,
    partitions: BTreeMap<Partition, ActorCell>,
    /// The limit on commands in flight that all partitions share.
    node_permits: NodePermits,
}

impl Incarnation {
    /// Starts the dispatcher, the inbox, the committers and the heartbeat.
    pub(super) async fn start(
        args: &NodeArgs,
        supervisor: &ActorRef<NodeMsg>,
        node: NodeId,
        nonce: u64,
    ) -> Result<Self, SpawnErr> {
        let gather = Gather::new(args.env.backend.commits_are_cheap());
        let dispatcher = DispatcherHandle::gathering(args.routes.clone(), args.env.options.claim_batch, gather.clone());
        dispatcher.read_lanes_by(args.router.clone());
        let (actor, _) = Actor::spawn_linked(None, DispatcherActor, dispatcher.clone(), supervisor.get_cell()).await?;

        let essential = |role, cell| (role, cell, args.env.tree.enter(role, 1));
        let mut essentials = vec![essential(Role::Dispatcher, actor.get_cell())];
        if let Some(hints) = args.env.backend.watch() {
            let inbox_args = InboxArgs { env: args.env.clone(), router: args.router.clone(), hints };
            let (inbox, _) = Actor::spawn_linked(None, InboxActor, inbox_args, supervisor.get_cell()).await?;
            essentials.push(essential(Role::Inbox, inbox.get_cell()));
        }

        let count = args.env.backend.committers_max().max(1);
        let (queue, committers) = CommitQueue::new(count);
        let watcher = supervisor.clone();
        let tasks = Tasks(Scope::new(&args.env.tree, None, move |_| drop(watcher.cast(NodeMsg::TaskFailed(node)))));
        for index in 0..count {
            let committer = Committer::new(args.env.clone(), node, nonce, index);
            tasks.spawn(Role::Committer, committer.run(queue.clone(), gather.clone()));
        }

        let heartbeat = Heartbeat::start(&tasks, args.env.clone(), args.lease.clone(), supervisor.clone(), node);
        args.dispatcher.set(dispatcher.clone());
        Ok(Self {
            node,
            nonce,
            dispatcher,
            essentials,
            committers,
            tasks,
            heartbeat,
            ended: CancellationToken::new(),
            partitions: BTreeMap::new(),
            node_permits: NodePermits::new(args.env.options.permits_node),
        })
    }

    /// Starts the actor of a partition and routes to it.
    pub(super) async fn serve(
        &mut self,
        args: &NodeArgs,
        supervisor: &ActorRef<NodeMsg>,
        taken: Taken,
    ) -> Result<(), SpawnErr> {
        let partition = taken.partition;
        // End the partition's live actors if another node has owned it meanwhile.
        args.env.terms.note_taken(&taken, self.node);
        if args.routes.get(partition).is_some() {
            // Overlapping attempts have taken the partition twice. The store will reject the running actor's epoch, so
            // that actor stops, and the partition is taken once more.
            return Ok(());
        }

        let options = &args.env.options;
        let arguments = PartitionArgs {
            router: args.router.clone(),
            env: args.env.clone(),
            node: self.node,
            node_lease: args.lease.clone(),
            nonce: self.nonce,
            taken,
            committer: self.committers.clone(),
            dispatcher: self.dispatcher.clone(),
        };
        let (actor, _) = Actor::spawn_linked(None, PartitionActor, arguments, supervisor.get_cell()).await?;

        let permits = Permits::new(
            options.permits_partition,
            options.permits_holders,
            self.node_permits.clone(),
            options.permit_wait,
        );
        self.partitions.insert(partition, actor.get_cell());
        let handle = PartitionHandle::new(partition, actor, Arc::new(permits));
        args.routes.set(partition, Some(handle.clone()));
        // If the actor has already stopped, its supervisor handles that.
        drop(handle.send(PartitionMsg::Routed));
        Ok(())
    }

    /// The dispatcher of this incarnation.
    pub(super) fn dispatcher_handle(&self) -> &DispatcherHandle {
        &self.dispatcher
    }

    /// Returns the role of the dispatcher or the inbox, whose end also ends this incarnation.
    pub(super) fn role_of(&self, id: ActorId) -> Option<Role> {
        self.essentials.iter().find(|(_, cell, _)| cell.get_id() == id).map(|(role, ..)| *role)
    }

    /// Forgets an actor that has stopped, and returns the partition that it served.
    pub(super) fn forget(&mut self, id: ActorId) -> Option<Partition> {
        let partition =
            self.partitions.iter().find(|(_, cell)| cell.get_id() == id).map(|(partition, _)| *partition)?;
        self.partitions.remove(&partition);
        Some(partition)
    }

    /// Stops all actors and tasks. A partition stops between two messages, so that it can fail its waiting callers.
    pub(super) fn end(self, routes: &Routes) {
        self.ended.cancel();
        for (partition, cell) in &self.partitions {
            routes.set(*partition, None);
            cell.stop(Some("the node is stopping or restarting".to_owned()));
        }
        for (_, cell, _) in &self.essentials {
            cell.stop(None);
        }
        // This abandons any commit in flight. Its callers get an unknown outcome, and the next epoch fences it off.
        drop(self.tasks);
    }
}
