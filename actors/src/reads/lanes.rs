//! Tracks the lanes that workers have asked for, because partitions read the queues of only those lanes.
//!
//! A lane is *wanted* from the moment its first worker arrives, so a node never loads a backlog that nobody would run.
//! The router then sends a [`LaneTicket`] to each partition, which drops the ticket once it has read the lane. The
//! worker waits for that with [`LaneReads`].

use crate::shared::watched::Watched;
use leasehold_backend::Clock;
use leasehold_core::ids::LaneId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The most wanted lanes that are remembered. From then on every lane counts as wanted.
const LANES_MAX: usize = 16_384;

/// A worker waits this long for all partitions, so that it gets the best work first.
const ORDER_WAIT: Duration = Duration::from_secs(1);

/// A worker is not told "no work" for this long while its lane is being read.
const EMPTY_WAIT: Duration = Duration::from_secs(10);

/// Asks a partition to read a lane. The read has ended when every clone is dropped.
#[derive(Clone)]
pub struct LaneTicket {
    /// The lane, or `None` for all lanes.
    pub(crate) lane: Option<LaneId>,
    _done: Arc<DropGuard>,
}

/// The first read of one lane by all partitions.
#[derive(Clone)]
struct LaneRead {
    /// The monotonic time at which the lane's first worker arrived.
    asked_at: Duration,
    /// Cancelled once every partition has dropped its ticket.
    done: CancellationToken,
}

/// The first reads of a worker's lanes that are still under way.
pub(crate) struct LaneReads(Vec<LaneRead>);

impl LaneReads {
    /// Waits for the reads for up to [`ORDER_WAIT`], before a worker claims.
    pub(crate) async fn ordered(&self, clock: &dyn Clock) {
        self.wait(clock, ORDER_WAIT).await;
    }

    /// Waits for the reads for up to [`EMPTY_WAIT`], before a worker concludes that there is no work.
    pub(crate) async fn ended(&self, clock: &dyn Clock) {
        self.wait(clock, EMPTY_WAIT).await;
    }

    /// Waits until each read has ended, or has run for `limit`.
    async fn wait(&self, clock: &dyn Clock, limit: Duration) {
        for read in &self.0 {
            tokio::select! {
                biased;
                () = read.done.cancelled() => {}
                () = clock.sleep_until(read.asked_at + limit) => {}
            }
        }
    }
}

/// The lanes that workers have asked this node for.
pub(crate) struct WantedLanes {
    clock: Arc<dyn Clock>,
    wanted: Mutex<HashMap<LaneId, LaneRead>>,
    /// The same lanes, oldest first, for the streams to other nodes.
    lanes: Watched<Vec<LaneId>>,
}

impl WantedLanes {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, wanted: Mutex::default(), lanes: Watched::default() }
    }

    /// Notes that a worker wants lanes. Returns their reads, and a ticket for each new lane.
    pub(crate) fn want(&self, lanes: &[LaneId]) -> (LaneReads, Vec<LaneTicket>) {
        let mut wanted = self.wanted.lock();
        let mut reads = Vec::new();
        let mut tickets = Vec::new();
        for lane in lanes {
            if wanted.len() < LANES_MAX && !wanted.contains_key(lane) {
                let done = CancellationToken::new();
                wanted.insert(lane.clone(), LaneRead { asked_at: self.clock.monotonic(), done: done.clone() });
                self.lanes.change(|lanes| lanes.push(lane.clone()));

                // The lane that fills the map makes every lane wanted, so its ticket asks for all of them.
                let lane = (wanted.len() < LANES_MAX).then(|| lane.clone());
                tickets.push(LaneTicket { lane, _done: Arc::new(done.drop_guard()) });
            }
            reads.extend(wanted.get(lane).filter(|read| !read.done.is_cancelled()).cloned());
        }
        (LaneReads(reads), tickets)
    }

    /// Waits until more than `known` lanes are wanted, and returns the further ones.
    pub(crate) async fn after(&self, known: usize) -> Vec<LaneId> {
        self.lanes.until(|lanes| (lanes.len() > known).then(|| lanes[known..].to_vec())).await
    }

    /// Returns true once a worker has wanted the lane.
    pub(crate) fn is_wanted(&self, lane: &LaneId) -> bool {
        let wanted = self.wanted.lock();
        wanted.len() == LANES_MAX || wanted.contains_key(lane)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_backend::ManualClock;
    use leasehold_core::time::TimestampMs;

    #[test]
    fn past_the_bound_every_lane_is_wanted_and_none_is_remembered() {
        let wanted = WantedLanes::new(Arc::new(ManualClock::new(TimestampMs(0))));
        let lanes: Vec<_> = (0..=LANES_MAX).map(|number| LaneId::try_new(format!("l{number}")).unwrap()).collect();
        wanted.want(&lanes[..LANES_MAX - 1]);
        assert!(!wanted.is_wanted(&LaneId::new("other")));
        let (_, tickets) = wanted.want(&lanes);
        assert!(matches!(tickets[..], [LaneTicket { lane: None, .. }]));
        assert!(wanted.is_wanted(&LaneId::new("other")));
    }
}
