//! Defines and checks schedules, and computes their times. Their rules are in `command/schedules`.
//!
//! A schedule creates an execution or a flow, a *run*, at each time of a cron expression or an interval. Its *target*
//! is the template of those runs, and its cursor is the last time that it has dealt with. A `ScheduleSet` holds all
//! schedules that one owner declares in code.
//!
//! ```text
//! ScheduleSet ── intents ──▶ Schedule ── Timer ──▶ FireSchedule ──▶ runs, cursor and next Timer in one commit
//! (system partition)         (the flow partition of its name)
//! ```

mod definition;
mod target;
mod times;
mod warnings;

pub use crate::record::schedule::{
    Address, EarlierSet, PastRun, RunId, RunPolicy, Schedule, ScheduleSet, ScheduleTarget, Timing,
};
pub use crate::record::schedule::{CatchUp, Overlap, RunCause, ScheduleCounts};
pub use definition::{Definition, check_full_name, check_name, check_set};
pub use target::Target;
pub use target::{MemberRun, ScheduledEdge, ScheduledExecution, ScheduledFlow, ScheduledMember};
pub(crate) use target::{marks, member_id};
pub use times::Times;

use crate::state::wire_enum;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};

/// The most that the target of a schedule may take as JSON, in bytes.
pub const SCHEDULE_TARGET_BYTES_MAX: usize = 64 << 10;

/// The most members and dependencies that a scheduled flow has together.
pub const SCHEDULE_FLOW_ITEMS_MAX: usize = 96;

/// The most schedules in a set.
pub const SCHEDULE_SET_MAX: usize = 256;

/// The most that the targets of a set may take together, in bytes.
pub const SCHEDULE_SET_BYTES_MAX: usize = 1 << 20;

/// The tag of a run that has the name of its schedule.
pub const SCHEDULE_NAME_TAG: &str = "schedule.name";

/// The tag of a run that has its nominal time, as RFC 3339 text in UTC with milliseconds.
pub const SCHEDULE_TIME_TAG: &str = "schedule.time";

wire_enum!(
    /// The result of an operation on a schedule or a set.
    #[non_exhaustive]
    ScheduleOutcome {
        /// It is new.
        Created = "created",
        /// It has a new definition.
        Updated = "updated",
        /// It already was as the call demands.
        Unchanged = "unchanged",
        /// It exists.
        Found = "found",
        /// It is paused now.
        Paused = "paused",
        /// It runs again.
        Resumed = "resumed",
        /// It is gone now.
        Deleted = "deleted",
        /// The trigger has created a run.
        Started = "started",
        /// The key of the trigger has a stored run.
        Duplicate = "duplicate",
        /// The backfill has dealt with the times before `next`.
        Backfilled = "backfilled",
        /// A newer set is in force.
        Superseded = "superseded",
        /// No schedule has this name.
        NotFound = "not_found",
    }
);

/// Hashes a list of byte strings, each with its length. Stored ids and digests depend on the result, so it must never
/// change.
pub(crate) fn digest(words: &[&[u8]]) -> u128 {
    let mut hash = Sha1::new();
    for word in words {
        hash.update((word.len() as u64).to_be_bytes());
        hash.update(word);
    }
    hash.finalize().iter().fold(0, |sum, byte| sum << 8 | u128::from(*byte))
}
