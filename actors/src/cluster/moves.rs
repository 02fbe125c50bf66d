//! Moves partitions between two live nodes.
//!
//! ```text
//! giver                                   receiver
//!   ── offer ───────────────────────────▶  agrees, or refuses
//!   stops deciding, waits until all is durable
//!   ── go (partition, epoch) ───────────▶  takes it if that epoch still stands, and loads it
//! ```
//!
//! Only consent travels. Without an answer the giver takes a new epoch, which the store grants only while it
//! still names the giver. So exactly one of the two gets the partition.

use super::directory::Moving;
use super::lock;
use super::member::Member;
use super::patience::{Patience, move_size};
use super::peer::Peer;
use super::placement::{Gift, Seat};
use super::protocol::{Go, Held, Offer};
use crate::apps::keyed;
#[cfg(any(test, feature = "chaos"))]
use crate::env::observer::{MoveStep, Sighting};
use crate::supervision::Role;
use crate::write::messages::PartitionMsg;
use futures::future::{FutureExt, join_all};
use futures::stream::{FuturesUnordered, StreamExt};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BugKind;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;

/// The wait for the answer to an offer, which needs no store.
const OFFER_MAX: Duration = Duration::from_secs(1);
/// The wait of each side for the other's next step. A takeover makes up to four calls, and waits for commits.
const STEP: Patience = Patience { least: Duration::from_secs(1), calls: 8 };
/// The wait of a released partition for the others of its move. A slower one gets a consent of its own.
const GATHER: Patience = Patience { least: Duration::from_millis(100), calls: 3 };
/// The time for which the answer to a consent waits for the load. That paces the moves on a fast store.
const LOAD_MAX: Duration = Duration::from_millis(250);
/// The most moves whose partitions a node awaits or loads at once.
const ARRIVING_MOVES: usize = 2;
/// The rest of a receiver after a move that came to nothing. It doubles with each further one.
const REST_MIN: Duration = Duration::from_millis(50);
const REST_MAX: Duration = Duration::from_secs(10);
/// The longest rest after keyed actors have postponed a move, which is not the receiver's fault.
const POSTPONED_REST_MAX: Duration = Duration::from_secs(1);

/// Runs the moves of one node, one at a time.
#[derive(Default)]
pub(super) struct Giver {
    is_busy: AtomicBool,
    /// The monotonic end and the length of each receiver's rest.
    rests: Mutex<BTreeMap<NodeId, (Duration, Duration)>>,
}

/// Marks partitions as moving while it lives.
///
/// A partition may move on before its arrival has ended. The mark of the giver then replaces that of the receiver and
/// outlasts it. Otherwise the steward would take a new epoch, and shut the last commit out.
struct Marked<'a>(&'a Member, Vec<Partition>, Moving);

impl<'a> Marked<'a> {
    fn new(member: &'a Member, partitions: Vec<Partition>, stage: Moving) -> Self {
        let mut directory = member.cluster.directory();
        for partition in &partitions {
            if directory.moving.get(partition) != Some(&Moving::Out) {
                directory.moving.insert(*partition, stage);
            }
        }
        Self(member, partitions, stage)
    }
}

impl Drop for Marked<'_> {
    fn drop(&mut self) {
        let cluster = &self.0.cluster;
        let mut directory = cluster.directory();
        if directory.node == Some(self.0.life.node) {
            directory.moving.retain(|at, stage| *stage != self.2 || !self.1.contains(at));
        }
        cluster.changed.notify_waiters();
        cluster.wake();
    }
}

impl Giver {
    /// Returns the ends of the receivers' rests, or `None` while a move is under way.
    pub fn rests(&self) -> Option<BTreeMap<NodeId, Duration>> {
        let is_idle = !self.is_busy.load(Ordering::Acquire);
        is_idle.then(|| lock(&self.rests).iter().map(|(node, (until, _))| (*node, *until)).collect())
    }

    pub fn start(self: &Arc<Self>, member: &Arc<Member>, peer: Arc<Peer>, gift: Gift) {
        self.is_busy.store(true, Ordering::Release);
        let (giver, owned) = (self.clone(), member.clone());
        member.life.tasks.spawn(Role::Peer, async move {
            let (member, reason) = (&*owned, if gift.is_needed { "leave" } else { "balance" });
            let (offered, mut moved) = (gift.partitions.len(), 0);
            let is_postponed = AtomicBool::new(false);
            let given = give(member, &peer, gift, &mut moved, &is_postponed).await;
            let now = member.now();
            let mut rests = lock(&giver.rests);
            rests.retain(|_, (until, _)| now < *until + REST_MAX);
            let last = rests.remove(&peer.node).map(|(_, length)| length);
            let stayed = offered.saturating_sub(moved);
            if let Err(error) = &given {
                tracing::warn!(to = %peer.node, count = stayed, %error, "a move of partitions failed; they stay here");
            }
            if given.is_err() || moved == 0 {
                let longest = if is_postponed.into_inner() { POSTPONED_REST_MAX } else { REST_MAX };
                let length = last.map_or(REST_MIN, |last| (last * 2).min(longest));
                rests.insert(peer.node, (now + length, length));
                member.cluster.doubt_owners();
            }
            member.cluster.meters().moved(reason, "moved", moved);
            member.cluster.meters().moved(reason, if given.is_ok() { "refused" } else { "failed" }, stayed);
            giver.is_busy.store(false, Ordering::Release);
            member.cluster.wake();
        });
    }
}

/// Runs one move. Adds the partitions that the peer has taken to `moved`, also if a later step fails.
async fn give(
    member: &Member,
    peer: &Peer,
    gift: Gift,
    moved: &mut usize,
    is_postponed: &AtomicBool,
) -> EngineResult<()> {
    // No turn of retention may go on here once another node can change its rules.
    let has_system = gift.partitions.contains(&Partition::SYSTEM);
    let _plan = if has_system { Some(member.env().retention.plan.lock().await) } else { None };
    let offer = Offer { partitions: gift.partitions, is_needed: gift.is_needed };
    #[cfg(any(test, feature = "chaos"))]
    {
        member.env().sight(|| Sighting::Planned(offer.partitions.clone(), !offer.is_needed));
        member.env().sight_move(MoveStep::Offering, [member.life.node, peer.node], offer.partitions.iter().copied());
    }
    let mut accepted = member.within(OFFER_MAX, peer.ask(&offer)).await.ok_or(late("offer", OFFER_MAX))??;
    accepted.retain(|at| offer.partitions.contains(at));
    let began = member.now();
    #[cfg(any(test, feature = "chaos"))]
    member.env().sight_move(MoveStep::Accepted, [member.life.node, peer.node], accepted.iter().copied());
    let release_when_ready = |partition| async move {
        let Some(_ready) = keyed::prepare_move(&member.engine, partition, peer, gift.is_needed).await else {
            is_postponed.store(true, Ordering::Relaxed);
            return None;
        };
        release(member, partition).await
    };
    let mut releases: FuturesUnordered<_> = accepted.into_iter().map(release_when_ready).collect();
    let mut given = Ok(());
    while let Some(first) = releases.next().await {
        let mut released = Vec::from_iter(first);
        let gather = async {
            while let Some(next) = releases.next().await {
                released.extend(next);
            }
        };
        member.within(GATHER.now(member.env()), gather).await;
        // After a failure the others still end their commits, which a new epoch would shut out.
        if given.is_ok() && !released.is_empty() {
            let go = Go { given: released.iter().map(|(held, _)| *held).collect() };
            given = consent(member, peer, go, began).await.map(|taken| *moved += taken);
        }
    }
    given
}

/// Sends the consent for partitions that have paused since `began`. Returns the number that the peer has taken.
async fn consent(member: &Member, peer: &Peer, go: Go, began: Duration) -> EngineResult<usize> {
    #[cfg(any(test, feature = "chaos"))]
    {
        go.given.iter().for_each(|held| member.env().sight(|| Sighting::GaveUp(held.partition, held.epoch)));
        let partitions = go.given.iter().map(|held| held.partition);
        member.env().sight_move(MoveStep::Released, [member.life.node, peer.node], partitions);
    }
    let most = STEP.now(member.env());
    let taken = member.within(most, peer.ask(&go)).await.ok_or(late("go", most))??;
    member.cluster.learn(taken.iter().map(|held| held.by(peer.node)));
    let pause = member.now().saturating_sub(began);
    member.cluster.meters().paused(pause, taken.len());
    tracing::debug!(to = %peer.node, count = taken.len(), pause_us = pause.as_micros() as u64, "partitions moved");
    Ok(taken.len())
}

const fn late(op: &'static str, waited: Duration) -> EngineError {
    EngineError::Timeout { op, elapsed_ms: waited.as_millis() as u64 }
}

/// Stops a partition's actor once all its changes are durable. Returns `None` if the actor ended otherwise.
async fn release(member: &Member, partition: Partition) -> Option<(Held, Marked<'_>)> {
    let (marked, (port, epoch)) = (Marked::new(member, vec![partition], Moving::Out), oneshot::channel());
    member.engine.router.routes().get(partition)?.send(PartitionMsg::Give(port)).ok()?;
    Some((Held { partition, epoch: epoch.await.ok()? }, marked))
}

/// Returns the offered partitions that this node will take.
pub(super) fn consider(member: &Member, giver: NodeId, offer: Offer) -> Vec<Partition> {
    let (node, now, config) = (member.life.node, member.now(), &member.env().options.partitions);
    let arriving_max = ARRIVING_MOVES * move_size(member.env());
    let awaited = Moving::Awaited { giver, until: now + STEP.now(member.env()) };
    let mut directory = member.cluster.directory();
    let table = directory.table(config);
    if member.cluster.is_leaving() || !matches!(table.seat(node), Some(Seat::Sharing(_))) {
        return Vec::new();
    }
    // A repeated offer replaces the one before.
    directory.moving.retain(|at, stage| match stage {
        Moving::Awaited { until, .. } => now < *until && !offer.partitions.contains(at),
        _ => true,
    });
    let mut accepted = Vec::new();
    for partition in offer.partitions.into_iter().filter(|at| config.contains(*at)) {
        let is_own = |at: &Partition| directory.owners.get(at).is_some_and(|owner| owner.node == node);
        let arriving = || directory.moving.iter().filter(|(_, stage)| **stage != Moving::Out).map(|(at, _)| at);
        let promised = arriving().filter(|at| at.family == partition.family && !is_own(at)).count() as i64;
        let has_room = offer.is_needed || table.room(node, partition.family) > promised;
        if has_room && arriving().count() < arriving_max && !directory.is_moving(partition) {
            directory.moving.insert(partition, awaited);
            accepted.push(partition);
        }
    }
    accepted
}

/// Takes partitions with their owner's consent, and returns them. A slow load goes on after the answer.
pub(super) async fn receive(member: Arc<Member>, giver: NodeId, go: Go) -> EngineResult<Vec<Held>> {
    let (port, answer) = oneshot::channel();
    let owned = member.clone();
    // A giver that stops waiting must not leave partitions taken and without actors.
    member.life.tasks.spawn(Role::Peer, async move {
        let _marked = Marked::new(&owned, go.given.iter().map(|held| held.partition).collect(), Moving::In);
        let taken = match take(&owned, giver, go).await {
            Ok(taken) => taken,
            Err(error) => return drop(port.send(Err(error))),
        };
        let loaded = join_all(taken.iter().map(|held| owned.engine.router.loaded(held.partition))).shared();
        owned.within(LOAD_MAX, loaded.clone()).await;
        #[cfg(any(test, feature = "chaos"))]
        owned.env().sight_move(MoveStep::Loaded, [giver, owned.life.node], taken.iter().map(|held| held.partition));
        drop(port.send(Ok(taken)));
        loaded.await;
    });
    answer.await.map_err(|_| EngineError::bug(BugKind::Panic, "the receiver of a move has ended"))?
}

async fn take(member: &Member, giver: NodeId, go: Go) -> EngineResult<Vec<Held>> {
    let (env, life) = (member.env(), &member.life);
    let given: Vec<_> = go.given.iter().map(|held| held.by(giver)).collect();
    #[cfg(any(test, feature = "chaos"))]
    env.sight_move(MoveStep::Consented, [giver, life.node], given.iter().map(|one| one.partition));
    let floor = u64::try_from(env.time.now().0).unwrap_or(0);
    let failed = |error| {
        env.store_health.note(&error);
        // The call may have taken effect.
        member.cluster.doubt_owners();
        crate::env::store_error::engine_error("go", env.backend.tag(), error)
    };
    let take = member.store().take_given(life.node, life.nonce, &given, floor);
    let taken = life.tasks.guard(Role::Peer, take).await.map_err(failed)?;
    #[cfg(any(test, feature = "chaos"))]
    env.sight_move(MoveStep::Taken, [giver, life.node], taken.iter().map(|one| one.partition));
    member.note_taken(&taken).await.map_err(failed)?;
    member.serve(&taken, "given").await;
    Ok(taken.iter().map(|one| Held { partition: one.partition, epoch: one.epoch }).collect())
}
