//! Tells the retention duty about ended executions, scheduled cleanups and new rules, once they are durable.
//!
//! That duty sweeps the store to delete old executions. These reports tell it when it next has work, so that it need
//! not poll the store. A cleanup marker (`Reminder`) schedules the deletion of other data.

use crate::env::Env;
use crate::shared::retention::Retention;
use crate::write::partition::commit::record_cache::RecordCache;
use leasehold_core::decision::Change;
use leasehold_core::partition::Partition;
use leasehold_core::record::{NamedRecord, Record};
use leasehold_core::time::TimestampMs;
use std::collections::VecDeque;
use uuid::Uuid;

/// A change that retention must learn of.
enum Report {
    /// An execution ended at this time.
    End(TimestampMs),
    /// A cleanup marker is due at this time. It is unrelated to the reminders of durable actors.
    Reminder(TimestampMs),
    /// An execution was deleted.
    Removed(Uuid),
    /// The retention rules changed.
    Rules,
}

/// The reports that wait for their commits.
pub(crate) struct Unreported(VecDeque<(u64, Report)>);

impl Unreported {
    /// Starts empty. A partition that had an owner may hold anything, so the sweep must read it.
    pub(crate) fn new(env: &Env, partition: Partition, inherited: bool) -> Self {
        let retention = &env.retention;
        if inherited {
            retention.reports.lock().inherited = true;
            if partition.holds_executions() {
                // The time 0 makes the partition due at once.
                retention.report_reminder(partition, TimestampMs(0));
            } else if partition == Partition::SYSTEM && env.cluster.is_some() {
                // Another node has run the sweep meanwhile, so this node does not know when any partition is due.
                retention.reports.lock().plan_is_stale = true;
                env.options.partitions.flows().for_each(|home| retention.report_reminder(home, TimestampMs(0)));
            }
        }
        Self(VecDeque::new())
    }

    /// Queues the report for a staged change, if it needs one.
    pub(crate) fn follow(&mut self, change: &Change, commit: u64) {
        let ended = |side: &Option<Record>| side.as_ref()?.as_execution()?.ended_at();
        let report = match (&change.old, &change.new, ended(&change.new)) {
            (.., Some(at)) if ended(&change.old) != Some(at) => match self.0.back() {
                // This commit already reports an end that is at least as early.
                Some((same, Report::End(first))) if *same == commit && *first <= at => return,
                _ => Report::End(at),
            },
            (Some(Record::Execution(old)), None, _) => Report::Removed(old.id.uuid()),
            (_, Some(Record::Named(NamedRecord::Reminder(new))), _) => Report::Reminder(new.due_at),
            (_, Some(Record::Named(NamedRecord::RetentionRules(_))), _) => Report::Rules,
            _ => return,
        };
        self.0.push_back((commit, report));
    }

    /// Sends the reports up to a durable commit, and evicts the executions that were deleted.
    pub(crate) fn durable(
        &mut self,
        durable: u64,
        retention: &Retention,
        partition: Partition,
        cache: &mut RecordCache,
    ) {
        retention.report_commit();
        while let Some((_, report)) = self.0.pop_front_if(|(commit, _)| *commit <= durable) {
            match report {
                Report::End(at) => retention.report_end(at),
                Report::Reminder(at) => retention.report_reminder(partition, at),
                Report::Removed(id) if cache.execution(id).is_none() => cache.forget(id, durable),
                // An execution with the same id has been created since, and must stay cached.
                Report::Removed(_) => {}
                Report::Rules => retention.report_rules(),
            }
        }
    }
}
