//! Counts the failures of the last day in groups of similar errors, for `leasehold errors`.
//!
//! A cell holds the counts of one error group in one lane, in intervals of five minutes. The number of cells is
//! bounded, but a new cell always gets room, because a new error matters most. It displaces a cell whose failures are
//! all older than a day. Failing that, it displaces the least recent cell of the namespace with the most cells, so that
//! no tenant pushes out another. The counts of a displaced cell remain, as ungrouped failures.

use leasehold_contract::{ERROR_STEP_MS, ErrorGroup, ErrorPage, LaneErrors, ListErrors};
use leasehold_core::command::fitted;
use leasehold_core::envelope::readable;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::record::Execution;
use leasehold_core::search::{Group, headline};
use leasehold_core::steps::StepEntry;
use leasehold_core::time::{Rfc3339, TimestampMs};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The most cells of a node.
const CELLS_MAX: usize = 200;

/// The 288 intervals of a day, and the current one.
const INTERVALS_MAX: usize = 289;

/// The most bytes of a failure's reason that are kept as an example.
const SAMPLE_BYTES_MAX: usize = 1024;

/// The most executions that a group lists as examples.
pub(crate) const NAMED_MAX: usize = 5;

/// The consequence of a failure.
#[derive(Clone, Copy)]
pub(crate) enum FailureOutcome {
    /// The execution has ended.
    Final,
    /// Another attempt follows.
    Retried,
    /// Only a step has failed, and the attempt continues.
    Try,
}

/// One durable failure.
pub(crate) struct Failure<'a> {
    pub execution: &'a Execution,
    pub outcome: FailureOutcome,
    pub category: Option<&'a str>,
    pub reason: &'a str,
}

/// Identifies a cell. The error group contains the namespace, the kind, the category and the pattern of the reason.
type Key = (Group, LaneId);

/// The failures of five minutes.
struct Interval {
    /// The counts, indexed by [`FailureOutcome`].
    counts: [u64; 3],
    first_at: TimestampMs,
}

#[derive(Default)]
struct Cell {
    /// The intervals by their number, from [`step_of`].
    intervals: BTreeMap<u64, Interval>,
    last_at: TimestampMs,
    /// The reason of the latest failure.
    sample: String,
    /// The executions that failed last, newest first.
    named: Vec<ExecutionId>,
}

#[derive(Default)]
struct Cells {
    cells: BTreeMap<Key, Cell>,
    /// The counts of displaced cells by namespace and interval. `None` stands for the namespaces past [`CELLS_MAX`].
    displaced: BTreeMap<Option<Namespace>, BTreeMap<u64, u64>>,
}

/// The failures of a node.
#[derive(Default)]
pub(crate) struct Failures(Mutex<Cells>);

/// Returns the number of the interval in which an instant lies.
pub(crate) const fn step_of(at: TimestampMs) -> u64 {
    at.since(TimestampMs(0)) / ERROR_STEP_MS
}

impl Failures {
    /// Counts a failed try of a workflow step. It gets the wording that the SDKs use for the step's final failure, so
    /// that both fall into one group.
    pub fn count_try(&self, execution: &Execution, step: &StepEntry) {
        let reason = step.reason.as_deref().unwrap_or_default();
        // An encrypted reason stays as it is, because the final failure has this wording inside the encrypted text.
        let named = step.name.as_ref().filter(|_| readable(reason) == reason).map(|name| {
            let head = headline(reason);
            let rest = reason.strip_prefix(head).map_or_else(|| format!("\n{reason}"), str::to_owned);
            format!("step {name:?} failed: {head}{rest}")
        });
        let category = step.category.as_deref();
        let reason = named.as_deref().unwrap_or(reason);
        self.count(&Failure { execution, outcome: FailureOutcome::Try, category, reason }, step.at);
    }

    /// Counts a failure in its cell, and makes it the cell's example.
    pub fn count(&self, Failure { execution, outcome, category, reason }: &Failure<'_>, at: TimestampMs) {
        let key = (Group::new(execution, *category, reason), execution.lane_id.clone());
        let sample = fitted(readable(reason), SAMPLE_BYTES_MAX);
        let mut all = self.0.lock();
        if all.cells.len() >= CELLS_MAX && !all.cells.contains_key(&key) {
            all.displace(at);
        }

        let cell = all.cells.entry(key).or_default();
        let interval = cell.intervals.entry(step_of(at)).or_insert(Interval { counts: [0; 3], first_at: at });
        interval.counts[*outcome as usize] += 1;
        interval.first_at = interval.first_at.min(at);
        if cell.intervals.len() > INTERVALS_MAX {
            cell.intervals.pop_first();
        }

        cell.last_at = cell.last_at.max(at);
        cell.sample = sample;
        cell.named.retain(|id| *id != execution.id);
        cell.named.truncate(NAMED_MAX - 1);
        cell.named.insert(0, execution.id);
    }

    /// Removes the data of erased executions. A group's pattern contains words from the failure's reason, so a cell
    /// stays only while it lists another execution that failed in the same way.
    pub fn forget(&self, ids: &[ExecutionId]) {
        let mut all = self.0.lock();
        let mut emptied = Vec::new();
        for (key, cell) in &mut all.cells {
            // The example came from an erased execution, so show the group's pattern instead.
            if cell.named.first().is_some_and(|latest| ids.contains(latest)) {
                cell.sample.clone_from(&key.0.pattern);
            }
            cell.named.retain(|id| !ids.contains(id));
            if cell.named.is_empty() {
                emptied.push(key.clone());
            }
        }
        for key in emptied {
            all.ungroup(key);
        }
    }

    /// Adds one group for each matching cell that has failed since the page's start. A trend has `steps` intervals.
    pub fn add_to(&self, page: &mut ErrorPage, args: &ListErrors, steps: usize) {
        let all = self.0.lock();
        let first = step_of(page.start_at.0);
        let is_own = |namespace: Option<&Namespace>| args.namespace.is_none() || args.namespace.as_ref() == namespace;
        let displaced = all.displaced.iter().filter(|(namespace, _)| is_own(namespace.as_ref()));
        page.ungrouped += displaced.flat_map(|(_, steps)| steps.range(first..)).map(|(_, count)| count).sum::<u64>();

        for (key, cell) in &all.cells {
            if is_own(Some(&key.0.namespace))
                && args.lane_id.as_ref().is_none_or(|lane| *lane == key.1)
                && args.kind.as_deref().is_none_or(|kind| *kind == *key.0.kind)
                && (args.category.is_none() || args.category == key.0.category)
            {
                page.items.extend(group(key, cell, first, steps));
            }
        }
    }
}

impl Cells {
    /// Makes room for a new cell, in the order that the module doc describes.
    fn displace(&mut self, now: TimestampMs) {
        let mut sizes = BTreeMap::<_, usize>::new();
        for key in self.cells.keys() {
            *sizes.entry(&key.0.namespace).or_default() += 1;
        }
        let rank = |(key, cell): &(&Key, &Cell)| {
            let is_expired = step_of(cell.last_at) + INTERVALS_MAX as u64 <= step_of(now);
            (is_expired, sizes[&key.0.namespace], now.since(cell.last_at))
        };
        let Some(key) = self.cells.iter().max_by_key(rank).map(|(key, _)| key.clone()) else { return };
        self.ungroup(key);
    }

    /// Removes a cell and keeps its counts.
    fn ungroup(&mut self, key: Key) {
        let cell = self.cells.remove(&key).unwrap_or_default();
        let own = Some(key.0.namespace);
        let has_room = self.displaced.len() < CELLS_MAX || self.displaced.contains_key(&own);
        let sums = self.displaced.entry(own.filter(|_| has_room)).or_default();
        for (number, interval) in cell.intervals {
            *sums.entry(number).or_default() += interval.counts.iter().sum::<u64>();
        }
        while sums.len() > INTERVALS_MAX {
            sums.pop_first();
        }
    }
}

/// Builds the report of a cell from the interval `first` on, or returns `None` if it has no failures since then.
fn group(key: &Key, cell: &Cell, first: u64, steps: usize) -> Option<ErrorGroup> {
    let (_, earliest) = cell.intervals.range(first..).next()?;
    let mut group = ErrorGroup::new(key.0.namespace.clone(), key.0.kind.to_string(), Rfc3339(earliest.first_at));

    group.trend = vec![0; steps];
    for (number, Interval { counts: [failed, retried, tries], .. }) in cell.intervals.range(first..) {
        // If the clock was set back, some intervals lie in the future. They count in the last one.
        group.trend[((number - first) as usize).min(steps - 1)] += failed + retried + tries;
        group.failed += failed;
        group.retried += retried + tries;
        group.step_tries += tries;
    }

    let (Group { category, pattern, is_undo, .. }, lane_id) = key.clone();
    group.id = key.0.id();
    group.lanes = vec![LaneErrors::new(lane_id, group.failed, group.retried)];
    group.category = category;
    group.pattern = pattern;
    group.is_undo = is_undo;
    group.last_at = Rfc3339(cell.last_at);
    group.sample.clone_from(&cell.sample);
    group.execution_ids.clone_from(&cell.named);
    Some(group)
}
