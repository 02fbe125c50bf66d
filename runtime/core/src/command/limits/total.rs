//! Maintains and recounts a quota policy's total: the rate and concurrency limits across all of its keys.
//!
//! An execution that cannot start becomes a waiter in the queue of its [quota key](crate::record::limits), such as a
//! customer. A key whose own limits would let a waiter start gets an entry, a *place*, in the total's queue, so keys
//! take turns. The total's `load` holds the counters, to which each key contributes its part (see `total_records.rs`).
//!
//! Both commands bring results that were read before the command was decided. The policy's version tells them whether
//! anything has changed since.

use super::maintenance::TendLimit;
use super::records::LimitRecords;
use crate::error::EngineError;
use crate::ids::QuotaPolicyId;
use crate::partition::Partition;
use crate::record::Named;
use crate::record::limits::{LimitId, TotalPart, WaitingKey};

/// Stores the results of one maintenance pass, which wakes waiters of the first keys in a total's queue.
///
/// Those keys are *served*. A served key that has more waiters rejoins the queue's end.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TendTotal {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// The queue entries that were served.
    pub places: Vec<WaitingKey>,
    /// The results for each key that was visited.
    pub keys: Vec<TendLimit>,
    /// The number of woken executions that no worker claimed in time. Capacity is no longer held for them.
    pub absent: u64,
    /// The version of the policy, if the pass found the queue empty.
    pub emptied: Option<u64>,
    /// The id of the scan by which a new total counts the slots that are already taken, if it has now visited all keys.
    pub counted: Option<u64>,
}

impl TendTotal {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<(), EngineError> {
        if self.emptied == Some(records.quota(self.id).head.version) {
            // The queue was empty and has not changed since. Reset its count, because a count that is too high would
            // keep the timer that wakes waiters due for ever.
            records.total(self.id)?.load.head.waiting = 0;
        }

        for key in &self.keys {
            key.rule(records)?;
        }
        for place in &self.places {
            self.vacate(records, *place)?;
        }

        // Count the woken executions, so that the total holds capacity for them until workers claim them.
        records.quota(self.id).head.version += 1;
        let now = records.now;
        let total = records.total(self.id)?;
        total.contenders.count_wakings(self.keys.iter().flat_map(TendLimit::woken_ranks), self.absent > 0);
        total.load.count_calls(self.keys.iter().map(|key| key.woken).sum(), self.absent, now);

        // A new total admits nothing until its scan has finished.
        total.counting = total.counting.filter(|scan| Some(*scan) != self.counted);
        Ok(())
    }

    /// Removes a served entry from the total's queue.
    fn vacate(&self, records: &mut LimitRecords<'_, '_>, place: WaitingKey) -> Result<(), EngineError> {
        if self.keys.iter().any(|key| key.limit == LimitId::Quota(place.quota_id)) {
            let part = records.quota(place.quota_id).total_part()?;
            if part.place == Some(place) {
                return records.set_part(self.id, place.quota_id, Some(TotalPart { place: None, ..part }));
            }
        }

        // The key no longer refers to this entry, or its record is damaged. Remove it so it blocks no other key.
        let stored = records.view.named::<WaitingKey>(&place.key());
        records.replace_place(stored.map(|stored| *stored).filter(|stored| *stored == place), None)
    }
}

/// Compares a total's counters with a count of its records.
///
/// Returns whether they were wrong, or `None` if the policy changed during the count.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RecountTotal {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// The version of the policy before the count.
    pub version: u64,
    /// The number of keys in the queue.
    pub waiting: u64,
    /// The sum of the slots in the parts of all keys.
    pub active: u64,
    /// True to store the counts.
    pub mends: bool,
}

impl RecountTotal {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Option<bool>, EngineError> {
        if records.quota(self.id).head.version != self.version {
            return Ok(None);
        }

        let load = &mut records.total(self.id)?.load;
        let is_wrong = (load.active, load.head.waiting) != (self.active, self.waiting);
        if self.mends {
            load.active = self.active;
            load.head.waiting = self.waiting;
        }
        Ok(Some(is_wrong))
    }
}
