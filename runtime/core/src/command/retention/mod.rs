//! Removes ended executions and flows in bounded steps.
//!
//! Each step rechecks the current records. So if an execution is replayed at the same time, either the replay comes
//! first and the execution is kept, or the replay finds that the execution is gone.
//!
//! A removal that takes several steps first hides the execution or flow. It also stores a *cleanup marker*, a record
//! that tells retention to come back to it, so that the removal continues after a crash.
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
