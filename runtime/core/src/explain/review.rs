//! Summarises a workflow's journal, to warn an operator about what a replay would repeat or skip.
//!
//! A `Review` reads the entries in order, and tracks the state of each step without keeping its value. Its queries then
//! find *stale* work: a step that a replay keeps, although it may depend on something that was reversed. For example, a
//! workflow reserves a room, sends a confirmation and fails, so its undo cancels the reservation. A plain replay
//! reserves another room, but skips the confirmation.
//!
//! - A step is *forgotten* if a later entry says that it must run again.
//! - A step is *given up* if the handler continued without waiting for it, for example after a timeout.
//! - A replay *resumes* a forgotten child, which keeps its own finished steps. So such a child has its own review.
//!
//! Entries are identified by their number, `seq`. In the queries, `from` is the entry from which a replay runs all
//! steps again, and `None` stands for a plain replay.

mod failures;

use super::{ReplayFrom, quoted};
use crate::envelope::readable;
use crate::ids::ExecutionId;
use crate::state::PublicState;
use crate::steps::{EntryKind, NOT_STARTED, STEP_REFUSED, StepEntry, StoredStep};
use crate::text::fitted;
use std::cmp::min_by_key;
use std::collections::{BTreeMap, BTreeSet};

/// The most steps, undos or descendants that a list in a warning names.
pub(super) const NAMED_MAX: usize = 10;

/// The length to which a warning cuts the error that it quotes.
const REASON_BYTES: usize = 240;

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

        // The loop has marked the forgotten children as resumed, but those covered by `from` start afresh.
        if entry.from.is_some() {
            self.resumed.retain(|_, child| child.seq < from);
            self.failures.retain(|_, seq| *seq < from);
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
            self.failures.entry(name.to_owned()).or_insert(entry.seq);
        }

        let step = Step {
            name: name.to_owned(),
            first_seq: before.as_ref().map_or(entry.seq, |step| step.first_seq),
            reversible_at: before.and_then(|step| step.reversible_at).or(entry.undo.as_ref().map(|_| entry.seq)),
            // The result of a choice or a wait has no duration.
            has_acted: entry.kind == EntryKind::Spawn || is_result && (entry.took_ms.is_some() || entry.undo.is_some()),
            is_undone: false,
            reverses: entry.names.clone().unwrap_or_default(),
            message: entry.of.filter(|_| is_result),
            child_id: entry.child_id,
        };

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
        let own = self.steps.iter().filter(|(_, step)| step.has_acted && !step.is_undone);
        let keeps = |child: &Resumed| child.review.as_ref().is_some_and(|review| !review.kept().is_empty());
        let children = self.resumed.iter().filter(|(_, child)| keeps(child)).map(|(name, child)| (child.seq, &**name));
        own.map(|(seq, step)| (*seq, &*step.name)).chain(children).collect()
    }

    /// Returns each resumed descendant that has stale work, with the result of its own `stale`.
    pub(super) fn stale_children(&self, from: Option<u64>) -> Vec<(ExecutionId, ReplayFrom, String)> {
        let stale = self.all_resumed(from).into_iter().filter_map(|(name, child)| {
            let (first, clause) = child.review.as_ref()?.stale(None)?;
            Some((child.id, first, format!("resumes the child {name:?}, which {clause}")))
        });
        stale.collect()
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

    /// Returns the newest failed undo whose step a replay `from` an entry would repeat.
    pub(super) fn failed_undo_from(&self, from: u64) -> Option<ExecutionId> {
        self.failed_undos.range(from..).next_back().map(|(_, undo)| undo.id)
    }

    /// Finds the undone work on which a replay `from` an entry would build.
    ///
    /// Returns the step from which all of that work runs again, and a clause that names it.
    pub(super) fn stale(&self, from: Option<u64>) -> Option<(ReplayFrom, String)> {
        match (self.undone_before_kept(from), self.reversed_after_failure(from)) {
            (Some((undone, first)), Some((reversed, second))) => {
                Some((min_by_key(undone, reversed, |from| from.seq), format!("{first}, and {second}")))
            }
            (undone, reversed) => undone.or(reversed),
        }
    }

    /// Finds the undone steps that a replay repeats while it skips a later step with side effects.
    fn undone_before_kept(&self, from: Option<u64>) -> Option<(ReplayFrom, String)> {
        let end = from.unwrap_or(u64::MAX);
        let given_up: BTreeSet<_> = self.given_up.range(..end).map(|(_, name)| name.as_str()).collect();
        let steps = || self.steps.iter().filter(|(_, step)| !given_up.contains(&*step.name));
        let mut kept = self.kept();
        kept.retain(|seq, name| *seq < end && !given_up.contains(name));
        let last = *kept.last_key_value()?.0;

        let is_before = |step: &&Step| step.is_undone && step.reversible_at.is_some_and(|seq| seq < last);
        let undone: Vec<_> = steps().map(|(_, step)| step).filter(is_before).collect();
        let first = undone.iter().min_by_key(|step| step.first_seq)?;

        let later: Vec<_> = kept.range(first.first_seq..).map(|(_, name)| *name).collect();
        let undone: Vec<_> = undone.iter().map(|step| &*step.name).collect();
        let clause =
            format!("repeats the undone steps {} but skips the later steps {}", listed(&undone), listed(&later));
        Some((ReplayFrom { seq: first.first_seq, name: first.name.clone() }, clause))
    }

    /// Returns the sentence on the entries and children that were not read, if there are any.
    pub(super) fn unchecked(&self) -> Option<String> {
        let is_whole = |child: &Resumed| child.review.as_ref().is_some_and(|review| review.unread == 0);
        match (self.unread, self.all_resumed(None).iter().filter(|(_, child)| !is_whole(child)).count()) {
            (0, 0) => None,
            (0, children) => {
                Some(format!("{children} of the children that a replay resumes were not checked for undos"))
            }
            (entries, _) => {
                Some(format!("the first {entries} journal entries were not checked for undos and messages"))
            }
        }
    }

    /// Returns the warnings of a replay, which runs all steps `from` an entry on again.
    pub fn replay_warnings(&self, id: ExecutionId, from: Option<u64>) -> Vec<String> {
        let own = self.stale(from).map(|(first, clause)| (id, first, clause));
        let stale = own.into_iter().chain(self.stale_children(from)).map(|(id, first, clause)| {
            let id = id.plain();
            let option = quoted(&first.option());
            let remedy = format!("cancel it and run `leasehold replay {id} {option}`");
            format!("this replay {clause}; if later steps depend on the undone work, {remedy}")
        });

        let children = self.all_resumed(from).into_iter().filter_map(|(_, child)| child.review.as_ref());
        let undos = self.failed_undos(from).chain(children.flat_map(|review| review.failed_undos(None)));
        let mut undos = undos.map(|(_, text)| text);
        let followed = self.followed_failures(from).into_iter().map(|clause| {
            format!("this replay {clause}; if those steps have reversed earlier work, cancel the execution")
        });

        let mut warnings: Vec<_> = stale.chain(followed).chain(undos.by_ref().take(NAMED_MAX)).collect();
        warnings.extend(further_undos(undos.count()).into_iter().chain(self.unchecked()));
        warnings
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
mod tests {
    use super::*;
    use serde_json::json;

    const ID: ExecutionId = ExecutionId::from_parts(0, uuid::Uuid::nil());

    /// Folds entries that are written as a kind, a name and the number of the entry that they refer to.
    fn review(entries: &str) -> Review {
        let mut review = Review { failure_reason: Some("step \"ship\" failed".to_owned()), ..Review::default() };
        for (text, seq) in entries.split(", ").zip(1..) {
            let words: Vec<_> = text.split(' ').collect();
            let (name, of) = (words.get(1), words.last().unwrap().parse::<u64>().ok());
            let mut entry = match words[0] {
                "make" => json!({"kind": "result", "name": name, "undo": {"execution_kind": "drop"}}),
                "body" => json!({"kind": "result", "name": name, "took_ms": 0}),
                "undo" => json!({"kind": "spawn", "name": name, "undoes": of, "child_id": ID}),
                "kept" => json!({"kind": "kept", "name": name, "undoes": of}),
                "failed" => json!({"kind": "ended", "of": of, "outcome": "failed"}),
                "cut" => json!({"kind": "ended", "of": of, "outcome": "cancelled", "by_parent": true}),
                "from" => json!({"kind": "forget", "from": of}),
                "names" => json!({"kind": "forget", "names": [name]}),
                "restart" => json!({"kind": "forget", "floor": 1}),
                "final" => json!({"kind": "error", "name": name}),
                "retry" => json!({"kind": "error", "name": name, "wake_at": 1}),
                "reverse" => json!({"kind": "result", "name": name, "took_ms": 0, "names": [words[2]]}),
                kind => json!({"kind": kind, "name": name, "topic": name, "of": of}),
            };
            (entry["seq"], entry["at"]) = (json!(seq), json!(0));
            review.push(&serde_json::from_str(&entry.to_string()).unwrap());
        }
        review
    }

    #[test]
    fn only_a_kept_body_or_child_after_an_undone_step_is_stale() {
        for (entries, from, advised) in [
            ("make a, body b, undo a 1", None, Some(1)),
            ("body z, error a, make a, spawn b, undo a 3", None, Some(2)),
            ("make a, body b, undo a 1, make a, undo a 4", None, Some(1)),
            ("make a, body b, body c, undo a 1", Some(3), Some(1)),
            ("make a, body b, undo a 1", Some(2), None),
            ("body b, make a, sleep c, result choice, error d, undo a 2", None, None),
            ("make a, make b, undo b 2, undo a 1", None, None),
            ("make a, spawn b, spawn c, names b, cut 3, undo a 1", None, None),
            ("make a, body b, undo a 1, failed 3, kept a 1", None, None),
            ("make a, body b, undo a 1, from 1, make a, undo a 5", None, None),
            ("gave_up a, make a, body b, undo a 2", None, None),
            ("gave_up a, make a, body b, forget 1, undo a 2", None, Some(2)),
        ] {
            assert_eq!(review(entries).stale(from).map(|(from, _)| from.seq), advised, "{entries}");
        }
    }

    #[test]
    fn a_replay_starts_from_a_step_that_the_handler_reversed_after_a_failure() {
        const REFUNDED: &str = "body z, make charge, final ship, reverse refund charge";
        for (entries, from, advised) in [
            (REFUNDED.to_owned(), None, Some(2)),
            (REFUNDED.to_owned(), Some(3), Some(2)),
            (REFUNDED.to_owned(), Some(2), None),
            // Workers of 0.5.0 forget the failure.
            (format!("{REFUNDED}, names ship"), None, Some(2)),
            (format!("{REFUNDED}, names ship, final ship"), None, Some(2)),
            // The handler has gone on, and a plain replay repeats only its last step.
            (format!("{REFUNDED}, final mail, names mail"), None, None),
            (format!("{REFUNDED}, body alert"), None, Some(2)),
            ("make a, final b, reverse refund a, body next".to_owned(), None, None),
            (format!("{REFUNDED}, from 2, make charge"), None, None),
            ("make charge, spawn ship, failed 2, reverse refund charge".to_owned(), None, Some(1)),
            ("make charge, retry ship, body ship, reverse refund charge".to_owned(), None, None),
            ("final ship, body lock, reverse unlock lock, names ship".to_owned(), None, None),
        ] {
            assert_eq!(review(&entries).stale(from).map(|(from, _)| from.seq), advised, "{entries} from {from:?}");
        }
    }

    #[test]
    fn a_replay_names_the_steps_that_followed_a_failure_which_it_repeats() {
        for (entries, from, named) in [
            ("body charge, final ship, body refund, names ship", None, Some("\"refund\"")),
            ("final ship, body refund, names ship, final ship, names ship", None, Some("\"refund\"")),
            ("spawn ship, body other, failed 1, body refund, names ship", None, Some(": \"refund\";")),
            ("final ship, body refund, body mail, names ship", Some(3), Some(": \"refund\";")),
            ("final ship, body refund, names ship", Some(1), None),
            ("final ship, body fallback", None, None),
            ("retry ship, body sibling, final ship, names ship", None, None),
            ("final ship, body alert, names ship, body ship, final mail, names mail", None, None),
        ] {
            let mut warnings = review(entries).replay_warnings(ID, from);
            warnings.retain(|warning| warning.contains("failed step"));
            assert_eq!(warnings.len(), usize::from(named.is_some()), "{entries}: {warnings:?}");
            assert!(named.is_none_or(|names| warnings[0].contains(names)), "{warnings:?}");
        }
    }

    #[test]
    fn a_warning_names_at_most_twenty_steps() {
        let all = ["make a#", "body b#", "undo a# #"].map(|it| (1..=30).map(|n| it.replace('#', &n.to_string())));
        let warnings = review(&all.into_iter().flatten().collect::<Vec<_>>().join(", ")).replay_warnings(ID, None);
        assert_eq!([warnings[0].matches('"').count(), warnings[0].matches("and 20 more").count()], [40, 2]);
    }

    #[test]
    fn a_failed_undo_says_whether_the_replay_repeats_its_step() {
        for (rest, from, fate) in
            [(", kept a 1", None, "keeps"), (", kept a 1", Some(1), "repeats"), ("", None, "repeats")]
        {
            assert!(review(&format!("make a, undo a 1, failed 2{rest}")).replay_warnings(ID, from)[0].contains(fate));
        }
        assert!(Review::after(7).replay_warnings(ID, None)[0].contains("first 7 journal entries were not checked"));
    }

    #[test]
    fn a_forget_frees_a_message_and_a_restart_does_not() {
        for (rest, count) in [("close t", 1), ("from 3", 2), ("restart, from 1", 1)] {
            let review = review(&format!("message t, message t, result r 1, {rest}"));
            assert_eq!(review.untaken(), Some((count, "\"t\"".to_owned())), "{rest}");
        }
    }
}
