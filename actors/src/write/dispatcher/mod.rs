//! Matches ready executions with workers that have free capacity.
//!
//! A worker serves whole lanes, but each lane's executions are spread over all partitions. The dispatcher knows the
//! ready work of all of them, so that workers neither poll each partition nor miss the most urgent work.
//!
//! # Model
//!
//! Each node has one dispatcher. Partitions publish a [`QueueSummary`] for each [group](leasehold_backend::ReadyGroup)
//! of ready executions on a shared board, and workers publish one *credit* for each task that they can accept. Opening
//! a worker registers it there. The actor sends a claim to the partition with the best summary. That partition sends
//! the tasks to the worker once the claim is durable.
//!
//! Executions run in the order of their [rank](leasehold_core::record::Execution::rank), which combines priority and
//! age. A fair lane replaces the age with a numbered round, in which each key gets its share (`rounds.rs`).
//!
//! A claim has a *floor*: it takes no priority below that of other known work. It also has a *horizon*: it takes only
//! executions that are among the oldest of their lane.
//!
//! A worker may offer more credits than it has free slots, to prefetch tasks. A prefetch must never overtake other
//! work, so those credits are spent only when all of these hold:
//!
//! - The free slots of all workers have been matched first.
//! - The work is on this node, and has the highest priority in the backlog.
//! - In each of the worker's lanes, the next work may be prefetched: it need not start as soon as it is claimed.
//!
//! Two shortcuts save commits:
//!
//! - A partition that is about to commit matches immediately. One commit can thus make an execution ready and claim it.
//! - If a worker has few slots, the committer waits for its next claims. One commit can thus end an execution and claim
//!   the next. The wait ends when all copies of the guard `board.round` are dropped (see `gather.rs`). That guard is
//!   unrelated to the `Rounds` of fair lanes.
//!
//! # Authority
//!
//! Only the partition decides a claim; the board holds no durable state. A match is subtracted from the summary
//! and the credits in advance, so a full claim needs no reply.
//!
//! # Failures
//!
//! A claim that gets fewer tasks, or is dropped, returns the unused credits. Summaries are absolute values and are sent
//! again with each heartbeat, so a lost one is soon replaced. If the actor stops, the board is cleared, and the node
//! registers under a new id and starts another dispatcher.

mod board;
mod claim;
mod current;
mod needs;
mod open_lanes;
mod remote_work;
mod rounds;
mod summaries;
mod summary;
mod upcoming;

use crate::shared::watched::Changes;
use crate::write::gather::Gather;
use crate::write::messages::{ClaimRequest, ClaimSink, FullKey, PartitionMsg};
use crate::write::poll_budget::PollBudget;
use crate::write::router::Router;
use crate::write::routes::Routes;
use board::{Board, Match};
pub use current::CurrentDispatcher;
use leasehold_backend::ReadyGroup;
use leasehold_contract::Task;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, NodeId, RequestId, WorkerId, WorkerInstanceId};
use leasehold_core::partition::Partition;
use leasehold_core::record::Holder;
pub(crate) use needs::{Floors, Needs};
use ractor::{Actor, ActorProcessingErr, ActorRef};
pub(crate) use remote_work::Fetch;
pub(crate) use rounds::Rounds;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
pub(crate) use summary::Demand;
pub use summary::QueueSummary;
use tokio::sync::mpsc;

/// A worker as the dispatcher sees it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct WorkerSpec {
    /// The lanes that the worker serves.
    pub lanes: Vec<LaneId>,
    /// The worker's name, which stays the same when its process restarts.
    pub worker_id: WorkerId,
    /// The id of this worker process.
    pub worker_instance_id: WorkerInstanceId,
    /// Says whether the worker runs inside a node or connects from outside.
    pub holder: Holder,
    /// The worker's capabilities.
    pub capabilities: CapabilitySet,
    /// Duration of each lease.
    pub lease_ttl_ms: u64,
    /// The id of the poll request, if the worker polls.
    pub request_id: Option<RequestId>,
}

impl WorkerSpec {
    /// Returns a claim of at most `max` executions for this worker's free slots. It has no floor, horizon or size
    /// limit, and no position in the admission queue.
    pub(crate) fn request(&self, group: Option<Arc<ReadyGroup>>, max: u32) -> ClaimRequest {
        let Self { lanes, worker_id, worker_instance_id, holder, capabilities, lease_ttl_ms, request_id } =
            self.clone();
        ClaimRequest {
            lanes,
            worker_id,
            worker_instance_id,
            holder,
            capabilities,
            lease_ttl_ms,
            request_id,
            max,
            group,
            floor: i64::MAX,
            horizon: i64::MAX,
            allows: Demand::Slot,
            position: None,
            round: None,
            in_flight: None,
            room: None,
        }
    }
}

/// Identifies a worker while it is registered on the board.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkerKey(u64);

impl WorkerKey {
    /// The key of a worker that is not on the board.
    pub(crate) const NONE: Self = Self(u64::MAX);
}

/// The message that makes the dispatcher match the board.
///
/// At most one is queued at a time, and it covers all changes made until it is handled. Sixteen credits that arrive
/// together therefore become one claim of sixteen.
pub struct Gathered;

/// A shared handle to the dispatcher.
///
/// A handle exists before its actor: partitions are started with one.
#[derive(Clone, Default)]
pub struct DispatcherHandle {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    /// Set once the actor has started.
    actor: OnceLock<ActorRef<Gathered>>,
    /// The number of the next `WorkerKey`.
    next_worker: AtomicU64,
    board: Mutex<Board>,
    /// Makes committers wait for claims. It is unrelated to the message [`Gathered`].
    gather: Gather,
    /// Unset only in a default handle, which never matches.
    matching: OnceLock<Matching>,
    /// Gives access to the node's settings, and tells partitions which lanes have a worker.
    router: OnceLock<Router>,
}

/// The routes and the limit that matching uses.
struct Matching {
    routes: Arc<Routes>,
    /// Executions one claim takes from one partition at most.
    claim_batch: u32,
}

impl DispatcherHandle {
    /// The handle of a dispatcher that reaches partitions by these routes.
    pub fn new(routes: Arc<Routes>, claim_batch: u32) -> Self {
        Self::gathering(routes, claim_batch, Gather::default())
    }

    /// Like [`Self::new`], but committers can wait for the dispatcher's claims through `gather`.
    pub(crate) fn gathering(routes: Arc<Routes>, claim_batch: u32, gather: Gather) -> Self {
        let matching = Matching { routes, claim_batch: claim_batch.max(1) };
        Self { inner: Arc::new(Inner { matching: matching.into(), gather, ..Inner::default() }) }
    }

    /// Connects the handle to its actor. Only the first call has an effect.
    fn connect(&self, actor: ActorRef<Gathered>) {
        drop(self.inner.actor.set(actor));
    }

    /// Sets the router that asks partitions to read the lanes of each new worker. Only the first call has an effect.
    pub(crate) fn read_lanes_by(&self, router: Router) {
        drop(self.inner.router.set(router));
    }

    fn board(&self) -> MutexGuard<'_, Board> {
        self.inner.board.lock().unwrap_or_else(|poisoned| {
            // A panic may have left the board inconsistent. The next incarnation starts with an empty one.
            if let Some(actor) = self.inner.actor.get() {
                actor.stop(Some("the dispatcher panicked".to_owned()));
            }
            poisoned.into_inner()
        })
    }

    /// Changes the board, and queues a matching pass if there are both credits and work.
    fn change(&self, change: impl FnOnce(&mut Board)) {
        self.change_for(WorkerKey::NONE, change);
    }

    /// Like [`Self::change`], for a worker's credits. The next commit waits for the claims of a worker with few slots.
    fn change_for(&self, worker: WorkerKey, change: impl FnOnce(&mut Board)) {
        let mut board = self.board();
        change(&mut board);
        if !board.match_queued && !board.is_open() {
            // Credits or work are missing, so nothing can match here. Just tell the other nodes about any new work.
            return board.announce();
        }

        // If the worker has few slots, delay the next commit until the claims of the coming pass are staged.
        if board.round.is_none() {
            board.round = board.size(worker).and_then(|size| self.inner.gather.begin(size));
        }
        if std::mem::replace(&mut board.match_queued, true) {
            return;
        }
        drop(board);

        // No retry is needed: if the dispatcher has stopped, the node starts a new incarnation.
        if self.inner.actor.get().is_none_or(|actor| actor.cast(Gathered).is_err()) {
            tracing::debug!("the dispatcher has stopped");
        }
    }

    /// Copies the settings that may change while the node runs.
    fn update_settings(&self, board: &mut Board) {
        let Some(env) = self.inner.router.get().map(Router::env) else { return };
        // While the store is slow, limit the executions that are being claimed.
        board.in_flight_max = env.commit_allowance.is_reduced().then(|| env.changes_max());
    }

    /// Runs a matching pass. `queued` is true for the pass that the actor runs in response to [`Gathered`].
    fn match_all(&self, queued: bool) -> Vec<Match> {
        let Some(matching) = self.inner.matching.get() else { return Vec::new() };
        let mut board = self.board();
        // Once the queued pass runs, the next change must queue another one.
        board.match_queued &= !queued;
        self.update_settings(&mut board);
        let matches = board.match_all(matching.claim_batch);
        // Each match has its own copy of the guard, so the committer now waits only for those claims.
        board.round.take_if(|_| queued);
        board.announce();
        matches
    }

    /// Updates the ready work that a partition has in these groups.
    pub fn offer(&self, partition: Partition, summaries: Vec<(ReadyGroup, Option<QueueSummary>)>) {
        if !summaries.is_empty() {
            self.change(|board| set(board, partition, summaries));
        }
    }

    /// Like [`Self::offer`], but matches immediately if a worker of these lanes has credits.
    ///
    /// Returns the calling partition's own claims, so that it can include them in its next commit.
    pub fn offer_now(
        &self,
        partition: Partition,
        summaries: Vec<(ReadyGroup, Option<QueueSummary>)>,
    ) -> Vec<(Box<ClaimRequest>, ClaimSink)> {
        let mut board = self.board();
        let is_wanted = summaries.iter().any(|(group, _)| board.is_lane_open(&group.lane_id));
        set(&mut board, partition, summaries);
        if !is_wanted {
            board.announce();
            return Vec::new();
        }
        drop(board);

        let (own, others): (Vec<_>, Vec<_>) =
            self.match_all(false).into_iter().partition(|found| found.partition == partition);
        self.ask(others);
        own.into_iter().map(|found| self.claim(found)).collect()
    }

    /// Removes the work of a partition that this node no longer serves.
    pub fn gone(&self, partition: Partition) {
        // Match again: lower priorities may have been held back while this partition was reading more urgent work.
        self.change(|board| board.forget(partition));
    }

    /// Registers a worker, which receives its tasks on `sink`.
    pub fn open(&self, spec: WorkerSpec, sink: mpsc::Sender<Vec<Task>>, credits: u32) -> WorkerKey {
        self.open_within(None, spec, sink, credits, 0)
    }

    /// Like [`Self::open`], with a prefetch. `room` counts the bytes left in a poll's response, and closing it removes
    /// the poll from the board.
    pub(crate) fn open_within(
        &self,
        room: Option<PollBudget>,
        spec: WorkerSpec,
        sink: mpsc::Sender<Vec<Task>>,
        credits: u32,
        prefetch: u32,
    ) -> WorkerKey {
        if let Some(router) = self.inner.router.get() {
            router.read_lanes(&spec.lanes);
        }

        let key = WorkerKey(self.inner.next_worker.fetch_add(1, Ordering::Relaxed));
        self.change_for(key, |board| {
            self.update_settings(board);
            board.open(key, Box::new(spec), sink, 0, room);
            board.credit_ahead(key, credits, prefetch, true);
        });
        key
    }

    /// Adds credits to a worker.
    pub fn credit(&self, worker: WorkerKey, credits: u32) {
        self.change_for(worker, |board| board.credit(worker, credits));
    }

    /// Adds credits to a worker that has no slot for its last `prefetch` credits. Those are spent only if `is_wanted`,
    /// which says that the worker currently wants to prefetch.
    pub(crate) fn credit_ahead(&self, worker: WorkerKey, credits: u32, prefetch: u32, is_wanted: bool) {
        self.change_for(worker, |board| board.credit_ahead(worker, credits, prefetch, is_wanted));
    }

    /// Removes a worker. Tasks already claimed for it are released if its sink is closed.
    pub fn close(&self, worker: WorkerKey) {
        self.withdraw(worker);
    }

    /// Acts as [`Self::close`], and returns the credits that the worker has not spent if it was on the board.
    pub(crate) fn withdraw(&self, worker: WorkerKey) -> Option<u32> {
        self.board().close(worker)
    }

    /// Sums the credits of fleets and waiting polls for each lane. A credit counts in every lane of its worker.
    pub fn free_slots(&self) -> BTreeMap<LaneId, u64> {
        self.board().free_slots()
    }

    /// Lists the offered queues of a lane whose summary ranks after `rank`, in ascending order.
    pub(crate) fn queues(&self, lane: &LaneId, rank: i64) -> Vec<(Arc<ReadyGroup>, Partition)> {
        self.board().summaries.queues(lane, rank)
    }

    /// Returns the best rank that a worker can get in a lane, and its partition if this node has it.
    pub(crate) fn best(&self, lane: &LaneId, offered: &CapabilitySet) -> Option<(i64, Option<Partition>)> {
        let board = self.board();
        let lanes = std::slice::from_ref(lane);
        let remote_work = board
            .remote_work
            .as_ref()
            .and_then(|remote_work| remote_work.rank(lanes, offered, None))
            .map(|rank| (rank, None));
        let local = board.summaries.best(lanes, offered).map(|(rank, partition)| (rank, Some(partition)));
        local.into_iter().chain(remote_work).min()
    }

    /// Lets a partition take and count the rounds of fair lanes.
    pub(crate) fn rounds(&self, partition: Partition, work: impl FnOnce(&mut Rounds<'_>)) {
        let board = &mut *self.board();
        work(&mut Rounds {
            lanes: &mut board.fair,
            summaries: &board.summaries,
            remote_work: board.remote_work.as_ref(),
            partition,
        });
    }

    /// Stops counting the rounds of a partition that is reloading.
    pub(crate) fn forget_rounds(&self, partition: Partition) {
        self.board().fair.forget(partition);
    }

    /// Returns true if the keys of a lane take turns.
    pub(crate) fn is_fair(&self, lane: &LaneId) -> bool {
        self.board().fair.contains(lane)
    }

    /// Counts a refusal by a quota key. If that key keeps refusing claims, tells the partitions to hold back all of its
    /// ready work, so that claims reach the work of other keys.
    pub(crate) fn refused(&self, full: FullKey) {
        let partitions = self.board().refused(&full);
        let full = Arc::new(full);
        for partition in partitions {
            self.tell(partition, PartitionMsg::SetAside(full.clone()));
        }
    }

    /// Makes the board part of a cluster. Returns the claims that are to go to other nodes.
    pub(crate) fn join(&self, status_changed: Changes) -> mpsc::UnboundedReceiver<Fetch> {
        let (fetches, receiver) = mpsc::unbounded_channel();
        let mut board = self.board();
        // Continue the numbering after a restart of the cluster's tasks, because peers ignore lower serial numbers.
        let serial = board.remote_work.as_ref().map_or(0, |remote_work| remote_work.serial);
        board.remote_work = Some(remote_work::RemoteWork { needs: BTreeMap::new(), serial, fetches, status_changed });
        receiver
    }

    /// Returns this node's *needs*: its ready work that still needs a worker, which it reports to its peers.
    pub(crate) fn needs(&self) -> Needs {
        let mut board = self.board();
        let Some(remote_work) = &mut board.remote_work else { return Needs::default() };
        remote_work.serial += 1;
        Needs { serial: remote_work.serial, groups: board.summaries.needs() }
    }

    /// Records the ready work of another node. `is_other_zone` is true if that node is in another zone.
    pub(crate) fn set_needs(&self, node: NodeId, needs: Needs, is_other_zone: bool) {
        self.change(|board| {
            if let Some(remote_work) = &mut board.remote_work {
                remote_work.set(node, needs, is_other_zone);
            }
        });
    }

    /// Stops sending claims to a node until it advertises work again.
    pub(crate) fn forget_needs(&self, node: NodeId) {
        if let Some(remote_work) = &mut self.board().remote_work {
            remote_work.needs.remove(&node);
        }
    }

    /// Claims once for the worker of another node (a *guest*), after the workers of this node have been served.
    ///
    /// `floors` names the least urgent priority that the claim may take in each lane, and `room` is the space in its
    /// response.
    pub(crate) fn claim_for_guest(
        &self,
        spec: WorkerSpec,
        sink: mpsc::Sender<Vec<Task>>,
        credits: u32,
        floors: &Floors,
        room: PollBudget,
    ) {
        let Some(matching) = self.inner.matching.get() else { return };
        let mut board = self.board();
        self.update_settings(&mut board);
        let mut matches = board.match_all(matching.claim_batch);

        let key = WorkerKey(self.inner.next_worker.fetch_add(1, Ordering::Relaxed));
        board.open(key, Box::new(spec), sink, credits, Some(room));
        // A remote worker cannot wait on this board, so its first claim ignores the limit on claims in flight, which
        // `has_room` checks.
        while let Some(found) = board.match_guest(key, floors, matching.claim_batch) {
            matches.extend(found);
            if !board.has_room() {
                break;
            }
        }

        board.close(key);
        drop(board);
        self.ask(matches);
    }

    /// Matches at once, without waiting for the actor's turn.
    pub(crate) fn match_now(&self) {
        self.ask(self.match_all(false));
    }

    /// Asks partitions to claim.
    fn ask(&self, matches: Vec<Match>) {
        for found in matches {
            let partition = found.partition;
            let (request, sink) = self.claim(found);
            self.tell(partition, PartitionMsg::Claim(request, sink));
        }
    }

    /// Sends a message to a partition. If its actor has stopped, removes its work from the board instead.
    fn tell(&self, partition: Partition, message: PartitionMsg) {
        let handle = self.inner.matching.get().and_then(|matching| matching.routes.get(partition));
        if handle.is_none_or(|handle| handle.send(message).is_err()) {
            self.gone(partition);
        }
    }
}

/// Replaces a partition's summaries on the board.
fn set(board: &mut Board, partition: Partition, summaries: Vec<(ReadyGroup, Option<QueueSummary>)>) {
    for (group, summary) in summaries {
        board.set_summary(partition, group, summary);
    }
}

/// The actor that runs the queued matching passes.
pub struct DispatcherActor;

/// The actor's state. Dropping it clears the board, however the actor stops.
pub struct Served(DispatcherHandle);

impl Drop for Served {
    fn drop(&mut self) {
        self.0.board().end();
    }
}

impl Actor for DispatcherActor {
    type Msg = Gathered;
    type State = Served;
    type Arguments = DispatcherHandle;

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        handle: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        handle.connect(myself);
        Ok(Served(handle))
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        Gathered: Self::Msg,
        Served(handle): &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        // Let other runnable tasks add their credits first. One commit often frees many slots, and one large claim
        // costs the store less than many small ones.
        tokio::task::yield_now().await;
        let matches = handle.match_all(true);
        handle.ask(matches);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
