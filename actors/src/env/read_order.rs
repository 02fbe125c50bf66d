//! Orders the reads after a start, giving priority to waiting callers.
//!
//! A partition first reads its *head*: leases, unfinished flows and lane names. It reads the queue of a lane
//! only once that lane has a worker. Both reads are merged with those of other partitions where the store can do
//! that. Otherwise they pass a [`ReadLimiter`].

use crate::env::joint::Joint;
use crate::shared::watched::Watched;
use leasehold_backend::{Clock, HeadPages, ReadyGroup, StoreResult, Taken};
use leasehold_core::ids::{LaneId, NodeId};
use leasehold_core::record::Execution;
use std::collections::HashMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Reads that a gate lets run at once: half the readers of a default store.
const GATE_WIDTH: usize = 2;

/// Further places for reads that a caller waits for.
const HURRIED_WIDTH: usize = 8;

/// The shortest and the longest time after which a read gives up its place, so that a dead server holds up no other.
const SILENCE_MIN: Duration = Duration::from_millis(250);
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Wanted lanes that are remembered. From then on every lane counts as wanted.
const LANES_MAX: usize = 16_384;

/// A worker waits this long for all partitions, so that it gets the best work first.
const ORDER_WAIT: Duration = Duration::from_secs(1);

/// A worker is not answered "no work" for this long while its lane is being read.
const EMPTY_WAIT: Duration = Duration::from_secs(10);

/// Bounds the reads that run at once.
///
/// A read keeps its place until it ends or its server is silent. Silence is twice the time of the last good read,
/// so a store that is only slow gets no more reads than a fast one.
pub(crate) struct ReadLimiter {
    clock: Arc<dyn Clock>,
    places: Semaphore,
    hurried_places: Semaphore,
    last_read_ms: AtomicU64,
}

impl ReadLimiter {
    fn new(clock: Arc<dyn Clock>) -> Self {
        let (places, hurried_places) = (Semaphore::new(GATE_WIDTH), Semaphore::new(HURRIED_WIDTH));
        Self { clock, places, hurried_places, last_read_ms: AtomicU64::new(0) }
    }

    /// Runs a read when a place is free.
    pub(crate) async fn pass<T>(&self, read: impl Future<Output = StoreResult<T>>) -> StoreResult<T> {
        self.pass_or(std::future::pending(), read).await
    }

    /// Runs a read when a place is free. Once `hurry` has ended, the further places count too.
    pub(crate) async fn pass_or<T>(
        &self,
        hurry: impl Future<Output = ()>,
        read: impl Future<Output = StoreResult<T>>,
    ) -> StoreResult<T> {
        let mut read = pin!(read);
        let hurried = async {
            hurry.await;
            self.hurried_places.acquire().await
        };
        let place = tokio::select! {
            biased;
            place = hurried => place.ok(),
            place = self.places.acquire() => place.ok(),
        };
        let began = self.clock.monotonic();
        let silence = Duration::from_millis(2 * self.last_read_ms.load(Ordering::Relaxed));
        let result = tokio::select! {
            biased;
            result = &mut read => result,
            () = self.clock.sleep(silence.clamp(SILENCE_MIN, SILENCE_MAX)) => {
                drop(place);
                read.await
            }
        };
        if result.is_ok() {
            self.last_read_ms.store(self.clock.monotonic().saturating_sub(began).as_millis() as u64, Ordering::Relaxed);
        }
        result
    }
}

/// Asks a partition to read a lane. The read has ended when every clone is dropped.
#[derive(Clone)]
pub struct LaneTicket {
    /// The lane; none stands for all lanes.
    pub(crate) lane: Option<LaneId>,
    _done: Arc<DropGuard>,
}

#[derive(Clone)]
struct LaneRead {
    asked_at: Duration,
    done: CancellationToken,
}

/// The first reads of a worker's lanes that are still under way.
pub(crate) struct LaneReads(Vec<LaneRead>);

impl LaneReads {
    /// Waits briefly for the reads.
    pub(crate) async fn ordered(&self, clock: &dyn Clock) {
        self.wait(clock, ORDER_WAIT).await;
    }

    /// Waits for the reads, unless the store hangs.
    pub(crate) async fn ended(&self, clock: &dyn Clock) {
        self.wait(clock, EMPTY_WAIT).await;
    }

    async fn wait(&self, clock: &dyn Clock, most: Duration) {
        for read in &self.0 {
            tokio::select! {
                biased;
                () = read.done.cancelled() => {}
                () = clock.sleep_until(read.asked_at + most) => {}
            }
        }
    }
}

/// Counts a partition as loading while it lives.
pub(crate) struct Loading(Arc<(AtomicUsize, Notify)>);

impl Drop for Loading {
    fn drop(&mut self) {
        let (count, ended) = &*self.0;
        if count.fetch_sub(1, Ordering::Relaxed) == 1 {
            ended.notify_waiters();
        }
    }
}

/// The gates and the wanted lanes of a node.
pub(crate) struct ReadOrder {
    /// For heads of partitions and sweeps of timers.
    pub(crate) heads: ReadLimiter,
    /// For the first scan of each queue.
    pub(crate) queues: ReadLimiter,
    /// New epochs, by node and nonce.
    pub(crate) joint_takes: Joint<(NodeId, u64), Option<Taken>>,
    pub(crate) joint_heads: Joint<(), HeadPages>,
    /// First scans, by group and length.
    pub(crate) joint_queues: Joint<(Arc<ReadyGroup>, usize), Vec<Arc<Execution>>>,
    /// For the joint loads of records.
    pub(super) loads: ReadLimiter,
    pub(super) claims_and_waits: [AtomicU64; 2],
    wanted: Mutex<HashMap<LaneId, LaneRead>>,
    /// The wanted lanes, oldest first.
    lanes: Watched<Vec<LaneId>>,
    loading: Arc<(AtomicUsize, Notify)>,
}

impl ReadOrder {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        Self {
            heads: ReadLimiter::new(clock.clone()),
            queues: ReadLimiter::new(clock.clone()),
            joint_takes: Joint::default(),
            joint_heads: Joint::default(),
            joint_queues: Joint::default(),
            loads: ReadLimiter::new(clock.clone()),
            claims_and_waits: Default::default(),
            wanted: Mutex::default(),
            lanes: Watched::default(),
            loading: Arc::default(),
        }
    }

    fn wanted(&self) -> MutexGuard<'_, HashMap<LaneId, LaneRead>> {
        self.wanted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a worker wants lanes. Returns their reads, and a ticket for each new lane.
    pub(crate) fn want(&self, lanes: &[LaneId]) -> (LaneReads, Vec<LaneTicket>) {
        let mut wanted = self.wanted();
        let (mut reads, mut tickets) = (Vec::new(), Vec::new());
        for lane in lanes {
            if wanted.len() < LANES_MAX && !wanted.contains_key(lane) {
                let done = CancellationToken::new();
                wanted.insert(lane.clone(), LaneRead { asked_at: self.queues.clock.monotonic(), done: done.clone() });
                self.lanes.change(|lanes| lanes.push(lane.clone()));
                let lane = (wanted.len() < LANES_MAX).then(|| lane.clone());
                tickets.push(LaneTicket { lane, _done: Arc::new(done.drop_guard()) });
            }
            reads.extend(wanted.get(lane).filter(|read| !read.done.is_cancelled()).cloned());
        }
        (LaneReads(reads), tickets)
    }

    /// Waits until more than `known` lanes are wanted, and returns the further ones.
    pub(crate) async fn lanes_after(&self, known: usize) -> Vec<LaneId> {
        self.lanes.until(|lanes| (lanes.len() > known).then(|| lanes[known..].to_vec())).await
    }

    /// Returns true once a worker has wanted the lane.
    pub(crate) fn is_wanted(&self, lane: &LaneId) -> bool {
        let wanted = self.wanted();
        wanted.len() == LANES_MAX || wanted.contains_key(lane)
    }

    /// Counts a claim that has found work.
    pub(crate) fn count_claim(&self, waits_for_read: bool) {
        let [claims, waits] = &self.claims_and_waits;
        claims.fetch_add(1, Ordering::Relaxed);
        waits.fetch_add(waits_for_read.into(), Ordering::Relaxed);
    }

    /// Counts one more partition as loading.
    pub(crate) fn begin_loading(&self) -> Loading {
        self.loading.0.fetch_add(1, Ordering::Relaxed);
        Loading(self.loading.clone())
    }

    /// Counts the partitions whose head is being read.
    pub(crate) fn loading(&self) -> usize {
        self.loading.0.load(Ordering::Relaxed)
    }

    /// Waits until no head is being read.
    pub(crate) async fn all_loaded(&self) {
        let ended = self.loading.1.notified();
        if self.loading() > 0 {
            ended.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::join_all;
    use leasehold_backend::ManualClock;
    use leasehold_core::time::TimestampMs;

    fn reading() -> (Arc<ManualClock>, ReadOrder) {
        let clock = Arc::new(ManualClock::new(TimestampMs(0)));
        (clock.clone(), ReadOrder::new(&(clock as Arc<dyn Clock>)))
    }

    #[test]
    fn past_the_bound_every_lane_is_wanted_and_none_is_remembered() {
        let (_, reading) = reading();
        let lanes: Vec<_> = (0..=LANES_MAX).map(|number| LaneId::try_new(format!("l{number}")).unwrap()).collect();
        reading.want(&lanes[..LANES_MAX - 1]);
        assert!(!reading.is_wanted(&LaneId::new("other")));
        let (_, tickets) = reading.want(&lanes);
        assert!(matches!(tickets[..], [LaneTicket { lane: None, .. }]));
        assert!(reading.is_wanted(&LaneId::new("other")));
    }

    fn hang() -> impl Future<Output = StoreResult<()>> {
        std::future::pending()
    }

    fn has_place(limiter: &ReadLimiter) -> bool {
        limiter.pass(async { Ok(()) }).now_or_never().is_some()
    }

    #[test]
    fn reads_that_hang_give_up_their_places_later_on_a_slow_store() {
        for (last_read_ms, silence_ms) in [(0, 250), (700, 1400)] {
            let (clock, reading) = reading();
            let mut last = pin!(reading.heads.pass(clock.sleep(Duration::from_millis(last_read_ms)).map(Ok)));
            if (&mut last).now_or_never().is_none() {
                clock.advance(last_read_ms);
                assert!(last.now_or_never().is_some());
            }
            let mut hung = pin!(join_all((0..GATE_WIDTH).map(|_| reading.heads.pass(hang()))));
            for (ms, is_free) in [(0, false), (silence_ms - 1, false), (1, true)] {
                clock.advance(ms);
                assert!((&mut hung).now_or_never().is_none());
                assert_eq!(has_place(&reading.heads), is_free, "{ms} of {silence_ms}");
            }
        }
    }

    #[test]
    fn reads_that_callers_wait_for_are_bounded_too() {
        let ((_, reading), begun) = (reading(), AtomicUsize::new(0));
        let read = || async {
            begun.fetch_add(1, Ordering::Relaxed);
            hang().await
        };
        let mut reads: Vec<_> = (0..20).map(|_| Box::pin(reading.heads.pass_or(async {}, read()))).collect();
        assert!(reads.iter_mut().all(|read| read.now_or_never().is_none()));
        assert_eq!(begun.load(Ordering::Relaxed), GATE_WIDTH + HURRIED_WIDTH);
    }
}
