//! Stores schedules, fires them and creates their runs.
//!
//! A schedule and its runs share a partition. One commit thus creates a run and moves the schedule's cursor, the last
//! scheduled time that was handled, past that run's time.
//!
//! A run here is the execution or flow that a schedule creates from its target, not a pass through a handler.
//! `record/schedule.rs` defines the terms.

mod change;
mod fire;
mod overdue;
mod overlap;
mod runs;
mod set;
mod start;

pub use change::{ChangeSchedule, ScheduleChange, ScheduleKept, StoreSchedule};
pub use fire::{FireSchedule, ScheduleFired};
pub use set::{DeclareSet, SetDeclared};
pub use start::{BackfillRuns, RunsBackfilled, TriggerRun};

use super::Subject;
use super::flow::Halt;
use crate::log::Notice;
use crate::partition::Partition;
use crate::record::schedule::{Address, Schedule};
use crate::schedule::Times;
use crate::time::{Rfc3339, TimestampMs};
use crate::view::View;
use std::sync::Arc;

/// Returns the partition that holds a schedule and its runs.
const fn home(address: &Address) -> Subject {
    Subject::Partition(Partition::flow(address.partition))
}

/// Halts the rule if it has asked for a record that is not in memory. The rule reruns once that is loaded.
const fn loaded(view: &View<'_>) -> Result<(), Halt> {
    if view.is_missing_something() { Err(Halt::Missing) } else { Ok(()) }
}

fn find(view: &mut View<'_>, address: &Address) -> Result<Option<Arc<Schedule>>, Halt> {
    let found = view.named(&address.key());
    loaded(view).map(|()| found)
}

/// Logs scheduled times that got no run. Each item is (reason, count, end of the affected period).
fn log_dropped(
    view: &mut View<'_>,
    address: &Address,
    times: &Times,
    dropped: &[(&str, u64, TimestampMs)],
    now: TimestampMs,
) {
    for &(reason, count, until) in dropped.iter().filter(|(_, count, _)| *count > 0) {
        let Address { namespace, name, .. } = address.clone();
        let time = Rfc3339(times.latest(until).unwrap_or(until)).to_string();
        view.notify(now, Notice::ScheduleSkipped { namespace, name, reason: reason.to_owned(), count, time });
    }
}
