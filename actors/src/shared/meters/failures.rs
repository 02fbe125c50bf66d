//! Counts the failures of the last day in groups of equal ones.
//!
//! A *cell* is a group in one lane. A new cell always gets room, because a new error matters most. It displaces the
//! cell that has rested longest in the namespace with the most cells, so that no tenant pushes out another.

use super::lock;
use leasehold_contract::{ERROR_STEP_MS, ErrorGroup, ErrorPage, LaneErrors, ListErrors};
use leasehold_core::command::fitted;
use leasehold_core::envelope::readable;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::record::Execution;
use leasehold_core::search::{Group, headline};
use leasehold_core::steps::StepEntry;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::collections::BTreeMap;
use std::sync::Mutex;

const CELLS_MAX: usize = 200;

/// The steps of a day, and the present one.
const STEPS_MAX: usize = 289;

const SAMPLE_BYTES_MAX: usize = 1024;

/// The executions that a group names.
pub(crate) const NAMED_MAX: usize = 5;

/// The consequence of a failure.
#[derive(Clone, Copy)]
pub(crate) enum FailureOutcome {
    /// The execution has ended.
    Final,
    /// Another attempt follows.
    Retried,
    /// Only a step has failed, and the attempt goes on.
    Try,
}

/// One durable failure.
pub(crate) struct Failure<'a> {
    pub execution: &'a Execution,
    pub fate: FailureOutcome,
    pub category: Option<&'a str>,
    pub reason: &'a str,
}

type Key = (Group, LaneId);

/// The failures of five minutes.
struct Step {
    /// By [`FailureOutcome`].
    counts: [u64; 3],
    first_at: TimestampMs,
}

#[derive(Default)]
struct Cell {
    steps: BTreeMap<u64, Step>,
    last_at: TimestampMs,
    sample: String,
    named: Vec<ExecutionId>,
}

#[derive(Default)]
struct Cells {
    cells: BTreeMap<Key, Cell>,
    /// The counts of displaced cells by step. `None` stands for the namespaces past [`CELLS_MAX`].
    displaced: BTreeMap<Option<Namespace>, BTreeMap<u64, u64>>,
}

/// The failures of a node.
#[derive(Default)]
pub(crate) struct Failures(Mutex<Cells>);

/// Returns the number of the step in which an instant lies.
pub(crate) const fn step_of(at: TimestampMs) -> u64 {
    at.since(TimestampMs(0)) / ERROR_STEP_MS
}

impl Failures {
    /// Counts a failed try under the words that the SDKs give to the final failure of its step.
    pub fn count_try(&self, execution: &Execution, step: &StepEntry) {
        let reason = step.reason.as_deref().unwrap_or_default();
        // The final failure has these words inside its envelope.
        let named = step.name.as_ref().filter(|_| readable(reason) == reason).map(|name| {
            let head = headline(reason);
            let rest = reason.strip_prefix(head).map_or_else(|| format!("\n{reason}"), str::to_owned);
            format!("step {name:?} failed: {head}{rest}")
        });
        let (category, reason) = (step.category.as_deref(), named.as_deref().unwrap_or(reason));
        self.count(&Failure { execution, fate: FailureOutcome::Try, category, reason }, step.at);
    }

    pub fn count(&self, Failure { execution, fate, category, reason }: &Failure<'_>, at: TimestampMs) {
        let key = (Group::new(execution, *category, reason), execution.lane_id.clone());
        let (sample, mut all) = (fitted(readable(reason), SAMPLE_BYTES_MAX), lock(&self.0));
        if all.cells.len() >= CELLS_MAX && !all.cells.contains_key(&key) {
            all.displace(at);
        }
        let cell = all.cells.entry(key).or_default();
        let step = cell.steps.entry(step_of(at)).or_insert(Step { counts: [0; 3], first_at: at });
        step.counts[*fate as usize] += 1;
        step.first_at = step.first_at.min(at);
        if cell.steps.len() > STEPS_MAX {
            cell.steps.pop_first();
        }
        (cell.last_at, cell.sample) = (cell.last_at.max(at), sample);
        cell.named.retain(|id| *id != execution.id);
        cell.named.truncate(NAMED_MAX - 1);
        cell.named.insert(0, execution.id);
    }

    /// Removes what the cells show of erased executions. A pattern has the words of a reason, so a cell stays only
    /// while it names another execution that failed with them.
    pub fn forget(&self, ids: &[ExecutionId]) {
        let mut all = lock(&self.0);
        let mut emptied = Vec::new();
        for (key, cell) in &mut all.cells {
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

    /// Adds one group for each matching cell that has a failure in the `steps` from the page's start on.
    pub fn add_to(&self, page: &mut ErrorPage, args: &ListErrors, steps: usize) {
        let (all, first) = (lock(&self.0), step_of(page.start_at.0));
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
    fn displace(&mut self, now: TimestampMs) {
        let mut sizes = BTreeMap::<_, usize>::new();
        for key in self.cells.keys() {
            *sizes.entry(&key.0.namespace).or_default() += 1;
        }
        let rank = |(key, cell): &(&Key, &Cell)| {
            let is_over = step_of(cell.last_at) + STEPS_MAX as u64 <= step_of(now);
            (is_over, sizes[&key.0.namespace], now.since(cell.last_at))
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
        for (number, step) in cell.steps {
            *sums.entry(number).or_default() += step.counts.iter().sum::<u64>();
        }
        while sums.len() > STEPS_MAX {
            sums.pop_first();
        }
    }
}

fn group(key: &Key, cell: &Cell, first: u64, steps: usize) -> Option<ErrorGroup> {
    let (_, earliest) = cell.steps.range(first..).next()?;
    let mut group = ErrorGroup::new(key.0.namespace.clone(), key.0.kind.to_string(), Rfc3339(earliest.first_at));
    group.trend = vec![0; steps];
    for (number, Step { counts: [failed, retried, tries], .. }) in cell.steps.range(first..) {
        // After a step of the clock backwards, some lie ahead.
        group.trend[((number - first) as usize).min(steps - 1)] += failed + retried + tries;
        group.failed += failed;
        group.retried += retried + tries;
        group.step_tries += tries;
    }
    let (Group { category, pattern, is_undo, .. }, lane_id) = key.clone();
    group.id = key.0.id();
    group.lanes = vec![LaneErrors::new(lane_id, group.failed, group.retried)];
    (group.category, group.pattern, group.is_undo) = (category, pattern, is_undo);
    (group.last_at, group.sample, group.execution_ids) =
        (Rfc3339(cell.last_at), cell.sample.clone(), cell.named.clone());
    Some(group)
}
