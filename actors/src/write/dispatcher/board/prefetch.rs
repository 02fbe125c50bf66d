//! Claims tasks ahead of time for workers whose slots are all busy, so that a freed slot does not wait for a commit.
//!
//! A worker allows this by offering more credits (requests for one task) than it has free slots. A prefetched task
//! waits in its worker, so prefetching stops whenever that could let it overtake more urgent work, which has a lower
//! [rank](leasehold_core::record::Execution::rank) or [band](leasehold_core::record::band).

use super::{Board, Choice, Match, Worker};
use crate::write::dispatcher::{Demand, WorkerKey};
use crate::write::poll_budget::PollBudget;
use leasehold_contract::{PREFETCH_LEASE_MS_MIN, TIMEOUTS_CAPABILITY};
use leasehold_core::record::band;
use leasehold_fleet::PREFETCH_BYTES_MAX;

/// Prefetching stops when about this many executions of a priority (its *tail*) are left, if less urgent work follows.
///
/// The tail then goes only to free slots. Otherwise the less urgent work could overtake it on its way to the worker,
/// and take all of the worker's slots.
const PRIORITY_TAIL: usize = 128;

/// The most executions in a claim for a prefetch. A large batch puts as many into one partition.
const LONG_CLAIM: u32 = 128;

impl Worker {
    /// Returns true if the worker enforces timeouts itself. Any other prefetches only plain tasks of a single priority.
    fn enforces_timeouts(&self) -> bool {
        self.spec.capabilities.contains(TIMEOUTS_CAPABILITY)
    }
}

impl Board {
    /// Adds credits to a worker, and starts or stops its prefetch. `prefetch` of its total credits have no free slot.
    /// `is_wanted` is true if the worker currently wants to prefetch.
    pub(in super::super) fn credit_ahead(&mut self, key: WorkerKey, credits: u32, prefetch: u32, is_wanted: bool) {
        let Some(worker) = self.workers.get_mut(&key) else { return };
        worker.prefetch = prefetch;

        let worker = &self.workers[&key];
        // `best` is the band of the next work, and only a poll has `room`. A poll's response is sorted by priority, so
        // it need not stay clear of the tail: it may prefetch once its free slots have taken the urgent work.
        let may_begin =
            |best| (worker.room.is_some() && worker.enforces_timeouts()) || self.is_clear_of_tail(worker, best);
        if is_wanted && prefetch > 0 && self.prefetch_band(worker).is_some_and(may_begin) {
            let room = worker.room.clone().unwrap_or_else(|| PollBudget::new(PREFETCH_BYTES_MAX));
            self.prefetching.insert(key, room);
        } else {
            self.prefetching.remove(&key);
        }
        self.credit(key, credits);
    }

    /// Returns the highest [`Demand`] of an execution that this worker may prefetch.
    ///
    /// An execution with a timeout qualifies only if its wait in the worker can be added to that timeout. That needs
    /// support from the worker, and a long enough lease.
    pub(super) fn prefetch_allows(&self, worker: &Worker) -> Demand {
        if worker.enforces_timeouts() && worker.spec.lease_ttl_ms >= PREFETCH_LEASE_MS_MIN {
            Demand::ExtendedTimeout
        } else {
            Demand::Nothing
        }
    }

    /// Returns the band of a worker's next local work, if it may be prefetched and the best remote work, if any, has
    /// the same priority.
    ///
    /// Other nodes do not say whether their work may be prefetched, so remote work always needs a free slot.
    fn prefetch_band(&self, worker: &Worker) -> Option<i64> {
        let lanes = &worker.spec.lanes;
        let offered = &worker.spec.capabilities;
        let local_band = self.summaries.prefetch_band(lanes, offered, self.prefetch_allows(worker))?;
        let elsewhere = self.remote_work.as_ref().and_then(|remote_work| remote_work.rank(lanes, offered, None));
        elsewhere.is_none_or(|rank| band(rank) == local_band).then_some(local_band)
    }

    /// Returns true if no less urgent work follows closely behind the next work of the band `best`. See
    /// [`PRIORITY_TAIL`].
    fn is_clear_of_tail(&self, worker: &Worker, best: i64) -> bool {
        let lanes = &worker.spec.lanes;
        let offered = &worker.spec.capabilities;
        let tail = PRIORITY_TAIL.max(2 * worker.size as usize);
        self.summaries.ends_with(lanes, offered, best)
            || (worker.enforces_timeouts() && self.summaries.has_more_than(tail, lanes, offered, best))
    }

    /// Fills the prefetch of all workers that have a backlog, beginning at this key.
    pub(super) fn prefetch_all(&mut self, first: WorkerKey, claim_batch: u32, matches: &mut Vec<Match>) {
        let workers = self.prefetching.range(first..).chain(self.prefetching.range(..first));
        let keys: Vec<_> = workers.map(|(key, _)| *key).collect();
        for key in keys {
            while let Some(found) = self.prefetch(key, claim_batch) {
                matches.extend(found);
            }
        }
    }

    /// Makes one claim for a worker's prefetch queue, if its next work may be prefetched.
    fn prefetch(&mut self, key: WorkerKey, claim_batch: u32) -> Option<Vec<Match>> {
        let worker = self.workers.get(&key).filter(|worker| worker.credits > 0 && worker.free_slots() == 0)?;
        let room = self.prefetching.get(&key)?;
        if room.is_closed() || !self.has_room() {
            return None;
        }
        let Some(best) = self.prefetch_band(worker).filter(|best| self.is_clear_of_tail(worker, *best)) else {
            self.prefetching.remove(&key);
            return None;
        };

        // A long claim could take the whole tail of a priority, so it needs a backlog without less urgent work.
        let is_last = self.summaries.ends_with(&worker.spec.lanes, &worker.spec.capabilities, best);
        let most = if is_last { LONG_CLAIM } else { claim_batch };
        let Choice::Home(turn, floor) = self.choose(key)? else { return None };
        self.claim(key, &turn, floor, most)
    }
}
