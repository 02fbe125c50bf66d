//! Remembers the budgets and quota policies that exist, so that a submit normally needs no read to check its limits.
//!
//! A node never remembers that a limit is missing, so a limit can be used as soon as it is created. If another node
//! deletes a limit, this one may accept submits that name it for a short while. Those executions behave like the ones
//! that were submitted just before the deletion.

use leasehold_core::record::limits::LimitId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The time after which a limit is read again.
const TRUSTED_FOR: Duration = Duration::from_secs(30);

/// With more limits than this, the node forgets them all.
const KNOWN_MAX: usize = 1 << 16;

/// The limits that this node has found, each with the monotonic time of that read.
#[derive(Clone, Default)]
pub(crate) struct KnownLimits(Arc<Mutex<BTreeMap<LimitId, Duration>>>);

impl KnownLimits {
    pub fn contains(&self, limit: LimitId, now: Duration) -> bool {
        self.0.lock().get(&limit).is_some_and(|found_at| now < *found_at + TRUSTED_FOR)
    }

    pub fn insert(&self, limit: LimitId, now: Duration) {
        let mut known = self.0.lock();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.insert(limit, now);
    }

    pub fn remove(&self, limit: LimitId) {
        self.0.lock().remove(&limit);
    }
}
