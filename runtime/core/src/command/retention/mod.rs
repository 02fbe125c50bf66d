//! Removes ended executions and flows in bounded steps.
//!
//! Each step judges the current records itself, so a replay either comes first and saves its execution, or finds none.
//! A removal of several steps begins by hiding its subject, and a reminder carries it on after a crash.

mod executions;
mod flows;
mod reminders;
mod settings;

pub use executions::{PurgeExecution, RemoveExecutions, Swept};
pub(super) use flows::refuse_removed;
pub use flows::{FlowChecked, FlowSwept, KeepFlow, RemoveFlow};
pub use reminders::DismissReminders;
pub(super) use reminders::{follow, remind};
pub use settings::{ChangeRetention, RuleChange, SaveSweep};
