//! Numbers the rounds of fair lanes, over all partitions of a node.
//!
//! In a *fair lane*, each execution has a fair key, such as a tenant, and the keys alternate so that one key's backlog
//! cannot starve the others. An execution's *round* replaces its age in its
//! [rank](leasehold_core::record::Execution::rank). Rounds are counted separately for each queue: the executions of one
//! lane and priority that require the same capabilities.
//!
//! Each fair key puts as many executions into a round as its weight, and claims take the lowest rounds first. A key
//! with a large backlog thus fills rounds far ahead, while a new key enters the round after the *present* one, which
//! claims have reached. For example, the present round is 10, and key A has filled the rounds 11 to 1,000. The first
//! execution of key B then gets round 11, and does not wait for A's backlog.
//!
//! Only each execution's round is stored. A key stays in memory while it has waiting work that got its round here.

use super::remote_work::RemoteWork;
use super::summaries::Summaries;
use leasehold_backend::ReadyGroup;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, FairRound, LaneShares, RANK_PER_PRIORITY, last_of_band};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A lane, a priority and the requirements of a group.
type QueueId = (LaneId, i32, CapabilitySet);

/// A fair key, and a flag that is true for its *late* executions.
///
/// An execution is late if its round passed while it waited for a budget or a quota. Late executions take turns as a
/// separate key, because the limit reserves capacity for them until they are claimed.
type KeyId = (Arc<str>, bool);

/// The state of one fair key in one queue.
#[derive(Default)]
struct Key {
    /// The key's last round, and the number of its executions in that round.
    last: (i64, u32),
    /// The number of the key's waiting executions in each partition.
    waiting: BTreeMap<Partition, u64>,
}

#[derive(Default)]
struct Queue {
    /// The lowest round at the last claim.
    present: i64,
    /// The value of `FairLanes::claims` at that claim, which shows which queue was claimed from most recently.
    claim: u64,
    /// True if the queue may have executions that `keys` does not count, such as those stored before a reload.
    has_backlog: bool,
    keys: BTreeMap<KeyId, Key>,
}

/// The fair lanes of a node.
#[derive(Default)]
pub(super) struct FairLanes {
    /// The fairness settings of each lane, which include the weights of its keys.
    shares: BTreeMap<LaneId, Arc<LaneShares>>,
    queues: BTreeMap<QueueId, Queue>,
    /// Counts the claims in all fair lanes.
    claims: u64,
}

impl FairLanes {
    pub fn contains(&self, lane: &LaneId) -> bool {
        self.shares.get(lane).is_some_and(|shares| !shares.fairness.is_off)
    }

    /// Stops counting the work of a partition.
    pub fn forget(&mut self, partition: Partition) {
        for queue in self.queues.values_mut() {
            queue.keys.retain(|_, key| {
                queue.has_backlog |= key.waiting.remove(&partition).is_some();
                !key.waiting.is_empty()
            });
        }
    }
}

fn queue_id(execution: &Execution, round: FairRound) -> QueueId {
    (execution.lane_id.clone(), round.priority, execution.spec.requirements.clone())
}

fn key_id(execution: &Execution, round: FairRound) -> KeyId {
    // An unreadable key must not keep its execution from running.
    let named = execution.fair_key().ok().flatten();
    (named.unwrap_or_else(|| execution.spec.namespace.as_str().into()), round.is_late)
}

/// Converts a search among the ranks of a queue into one among its rounds.
///
/// A rank is the round minus an offset for the priority. `near` is any round, from which `search` learns the priority.
fn lowest(id: &QueueId, near: i64, search: impl FnOnce(&ReadyGroup, i64) -> Option<i64>) -> Option<i64> {
    let group = ReadyGroup { lane_id: id.0.clone(), requirements: id.2.clone() };
    let offset = i64::from(id.1) * RANK_PER_PRIORITY;
    search(&group, near - offset).map(|rank| rank + offset)
}

/// One partition's access to the rounds, while the board is locked.
pub(crate) struct Rounds<'a> {
    pub(super) lanes: &'a mut FairLanes,
    pub(super) summaries: &'a Summaries,
    pub(super) remote_work: Option<&'a RemoteWork>,
    pub(super) partition: Partition,
}

impl Rounds<'_> {
    /// Records the settings of a lane, unless newer ones are known.
    pub fn configure(&mut self, shares: Arc<LaneShares>) {
        if self.lanes.shares.get(&shares.lane_id).is_none_or(|known| known.version < shares.version) {
            self.lanes.shares.insert(shares.lane_id.clone(), shares);
        }
    }

    /// Accounts for a stored backlog, given the first execution of one of the partition's queues.
    pub fn inherit(&mut self, execution: &Execution, round: FairRound) {
        let queue = self.open(execution, round);
        queue.present = queue.present.min(round.number);
        queue.has_backlog = true;
    }

    /// Returns an execution's queue. A new queue starts at `round`.
    fn open(&mut self, execution: &Execution, round: FairRound) -> &mut Queue {
        let first = || Queue { present: round.number, ..Queue::default() };
        self.lanes.queues.entry(queue_id(execution, round)).or_insert_with(first)
    }

    /// Returns true if claims have gone beyond a round.
    pub fn has_passed(&self, execution: &Execution, round: FairRound) -> bool {
        self.lanes.queues.get(&queue_id(execution, round)).is_some_and(|queue| round.number < queue.present)
    }

    /// Returns the present round of a queue. An empty queue takes it from other nodes, or else from the most recently
    /// claimed queue of the same lane and priority, or else from the clock.
    fn present(&self, id: &QueueId, now: TimestampMs) -> i64 {
        let is_offered = || lowest(id, now.0, |group, near| self.summaries.lowest(group, near)).is_some();
        if let Some(queue) = self.lanes.queues.get(id).filter(|queue| !queue.keys.is_empty() || is_offered()) {
            return queue.present;
        }

        let from_lane = self.lanes.queues.range((id.0.clone(), id.1, CapabilitySet::EMPTY)..);
        let siblings = from_lane.take_while(|(other, _)| (&other.0, other.1) == (&id.0, id.1));
        let last_claimed = siblings.map(|(_, queue)| (queue.claim, queue.present)).max().map(|(_, present)| present);
        lowest(id, now.0, |group, near| self.remote_work?.lowest(group, near)).or(last_claimed).unwrap_or(now.0)
    }

    /// Reserves a position in the first round after the present one in which the key has room. Returns that round.
    pub fn take(&mut self, execution: &Execution, round: FairRound, now: TimestampMs) -> i64 {
        let id = queue_id(execution, round);
        let key = key_id(execution, round);
        let weight = self.lanes.shares.get(&id.0).and_then(|shares| shares.fairness.weights.get(&*key.0).copied());
        let present = self.present(&id, now);
        let queue = self.lanes.queues.entry(id).or_default();
        queue.present = present;

        let key = queue.keys.entry(key).or_default();
        // Start after the present round, fill the key's last round up to its weight, and then begin the next one.
        key.last = match key.last {
            (last, _) if last <= present => (present + 1, 1),
            (last, count) if count < weight.unwrap_or(1) => (last, count + 1),
            (last, _) => (last + 1, 1),
        };
        // The cap keeps the resulting rank within the range of its priority.
        key.last.0.min(last_of_band(now.0))
    }

    /// Counts an execution as waiting.
    pub fn enter(&mut self, execution: &Execution, round: FairRound) {
        let partition = self.partition;
        let key = self.open(execution, round).keys.entry(key_id(execution, round)).or_default();
        key.last = key.last.max((round.number, 1));
        *key.waiting.entry(partition).or_default() += 1;
    }

    /// Makes the round of a claimed execution the present one. If a lower round is still waiting, as it can be after a
    /// claim by id, that one becomes the present instead.
    ///
    /// `is_counted` is true if the execution was counted by [`Self::enter`].
    pub fn advance(&mut self, execution: &Execution, round: FairRound, is_counted: bool) {
        let offered =
            lowest(&queue_id(execution, round), round.number, |group, near| self.summaries.lowest(group, near));
        self.lanes.claims += 1;

        let claim = self.lanes.claims;
        let queue = self.open(execution, round);
        queue.claim = claim;
        queue.present = offered.map_or(round.number, |offered| offered.min(round.number));
        // An uncounted execution shows that there may be more of them. That doubt ends when no work is offered.
        queue.has_backlog = !is_counted || queue.has_backlog && offered.is_some();
    }

    /// Stops counting an execution. A key without work is forgotten, so it cannot save up turns while idle.
    pub fn leave(&mut self, execution: &Execution, round: FairRound) {
        let id = queue_id(execution, round);
        let key = key_id(execution, round);
        let Some(queue) = self.lanes.queues.get_mut(&id) else { return };

        if let Some(Key { waiting, .. }) = queue.keys.get_mut(&key) {
            let left = waiting.remove(&self.partition).filter(|count| *count > 1);
            waiting.extend(left.map(|count| (self.partition, count - 1)));
            if waiting.is_empty() {
                queue.keys.remove(&key);
            }
        }

        if queue.keys.is_empty() && !queue.has_backlog {
            self.lanes.queues.remove(&id);
        }
    }
}
