//! Removes ended executions and flows in bounded steps.
//!
//! Each step rechecks the current records, so a concurrent replay either comes first and keeps its execution, or finds
//! it gone. A removal of several steps first hides the execution or flow, and a cleanup marker resumes it after a
//! crash.
//!
//! The names `DismissReminders` and `Reminded` refer to cleanup markers, not to the reminders of durable actors.
//! `KeepFlow` sets a flow's own retention period.

pub(super) mod erase;
mod executions;
mod flows;
mod markers;
mod settings;
pub(super) mod trim_log;

pub use executions::{PurgeExecution, RemoveExecutions, Swept};
pub(super) use flows::refuse_removed;
pub use flows::{FlowChecked, FlowSwept, KeepFlow, RemoveFlow};
pub use markers::DismissReminders;
pub(super) use markers::{follow, set_marker};
pub use settings::{ChangeRetention, RuleChange, SaveSweep};
