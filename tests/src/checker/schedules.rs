//! Checks schedules against their targets and their timers.

use super::contents::{answer, listed};
use super::{Report, Rule};
use leasehold_backend::Backend;
use leasehold_core::command::Subject;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Named, Record, RecordKind, Timer};
use leasehold_core::schedule::{Address, Schedule, ScheduleTarget, Target, Times};
use leasehold_core::steps::timer_key;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns true for the timer of a schedule. The name of a journal's or a mailbox's timer may begin alike.
fn is_of_schedule(timer: &Timer) -> bool {
    let is_of_journal = matches!(timer.command.subject(), Subject::Execution(id) if timer.key() == timer_key(id));
    timer.name.first() == Some(&RecordKind::Schedule.byte())
        && !is_of_journal
        && !super::mailboxes::is_of_mailbox(timer)
}

/// Checks a partition with these timers.
pub async fn check(backend: &dyn Backend, partition: u16, timers: &[Arc<Timer>], report: &mut Report) {
    let mut unowned: BTreeSet<_> =
        timers.iter().filter(|timer| is_of_schedule(timer)).map(|timer| timer.key()).collect();
    for schedule in listed::<Schedule>(backend, partition, report).await {
        let address = &schedule.address;
        let loaded =
            answer(backend.load(Partition::flow(partition), &[address.target_key()], &[]).await, "load", report);
        let target = loaded.records.iter().flatten().find_map(Record::named::<ScheduleTarget>);
        let home = Address::new(address.partitions, address.namespace.clone(), address.name.clone()).partition;
        let has_time = Times::of(&schedule).map(|times| times.next_after(schedule.cursor).is_some());
        let timer = schedule.timer_at.map(|at| Timer::key_of(at, &address.timer_name()));
        for (holds, what) in [
            ([home, address.partition] == [partition; 2], "in another partition"),
            (Target::of(target.as_deref()).is_ok(), "no target"),
            (has_time.is_ok_and(|has| (has && schedule.is_active()) == timer.is_some()), "no timer, or no time"),
            (timer.is_none_or(|timer| unowned.remove(&timer)), "its timer is not stored"),
        ] {
            if !holds {
                report.add(None, Rule::Schedule, format!("{what}: {schedule:?}"));
            }
        }
    }
    for timer in unowned {
        report.add(None, Rule::Schedule, format!("no schedule has {timer:?}"));
    }
}
