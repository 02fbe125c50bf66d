//! Defines the event log, from which subscribers learn what has happened to executions, lanes, workers and more.
//!
//! Each partition has its own log, which is written in the same commit as the changes that it reports. This module
//! defines the entries, the point up to which retention has deleted them, and a subscriber's position in all logs.

mod cursor;
mod entry;
mod notice;
mod start;

pub use cursor::{CursorRolledBack, CursorTooOld, EventCursor, EventKey};
pub use entry::{EventLabels, LogEntry};
pub use notice::{EventFamily, LeaseNotice, Notice, SignalImpact};
pub use start::LogStart;
