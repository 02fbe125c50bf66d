//! Stores the concurrency slots of a quota policy's keys, such as customers, in a pool that the keys share.
//!
//! If each key had its own record, a claim of tasks with many different keys would write as many records. So a key that
//! is below its limit has no record. Its slots are stored in *pages* (`PooledSlots`), of which a policy has one for
//! each partition of executions. See `docs/design/limits.md#pooled-slots`.

use super::key::{KeyRange, QuotaKey};
use super::quota::{Quota, Slot};
use crate::error::EngineError;
use crate::ids::{ExecutionId, QuotaPolicyId};
use crate::record::{Extension, Named, RecordKey, RecordKind, Tag};
use bincode::{Decode, Encode};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The slot of a key without a record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PooledSlot {
    /// The id of the key's quota.
    pub quota_id: QuotaPolicyId,
    /// The key.
    pub name: Arc<str>,
    /// The execution that holds the slot.
    pub execution_id: ExecutionId,
    /// The slot.
    pub slot: Slot,
    /// The number of slots that the key held when it got this slot, including this one. Consistency checks use it,
    /// because a key without a record has no counter.
    pub active: u64,
    /// The most slots that the key could have then.
    pub cap: u64,
}

/// The pooled slots of one policy and one partition's executions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PooledSlots {
    /// The quota policy.
    pub policy_id: QuotaPolicyId,
    /// The partition of the executions.
    pub partition: u16,
    /// The slots, in the order of `quota_id`.
    pub held: Vec<PooledSlot>,
}

impl PooledSlots {
    /// Returns the key of a page. It uses the range of the policy's keys instead of the policy's id, because an intent
    /// names only a key's quota, from which only that range can be derived.
    pub fn key_of(range: KeyRange, partition: u16) -> RecordKey {
        RecordKind::PooledSlots.key(&[range.uuid().as_bytes(), &partition.to_be_bytes()])
    }

    /// Returns the indexes in `held` of a key's slots.
    pub(crate) fn places(&self, id: QuotaPolicyId) -> Range<usize> {
        let start = self.held.partition_point(|held| held.quota_id < id);
        start..start + self.held[start..].iter().take_while(|held| held.quota_id == id).count()
    }

    /// Returns the slots of a key.
    pub fn of(&self, id: QuotaPolicyId) -> &[PooledSlot] {
        &self.held[self.places(id)]
    }

    /// Returns the key of one of its slots.
    pub fn quota_key(&self, held: &PooledSlot) -> QuotaKey {
        QuotaKey { policy_id: self.policy_id, name: Arc::clone(&held.name) }
    }
}

impl Named for PooledSlots {
    fn key(&self) -> RecordKey {
        Self::key_of(KeyRange::of(self.policy_id), self.partition)
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        100 + self.held.iter().map(|held| 120 + held.name.len()).sum::<usize>()
    }
}

/// The partitions for which a policy has a page.
#[derive(Default, Encode, Decode)]
struct Pages(BTreeSet<u16>);

impl Extension for Pages {
    const TAG: u16 = Tag::Pages as u16;
}

impl Quota {
    /// Returns the partitions for which this policy has [`PooledSlots`].
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn pooled_partitions(&self) -> Result<BTreeSet<u16>, EngineError> {
        Ok(self.extensions.get::<Pages>()?.unwrap_or_default().0)
    }

    pub(crate) fn set_pooled_partitions(&mut self, partitions: BTreeSet<u16>) -> Result<(), EngineError> {
        self.extensions.keep(Some(&Pages(partitions)).filter(|pages| !pages.0.is_empty()))
    }

    /// Returns true if it has slots, its own or pooled ones. They need an *audit*, which frees those that no lease
    /// uses.
    pub(crate) fn has_slots(&self) -> bool {
        self.active > 0 || self.extensions.contains::<Pages>()
    }
}
