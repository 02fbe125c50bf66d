//! Tracks the ids (record names) of the quotas that a partition stores, so that looking up a quota key without a record
//! needs no read.
//!
//! A quota policy can have many keys, such as customers. While a key is below its limit, its concurrency slots are
//! pooled in the policy's records, and it has no record of its own. Each request for such a key would otherwise read
//! the store and find nothing.
//!
//! The ids are listed only after the first change to pooled slots, and once for each load of the partition. Changes are
//! tracked from that load on, so the set contains every stored quota, and possibly some deleted ones.

use leasehold_core::decision::Change;
use leasehold_core::record::{RecordKey, RecordKind};
use std::collections::BTreeSet;
use uuid::Uuid;

/// With more quotas than this, the partition forgets their names and loads each.
pub(crate) const NAMES_MAX: usize = 1 << 16;

/// The progress of reading the ids of all stored quotas.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Listing {
    /// No pooled slots have changed, so the list is not needed.
    #[default]
    Unwanted,
    /// The list is needed, and no read has started.
    Wanted,
    Running,
    /// The set contains every stored quota.
    Complete,
    /// There are more than [`NAMES_MAX`] quotas, so the set is not kept.
    TooLong,
}

#[derive(Default)]
pub(crate) struct QuotaNames {
    ids: BTreeSet<Uuid>,
    listing: Listing,
}

/// Returns the id in the key of a quota's record, or `None` for any other key.
fn id_of(key: &RecordKey) -> Option<Uuid> {
    match key {
        RecordKey::Named(key) if key.kind == RecordKind::Quota => Uuid::from_slice(&key.name).ok(),
        _ => None,
    }
}

impl QuotaNames {
    /// Returns true for a quota that certainly has no record.
    pub fn lacks(&self, key: &RecordKey) -> bool {
        self.listing == Listing::Complete && id_of(key).is_some_and(|id| !self.ids.contains(&id))
    }

    /// Follows a staged change.
    pub fn follow(&mut self, change: &Change) {
        let is_pool = matches!(&change.key, RecordKey::Named(key) if key.kind == RecordKind::PooledSlots);
        match id_of(&change.key) {
            Some(id) if change.new.is_some() => self.add([id]),
            Some(id) => _ = self.ids.remove(&id),
            None if is_pool && self.listing == Listing::Unwanted => self.listing = Listing::Wanted,
            None => {}
        }
    }

    fn add(&mut self, ids: impl IntoIterator<Item = Uuid>) {
        self.ids.extend(ids);
        if self.listing == Listing::TooLong || self.ids.len() > NAMES_MAX {
            *self = Self { ids: BTreeSet::new(), listing: Listing::TooLong };
        }
    }

    /// Returns true if the caller must list the names now.
    pub fn begin_listing(&mut self) -> bool {
        let is_wanted = self.listing == Listing::Wanted;
        if is_wanted {
            self.listing = Listing::Running;
        }
        is_wanted
    }

    /// Adds the listed ids. After a failure (`None`), the next change to pooled slots requests the list again.
    pub fn end_listing(&mut self, ids: Option<Vec<Uuid>>) {
        if self.listing == Listing::Running {
            self.listing = if ids.is_some() { Listing::Complete } else { Listing::Unwanted };
            self.add(ids.into_iter().flatten());
        }
    }
}
