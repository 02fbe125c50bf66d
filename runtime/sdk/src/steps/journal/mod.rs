//! Computes the current state of each step from the entries of a journal. It reads no clock and calls nothing.
//!
//! A journal is append-only, but a step needs to know its current state. Every SDK computes that state from the same
//! entries, in which a `seq` is the position, counted from 1:
//!
//! * `result`, `error`, `sleep`, `spawn` and `close` store a step.
//! * `message` and `ended` report a message and the end of a child.
//! * `gave_up` records that the handler dropped a step.
//! * `forget` cancels earlier entries, so that their steps are *forgotten* and run again. With a `floor` it is a
//!   restart.
//! * `kept` records that a step's undo has failed.
//! * An `error` without a name records a park for a mistake in the handler's code.

mod bugs;
#[cfg(test)]
pub(super) mod tests;

use super::Name;
use super::order::OutcomePosition;
use crate::worker::category::STEP_TIMEOUT;
use bugs::Bugs;
use bytes::Bytes;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_core::steps::{BUG_PREFIX, EntryKind, NAME_BYTES_MAX, StepEntry};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The memory that an entry takes beside its texts and its value, roughly.
const ENTRY_BYTES: usize = 128;

/// The most forgotten steps whose streamed output is [withdrawn](super::retry_mark) at once. Each needs a marker in the
/// output stream, and more markers would push real output out of that bounded stream.
const VOID_MAX: usize = 1000;

/// The state of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    /// The worker's last entry of this name.
    pub seq: u64,
    /// The number of failed tries.
    pub errors: u32,
    pub stored: Stored,
}

/// The outcome or the progress of a step, as its last entry gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    /// A value, and the `seq` of the message that it has taken.
    Result {
        value: Option<Bytes>,
        of: Option<u64>,
    },
    /// A final error.
    Failed(Failure),
    /// An error after which another try follows.
    Backoff(Timer),
    Sleep(Timer),
    /// A call of `Steps::close`.
    Closed,
    /// A child, with the `seq` of its end and its outcome.
    Child {
        id: Option<ExecutionId>,
        end: Option<(u64, Result<Option<Bytes>, Failure>)>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub reason: String,
    pub category: String,
}

/// A sleep or a backoff. It ends by the times of later entries and not by a clock, so all runs agree on when it ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Timer {
    pub wake_at: TimestampMs,
    /// The first later entry whose time reaches `wake_at`.
    pub ended_by: Option<u64>,
}

/// A `gave_up` that no `forget` has cancelled. Its step stays pending, even if it has a stored outcome.
#[derive(Clone, Debug)]
pub(super) struct GivenUp {
    pub seq: u64,
    pub at: TimestampMs,
    /// The final timeout that the handler saw, with its `seq`. A late result may follow it.
    pub failure: Option<(u64, Failure)>,
}

/// Distinguishes the idempotency key of a step from the keys that the same name had before a restart or a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Generation {
    /// The `seq` of the last restart or forgotten result of this name, or 0.
    pub seq: u64,
    /// The number of its forgotten results since the last restart. Unlike a `seq`, it does not shift after a restore.
    pub count: u64,
}

/// A journal from its floor up to `length`. The floor is the first entry that a restart has not deleted.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The `seq` of the last known entry.
    pub length: u64,
    /// The memory that it takes, roughly.
    pub bytes: usize,
    /// True once a worker has written to it.
    pub is_begun: bool,
    /// The parks for misuse or a bug since a step last succeeded or began to wait.
    pub misuses: u32,
    /// The steps that have failed because of a bug.
    pub bugs: Bugs,
    /// The value of the last restart.
    pub carried: Option<Bytes>,
    /// The `seq` of the last stored step, or 0.
    pub last_step: u64,
    /// The number of [sequential results](super::order) that a run on this worker has counted since the last replay.
    /// These are the results that the handler took before it first awaited two things at once.
    pub sequential_results: u64,
    /// The number of runs on this worker that have delayed after a final error, by the `seq` of that error.
    pub delays: BTreeMap<u64, u32>,
    /// The steps that the handler has dropped, and that must stay pending.
    pub given_up: HashMap<Name, GivenUp>,
    /// The `seq` of the `close` of each topic.
    pub closed: HashMap<Name, u64>,
    /// The `seq` of each forgotten spawn. A new spawn of the same name may reuse (*adopt*) its child.
    pub orphans: HashMap<Name, u64>,
    /// The `seq` of each result that has an undo.
    pub undoable: BTreeSet<u64>,
    /// The `seq` of each step that was reversed with `undoes`, by the `seq` of the result that has reversed it.
    pub reversals: BTreeMap<u64, u64>,
    /// The time of the last restart, or of the last replay from a step.
    pub reset_at: Option<TimestampMs>,
    /// The results whose undo has started, by their `seq`, each with the generation of its key. If the undo fails, the
    /// result is restored from here.
    undone: HashMap<u64, (Record, Generation)>,
    /// The last known entry, with which a cached journal is compared against the engine's.
    last: Option<StepEntry>,
    /// The `seq` of the last restart, or 0.
    restart: u64,
    records: HashMap<Name, Record>,
    /// The generation of each name that has a forgotten result.
    forgotten: HashMap<Name, Generation>,
    /// The steps with a body that were forgotten, and have not run again. Their old output no longer counts.
    void: BTreeSet<Name>,
    /// The names of open children, by the `seq` of their spawn.
    spawns: HashMap<u64, Name>,
    /// The timers that have not ended.
    timers: BTreeSet<(TimestampMs, Name)>,
    /// The topic and the value of each message.
    messages: BTreeMap<u64, (Name, Option<Bytes>)>,
    /// The topic and the `seq` of each message that no result has taken.
    untaken: BTreeSet<(Name, u64)>,
}

impl Journal {
    /// Returns a journal whose next entry is the floor.
    pub fn from_floor(floor: u64) -> Self {
        Self { length: floor.saturating_sub(1), ..Self::default() }
    }

    /// Returns true if `entries` hold the last known entry unchanged.
    pub fn is_continued_by(&self, entries: &[StepEntry]) -> bool {
        let Some(last) = &self.last else { return false };
        let is_same = |entry: &StepEntry| {
            (entry.at, entry.kind, &entry.name, entry.bytes()) == (last.at, last.kind, &last.name, last.bytes())
        };
        entries.iter().find(|entry| entry.seq == last.seq).is_some_and(is_same)
    }

    /// Applies the entries that follow `length` without a gap. Returns the names whose state has changed.
    pub fn extend(&mut self, entries: &[StepEntry]) -> Vec<Name> {
        let mut changed = Vec::new();
        let mut last = None;
        for entry in entries {
            if entry.seq == self.length + 1 {
                self.length = entry.seq;
                self.bytes += ENTRY_BYTES + entry.size();
                self.pass_time(entry, &mut changed);
                changed.extend(self.apply(entry));
                last = Some(entry);
            }
        }
        self.last = last.cloned().or(self.last.take());
        changed
    }

    pub fn record(&self, name: &str) -> Option<&Record> {
        self.records.get(name)
    }

    pub fn stored(&self, name: &str) -> Option<&Stored> {
        self.record(name).map(|record| &record.stored)
    }

    /// Returns the `seq` of the last stored step whose name matches, or 0.
    pub fn last_step_among(&self, matches: impl Fn(&str) -> bool) -> u64 {
        self.records.iter().filter(|(name, _)| matches(name)).map(|(_, record)| record.seq).max().unwrap_or(0)
    }

    pub fn generation(&self, name: &str) -> Generation {
        self.forgotten.get(name).copied().unwrap_or(Generation { seq: self.restart, count: 0 })
    }

    /// Returns the label (`correlation_id`) of the output that a step streams. It includes the last restart, because
    /// after a restart the same name stands for another step.
    pub fn label(&self, name: &str) -> String {
        let mut label = if self.restart == 0 { name.to_owned() } else { format!("{}:{name}", self.restart) };
        label.truncate(label.floor_char_boundary(NAME_BYTES_MAX));
        label
    }

    /// Returns the labels of the forgotten steps whose earlier output must be withdrawn.
    pub fn void_labels(&self) -> Vec<String> {
        self.void.iter().take(VOID_MAX).map(|name| self.label(name)).collect()
    }

    /// Returns the end of a sleep or a backoff that is not over.
    pub fn wake_at(&self, name: &str) -> Option<TimestampMs> {
        match self.stored(name)? {
            Stored::Sleep(timer) | Stored::Backoff(timer) if timer.ended_by.is_none() => Some(timer.wake_at),
            _ => None,
        }
    }

    /// Returns the `seq` of the entry that has ended a sleep or a child.
    pub fn ended_by(&self, name: &str) -> Option<u64> {
        self.place(name).map(|place| place.0)
    }

    /// Returns the position at which a step's outcome is delivered, or `None` if the step is still waiting.
    pub fn place(&self, name: &str) -> Option<OutcomePosition> {
        let record = self.record(name)?;
        match &record.stored {
            Stored::Sleep(timer) | Stored::Backoff(timer) => Some(OutcomePosition(timer.ended_by?, timer.wake_at.0)),
            Stored::Child { end, .. } => end.as_ref().map(|(seq, _)| OutcomePosition::of(*seq)),
            Stored::Result { .. } | Stored::Failed(_) | Stored::Closed => Some(OutcomePosition::of(record.seq)),
        }
    }

    /// Returns the untaken messages of a topic, the oldest first.
    pub fn untaken_of(&self, topic: &Name) -> impl Iterator<Item = u64> {
        self.untaken.range((topic.clone(), 0)..=(topic.clone(), u64::MAX)).map(|(_, seq)| *seq)
    }

    /// Returns all messages of a topic, the oldest first.
    pub fn messages_of(&self, topic: &Name) -> impl Iterator<Item = u64> {
        self.messages.iter().filter(move |(_, (of, _))| of == topic).map(|(seq, _)| *seq)
    }

    pub fn untaken_topics(&self) -> BTreeSet<&Name> {
        self.untaken.iter().map(|(topic, _)| topic).collect()
    }

    pub fn message(&self, seq: u64) -> Option<Bytes> {
        self.messages.get(&seq)?.1.clone()
    }

    /// Returns the highest floor that deletes no untaken message.
    pub fn next_floor(&self) -> u64 {
        self.untaken.iter().map(|(_, seq)| *seq).min().unwrap_or(self.length + 1)
    }

    /// Ends the timers that an entry's time reaches.
    fn pass_time(&mut self, entry: &StepEntry, changed: &mut Vec<Name>) {
        let reach = entry.until.map_or(entry.at, |until| until.max(entry.at));
        while self.timers.first().is_some_and(|(wake_at, _)| *wake_at <= reach)
            && let Some((_, name)) = self.timers.pop_first()
        {
            if let Some(Record { stored: Stored::Sleep(timer) | Stored::Backoff(timer), .. }) =
                self.records.get_mut(&name)
            {
                timer.ended_by = Some(entry.seq);
            }
            changed.push(name);
        }
    }

    /// Applies one entry. Returns the name of the step whose waiters must look again.
    fn apply(&mut self, entry: &StepEntry) -> Option<Name> {
        let timer = entry.wake_at.map(|wake_at| Timer { wake_at, ended_by: None });
        // These entries make steps run again, so the handler may branch at another point.
        if entry.kind == EntryKind::Forget || entry.undoes.is_some() || entry.by_parent {
            self.sequential_results = 0;
        }

        match (entry.kind, entry.name.as_deref()) {
            (EntryKind::Result, Some(name)) => {
                self.undoable.extend(entry.undo.as_ref().map(|_| entry.seq));
                // `names` lists the earlier steps that this one has reversed with `undoes`. Their undos no longer
                // apply.
                for reversed in entry.names.iter().flatten().filter_map(|name| self.records.get(name.as_str())) {
                    self.undoable.remove(&reversed.seq);
                    let first = self.reversals.entry(entry.seq).or_insert(reversed.seq);
                    *first = reversed.seq.min(*first);
                }
                return Some(self.store(name, entry, Stored::Result { value: entry.bytes().cloned(), of: entry.of }));
            }
            (EntryKind::Error, Some(name)) => {
                let stored = timer.map_or_else(|| Stored::Failed(failure(entry)), Stored::Backoff);
                return Some(self.store(name, entry, stored));
            }
            (EntryKind::Error, None) => self.count_misuse(),
            (EntryKind::Sleep, Some(name)) => return Some(self.store(name, entry, Stored::Sleep(timer?))),
            (EntryKind::Spawn, Some(name)) if entry.undoes.is_none() => {
                self.undoable.extend(entry.undo.as_ref().map(|_| entry.seq));
                return Some(self.store(name, entry, Stored::Child { id: entry.child_id, end: None }));
            }
            // A step whose undo has started runs again.
            (EntryKind::Spawn, Some(name)) if self.record(name).map(|record| record.seq) == entry.undoes => {
                self.undone.insert(entry.undoes?, (self.record(name)?.clone(), self.generation(name)));
                self.forget(name);
                // No spawn can adopt a child that was undone.
                self.orphans.remove(name);
            }
            // The undo has failed, so the result counts again.
            (EntryKind::Kept, Some(name)) if self.record(name).is_none() => {
                let (record, generation) = self.undone.remove(&entry.undoes?)?;
                self.forgotten.insert(name.into(), generation);
                self.records.insert(name.into(), record);
                self.void.remove(name);
            }
            (EntryKind::GaveUp, Some(name)) => {
                // Keep a timeout that the handler has seen, so that later runs get the same error.
                let failure = match self.record(name) {
                    Some(Record { seq, stored: Stored::Failed(failure), .. }) if failure.category == STEP_TIMEOUT => {
                        Some((*seq, failure.clone()))
                    }
                    // The handler never got this message, so another step may take it.
                    Some(Record { stored: Stored::Result { of: Some(_), .. }, .. }) => {
                        self.forget(name);
                        None
                    }
                    _ => None,
                };
                self.is_begun = true;
                self.given_up.insert(name.into(), GivenUp { seq: entry.seq, at: entry.at, failure });
            }
            (EntryKind::Close, Some(name)) => {
                self.closed.entry(entry.topic.as_deref()?.into()).or_insert(entry.seq);
                return Some(self.store(name, entry, Stored::Closed));
            }
            (EntryKind::Ended, _) => return self.end_child(entry),
            (EntryKind::Message, _) => {
                let topic = Name::from(entry.topic.as_deref()?);
                self.untaken.insert((topic.clone(), entry.seq));
                self.messages.insert(entry.seq, (topic, entry.bytes().cloned()));
            }
            // A `forget` does one of three things. With `floor` it restarts, and with `of` it cancels one `gave_up`.
            // Otherwise it forgets the steps in `names`, and all steps from the position `from` on, if that is set.
            (EntryKind::Forget, _) if entry.floor.is_some() => self.restart(entry),
            (EntryKind::Forget, _) if entry.of.is_some() => {
                self.given_up.retain(|_, given_up| Some(given_up.seq) != entry.of);
            }
            (EntryKind::Forget, _) => {
                for name in entry.names.iter().flatten() {
                    self.forget(name);
                }
                self.forget_from(entry.from?);
                self.reset_at = Some(entry.at);
            }
            _ => {}
        }
        None
    }

    /// Forgets everything from `from` on, for a replay from a step.
    fn forget_from(&mut self, from: u64) {
        let later = self.records.iter().filter(|(_, record)| record.seq >= from);
        for name in later.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.forget(&name);
        }
        self.given_up.retain(|_, given_up| given_up.seq < from);
        self.closed.retain(|_, seq| *seq < from);
        self.orphans.retain(|_, seq| *seq < from);
    }

    /// Applies an `error` without a name, which records a park for a misuse or a bug.
    fn count_misuse(&mut self) {
        self.is_begun = true;
        self.misuses = self.misuses.saturating_add(1);
        self.bugs.park();
    }

    /// Replaces the record of a step, and updates the indexes of timers, children and untaken messages.
    fn store(&mut self, name: &str, entry: &StepEntry, stored: Stored) -> Name {
        let errors = self.remove(name).map_or(0, |record| record.errors) + u32::from(entry.kind == EntryKind::Error);
        self.void.remove(name);
        let name = Name::from(name);
        match &stored {
            Stored::Result { of: Some(of), .. } => {
                if let Some((topic, _)) = self.messages.get(of) {
                    self.untaken.remove(&(topic.clone(), *of));
                }
            }
            Stored::Sleep(timer) | Stored::Backoff(timer) => {
                self.timers.insert((timer.wake_at, name.clone()));
            }
            Stored::Child { .. } => {
                self.orphans.remove(&name);
                self.spawns.insert(entry.seq, name.clone());
            }
            Stored::Result { .. } | Stored::Failed(_) | Stored::Closed => {}
        }

        self.bugs.store(&name, entry, errors);
        if entry.kind != EntryKind::Error && !self.bugs.contains(&name) {
            self.misuses = 0;
        }
        self.is_begun = true;
        self.last_step = entry.seq;
        self.records.insert(name.clone(), Record { seq: entry.seq, errors, stored });
        name
    }

    /// Removes a record with its timer or its open child.
    fn remove(&mut self, name: &str) -> Option<Record> {
        let (name, record) = self.records.remove_entry(name)?;
        self.spawns.remove(&record.seq);
        self.reversals.remove(&record.seq);
        if let Stored::Sleep(timer) | Stored::Backoff(timer) = &record.stored {
            self.timers.remove(&(timer.wake_at, name));
        }
        Some(record)
    }

    /// Makes a step run again. If it had a result, it gets a new idempotency key, and the message that it took becomes
    /// untaken. If it was a child, the next spawn of that name may adopt the child.
    fn forget(&mut self, name: &str) {
        self.bugs.forget(name);
        if matches!(self.stored(name), Some(Stored::Result { of: None, .. } | Stored::Failed(_))) {
            self.void.insert(name.into());
        }
        match self.remove(name) {
            Some(Record { seq, stored: Stored::Result { of, .. }, .. }) => {
                let count = self.generation(name).count + 1;
                self.forgotten.insert(name.into(), Generation { seq, count });
                self.untaken.extend(of.and_then(|of| Some((self.messages.get(&of)?.0.clone(), of))));
            }
            Some(Record { seq, stored: Stored::Child { .. }, .. }) => {
                self.orphans.insert(name.into(), seq);
            }
            _ => {}
        }
    }

    /// Applies an `ended` entry, and returns the name of the child's step. A child that was cancelled because its
    /// parent ended (`by_parent`) has no outcome of its own, so its step runs again.
    fn end_child(&mut self, entry: &StepEntry) -> Option<Name> {
        let name = self.spawns.remove(&entry.of?)?;
        if entry.by_parent {
            self.forget(&name);
        } else if let Stored::Child { end, .. } = &mut self.records.get_mut(&name)?.stored {
            let is_completed = entry.outcome == Some(PublicState::Completed);
            *end = Some((entry.seq, if is_completed { Ok(entry.bytes().cloned()) } else { Err(failure(entry)) }));
        }
        Some(name)
    }

    /// Applies a restart, which discards everything but the untaken messages.
    fn restart(&mut self, entry: &StepEntry) {
        let Self { length, mut messages, untaken, .. } = std::mem::take(self);
        messages.retain(|seq, (topic, _)| untaken.contains(&(topic.clone(), *seq)));
        let kept: usize = messages.values().map(|(_, value)| ENTRY_BYTES + value.as_ref().map_or(0, Bytes::len)).sum();
        let bytes = kept + entry.size();
        let carried = entry.bytes().cloned();
        *self = Self { length, bytes, is_begun: true, carried, restart: length, messages, untaken, ..Self::default() };
        self.reset_at = Some(entry.at);
    }
}

/// Reads the failure of an `error` or an `ended`.
fn failure(entry: &StepEntry) -> Failure {
    let state = entry.outcome.map_or("failed", PublicState::as_str);
    let reason = entry.reason.as_deref().map(|reason| reason.strip_prefix(BUG_PREFIX).unwrap_or(reason).to_owned());
    Failure {
        reason: reason.unwrap_or_else(|| format!("the child has ended as {state}")),
        category: entry.category.clone().unwrap_or_else(|| state.to_owned()),
    }
}
