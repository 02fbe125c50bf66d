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

/// A worker stops waiting for a lane's read once no partition has finished for this long, so that a partition whose
/// server hangs does not hold back the work of the others.
const STALL: Duration = Duration::from_secs(10);

/// Asks a partition to read a lane. The read has ended when every clone is dropped.
#[derive(Clone)]
pub struct LaneTicket {
    /// The lane, or `None` for all lanes.
    pub(crate) lane: Option<LaneId>,
    read: Arc<LaneRead>,
    _done: Arc<DropGuard>,
}

impl Drop for LaneTicket {
    fn drop(&mut self) {
        *self.read.stalls_at.lock() = self.read.clock.monotonic() + STALL;
    }
}

/// The first read of one lane by all partitions.
struct LaneRead {
    clock: Arc<dyn Clock>,
    /// The monotonic time at which workers stop waiting, unless another partition finishes first.
    stalls_at: Mutex<Duration>,
    /// Cancelled once every partition has dropped its ticket, or the read has stalled.
    done: CancellationToken,
}

/// The first reads of a worker's lanes that are still under way.
pub(crate) struct LaneReads(Vec<Arc<LaneRead>>);

impl LaneReads {
    /// Waits until each read has ended or stalled. A claim before that could overtake more urgent work.
    pub(crate) async fn ended(&self) {
        for read in &self.0 {
            while !read.done.is_cancelled() {
                let stalls_at = *read.stalls_at.lock();
                read.done.run_until_cancelled(read.clock.sleep_until(stalls_at)).await;
                if *read.stalls_at.lock() == stalls_at {
                    read.done.cancel();
                }
            }
        }
    }

    /// Like [`Self::ended`], but waits at most [`STALL`]. Returns false if partitions are then still reading.
    pub(crate) async fn end_soon(&self) -> bool {
        let Some(LaneRead { clock, .. }) = self.0.first().map(Arc::as_ref) else { return true };
        tokio::select! {
            biased;
            () = self.ended() => true,
            () = clock.sleep(STALL) => false,
        }
    }
}

/// The lanes that workers have asked this node for.
pub(crate) struct WantedLanes {
    clock: Arc<dyn Clock>,
    wanted: Mutex<HashMap<LaneId, Arc<LaneRead>>>,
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
                let stalls_at = Mutex::new(self.clock.monotonic() + STALL);
                let read = Arc::new(LaneRead { clock: self.clock.clone(), stalls_at, done: done.clone() });
                wanted.insert(lane.clone(), read.clone());
                self.lanes.change(|lanes| lanes.push(lane.clone()));

                // The lane that fills the map makes every lane wanted, so its ticket asks for all of them.
                let lane = (wanted.len() < LANES_MAX).then(|| lane.clone());
                tickets.push(LaneTicket { lane, read, _done: Arc::new(done.drop_guard()) });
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
