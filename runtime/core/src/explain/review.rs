//! Summarises a workflow's journal, to find out what a replay would repeat or skip.
//!
//! A `Review` reads the entries in order, and tracks the state of each step without keeping its value. Its queries then
//! find stale work: a step that a replay keeps, although it may depend on something that was reversed. For example, a
//! workflow reserves a room, sends a confirmation and fails, so its undo cancels the reservation. A plain replay
//! reserves another room, but skips the confirmation. `verdict.rs` refuses such a replay.
//!
//! - A later `forget` entry can say that a step must run again. The step is then forgotten.
//! - A handler can give a step up and continue without waiting for it, for example after a timeout.
//! - A replay resumes a forgotten child, which keeps its own finished steps. So such a child has its own review.
//!
//! Entries are identified by their number, `seq`. In the queries, `from` is the entry from which a replay runs all
//! steps again, and `None` stands for a plain replay.

mod failures;
mod references;
mod verdict;

use super::ReplayFrom;
use crate::envelope::readable;
use crate::ids::ExecutionId;
use crate::state::PublicState;
use crate::steps::{EntryKind, NOT_STARTED, STEP_REFUSED, StepEntry, StoredStep};
use crate::text::fitted;
use references::References;
use std::cmp::min_by_key;
use std::collections::{BTreeMap, BTreeSet};

/// The most steps, undos or descendants that a list in a warning names.
pub(super) const NAMED_MAX: usize = 10;

/// The length to which a warning cuts the error that it quotes.
const REASON_BYTES: usize = 240;

/// Starts the name of the entry that an SDK stores before it runs the first step after a failure.
const FALLBACK_MARKER: &str = "leasehold.wait/fallback/";

/// The latest try of an undo.
#[derive(Clone, Debug)]
pub(super) struct Undo {
    /// The name of the step that it reverses.
    pub step: String,
    pub id: ExecutionId,
    /// Its outcome and reason, if it has ended without success.
    pub failure: Option<String>,
}

/// A step that is not forgotten.
#[derive(Clone, Debug)]
struct Step {
    name: String,
    /// The step's first entry since it was last forgotten. `replay --from` starts there.
    first_seq: u64,
    /// The first of those entries that has an undo. Later steps may depend on its effect.
    reversible_at: Option<u64>,
    /// True if the step ran user code or started a child, so it may have had side effects.
    has_acted: bool,
    /// True once its undo has started, unless that undo failed.
    is_undone: bool,
    /// The result entry of an earlier step, if this step's name contains that step's idempotency key.
    named_after: Option<u64>,
    /// The steps that its result has reversed, with `undoes`.
    reverses: Vec<String>,
    /// The entry of the message that the step has consumed.
    message: Option<u64>,
    /// The child that the step has started.
    child_id: Option<ExecutionId>,
}

/// A forgotten child. A replay resumes it with its finished steps, unless its payload changes.
#[derive(Clone, Debug)]
struct Resumed {
    /// The child's `spawn` entry.
    seq: u64,
    id: ExecutionId,
    /// `None` until its journal is read.
    review: Option<Review>,
}

/// The state of a journal after some consecutive entries.
#[derive(Clone, Debug, Default)]
pub struct Review {
    /// The number of earlier entries that were not read.
    pub(super) unread: u64,
    /// The steps that are not forgotten, by their last entry.
    steps: BTreeMap<u64, Step>,
    /// The key in `steps` of each step name.
    names: BTreeMap<String, u64>,
    /// The names of the steps that the handler has given up, by their `gave_up` entry.
    given_up: BTreeMap<u64, String>,
    /// The undos that have not finished, by their `spawn` entry, each with the entry of the result that it reverses.
    open_undos: BTreeMap<u64, (u64, Undo)>,
    /// The failed undos, by the result that they should have reversed.
    failed_undos: BTreeMap<u64, Undo>,
    /// The topics of the messages that no step has consumed, by their entry.
    untaken: BTreeMap<u64, String>,
    /// The topics of the consumed messages. Forgetting a step moves its message back to `untaken`.
    taken: BTreeMap<u64, String>,
    /// All children since the last restart.
    children: BTreeSet<ExecutionId>,
    /// The children that have not finished, by their `spawn` entry.
    open_children: BTreeMap<u64, ExecutionId>,
    /// The forgotten children, by the name of their step.
    resumed: BTreeMap<String, Resumed>,
    /// The reasons for which steps and children were refused, by name.
    refused: BTreeMap<String, String>,
    /// The first final failure of each step that has not succeeded since. Forgetting the step by name keeps it.
    failures: BTreeMap<String, u64>,
    /// The execution's failure reason, if it has ended as failed.
    failure_reason: Option<String>,
    /// True if the execution has completed.
    is_completed: bool,
    /// The names in `failures` that were forgotten before the handler ran another step, so nothing has reacted to them.
    unfollowed: BTreeSet<String>,
    /// A step that started after a failure, if no step has succeeded since: the `seq` of its `FALLBACK_MARKER` entry,
    /// and its name. The step may have taken effect even if it failed.
    attempted: Option<(u64, String)>,
    /// Finds the idempotency keys of earlier steps in a step's name, for `Step::named_after`.
    references: References,
    /// The nearest ancestor that may have reversed work on which this execution depends, with a clause that says how.
    ancestor: Option<(ExecutionId, String)>,
}

impl Review {
    /// Starts a review after this number of entries.
    pub fn after(unread: u64) -> Self {
        Self { unread, ..Self::default() }
    }

    /// Applies the next entry of the journal, given as its stored record.
    pub fn read(&mut self, stored: &StoredStep) {
        self.push(&stored.entry);
    }

    /// Applies the next entry of the journal.
    pub fn push(&mut self, entry: &StepEntry) {
        match (entry.kind, &entry.name, entry.undoes) {
            // An undo starts.
            (EntryKind::Spawn, Some(name), Some(result)) => {
                self.set_undone(result, true);
                self.failed_undos.remove(&result);
                let undo = entry.child_id.map(|id| Undo { step: name.clone(), id, failure: None });
                self.open_undos.extend(undo.map(|undo| (entry.seq, (result, undo))));
            }
            // An undo has failed, so the step's result counts again.
            (EntryKind::Kept, _, Some(result)) => self.set_undone(result, false),
            (EntryKind::Result | EntryKind::Error | EntryKind::Sleep | EntryKind::Spawn, Some(name), _) => {
                self.store(name, entry);
            }
            (EntryKind::GaveUp, Some(name), _) => drop(self.given_up.insert(entry.seq, name.clone())),
            (EntryKind::Message, ..) => self.untaken.extend(entry.topic.clone().map(|topic| (entry.seq, topic))),
            (EntryKind::Ended, ..) => self.end(entry),
            // A new floor, the first entry that still counts, discards all steps before it.
            (EntryKind::Forget, ..) if entry.floor.is_some() => self.restart(),
            (EntryKind::Forget, ..) => self.apply_forget(entry),
            _ => {}
        }
    }

    /// Drops all steps and children, because the workflow starts over. Unread messages remain.
    fn restart(&mut self) {
        *self = Self {
            untaken: std::mem::take(&mut self.untaken),
            unread: self.unread,
            failure_reason: self.failure_reason.take(),
            is_completed: self.is_completed,
            references: self.references.restarted(),
            ..Self::default()
        };
    }

    /// Applies a `forget` entry, which names steps, covers all steps `from` an entry on, or cancels a `gave_up`.
    fn apply_forget(&mut self, entry: &StepEntry) {
        let from = entry.from.unwrap_or(u64::MAX);
        drop(self.given_up.split_off(&from));
        drop(entry.of.and_then(|seq| self.given_up.remove(&seq)));

        let named = entry.names.iter().flatten().filter_map(|name| self.names.get(name));
        let seqs: Vec<_> = named.chain(self.steps.range(from..).map(|(seq, _)| seq)).copied().collect();
        for seq in seqs {
            self.forget(seq);
        }
        for name in entry.names.iter().flatten() {
            if self.failures.get(name).is_some_and(|seq| !self.is_followed(*seq)) {
                self.unfollowed.insert(name.clone());
            }
        }

        // The loop has marked the forgotten children as resumed, but those covered by `from` start afresh.
        if entry.from.is_some() {
            self.resumed.retain(|_, child| child.seq < from);
            self.failures.retain(|_, seq| *seq < from);
            self.attempted.take_if(|(seq, _)| *seq >= from);
        }
    }

    /// Returns a sentence for each of the first steps and children that were refused.
    pub(super) fn refusals(&self) -> impl Iterator<Item = String> {
        self.refused.iter().take(NAMED_MAX).map(|(name, reason)| {
            format!("its child or step {name:?} was refused: {}", fitted(readable(reason), REASON_BYTES))
        })
    }

    /// Records a result, error, sleep or child as the latest state of the step `name`.
    fn store(&mut self, name: &str, entry: &StepEntry) {
        // The entry replaces whatever was known about this step.
        let before = self.names.get(name).copied().and_then(|seq| self.forget(seq));
        self.resumed.remove(name);
        self.refused.remove(name);
        if entry.category.as_deref() == Some(STEP_REFUSED) {
            self.refused.insert(name.to_owned(), entry.reason.clone().unwrap_or_default());
        }

        let is_result = entry.kind == EntryKind::Result;
        if is_result {
            self.failures.remove(name);
        } else if entry.kind == EntryKind::Error && entry.wake_at.is_none() {
            // An error without a time for the next try is final.
            self.note_failure(name, entry.seq);
        }

        let step = Step {
            name: name.to_owned(),
            first_seq: before.as_ref().map_or(entry.seq, |step| step.first_seq),
            reversible_at: before.and_then(|step| step.reversible_at).or(entry.undo.as_ref().map(|_| entry.seq)),
            // The result of a choice or a wait has no duration.
            has_acted: entry.kind == EntryKind::Spawn || is_result && (entry.took_ms.is_some() || entry.undo.is_some()),
            is_undone: false,
            named_after: self.references.find(name),
            reverses: entry.names.clone().unwrap_or_default(),
            message: entry.of.filter(|_| is_result),
            child_id: entry.child_id,
        };

        if is_result && entry.undo.is_some() {
            self.references.add(name, entry.seq);
        }
        if name.starts_with(FALLBACK_MARKER) {
            // The marker's value is the step's name, unless it is encrypted.
            let marked = entry.bytes().and_then(|value| serde_json::from_slice::<String>(value).ok());
            self.attempted = Some((entry.seq, marked.unwrap_or_else(|| name.to_owned())));
        } else if step.has_acted {
            self.attempted = None;
        }

        self.taken.extend(step.message.and_then(|seq| self.untaken.remove_entry(&seq)));
        self.children.extend(entry.child_id);
        self.open_children.extend(entry.child_id.map(|id| (entry.seq, id)));
        self.names.insert(name.to_owned(), entry.seq);
        self.steps.insert(entry.seq, step);
    }

    /// Removes the step whose last entry is `seq`. Its child can then be resumed, and its message is unread again.
    fn forget(&mut self, seq: u64) -> Option<Step> {
        let step = self.steps.remove(&seq)?;
        self.names.remove(&step.name);
        self.failed_undos.remove(&seq);
        self.resumed.extend(step.child_id.map(|id| (step.name.clone(), Resumed { seq, id, review: None })));
        self.untaken.extend(step.message.and_then(|seq| self.taken.remove_entry(&seq)));
        Some(step)
    }

    /// Sets whether the step whose last entry is `seq` has been reversed. Does nothing for a forgotten step.
    fn set_undone(&mut self, seq: u64, is_undone: bool) {
        self.steps.entry(seq).and_modify(|step| step.is_undone = is_undone);
    }

    /// Applies an `ended` entry, which has the outcome of a child or an undo.
    fn end(&mut self, entry: &StepEntry) {
        let Some((spawn, outcome)) = entry.of.zip(entry.outcome) else { return };
        self.open_children.remove(&spawn);
        let refusal = entry.reason.as_deref().and_then(|reason| reason.strip_prefix(NOT_STARTED));
        self.refused.extend(self.steps.get(&spawn).map(|step| step.name.clone()).zip(refusal.map(str::to_owned)));

        match self.open_undos.remove(&spawn) {
            Some((result, undo)) if outcome != PublicState::Completed => {
                let reason =
                    entry.reason.as_ref().map(|reason| format!(" ({})", fitted(readable(reason), REASON_BYTES)));
                let failure = Some(format!("{outcome}{}", reason.unwrap_or_default()));
                self.failed_undos.insert(result, Undo { failure, ..undo });
            }
            // The unwinding has cancelled this child, so a replay resumes it.
            None if entry.by_parent => drop(self.forget(spawn)),
            None => self.note_outcome(spawn, outcome, entry.seq),
            Some(_) => {}
        }
    }

    /// Returns the children that were spawned since the last restart, without undos.
    pub fn children(&self) -> impl Iterator<Item = ExecutionId> {
        self.children.iter().copied()
    }

    /// Returns the child that a step has started, unless the journal shows that it has ended.
    pub fn open_child(&self, name: &str) -> Option<ExecutionId> {
        self.open_children.get(self.names.get(name)?).copied()
    }

    /// Returns the children that a replay resumes, each with the field into which the caller puts that child's own
    /// review.
    pub fn resumed_mut(&mut self) -> Vec<(ExecutionId, &mut Option<Self>)> {
        self.resumed.values_mut().map(|child| (child.id, &mut child.review)).collect()
    }

    /// Returns the descendants that a replay `from` an entry resumes, with their names.
    fn all_resumed(&self, from: Option<u64>) -> Vec<(&str, &Resumed)> {
        let mut all = Vec::new();
        for (name, child) in self.resumed.iter().filter(|(_, child)| from.is_none_or(|from| child.seq < from)) {
            all.push((name.as_str(), child));
            all.extend(child.review.iter().flat_map(|review| review.all_resumed(None)));
        }
        all
    }

    /// Returns the steps with side effects that a replay does not repeat, by their entries. A resumed child counts if
    /// it keeps such a step.
    fn kept(&self) -> BTreeMap<u64, &str> {
        let still_stands = |seq: u64| self.steps.get(&seq).is_some_and(|step| !step.is_undone);
        // A step that is named after the key of an undone step gets a new name, so a replay never uses its result.
        let is_kept = |step: &Step| step.has_acted && !step.is_undone && step.named_after.is_none_or(still_stands);
        let own = self.steps.iter().filter(|(_, step)| is_kept(step));
        let keeps = |child: &Resumed| child.review.as_ref().is_some_and(|review| !review.kept().is_empty());
        let children = self.resumed.iter().filter(|(_, child)| keeps(child)).map(|(name, child)| (child.seq, &**name));
        own.map(|(seq, step)| (*seq, &*step.name)).chain(children).collect()
    }

    /// Returns the newest undo that has not finished.
    pub(super) fn open_undo(&self) -> Option<&Undo> {
        self.open_undos.values().next_back().map(|(_, undo)| undo)
    }

    /// Returns the number of messages that no step has consumed and their first few topics, if there are any.
    pub(super) fn untaken(&self) -> Option<(usize, String)> {
        let topics: BTreeSet<_> = self.untaken.values().map(String::as_str).collect();
        (!topics.is_empty()).then(|| (self.untaken.len(), listed(&Vec::from_iter(topics))))
    }

    /// Lists the steps with an undo that took effect although the handler had given them up, if there are any.
    pub(super) fn abandoned_effects(&self) -> Option<String> {
        let stands = |step: &Step| step.has_acted && step.reversible_at.is_some() && !step.is_undone;
        let took_effect = |name: &&str| self.names.get(*name).and_then(|seq| self.steps.get(seq)).is_some_and(stands);
        let names: Vec<_> = self.given_up.values().map(String::as_str).filter(took_effect).collect();
        (!names.is_empty()).then(|| listed(&names))
    }

    /// Returns each failed undo with what it means for a replay `from` an entry, newest first.
    pub(super) fn failed_undos(&self, from: Option<u64>) -> impl ExactSizeIterator<Item = (ExecutionId, String)> {
        self.failed_undos.iter().rev().map(move |(seq, Undo { step, id, failure })| {
            // In a journal from before format 5, a failed undo has forgotten its step.
            let repeats = from.is_some_and(|from| from <= *seq) || self.steps.get(seq).is_some_and(|it| it.is_undone);
            let fate = if repeats { "repeats it under a new idempotency key" } else { "keeps its result" };
            let plain = id.plain();
            let failure = failure.as_deref().unwrap_or_default();
            (
                *id,
                format!("the step {step:?} is not reversed, and a replay {fate}: its undo {plain} ended as {failure}"),
            )
        })
    }

    /// Finds the undone work on which a replay `from` an entry would build.
    ///
    /// Returns the step from which all of that work runs again, and a clause that names it.
    fn stale(&self, from: Option<u64>) -> Option<(ReplayFrom, String)> {
        match (self.undone_before_kept(from), self.reversed_after_failure(from)) {
            (Some((undone, undone_clause)), Some((reversed, reversed_clause))) => {
                Some((min_by_key(undone, reversed, |from| from.seq), format!("{undone_clause}, and {reversed_clause}")))
            }
            (undone, reversed) => undone.or(reversed).or_else(|| self.forgotten_reversal(from?)),
        }
    }

    /// Finds the undone steps that a replay repeats while it skips a later step with side effects.
    fn undone_before_kept(&self, from: Option<u64>) -> Option<(ReplayFrom, String)> {
        // Find the last step that the replay skips. Steps that the handler gave up are ignored.
        let end = from.unwrap_or(u64::MAX);
        let given_up: BTreeSet<_> = self.given_up.range(..end).map(|(_, name)| name.as_str()).collect();
        let steps = || self.steps.iter().filter(|(_, step)| !given_up.contains(&*step.name));
        let mut kept = self.kept();
        kept.retain(|seq, name| *seq < end && !given_up.contains(name));
        let last_kept = *kept.last_key_value()?.0;

        // That step may depend on any undone step that took effect before it.
        let is_undone_earlier = |step: &&Step| step.is_undone && step.reversible_at.is_some_and(|seq| seq < last_kept);
        let undone: Vec<_> = steps().map(|(_, step)| step).filter(is_undone_earlier).collect();
        let first = undone.iter().min_by_key(|step| step.first_seq)?;

        let later: Vec<_> = kept.range(first.first_seq..).map(|(_, name)| *name).collect();
        let undone: Vec<_> = undone.iter().map(|step| &*step.name).collect();
        let clause =
            format!("repeats the undone steps {} but skips the later steps {}", listed(&undone), listed(&later));
        Some((ReplayFrom { seq: first.first_seq, name: first.name.clone() }, clause))
    }
}

/// Returns the sentence on the failed undos that are not named, if there are any.
pub(super) fn further_undos(count: usize) -> Option<String> {
    (count > 0).then(|| format!("its journal lists more failed undos: {count}"))
}

/// Quotes the first few names, and counts the rest.
fn listed(names: &[&str]) -> String {
    let shown: Vec<_> = names.iter().take(NAMED_MAX).map(|name| format!("{name:?}")).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests;
