//! Moves partitions between two live nodes.
//!
//! ```text
//! previous owner                          receiver
//!   ── offer ───────────────────────────▶  agrees, or refuses
//!   stops deciding, waits until all is durable
//!   ── go (partition, epoch) ───────────▶  takes it if that epoch still stands, and loads it
//! ```
//!
//! No records are transferred: `go` only permits the receiver to acquire the partition in the store. If no response
//! arrives, the previous owner re-acquires the partition under a new epoch, which the store grants only while that node
//! still owns it. So exactly one of the two nodes gets the partition.
//!
//! A move rebalances the cluster, or empties a node that is leaving, without failing any command. `is_needed` is true
//! if the node is leaving or an operator has pinned the partition elsewhere. Other moves only balance, and the receiver
//! refuses them if it already has its [share](super::placement) of the partitions.
//!
//! The previous owner runs `give`, which calls `release` to stop each partition and `hand_over` to send `go`. The
//! receiver answers the offer in `consider`, and `go` in `receive`, which calls `take`.
//!
//! Both nodes record the move in their [`Directory`](super::directory::Directory).

use super::directory::Moving;
use super::member::Member;
use super::peer::Peer;
use super::placement::{NodeRole, PlannedMove};
use super::protocol::{Go, Offer, PartitionEpoch};
use super::timeouts::{StoreTimeout, move_size};
use crate::apps::live;
#[cfg(any(test, feature = "chaos"))]
use crate::env::observer::{MoveStep, Observation};
use crate::supervision::Role;
use crate::write::messages::PartitionMsg;
use futures::future::{FutureExt, join_all};
use futures::stream::{FuturesUnordered, StreamExt};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BugKind;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// The timeout of an offer. It is fixed, because the receiver responds without calling the store.
const OFFER_MAX: Duration = Duration::from_secs(1);
/// The timeout for the other node's next step. A takeover makes up to four store calls and waits for commits.
const STEP: StoreTimeout = StoreTimeout { min: Duration::from_secs(1), calls: 8 };
/// The time that a released partition waits for the others of its move. Slower ones are sent in a later `Go`.
const GATHER: StoreTimeout = StoreTimeout { min: Duration::from_millis(100), calls: 3 };
/// The time that the response to `Go` waits for the load. This limits the rate of moves on a fast store.
const LOAD_MAX: Duration = Duration::from_millis(250);
/// A node awaits or loads at most as many partitions at once as fit into this many moves.
const ARRIVING_MOVES: usize = 2;
/// The first backoff before a receiver gets another offer after an unsuccessful move. It doubles each time.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The maximum backoff after live actors have postponed a move, which is not the receiver's fault.
const POSTPONED_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Runs this node's outgoing moves, one at a time.
#[derive(Default)]
pub(super) struct MoveRunner {
    is_busy: AtomicBool,
    /// The monotonic end time and the length of each receiver's backoff.
    backoffs: Mutex<BTreeMap<NodeId, (Duration, Duration)>>,
}

/// Marks partitions as moving in the directory until it is dropped.
///
/// A partition can start to move out before it has finished moving in. `Out` then replaces `In`, and dropping the `In`
/// guard leaves it in place. Otherwise the rebalancer would re-acquire the partition, and the new epoch would fence off
/// its last commit.
struct MoveGuard<'a> {
    member: &'a Member,
    partitions: Vec<Partition>,
    stage: Moving,
}

impl<'a> MoveGuard<'a> {
    fn new(member: &'a Member, partitions: Vec<Partition>, stage: Moving) -> Self {
        let mut directory = member.cluster.directory();
        for partition in &partitions {
            if directory.moving.get(partition) != Some(&Moving::Out) {
                directory.moving.insert(*partition, stage);
            }
        }
        Self { member, partitions, stage }
    }
}

impl Drop for MoveGuard<'_> {
    fn drop(&mut self) {
        let cluster = &self.member.cluster;
        let mut directory = cluster.directory();
        // The directory may already belong to a later incarnation.
        if directory.node == Some(self.member.incarnation.node) {
            directory.moving.retain(|at, stage| *stage != self.stage || !self.partitions.contains(at));
        }
        cluster.changed.notify_waiters();
        cluster.wake();
    }
}

impl MoveRunner {
    /// Returns the time at which each receiver's backoff ends, or `None` while a move is in progress.
    pub fn backoffs(&self) -> Option<BTreeMap<NodeId, Duration>> {
        let is_idle = !self.is_busy.load(Ordering::Acquire);
        is_idle.then(|| self.backoffs.lock().iter().map(|(node, (until, _))| (*node, *until)).collect())
    }

    /// Starts a move in the background, and wakes the rebalancer when it finishes.
    pub fn start(self: &Arc<Self>, member: &Arc<Member>, peer: Arc<Peer>, planned_move: PlannedMove) {
        self.is_busy.store(true, Ordering::Release);
        let mover = self.clone();
        let owned = member.clone();
        member.incarnation.tasks.spawn(Role::Peer, async move {
            let member = &*owned;
            let reason = if planned_move.is_needed { "leave" } else { "balance" };
            let offered = planned_move.partitions.len();
            let mut moved = 0;
            let is_postponed = AtomicBool::new(false);
            let given = give(member, &peer, planned_move, &mut moved, &is_postponed).await;

            let now = member.now();
            let mut backoffs = mover.backoffs.lock();
            // Forget the backoffs that ended long ago, so that they start from the minimum again.
            backoffs.retain(|_, (until, _)| now < *until + BACKOFF_MAX);
            let last_backoff = backoffs.remove(&peer.node).map(|(_, length)| length);

            let stayed = offered.saturating_sub(moved);
            if let Err(error) = &given {
                tracing::warn!(
                    to = %peer.node,
                    count = stayed,
                    %error,
                    "a move of partitions failed; this node keeps those that the other node has not taken"
                );
            }
            // After a failure, or if nothing moved, wait before the next offer to this receiver.
            if given.is_err() || moved == 0 {
                let longest = if is_postponed.into_inner() { POSTPONED_BACKOFF_MAX } else { BACKOFF_MAX };
                let length = last_backoff.map_or(BACKOFF_MIN, |last| (last * 2).min(longest));
                backoffs.insert(peer.node, (now + length, length));
                member.cluster.refresh_owners();
            }

            member.cluster.meters.lock().moved(reason, "moved", moved);
            member.cluster.meters.lock().moved(reason, if given.is_ok() { "refused" } else { "failed" }, stayed);
            mover.is_busy.store(false, Ordering::Release);
            member.cluster.wake();
        });
    }
}

/// Runs one move.
///
/// Adds the number of partitions that the peer has taken to `moved`, even if a later step fails. Sets `is_postponed` if
/// live actors have kept a partition here.
async fn give(
    member: &Member,
    peer: &Peer,
    planned_move: PlannedMove,
    moved: &mut usize,
    is_postponed: &AtomicBool,
) -> EngineResult<()> {
    // The system partition's next owner can change the retention rules, so no retention pass may overlap this move.
    let has_system = planned_move.partitions.contains(&Partition::SYSTEM);
    let _plan = if has_system { Some(member.env().retention.plan.lock().await) } else { None };

    // Ask the receiver which of the partitions it accepts.
    let offer = Offer { partitions: planned_move.partitions, is_needed: planned_move.is_needed };
    #[cfg(any(test, feature = "chaos"))]
    {
        member.env().observe(|| Observation::Planned(offer.partitions.clone(), !offer.is_needed));
        member.env().observe_move(
            MoveStep::Offering,
            [member.incarnation.node, peer.node],
            offer.partitions.iter().copied(),
        );
    }
    let mut accepted =
        member.within(OFFER_MAX, peer.ask(&offer)).await.ok_or(timed_out("offer_partitions", OFFER_MAX))??;
    accepted.retain(|at| offer.partitions.contains(at));
    let began = member.now();
    #[cfg(any(test, feature = "chaos"))]
    member.env().observe_move(MoveStep::Accepted, [member.incarnation.node, peer.node], accepted.iter().copied());

    // Stop the accepted partitions concurrently, except those whose live actors postpone the move.
    let release_when_ready = |partition| async move {
        if live::postpones_move(&member.engine, partition, planned_move.is_needed) {
            is_postponed.store(true, Ordering::Relaxed);
            return None;
        }
        release(member, partition).await
    };
    let mut releases: FuturesUnordered<_> = accepted.into_iter().map(release_when_ready).collect();

    // Hand the partitions over in groups as they stop, so that a slow one does not keep the others unavailable.
    let mut given = Ok(());
    while let Some(first) = releases.next().await {
        let mut released = Vec::from_iter(first);
        let gather = async {
            while let Some(next) = releases.next().await {
                released.extend(next);
            }
        };
        member.within(GATHER.current(member.env()), gather).await;

        // After a failure, still wait for the other partitions' commits. Re-acquiring them now would fence those off.
        if given.is_ok() && !released.is_empty() {
            let go = Go { given: released.iter().map(|(held, _)| *held).collect() };
            given = hand_over(member, peer, go, began).await.map(|taken| *moved += taken);
        }
    }
    given
}

/// Tells the peer to acquire partitions that have been paused since `began`. Returns the number that it has taken.
async fn hand_over(member: &Member, peer: &Peer, go: Go, began: Duration) -> EngineResult<usize> {
    #[cfg(any(test, feature = "chaos"))]
    {
        go.given.iter().for_each(|held| member.env().observe(|| Observation::GaveUp(held.partition, held.epoch)));
        let partitions = go.given.iter().map(|held| held.partition);
        member.env().observe_move(MoveStep::Released, [member.incarnation.node, peer.node], partitions);
    }

    let timeout = STEP.current(member.env());
    let taken = member.within(timeout, peer.ask(&go)).await.ok_or(timed_out("hand_over_partitions", timeout))??;
    member.cluster.learn(taken.iter().map(|held| held.by(peer.node)));

    let pause = member.now().saturating_sub(began);
    member.cluster.meters.lock().paused(pause, taken.len());
    tracing::debug!(to = %peer.node, count = taken.len(), pause_us = pause.as_micros() as u64, "partitions moved");
    Ok(taken.len())
}

const fn timed_out(op: &'static str, waited: Duration) -> EngineError {
    EngineError::Timeout { op, elapsed_ms: waited.as_millis() as u64 }
}

/// Stops a partition's actor once all its changes are durable. Returns `None` if the actor ended otherwise.
async fn release(member: &Member, partition: Partition) -> Option<(PartitionEpoch, MoveGuard<'_>)> {
    let guard = MoveGuard::new(member, vec![partition], Moving::Out);
    let (reply_to, epoch) = oneshot::channel();
    member.engine.router.routes().get(partition)?.send(PartitionMsg::Give(reply_to)).ok()?;
    Some((PartitionEpoch { partition, epoch: epoch.await.ok()? }, guard))
}

/// Handles an `Offer` on the receiver. Returns the accepted partitions and reserves capacity for them.
pub(super) fn consider(member: &Member, previous_owner: NodeId, offer: Offer) -> Vec<Partition> {
    let node = member.incarnation.node;
    let now = member.now();
    let config = &member.env().options.partitions;
    let arriving_max = ARRIVING_MOVES * move_size(member.env());
    let awaited = Moving::Awaited { previous_owner, until: now + STEP.current(member.env()) };

    let mut directory = member.cluster.directory();
    let table = directory.table(config);
    // Only a node with the role `Sharing` takes part in the division of partitions.
    if member.cluster.is_leaving() || !matches!(table.role(node), Some(NodeRole::Sharing(_))) {
        return Vec::new();
    }

    // Drop the reservations that have expired or that this offer replaces.
    directory.moving.retain(|at, stage| match stage {
        Moving::Awaited { until, .. } => now < *until && !offer.partitions.contains(at),
        _ => true,
    });

    let mut accepted = Vec::new();
    for partition in offer.partitions.into_iter().filter(|at| config.contains(*at)) {
        let is_own = |at: &Partition| directory.owners.get(at).is_some_and(|owner| owner.node == node);
        let arriving = || directory.moving.iter().filter(|(_, stage)| **stage != Moving::Out).map(|(at, _)| at);
        // Partitions that are on their way here already use up part of this node's share.
        let promised = arriving().filter(|at| at.family == partition.family && !is_own(at)).count() as i64;
        let has_room = offer.is_needed || table.room(node, partition.family) > promised;
        if has_room && arriving().count() < arriving_max && !directory.is_moving(partition) {
            directory.moving.insert(partition, awaited);
            accepted.push(partition);
        }
    }
    accepted
}

/// Handles a `Go` on the receiver. Returns the acquired partitions. A slow load continues after the response.
pub(super) async fn receive(member: Arc<Member>, previous_owner: NodeId, go: Go) -> EngineResult<Vec<PartitionEpoch>> {
    let (reply_to, answer) = oneshot::channel();
    let owned = member.clone();

    // Use a separate task: a cancelled request must not leave partitions acquired but without actors.
    member.incarnation.tasks.spawn(Role::Peer, async move {
        let _guard = MoveGuard::new(&owned, go.given.iter().map(|held| held.partition).collect(), Moving::In);
        let taken = match take(&owned, previous_owner, go).await {
            Ok(taken) => taken,
            Err(error) => return drop(reply_to.send(Err(error))),
        };

        let loaded = join_all(taken.iter().map(|held| owned.engine.router.loaded(held.partition))).shared();
        owned.within(LOAD_MAX, loaded.clone()).await;
        #[cfg(any(test, feature = "chaos"))]
        owned.env().observe_move(
            MoveStep::Loaded,
            [previous_owner, owned.incarnation.node],
            taken.iter().map(|held| held.partition),
        );
        drop(reply_to.send(Ok(taken)));
        loaded.await;
    });
    answer
        .await
        .map_err(|_| EngineError::bug(BugKind::Panic, "the node that was receiving the partitions has stopped"))?
}

/// Acquires the partitions that `previous_owner` still owns under the given epochs, and starts their actors.
async fn take(member: &Member, previous_owner: NodeId, go: Go) -> EngineResult<Vec<PartitionEpoch>> {
    let env = member.env();
    let incarnation = &member.incarnation;
    let given: Vec<_> = go.given.iter().map(|held| held.by(previous_owner)).collect();
    #[cfg(any(test, feature = "chaos"))]
    env.observe_move(MoveStep::Consented, [previous_owner, incarnation.node], given.iter().map(|one| one.partition));
    // The new epoch is at least the current time in milliseconds.
    let floor = u64::try_from(env.time.now().0).unwrap_or(0);
    let failed = |error| {
        env.store_health.note(&error);
        // The call may have taken effect despite the error, so read the owners again.
        member.cluster.refresh_owners();
        crate::env::store_error::engine_error("go", env.backend.tag(), error)
    };

    let take = member.store().take_given(incarnation.node, incarnation.nonce, &given, floor);
    let taken = incarnation.tasks.guard(Role::Peer, take).await.map_err(failed)?;
    #[cfg(any(test, feature = "chaos"))]
    env.observe_move(MoveStep::Taken, [previous_owner, incarnation.node], taken.iter().map(|one| one.partition));

    // Catch up with the previous owner's time, and then start the actors. "given" labels the metric.
    member.note_taken(&taken).await;
    member.serve(&taken, "given").await;
    Ok(taken.iter().map(|one| PartitionEpoch { partition: one.partition, epoch: one.epoch }).collect())
}
