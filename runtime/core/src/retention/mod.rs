//! Decides which ended executions and flows may be removed.
//!
//! [`RetentionRules`] and the time yield [`Cutoffs`] through the index by time of completion. Whatever is due at a time
//! that this index cannot tell has a [`CleanupMarker`]. The commands that remove are in `command::retention`.

mod age;
mod ended_counts;
mod flow;
mod marks;
mod progress;
mod rules;

pub use age::{DAY_MS, check_age};
pub use ended_counts::EndedCounts;
pub use flow::{FlowRemoval, FlowRetention};
pub use marks::{CleanupMarker, Horizon, Reminded, RemovedFlow};
pub use progress::{Cutoffs, SweepCursor, SweepProgress};
// The released name.
#[doc(hidden)]
pub use progress::SweepCursor as Place;
pub use rules::{Keep, KeptFailures, LANE_RULES_MAX, RetentionRules};
