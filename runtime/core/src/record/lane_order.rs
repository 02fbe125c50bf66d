//! Defines the records that carry a lane's settings to every partition.
//!
//! A `LaneOrder` holds an operator's instruction, such as pausing the lane. The system partition, which holds the
//! global records, stores the latest one with a version. Each other partition records the version that it has applied,
//! so that it can ignore an older or repeated order.
//!
//! An order also says whether the lane is fair, and so serves its keys in turns (see
//! [`LaneShares`](crate::record::LaneShares)).

use super::{Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::ids::LaneId;
use crate::state::LaneState;
use crate::time::TimestampMs;

/// The last state that was ordered for a lane. It lives in the system partition.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LaneOrder {
    /// The lane.
    pub lane_id: LaneId,
    /// The ordered state.
    pub state: LaneState,
    /// The operator's reason.
    pub reason: Option<String>,
    /// The time at which the state was ordered.
    pub set_at: TimestampMs,
    /// Rises with each change of the state or of the fair turns.
    pub version: u64,
    /// True once every partition has stored this version. This is unrelated to a settled execution.
    pub settled: bool,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

/// Marks a lane that has just become fair, until the executions that were already queued have been given rounds.
#[derive(bincode::Encode, bincode::Decode)]
pub(crate) struct OwesRounds;

impl Extension for OwesRounds {
    const TAG: u16 = Tag::OwesRounds as u16;
}

impl LaneOrder {
    /// Returns a new version of a lane's order with the same content as `old`, for the caller to change.
    pub(crate) fn after(old: Option<&Self>, lane: &LaneId, now: TimestampMs) -> Self {
        Self {
            lane_id: lane.clone(),
            state: old.map_or(LaneState::Active, |old| old.state),
            reason: old.and_then(|old| old.reason.clone()),
            set_at: old.map_or(now, |old| old.set_at),
            // Starting from the current time keeps versions rising even if the store has lost the last order.
            version: old.map_or(0, |old| old.version).max(now.0.unsigned_abs()) + 1,
            settled: false,
            extensions: old.map_or_default(|old| old.extensions.clone()),
        }
    }

    /// Returns true if ready work from before the lane became fair may lack rounds.
    pub fn owes_rounds(&self) -> bool {
        self.extensions.contains::<OwesRounds>()
    }

    /// Returns the key of a lane's order.
    pub fn key_of(lane: &LaneId) -> RecordKey {
        RecordKind::LaneOrder.key(&[lane.as_str().as_bytes()])
    }
}

impl Named for LaneOrder {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.lane_id)
    }
}

/// The version of the order that a partition's `Lane` reflects.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LaneVersion {
    /// The lane.
    pub lane_id: LaneId,
    /// The version.
    pub version: u64,
}

impl LaneVersion {
    /// Returns the key of a lane's version.
    pub fn key_of(lane: &LaneId) -> RecordKey {
        RecordKind::LaneVersion.key(&[lane.as_str().as_bytes()])
    }
}

impl Named for LaneVersion {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.lane_id)
    }
}
