//! Defers the metrics of staged changes and responses until they are durable, so that a failed commit is not counted.
//!
//! The counts go into the partition's `tally` of metrics: executions by state into `inventory`, and the current
//! minute's events into `traffic`. The census, a scan of the store, initialises the inventory.

use crate::env::Env;
use crate::shared::meters::table::Metric;
use crate::shared::meters::{CensusCursor, Note, SharedTally, Tally};
use crate::write::messages::Submit;
use leasehold_backend::Taken;
use leasehold_core::command::schedules::ScheduleFired;
use leasehold_core::command::{Command, Reply, SignalOutcome};
use leasehold_core::decision::Change;
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{Flow, FlowRecord};
use leasehold_core::record::{CloseReason, Execution, Named, Record, WaitRecord, Waits};
use leasehold_core::retention::EndedCounts;
use leasehold_core::schedule::Schedule;
use leasehold_core::state::{Park, StateVector};
use leasehold_core::steps::{EntryKind, StepEntry, StoredStep};
use leasehold_core::time::TimestampMs;
use leasehold_operations::Class;
use std::sync::Arc;
use std::time::Duration;

/// The capacity, in entries, that is kept after a large commit.
const RETAINED_CAPACITY: usize = 256;

/// An execution before or after a change. `None` means that it does not exist.
type Version = Option<Arc<Execution>>;

/// Something to count once its commit is durable.
enum Entry {
    /// An execution was created, changed or deleted.
    Change { old: Version, new: Version, at: TimestampMs },
    /// A command was answered. Its start time is derived from its deadline.
    Answer { operation: &'static str, deadline: Duration },
    /// A counter to increment, with its label.
    Note(Note),
    /// A schedule fired.
    Fired(Box<ScheduleFired>),
    /// A flow was created or deleted.
    Flow { header: Arc<Flow>, exists: bool },
    /// A try of a step failed, and will be retried.
    FailedTry(Arc<Execution>, Box<StepEntry>),
    /// The stored counts of ended executions changed.
    History(Option<Arc<EndedCounts>>),
}

/// One partition's metrics, and the entries that are not counted yet.
pub(crate) struct PendingMetrics {
    env: Arc<Env>,
    partition: Partition,
    pub tally: SharedTally,
    /// Entries with the commit that each waits for.
    staged: Vec<(u64, Entry)>,
}

impl PendingMetrics {
    pub fn new(env: &Arc<Env>, taken: &Taken) -> Self {
        let tally = env.meters.open(taken.partition, taken.previous_owner.is_none());
        Self { env: env.clone(), partition: taken.partition, tally, staged: Vec::new() }
    }

    /// Queues the metrics of one change. `all` contains every change of the same decision.
    pub fn stage(&mut self, change: &Change, all: &[Change], commit: u64, at: TimestampMs) {
        let [old, new] = [&change.old, &change.new].map(|record| record.as_ref()?.as_execution().cloned());
        if old.is_some() || new.is_some() {
            self.staged.push((commit, Entry::Change { old, new, at }));
        } else if change.new.as_ref().or(change.old.as_ref()).and_then(Record::named::<EndedCounts>).is_some() {
            self.staged.push((commit, Entry::History(change.new.as_ref().and_then(Record::named))));
        } else if let Some(Record::Wait(WaitRecord::Waits(old))) = &change.old
            && let Some(Record::Wait(WaitRecord::Waits(new))) = &change.new
            && let Some(reason) = timed_out(old, new)
        {
            self.staged.push((commit, Entry::Note((Metric::SuspensionTimeouts, reason))));
        } else if let (Some(Record::Flow(FlowRecord::Flow(header))), None)
        | (None, Some(Record::Flow(FlowRecord::Flow(header)))) = (&change.old, &change.new)
        {
            self.staged.push((commit, Entry::Flow { header: header.clone(), exists: change.new.is_some() }));
        } else if let Some(step) = change.new.as_ref().and_then(Record::named::<StoredStep>)
            && change.old.is_none()
        {
            self.staged.push((commit, Entry::Note((Metric::Steps, step.kind().as_str()))));
            self.staged.extend(failed_try(&step, all).map(|entry| (commit, entry)));
        } else if let Some(new) = change.new.as_ref().and_then(Record::named::<Schedule>)
            && let Some(old) = change.old.as_ref().and_then(Record::named::<Schedule>)
            && new.keeps_skipping()
            && new.counts.skipped + new.counts.missed > old.counts.skipped + old.counts.missed
        {
            self.staged.push((commit, Entry::Note((Metric::RepeatedSkips, "overlap"))));
        }
    }

    /// Counts a response once `commit` is durable, or immediately if there is no commit.
    pub fn answer(&mut self, submit: &Submit, outcome: Result<&Reply, &EngineError>, commit: Option<u64>) {
        let answer = Entry::Answer { operation: submit.command.name(), deadline: submit.deadline };
        let entries =
            note_of(&submit.command, outcome).map(Entry::Note).into_iter().chain(fired(outcome)).chain([answer]);
        match commit {
            Some(commit) => self.staged.extend(entries.map(|entry| (commit, entry))),
            None => count(&self.env, &mut self.tally.lock(), entries),
        }
    }

    /// Counts the entries up to a commit. This runs before the responses are sent, so a caller sees its own change.
    pub fn durable(&mut self, commit: u64) {
        let entries = self.staged.extract_if(.., |(of, _)| *of <= commit).map(|(_, entry)| entry);
        count(&self.env, &mut self.tally.lock(), entries);
        if self.staged.is_empty() {
            self.staged.shrink_to(RETAINED_CAPACITY);
        }
    }

    /// Drops the entries of a failed commit and of those behind it.
    pub fn discard(&mut self) {
        self.staged.clear();
    }

    /// Returns the staged changes in order, each with the time of its decision.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = (&Version, &Version, TimestampMs)> {
        self.staged.iter().filter_map(|(_, entry)| match entry {
            Entry::Change { old, new, at } => Some((old, new, *at)),
            _ => None,
        })
    }

    /// Counts a page of the census, which ends at the cursor `edge`. Executions with staged changes count in their last
    /// durable version, because those changes are counted when they commit.
    pub fn page(&self, page: Vec<Arc<Execution>>, edge: CensusCursor) {
        // Iterate backwards, so that each execution ends up with the version before its first staged change.
        let mut durable = std::collections::BTreeMap::new();
        for (old, new, _) in self.changes().rev() {
            durable.extend(old.as_ref().or(new.as_ref()).map(|execution| (execution.id.uuid(), old.clone())));
        }
        self.tally.lock().inventory.finish_page(page, edge, durable);
    }
}

impl Drop for PendingMetrics {
    fn drop(&mut self) {
        self.env.meters.close(self.partition, &self.tally);
    }
}

/// Adds entries to a partition's tally.
fn count(
    env: &Env,
    Tally { inventory, traffic, flows, history, .. }: &mut Tally,
    entries: impl Iterator<Item = Entry>,
) {
    let now = env.clock.monotonic();
    let minute = env.meters.minute(now);
    // The namespaces that get their own label in the metrics.
    let labelled = env.meters.namespaces.get().map_or(&[][..], Vec::as_slice);

    for entry in entries {
        // Move the partition's counts to the node's totals when the minute ends, or when they have grown large.
        if traffic.minute != minute || traffic.is_large() {
            env.meters.drain(traffic);
            traffic.minute = minute;
        }

        match entry {
            Entry::Change { old, new, at } => {
                inventory.change(old.as_ref(), new.as_ref());
                if let Some(failure) = new.as_ref().and_then(|new| traffic.change(old.as_deref(), new, at, labelled)) {
                    env.meters.failures.count(&failure, at);
                }
            }
            Entry::FailedTry(execution, step) => {
                traffic.step_retried(&execution, labelled);
                env.meters.failures.count_try(&execution, &step);
            }
            Entry::Answer { operation, deadline } => {
                traffic.answered(operation, now.saturating_sub(deadline.saturating_sub(env.options.command_deadline)));
            }
            Entry::Flow { header, exists: true } => {
                flows.insert((header.created_at, header.flow_id), header.namespace.clone());
            }
            Entry::Flow { header, exists: false } => flows.remove((header.created_at, header.flow_id)),
            Entry::History(stored) => *history = stored,
            Entry::Fired(fired) => traffic.fired(&fired),
            Entry::Note(note) => *traffic.notes.entry(note).or_default() += 1,
        }
    }
}

/// Returns the entry for a failed step that will be retried. The same decision also changes the step's execution.
///
/// A final error counts with the execution that it fails.
fn failed_try(step: &StoredStep, all: &[Change]) -> Option<Entry> {
    if step.kind() != EntryKind::Error {
        return None;
    }

    let key = step.key();
    let mut executions = all.iter().filter_map(|change| change.new.as_ref()?.as_execution());
    let execution = executions.find(|execution| StoredStep::key_of(execution.id, step.seq()) == key)?;
    // An error has no value, and so no further parts.
    let entry = step.shown(&[]).ok().filter(|entry| entry.wake_at.is_some())?;
    Some(Entry::FailedTry(execution.clone(), Box::new(entry)))
}

/// Returns the blocking reason of a suspension that this change closes or escalates at its deadline.
fn timed_out(old: &Waits, new: &Waits) -> Option<&'static str> {
    use CloseReason::{TimedOutAutoResume, TimedOutCancel, TimedOutExpire, TimedOutFail};
    let before = old.open().filter(|open| open.timeout.is_some())?;
    let after = new.current.as_ref()?;
    // An escalation leaves the suspension open, and removes its timeout.
    let has_timed_out = after.closed.as_ref().map_or(after.timeout.is_none(), |closed| {
        matches!(closed.reason, TimedOutAutoResume | TimedOutCancel | TimedOutExpire | TimedOutFail)
    });
    // The metric's label is the blocking reason, so build the state of an execution with such a suspension.
    let suspended = StateVector::created(Park::Eligible).leased().suspended(before.reason.suspended_for());
    has_timed_out.then_some(suspended.blocking_reason().as_str())
}

/// Returns the entry of a schedule whose timer has fired.
fn fired(outcome: Result<&Reply, &EngineError>) -> Option<Entry> {
    let Ok(Reply::RunDeferred(Some(ran))) = outcome else { return None };
    let Ok(Reply::FireSchedule(fired)) = &**ran else { return None };
    Some(Entry::Fired(Box::new(fired.clone())))
}

/// Returns the counter to increment for a signal delivery, or for a call that was rejected because its lease had ended.
fn note_of(command: &Command, outcome: Result<&Reply, &EngineError>) -> Option<Note> {
    match outcome.map_err(EngineError::code) {
        Ok(Reply::DeliverSignal(outcome) | Reply::DeliverApprovalSignal(outcome)) => Some(match outcome {
            SignalOutcome::Accepted { effect, .. } => (Metric::Signals, effect.as_str()),
            SignalOutcome::Duplicate { .. } => (Metric::Signals, "duplicate"),
        }),
        Err(code) if matches!(command, Command::DeliverSignal(_) | Command::DeliverApprovalSignal(_)) => {
            Some((Metric::Signals, code))
        }
        Err(code @ ("stale_lease" | "lease_expired" | "lease_revoked" | "stale_owner_cannot_append")) => {
            Some((Metric::FencedCalls, code))
        }
        Err(code @ "execution_not_active") if command.row().class != Class::Outside => {
            Some((Metric::FencedCalls, code))
        }
        _ => None,
    }
}
