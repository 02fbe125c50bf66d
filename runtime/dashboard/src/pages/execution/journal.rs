//! Turns the entries of a journal into the steps of a timeline. It keeps no step values, which need the `payloads`
//! scope.
//!
//! A step is *forgotten* if the next run will not reuse its outcome: after a failure, an undo, a replay or a restart.
//! The timeline still shows it. An entry's `seq` is its number in the journal, and its fields `of` and `undoes` hold
//! the `seq` of an earlier entry that it refers to.

use leasehold_contract::{EntryKind, StepEntry};
use leasehold_core::command::fitted;
use leasehold_core::envelope::readable;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// The maximum length of an error message in a row. The side panel reads the whole entry.
const REASON_BYTES: usize = 240;

/// The note of a step whose undo has failed.
pub(super) const KEPT: &str = "not undone";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// One try of a step's body.
    Try,
    Sleep,
    Child,
    Undo,
    /// The arrival of a message.
    Message,
    /// A step that has taken a message.
    Receive,
    /// The handler continued without waiting for this step.
    GaveUp,
    /// A step that has closed a topic to new messages.
    Close,
    /// The workflow started over, and forgot all its steps.
    Restart,
    /// An error that belongs to no step, and is shown as a bug in the workflow.
    Misuse,
}

/// One try, sleep, child, undo or message.
#[derive(Clone, Debug)]
pub(super) struct Step {
    /// The sequence number of the entry that started this step.
    pub seq: u64,
    /// The first entry of this name since it was last forgotten. A replay starts there.
    pub first_seq: u64,
    /// The entry that has the step's value or its full error message.
    pub last_seq: u64,
    pub name: String,
    pub kind: Kind,
    /// `None` while a sleep or a child is open.
    pub outcome: Option<PublicState>,
    pub stored_at: TimestampMs,
    pub start: TimestampMs,
    pub end: Option<TimestampMs>,
    /// False if the worker did not report a duration, so that the step is a point.
    pub is_timed: bool,
    /// The end of a sleep, or the time of the next try.
    pub wake_at: Option<TimestampMs>,
    /// The start of the next try, once that is stored.
    pub next_try_at: Option<TimestampMs>,
    /// Counts from 1.
    pub try_number: usize,
    pub error: Option<String>,
    pub child_id: Option<ExecutionId>,
    /// The task kind of the step's undo.
    pub undo: Option<String>,
    pub is_forgotten: bool,
    /// True if the step's undo has started, which also forgets the step.
    pub is_undone: bool,
    /// A remark for the row: `KEPT`, or `adopted` for a child that a replayed parent has reused.
    pub note: Option<&'static str>,
}

impl Step {
    /// Returns true if the step failed and will not be retried.
    pub fn is_final_failure(&self) -> bool {
        self.has_failed() && self.wake_at.is_none()
    }

    /// Returns true for a failed try that is followed by a retry.
    pub fn is_retried(&self) -> bool {
        self.kind == Kind::Try && self.has_failed() && self.wake_at.is_some()
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.outcome, Some(PublicState::Failed | PublicState::Expired))
    }

    /// Returns true if a replay from here runs it again.
    pub fn is_replayable(&self) -> bool {
        matches!(self.kind, Kind::Try | Kind::Sleep | Kind::Child | Kind::Receive | Kind::Close)
    }
}

/// The steps of consecutive entries, ordered by `seq`.
#[derive(Clone, Debug, Default)]
pub(super) struct Journal {
    pub steps: Vec<Step>,
    /// The `seq` of the last entry that was added.
    pub read_to: u64,
    /// For each step name, the indexes in `steps` of the tries that are not forgotten.
    kept: BTreeMap<String, Vec<usize>>,
    /// The wake time and index of each unfinished sleep.
    sleeps: BTreeSet<(TimestampMs, usize)>,
}

impl Journal {
    pub fn step(&self, seq: u64) -> Option<&Step> {
        self.index(seq).map(|index| &self.steps[index])
    }

    /// Returns the last step of each name that a replay from `seq` forgets, oldest first.
    fn forgotten_from(&self, seq: u64) -> Vec<&Step> {
        let last = self.kept.values().filter_map(|indexes| indexes.last()).map(|index| &self.steps[*index]);
        let mut steps: Vec<_> = last.filter(|step| step.seq >= seq).collect();
        steps.sort_by_key(|step| step.first_seq);
        steps
    }

    /// Returns the last step of each name since the last restart, oldest first.
    pub fn latest(&self) -> Vec<&Step> {
        let mut names = HashSet::new();
        let since = self.steps.iter().rev().take_while(|step| step.kind != Kind::Restart);
        let mut steps: Vec<_> = since.filter(|step| step.is_replayable() && names.insert(&step.name)).collect();
        steps.sort_by_key(|step| step.first_seq);
        steps
    }

    /// Adds the next entry.
    pub fn push(&mut self, entry: &StepEntry) {
        self.read_to = entry.seq;

        // No entry records the end of one sleep. A sleep has ended once any entry is as late as its wake time, or has
        // skipped ahead to that time.
        let reach = entry.until.map_or(entry.at, |until| until.max(entry.at));
        while let Some(&(wake_at, index)) = self.sleeps.first().filter(|(wake_at, _)| *wake_at <= reach) {
            self.end_sleep(index, wake_at.min(entry.at), PublicState::Completed);
        }

        match entry.kind {
            EntryKind::Result => {
                self.drop_timers(entry);
                self.begin(entry, if entry.of.is_some() { Kind::Receive } else { Kind::Try });
            }
            EntryKind::Error => self.begin(entry, if entry.name.is_some() { Kind::Try } else { Kind::Misuse }),
            EntryKind::Sleep => self.begin(entry, Kind::Sleep),

            // An undo has started, which forgets the step that it reverses.
            EntryKind::Spawn if entry.undoes.is_some() => {
                let undone = entry.undoes.and_then(|seq| self.index(seq));
                if let Some(index) = undone.filter(|index| !self.steps[*index].is_forgotten) {
                    self.steps[index].is_undone = true;
                    self.steps[index].note = None;
                    self.forget(&self.steps[index].name.clone(), entry.at);
                }
                self.begin(entry, Kind::Undo);
            }
            EntryKind::Spawn => self.begin(entry, Kind::Child),
            EntryKind::Message => self.begin(entry, Kind::Message),
            EntryKind::GaveUp => self.begin(entry, Kind::GaveUp),
            EntryKind::Close => self.begin(entry, Kind::Close),

            // An undo did not complete, so its step's result counts again.
            EntryKind::Kept => {
                if let Some(index) = entry.undoes.and_then(|seq| self.index(seq)) {
                    let step = &mut self.steps[index];
                    step.is_undone = false;
                    step.is_forgotten = false;
                    step.note = Some(KEPT);
                    self.kept.insert(step.name.clone(), vec![index]);
                }
            }

            // A child or an undo has finished.
            EntryKind::Ended => {
                if let Some(index) = entry.of.and_then(|seq| self.index(seq)) {
                    let step = &mut self.steps[index];
                    step.outcome = entry.outcome;
                    step.end = Some(entry.at);
                    step.last_seq = entry.seq;
                    step.error = error(entry, REASON_BYTES);
                }
            }

            EntryKind::Forget => {
                // Here `of` names a `GaveUp` entry that no longer applies.
                if let Some(lifted) = entry.of.and_then(|seq| self.index(seq)) {
                    self.steps[lifted].is_forgotten = true;
                }

                // The entry forgets steps by name, or all steps since `from`. An entry with a `floor` is a restart,
                // which forgets every step.
                let mut names = entry.names.clone().unwrap_or_default();
                if let Some(from) = entry.floor.map(|_| 0).or(entry.from) {
                    let covered =
                        self.steps.iter_mut().rev().take_while(|it| it.seq >= from && it.kind != Kind::Restart);
                    covered.filter(|step| step.kind == Kind::GaveUp).for_each(|step| step.is_forgotten = true);
                    names.extend(self.forgotten_from(from).into_iter().map(|step| step.name.clone()));
                }
                for name in &names {
                    self.forget(name, entry.at);
                }
                if entry.floor.is_some() {
                    self.begin(entry, Kind::Restart);
                }
            }
            _ => {}
        }
    }

    fn index(&self, seq: u64) -> Option<usize> {
        self.steps.binary_search_by_key(&seq, |step| step.seq).ok()
    }

    /// Adds the step that an entry starts. A sleep, a child or an undo stays open until a later entry ends it.
    fn begin(&mut self, entry: &StepEntry, kind: Kind) {
        let is_open = matches!(kind, Kind::Sleep | Kind::Child | Kind::Undo);
        let outcome = if entry.kind == EntryKind::Error { PublicState::Failed } else { PublicState::Completed };
        let unnamed = if kind == Kind::Restart { "Restart" } else { "Workflow bug" };
        let mut step = Step {
            seq: entry.seq,
            first_seq: entry.seq,
            last_seq: entry.seq,
            name: entry.name.as_deref().or(entry.topic.as_deref()).unwrap_or(unnamed).to_owned(),
            kind,
            outcome: (!is_open).then_some(outcome),
            stored_at: entry.at,
            start: entry.at.minus(entry.took_ms.unwrap_or(0)),
            end: (!is_open).then_some(entry.at),
            is_timed: is_open || entry.took_ms.is_some(),
            wake_at: entry.wake_at,
            next_try_at: None,
            try_number: 1,
            error: error(entry, REASON_BYTES),
            child_id: entry.child_id,
            undo: entry.undo.as_ref().map(|undo| undo.execution_kind.clone()),
            is_forgotten: false,
            is_undone: false,
            note: entry.of.filter(|_| kind == Kind::Child).map(|_| "adopted"),
        };

        // Link this try to the earlier tries of the same step.
        if step.is_replayable() {
            let indexes = self.kept.entry(step.name.clone()).or_default();
            step.first_seq = indexes.first().map_or(entry.seq, |first| self.steps[*first].seq);
            if let Some(last) = indexes.last() {
                self.steps[*last].next_try_at = Some(step.start);
            }
            indexes.push(self.steps.len());
            step.try_number = indexes.len();
        }

        self.sleeps.extend(entry.wake_at.filter(|_| kind == Kind::Sleep).map(|wake_at| (wake_at, self.steps.len())));
        self.steps.push(step);
    }

    /// Ends the sleeps that lost a race, such as the timeout of a wait that was answered in time.
    ///
    /// The race's result, `choice`, has no duration, and its sleeps are named `RACE/…` after it.
    fn drop_timers(&mut self, choice: &StepEntry) {
        let Some(name) = choice.name.as_ref().filter(|_| choice.took_ms.is_none()) else { return };
        // `0` follows `/` in ASCII, so this range has exactly the names with that prefix.
        let below = self.kept.range(format!("{name}/")..format!("{name}0"));
        for index in below.flat_map(|(_, indexes)| indexes).copied().collect::<Vec<_>>() {
            self.end_sleep(index, choice.at, PublicState::Skipped);
        }
    }

    /// Does nothing unless the step is an open sleep.
    fn end_sleep(&mut self, index: usize, at: TimestampMs, outcome: PublicState) {
        let step = &mut self.steps[index];
        if step.wake_at.is_some_and(|wake_at| self.sleeps.remove(&(wake_at, index))) {
            step.end = Some(at.max(step.start));
            step.outcome = Some(outcome);
        }
    }

    fn forget(&mut self, name: &str, at: TimestampMs) {
        for index in self.kept.remove(name).unwrap_or_default() {
            self.steps[index].is_forgotten = true;
            self.end_sleep(index, at, PublicState::Skipped);
        }
    }
}

/// Returns the category and the reason of an entry, cut to `bytes`.
pub(super) fn error(entry: &StepEntry, bytes: usize) -> Option<String> {
    failure(entry.category.as_deref(), entry.reason.as_deref()).map(|text| fitted(&text, bytes))
}

/// Joins a category and a reason, unless the reason has a prefix of its own or the category is the SDKs' default.
pub(super) fn failure(category: Option<&str>, reason: Option<&str>) -> Option<String> {
    match (category.filter(|text| !text.is_empty()), reason.filter(|text| !text.is_empty()).map(readable)) {
        (Some(category), Some(reason)) if !reason.contains(": ") && category != "handler_error" => {
            Some(format!("{category}: {reason}"))
        }
        (category, reason) => reason.or(category).map(str::to_owned),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Folds one entry from each line. An entry's time is its `seq` unless the line has an `at`.
    pub fn journal(lines: &str) -> Journal {
        let mut journal = Journal::default();
        for (line, seq) in lines.lines().zip(1..) {
            let at = if line.contains(r#""at""#) { String::new() } else { format!(r#""at":{seq},"#) };
            journal.push(&serde_json::from_str(&format!(r#"{{"seq":{seq},{at}{line}}}"#)).unwrap());
        }
        journal
    }

    #[test]
    fn tries_count_until_their_name_is_forgotten() {
        let journal = journal(
            r#""kind":"result","name":"load"
            "kind":"error","name":"pay","reason":"busy","wake_at":3
            "kind":"result","name":"pay"
            "kind":"forget","from":2
            "kind":"result","name":"pay""#,
        );
        let seen: Vec<_> = journal.steps.iter().map(|it| (it.try_number, it.first_seq, it.is_forgotten)).collect();
        assert_eq!(seen, [(1, 1, false), (1, 2, true), (2, 2, true), (1, 5, false)]);
        assert_eq!(journal.forgotten_from(2).iter().map(|step| step.seq).collect::<Vec<_>>(), [5]);
    }

    #[test]
    fn a_sleep_ends_at_its_time_at_a_promotion_or_with_its_choice() {
        let journal = journal(
            r#""kind":"sleep","name":"nap","wake_at":50
            "kind":"woke","at":60
            "kind":"sleep","name":"long","at":70,"wake_at":9000
            "kind":"woke","at":80,"until":9000
            "kind":"sleep","name":"ask/timeout","at":90,"wake_at":99000
            "kind":"sleep","name":"asking","at":90,"wake_at":99000
            "kind":"result","name":"ask","at":95"#,
        );
        let ends: Vec<_> = journal.steps.iter().map(|step| step.end.map(|end| end.0).zip(step.outcome)).collect();
        let over = PublicState::Completed;
        let lost = PublicState::Skipped;
        assert_eq!(ends[..4], [Some((50, over)), Some((80, over)), Some((95, lost)), None]);
    }

    #[test]
    fn an_undo_forgets_its_step_and_a_restart_all() {
        let lines = r#""kind":"result","name":"a"
            "kind":"result","name":"b"
            "kind":"spawn","name":"b","undoes":2
            "kind":"ended","of":3,"outcome":"failed","reason":"no","category":"Gone""#;
        let undone = journal(lines);
        assert_eq!(undone.steps.iter().map(|step| step.is_forgotten).collect::<Vec<_>>(), [false, true, false]);
        assert_eq!((undone.steps[2].kind, undone.steps[2].error.as_deref()), (Kind::Undo, Some("Gone: no")));
        assert!(journal(&format!("{lines}\n\"kind\":\"forget\",\"floor\":1")).steps[0].is_forgotten);
    }
}
