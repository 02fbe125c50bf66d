//! Keeps the statistics of the last hour by namespace, kind and lane. Each `Step` covers five minutes.
//!
//! They answer `list_kinds` from memory. The number of rows in each `Step` is bounded, because callers choose the kinds
//! and lanes.

use super::labels::Labels;
use leasehold_contract::KindStats;
use leasehold_core::ids::{LaneId, Namespace};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const STEP_MINUTES: u64 = 5;

/// The steps of an hour, and the present one.
const STEPS_MAX: usize = 13;

type Key = (Namespace, String, LaneId);

/// The counts of five minutes.
#[derive(Clone, Default)]
pub(crate) struct Step {
    /// The keys that have a row, which bounds their number.
    admitted: Labels<Key, 500>,
    pub rows: BTreeMap<Key, KindStats>,
    /// True if a row was dropped, because the step already had too many.
    pub is_partial: bool,
}

/// The steps by number. They are shared, so that a reader copies them quickly.
#[derive(Clone, Default)]
pub(crate) struct Kinds(pub BTreeMap<u64, Arc<Step>>);

impl Kinds {
    /// Adds counts to the step that contains `minute`, and drops the oldest step once there are too many.
    pub(super) fn add(&mut self, minute: u64, row: KindStats) {
        let step = Arc::make_mut(self.0.entry(minute / STEP_MINUTES).or_default());
        let key = (row.namespace.clone(), row.kind.clone(), row.lane_id.clone());
        if step.admitted.admit(&key, row.namespace.as_str()) {
            step.rows.entry(key).and_modify(|sum| sum.merge(&row)).or_insert(row);
        } else {
            step.is_partial = true;
        }
        if self.0.len() > STEPS_MAX {
            self.0.pop_first();
        }
    }
}
