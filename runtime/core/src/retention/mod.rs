//! Decides which finished executions and flows may be deleted. The commands that delete them are in
//! `command::retention`.
//!
//! Retention finds work in two ways:
//!
//! - The *sweep* walks the store's index of executions by completion time. From the [`RetentionRules`] and the current
//!   time it computes [`Cutoffs`]: for each rule, the position in that index up to which executions may be deleted.
//! - Some work is not due when the sweep passes it, such as an execution with its own retention period. That work gets
//!   a [`CleanupMarker`], a record that tells retention when to look at it.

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
