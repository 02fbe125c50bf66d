//! Counts the durable changes and the answers of one partition.
//!
//! Nothing reports events such as "an attempt failed" to this module. [`Traffic::change`] derives them by comparing the
//! old and the new record of an execution, so every command is counted in the same way.
//!
//! The partition collects the counts for each lane, kind and namespace here without contention, and moves them to the
//! node's totals from time to time.

use super::failures::{Failure, FailureOutcome};
use super::histogram::{CALL, Histogram, WORK, add};
use super::inventory::{is_leased, is_undo, runnable_since};
use super::table::Metric;
use leasehold_core::backoff::FailureClass;
use leasehold_core::command::schedules::ScheduleFired;
use leasehold_core::explain::has_failed;
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::index::next_due;
use leasehold_core::mailbox::DEADLOCK;
use leasehold_core::record::Execution;
use leasehold_core::schedule::ScheduleCounts;
use leasehold_core::search::Group;
use leasehold_core::state::{AttemptLifecycle, OwnershipState, TerminalOutcome};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The number of series at which a partition moves its traffic to the node's totals.
const SERIES_MAX: usize = 32;

/// The labels of [`Ending`], in its order.
pub(super) const RESULTS: [&str; 6] = ["ok", "retry", "failed", "timeout", "panic", "lease_lost"];

/// The way in which an attempt has ended.
#[derive(Clone, Copy, PartialEq)]
enum Ending {
    Ok,
    Retry,
    Failed,
    Timeout,
    Panic,
    LeaseLost,
}

/// A counter with one label, and the value of that label.
pub(crate) type Note = (Metric, &'static str);

/// Identifies a series.
pub(super) struct Key {
    pub lane: LaneId,
    pub kind: Arc<str>,
    pub namespace: Namespace,
    /// True if the namespace gets a label in the metrics.
    pub is_labelled: bool,
}

/// The counts under one [`Key`].
#[derive(Clone, Default)]
pub(super) struct Series {
    pub created: u64,
    /// Finished executions, by outcome.
    pub ended: [u64; TerminalOutcome::ALL.len()],
    /// Finished attempts, in the order of [`RESULTS`].
    pub attempts: [u64; RESULTS.len()],
    pub leases_expired: u64,
    pub deadlocks: u64,
    /// The times from becoming runnable to being claimed.
    pub wait: Histogram,
    /// The times for which a lease was held.
    pub run: Histogram,
    /// The runs that completed, or began to wait. A hung run never ends like that.
    pub healthy_run: Histogram,
    pub run_max_ms: u64,
    /// Failed attempts and failed tries of steps that were followed by a retry.
    pub retried: u64,
}

impl Series {
    pub fn merge(&mut self, other: &Self) {
        self.created += other.created;
        add(&mut self.ended, &other.ended);
        add(&mut self.attempts, &other.attempts);
        self.leases_expired += other.leases_expired;
        self.deadlocks += other.deadlocks;
        self.wait.merge(&other.wait);
        self.run.merge(&other.run);
        self.healthy_run.merge(&other.healthy_run);
        self.run_max_ms = self.run_max_ms.max(other.run_max_ms);
        self.retried += other.retried;
    }
}

/// The counts of a partition since it last passed them on.
#[derive(Default)]
pub(crate) struct Traffic {
    /// The [minute](super::Meters::minute) to which all series belong.
    pub minute: u64,
    pub notes: BTreeMap<Note, u64>,
    pub(super) series: Vec<(Key, Series)>,
    pub(super) commands: Vec<(&'static str, Histogram)>,
    pub(super) timer_lag: Histogram,
    pub(super) schedule_lag: Histogram,
}

impl Traffic {
    /// Returns true if the counts should move to the node's totals, which keeps the search for a series short.
    pub fn is_large(&self) -> bool {
        self.series.len() >= SERIES_MAX
    }

    /// Records the latency of a command.
    pub fn answered(&mut self, operation: &'static str, took: Duration) {
        let index = self.commands.iter().position(|(name, _)| *name == operation).unwrap_or_else(|| {
            self.commands.push((operation, Histogram::default()));
            self.commands.len() - 1
        });
        self.commands[index].1.observe(&CALL, took.as_micros() as u64);
    }

    /// Counts the due times that one commit of a schedule has handled. A count of zero still creates its series.
    pub fn fired(&mut self, fired: &ScheduleFired) {
        let ScheduleCounts { started, skipped, missed, refused, .. } = fired.counts;
        for (result, count) in [("started", started), ("skipped", skipped), ("missed", missed), ("refused", refused)] {
            *self.notes.entry((Metric::ScheduleTimes, result)).or_default() += count;
        }
        for lag_ms in &fired.lags_ms {
            self.schedule_lag.observe(&WORK, *lag_ms);
        }
    }

    /// Logs an end that leaves work undone, and counts a failed undo.
    fn report_end(&mut self, ended: &Execution) {
        let kind = &*ended.spec.kind;
        let outcome = ended.vector().public_state().as_str();
        if has_failed(ended) && is_undo(ended) {
            *self.notes.entry((Metric::UndosFailed, outcome)).or_default() += 1;
            let execution_id = ended.id.plain();
            tracing::warn!(
                execution_id,
                kind,
                outcome,
                "an undo did not reverse its step; fix the cause, then replay the undo"
            );
        }
        if let Ok(count @ 1..) = ended.untaken_messages() {
            let execution_id = ended.id.plain();
            tracing::warn!(
                execution_id,
                kind,
                count,
                "an execution finished with unread messages; see `leasehold explain`"
            );
        }
    }

    /// Returns the index of an execution's series, which it adds if necessary.
    fn index_of(&mut self, execution: &Execution, labelled: &[Namespace]) -> usize {
        let namespace = &execution.spec.namespace;
        let same =
            |key: &Key| key.kind == execution.spec.kind && key.lane == execution.lane_id && key.namespace == *namespace;
        self.series.iter().position(|(key, _)| same(key)).unwrap_or_else(|| {
            let key = Key {
                lane: execution.lane_id.clone(),
                kind: execution.spec.kind.clone(),
                namespace: namespace.clone(),
                is_labelled: labelled.contains(namespace),
            };
            self.series.push((key, Series::default()));
            self.series.len() - 1
        })
    }

    /// Counts a failed try of a step that will be retried.
    pub fn step_retried(&mut self, execution: &Execution, labelled: &[Namespace]) {
        let index = self.index_of(execution, labelled);
        self.series[index].1.retried += 1;
    }

    /// Counts a change that was decided `at` a time. `labelled` lists the namespaces with series of their own.
    ///
    /// If the change is a failure, returns that for the error groups.
    pub fn change<'a>(
        &mut self,
        old: Option<&Execution>,
        new: &'a Execution,
        at: TimestampMs,
        labelled: &[Namespace],
    ) -> Option<Failure<'a>> {
        let index = self.index_of(new, labelled);
        let has_ended = new.has_ended_for_good() && old.is_none_or(|old| !old.has_ended_for_good());
        if has_ended {
            self.report_end(new);
        }
        let series = &mut self.series[index].1;
        if has_ended {
            series.ended[new.vector().terminal_outcome() as usize] += 1;
            // Count a deadlock only for the message that never became the first in its mailbox. The messages that asked
            // it fail with the same category.
            let was_behind = old.is_none_or(Execution::is_behind_in_mailbox);
            series.deadlocks += u64::from(was_behind && Group::last_failure(new).0 == Some(DEADLOCK));
        }

        // A new execution has no attempt to count, and neither has a task that was given back.
        let Some(old) = old else {
            series.created += 1;
            return failure(new, has_ended, None);
        };
        if new.withdraws_attempt_of(old) {
            return failure(new, has_ended, None);
        }

        // A claim ends the wait for a worker.
        if let Some(since) = runnable_since(old).filter(|_| is_leased(new)) {
            series.wait.observe(&WORK, at.since(since));
        }

        let ending = ending(old, new);
        if let Some(ending) = ending {
            series.attempts[ending as usize] += 1;
            series.retried += u64::from(!has_ended && !matches!(ending, Ending::Ok | Ending::LeaseLost));
        }

        // A run is timed when it gives up its lease. A lost lease does not show how long the handler ran.
        if ending == Some(Ending::LeaseLost) {
            series.leases_expired += u64::from(new.vector().ownership_state() != OwnershipState::LeaseRevoked);
        } else if let Some(lease) = old.lease.as_ref().filter(|_| is_leased(old) && !is_leased(new)) {
            series.run.observe(&WORK, at.since(lease.acquired_at));
            series.run_max_ms = series.run_max_ms.max(at.since(lease.acquired_at));
            let waits = ending.is_none() && !new.vector().is_terminal() && !new.vector().is_eligible();
            if ending == Some(Ending::Ok) || waits {
                series.healthy_run.observe(&WORK, at.since(lease.acquired_at));
            }
        }

        // The change has replaced a timer that was due, so that timer has fired.
        if let Some((due, _)) = next_due(old).filter(|due| due.0 <= at && next_due(new) != Some(*due)) {
            // A timer that was set in the past is not late.
            self.timer_lag.observe(&WORK, at.since(due.max(old.last_mutation_at)));
        }
        failure(new, has_ended, ending)
    }
}

/// Returns the failure of a change. A lost lease is not a failure: it has no reason, and uses no retry.
fn failure(new: &Execution, has_ended: bool, ending: Option<Ending>) -> Option<Failure<'_>> {
    let has_failed = matches!(ending, Some(Ending::Retry | Ending::Failed | Ending::Timeout | Ending::Panic));
    let is_final =
        has_ended && matches!(new.vector().terminal_outcome(), TerminalOutcome::Failed | TerminalOutcome::Expired);
    if !has_failed && !is_final {
        return None;
    }
    let (category, reason) = Group::last_failure(new);
    Some(Failure {
        execution: new,
        outcome: if is_final { FailureOutcome::Final } else { FailureOutcome::Retried },
        category,
        reason,
    })
}

/// Returns the result of the attempt that a change ends. A lost lease counts at its loss, and a cancel not at all.
fn ending(old: &Execution, new: &Execution) -> Option<Ending> {
    let before = old.attempt.as_ref()?;
    let after = new.attempt.as_ref()?;
    if before.lifecycle.is_terminal() || old.vector().is_reclaimable() {
        return None;
    }
    if new.vector().is_reclaimable() || before.index != after.index {
        // If it was still leased, the lease is lost. Otherwise the execution merely starts over in a new attempt.
        return is_leased(old).then_some(Ending::LeaseLost);
    }
    match after.lifecycle {
        AttemptLifecycle::EndedSuccess => Some(Ending::Ok),
        AttemptLifecycle::InterruptedReclaimed => Some(Ending::LeaseLost),
        AttemptLifecycle::EndedFailure => Some(match (after.failure_category.as_deref(), new.vector().is_terminal()) {
            (Some(leasehold_fleet::CATEGORY_PANIC), _) => Ending::Panic,
            // Only deadlines fail an attempt without a category.
            (category, _) if category.is_none_or(|name| name == FailureClass::Timeout.as_str()) => Ending::Timeout,
            (_, true) => Ending::Failed,
            (_, false) => Ending::Retry,
        }),
        _ => None,
    }
}
