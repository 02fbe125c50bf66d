//! Orders attempts and steps into the rows of a timeline, folds steps of one name, and cuts the rows into pages.
//!
//! Steps whose names differ only after a slash, such as `page/7`, share one row.

use super::journal::{Journal, Kind, Step};
use super::repeats::{Repeat, Repeats};
use leasehold_contract::{AttemptView, SuspensionView};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// The maximum number of rows of a page. An error below its row counts as one.
pub(super) const ROWS_MAX: usize = 200;

/// A group with at most this many steps starts expanded. A collapsed group shows at most this many failures.
const SMALL_GROUP_MAX: usize = 5;

/// The journal of the execution, or of a child that the viewer has expanded.
pub(super) struct Branch {
    pub id: ExecutionId,
    /// The prefix of this journal's step keys. It is empty for the execution itself, `4.` for the child that its
    /// journal entry 4 spawned, and `4.2.` for the child that entry 2 of that child spawned.
    pub path: String,
    pub journal: Arc<Journal>,
}

impl Branch {
    /// Returns the text that names a step in a URL.
    pub fn key(&self, step: &Step) -> String {
        format!("{}{}", self.path, step.seq)
    }
}

/// All that a timeline shows.
pub(super) struct History {
    pub attempts: Vec<AttemptView>,
    /// The last suspension.
    pub wait: Option<SuspensionView>,
    pub own: Branch,
    /// True if the execution's own journal has entries that were not read.
    pub is_partial: bool,
    /// The expanded children, by the key of the step that spawned each.
    pub children: BTreeMap<String, Branch>,
}

pub(super) struct Row<'a> {
    pub depth: usize,
    pub item: Item<'a>,
}

pub(super) enum Item<'a> {
    /// The only row of an execution that has no attempt.
    Queued,
    /// An attempt's index in `attempts`, and the number of steps that it stored.
    Attempt(usize, usize),
    /// The reason for which an attempt has ended.
    AttemptError(&'a AttemptView),
    Wait(&'a SuspensionView),
    /// A step, whether it is inside a group, and the series of equal tries that ends with it.
    Step(&'a Branch, &'a Step, bool, Option<Repeat<'a>>),
    StepError(&'a Branch, &'a Step),
    Group(Group<'a>),
    /// An expanded child that has no steps.
    NoSteps,
}

/// Steps whose names differ only after the first slash, messages of one topic, or all undos.
pub(super) struct Group<'a> {
    pub key: String,
    pub name: &'a str,
    /// Failures first. The tries of a step stay together.
    pub steps: Vec<&'a Step>,
    /// The number of steps, with all tries of one counted once.
    pub count: usize,
    pub failed: usize,
    pub open: usize,
    pub is_unfolded: bool,
}

impl History {
    /// Returns the step that a key identifies, if its journal was loaded.
    pub fn find(&self, key: &str) -> Option<(&Branch, &Step)> {
        let (branch, seq) = match key.rsplit_once('.') {
            Some((spawn, seq)) => (self.children.get(spawn)?, seq),
            None => (&self.own, key),
        };
        Some((branch, branch.journal.step(seq.parse().ok()?)?))
    }

    /// Returns the index of the attempt that stored a step. A final failure in the same millisecond as the start of an
    /// attempt belongs to the previous attempt, which it ended.
    pub fn attempt_of(&self, step: &Step) -> usize {
        let is_before = |at: TimestampMs| at < step.stored_at || (at == step.stored_at && !step.is_final_failure());
        self.attempts.partition_point(|attempt| is_before(attempt.started_at)).saturating_sub(1)
    }

    /// Returns all rows. `toggled` has the expanded children, and the groups that the viewer has expanded or collapsed.
    pub fn rows<'a>(&'a self, toggled: &BTreeSet<String>) -> Vec<Row<'a>> {
        let mut rows = Rows { history: self, toggled, rows: Vec::new() };

        // `shares` has the steps of each attempt. Undos belong to no attempt, and come last.
        let mut shares = vec![Vec::new(); self.attempts.len().max(1)];
        let (undos, steps): (Vec<_>, Vec<_>) = self.own.journal.steps.iter().partition(|step| step.kind == Kind::Undo);
        for step in steps {
            shares[self.attempt_of(step)].push(step);
        }

        for (index, share) in shares.iter().enumerate() {
            // Each attempt gets its own row, its steps with the suspension among them, and then its error.
            let attempt = self.attempts.get(index);
            rows.push(0, attempt.map_or(Item::Queued, |_| Item::Attempt(index, share.len())));
            let wait =
                self.wait.as_ref().filter(|wait| attempt.is_some_and(|it| it.attempt_index == wait.attempt_index));
            let (before, after) =
                share.split_at(wait.map_or(0, |wait| share.partition_point(|step| is_before(step, wait))));
            rows.steps(&self.own, before, 1);
            rows.rows.extend(wait.map(|wait| Row { depth: 1, item: Item::Wait(wait) }));
            rows.steps(&self.own, after, 1);
            let failed = attempt.filter(|it| it.failure_reason.is_some() || has_lost_its_lease(it));
            rows.rows.extend(failed.map(|attempt| Row { depth: 1, item: Item::AttemptError(attempt) }));
        }

        if !undos.is_empty() {
            rows.group(&self.own, "Undos", undos, 0);
        }
        rows.rows
    }
}

pub(super) fn has_lost_its_lease(attempt: &AttemptView) -> bool {
    attempt.lifecycle == leasehold_core::state::AttemptLifecycle::InterruptedReclaimed
}

fn is_before(step: &Step, wait: &SuspensionView) -> bool {
    step.stored_at <= wait.created_at
}

struct Rows<'a, 't> {
    history: &'a History,
    toggled: &'t BTreeSet<String>,
    rows: Vec<Row<'a>>,
}

impl<'a> Rows<'a, '_> {
    fn push(&mut self, depth: usize, item: Item<'a>) {
        self.rows.push(Row { depth, item });
    }

    /// Adds steps in order. A group takes the position of its first step.
    fn steps(&mut self, branch: &'a Branch, steps: &[&'a Step], depth: usize) {
        // Steps with the same stem, such as `page` for `page/7`, form a group. The number keeps the classes apart:
        // undos (0), messages (1), bugs (2) and named steps (3).
        let stem = |step: &'a Step| match step.kind {
            Kind::Undo => Some(("Undos", 0)),
            Kind::Message => Some((step.name.as_str(), 1)),
            Kind::Misuse => Some((step.name.as_str(), 2)),
            _ => step.name.split_once('/').map(|(stem, _)| (stem, 3)),
        };
        let mut groups = HashMap::<_, Vec<&Step>>::new();
        for &step in steps {
            if let Some(stem) = stem(step) {
                groups.entry(stem).or_default().push(step);
            }
        }
        // The tries of a single step are not a group, but undos always are.
        groups.retain(|(_, class), own| *class == 0 || own.iter().any(|step| step.first_seq != own[0].first_seq));

        let repeats = Repeats::among(steps, &branch.path, self.toggled);
        for &step in steps {
            match stem(step).and_then(|stem| Some((stem.0, groups.get_mut(&stem)?))) {
                // The group was added at its first step, which emptied this list.
                Some((_, own)) if own.is_empty() => {}
                Some((name, own)) => self.group(branch, name, std::mem::take(own), depth),
                None if repeats.hides(step) => {}
                None => self.step(branch, step, depth, false, &repeats),
            }
        }
    }

    /// Adds the row of a group, and below it the steps that are visible.
    fn group(&mut self, branch: &'a Branch, name: &'a str, mut steps: Vec<&'a Step>, depth: usize) {
        const FAILED: u8 = 0;
        const OPEN: u8 = 1;
        const RECOVERED: u8 = 2;
        let key = format!("g{}", branch.key(steps[0]));

        // The rank orders the steps: failed, unfinished, succeeded after a retry, succeeded at once. The last try
        // decides.
        let mut ranks = HashMap::new();
        for step in &steps {
            let rank = match step.outcome {
                _ if step.is_final_failure() => FAILED,
                _ if step.has_failed() => OPEN,
                None => OPEN,
                Some(_) => RECOVERED + u8::from(step.try_number == 1),
            };
            ranks.insert(step.first_seq, rank);
        }
        let count = |wanted: u8| ranks.values().filter(|rank| **rank == wanted).count();
        let failed = count(FAILED);
        let open = count(OPEN);

        // Undos keep the order in which they ran.
        if steps[0].kind != Kind::Undo || steps.len() > SMALL_GROUP_MAX {
            steps.sort_by_cached_key(|step| (ranks[&step.first_seq], step.first_seq));
        }

        // A small group starts expanded and a large one collapsed, and a toggle reverses that. A collapsed group still
        // shows the failures that no retry has fixed.
        let is_unfolded = (steps.len() <= SMALL_GROUP_MAX) != self.toggled.contains(&key);
        let is_trouble = |step: &Step| step.has_failed() && ranks[&step.first_seq] <= OPEN;
        let repeats = Repeats::among(&steps, &branch.path, self.toggled);
        let visible = steps.iter().copied().filter(|step| !repeats.hides(step));
        let shown: Vec<_> = if is_unfolded {
            visible.collect()
        } else {
            visible.filter(|step| is_trouble(step)).take(SMALL_GROUP_MAX).collect()
        };

        self.push(depth, Item::Group(Group { key, name, steps, count: ranks.len(), failed, open, is_unfolded }));
        for step in shown {
            self.step(branch, step, depth + 1, true, &repeats);
        }
    }

    /// Adds the row of a step, the steps of its child if that is expanded, and its error.
    fn step(&mut self, branch: &'a Branch, step: &'a Step, depth: usize, is_grouped: bool, repeats: &Repeats<'a>) {
        self.push(depth, Item::Step(branch, step, is_grouped, repeats.ending_with(step)));
        if let Some(child) = step.child_id.and_then(|_| self.history.children.get(&branch.key(step))) {
            if child.journal.steps.is_empty() {
                self.push(depth + 1, Item::NoSteps);
            }
            self.steps(child, &child.journal.steps.iter().collect::<Vec<_>>(), depth + 1);
        }
        if step.error.is_some() {
            self.push(depth, Item::StepError(branch, step));
        }
    }
}

/// Cuts rows into pages of at most [`ROWS_MAX`]. An error stays on the page of the row above it.
pub(super) fn pages<'r, 'a>(mut rows: &'r [Row<'a>]) -> Vec<&'r [Row<'a>]> {
    let mut pages = Vec::new();
    while rows.len() > ROWS_MAX {
        let is_error = |at: &usize| matches!(rows[*at].item, Item::StepError(..) | Item::AttemptError(_));
        let (page, rest) = rows.split_at((1..=ROWS_MAX).rfind(|at| !is_error(at)).unwrap_or(ROWS_MAX));
        pages.push(page);
        rows = rest;
    }
    pages.push(rows);
    pages
}
