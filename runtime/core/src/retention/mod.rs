//! Decides which finished executions and flows may be deleted. The commands that delete them are in
//! `command::retention`.
//!
//! The *sweep* walks the store's index by completion time. [`RetentionRules`] and the current time give it [`Cutoffs`]:
//! for each rule, the position up to which executions are due. Work that this index cannot find at the right time, such
//! as an execution with its own retention period, gets a [`CleanupMarker`].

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
pub use progress::{Cutoffs, SweepProgress};
pub use rules::{Keep, KeptFailures, LANE_RULES_MAX, RetentionRules};
