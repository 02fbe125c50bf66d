//! Turns the retention rules into positions in the store's index by completion time. The [sweep](crate::retention) that
//! deletes finished executions walks that index and may delete up to those positions.
//!
//! A *class* is the executions that one rule applies to, numbered as in `RetentionRules::classes`. For a limit by age,
//! the cut-off is simply a time. For a limit by count, a `Tally` counts the executions as they finish, and remembers
//! the position of about every 32nd part of the limit. A position becomes the cut-off once enough executions have
//! finished after it. If the tally misses an execution, others are only kept longer.

use super::rules::RetentionRules;
use crate::record::{Execution, Named, RecordKey, RecordKind};
use crate::search::SearchCursor;
use crate::time::TimestampMs;
use std::sync::Arc;

/// The number of positions that a tally remembers. Up to 1/32 more executions than the limit are therefore kept.
const MARKS: u64 = 32;

/// The position up to which each class may be deleted, at one moment.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Cutoffs {
    /// The moment.
    pub at: TimestampMs,
    /// The rules that define the classes.
    pub rules: Arc<RetentionRules>,
    /// The cut-off of each class, or `None` if nothing of it may be deleted.
    pub places: Vec<Option<SearchCursor>>,
}

impl Cutoffs {
    /// Returns true if the execution has finished, and the rule of its lane allows deleting it.
    pub fn cover(&self, execution: &Execution) -> bool {
        let cut = self.places[self.rules.class_of(&execution.lane_id)];
        execution.ended_at().zip(cut).is_some_and(|(at, cut)| SearchCursor(at, execution.id) <= cut)
    }
}

/// Counts the finished executions of one class.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
struct Tally {
    /// The number of executions counted so far.
    ends: u64,
    /// Sampled positions after `cut`, each with the value of `ends` at that point.
    marks: Vec<(u64, SearchCursor)>,
    /// The newest position after which at least the limit's number of executions have finished.
    cut: Option<SearchCursor>,
}

/// The positions that the sweep has reached. If the record is lost, the sweep only has to walk the index again.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SweepProgress {
    /// The revision of the rules that these positions belong to.
    pub revision: u64,
    /// For each class, the position up to which its executions were checked for deletion.
    pub judged: Vec<Option<SearchCursor>>,
    /// The position up to which finished executions were counted in the tallies.
    pub counted: Option<SearchCursor>,
    /// The count of each class.
    tallies: Vec<Tally>,
    /// The number of partitions in which the idempotency keys from before format 3 have all been queued for cleanup.
    pub keys_walked: u16,
}

impl SweepProgress {
    /// Returns the key of the one record.
    pub fn record_key() -> RecordKey {
        RecordKind::SweepProgress.key(&[])
    }

    /// Starts over if the rules have changed, or if the clock has moved back before executions that were counted.
    /// Returns true if it did.
    pub fn adapt(&mut self, rules: &RetentionRules, now: TimestampMs) -> bool {
        let classes = rules.classes().count();
        let stale = self.revision != rules.revision
            || self.judged.len() != classes
            || self.counted.is_some_and(|place| place.0 >= now);
        if stale {
            self.revision = rules.revision;
            self.counted = None;
            self.judged = vec![None; classes];
            self.tallies = vec![Tally::default(); classes];
        }
        stale
    }

    /// Makes the sweep check the executions that finished from `at` on again.
    pub fn rewind(&mut self, at: TimestampMs) {
        for place in &mut self.judged {
            // `None` sorts first, so a class that has not been checked yet stays at the beginning.
            *place = (*place).min(Some(SearchCursor::behind(at.minus(1))));
        }
    }

    /// Counts the next finished execution. Replayed executions and those with their own retention period do not count.
    pub fn count(&mut self, rules: &RetentionRules, execution: &Execution) {
        let class = rules.class_of(&execution.lane_id);
        let Some(limit) = rules.classes().nth(class).and_then(|keep| keep.max_count) else { return };
        let counts = execution.replay_count == 0 && execution.own_retention_ms().is_none();
        let Some(at) = execution.ended_at().filter(|_| counts && !execution.is_being_removed()) else { return };

        let tally = &mut self.tallies[class];
        tally.ends += 1;
        if tally.ends.is_multiple_of(limit.div_ceil(MARKS)) {
            tally.marks.push((tally.ends, SearchCursor(at, execution.id)));
        }
        // The oldest mark becomes the cut-off once `limit` executions have finished after it.
        if tally.marks.first().is_some_and(|(number, _)| tally.ends - number >= limit) {
            tally.cut = Some(tally.marks.remove(0).1);
        }
    }

    /// Returns the cut-offs at the time `at`. For a class with both limits, the one that deletes more applies.
    pub fn cuts(&self, rules: &Arc<RetentionRules>, at: TimestampMs) -> Cutoffs {
        let places = rules.classes().zip(&self.tallies);
        let places =
            places.map(|(keep, tally)| keep.max_age_ms.map(|ms| SearchCursor::behind(at.minus(ms))).max(tally.cut));
        Cutoffs { at, rules: rules.clone(), places: places.collect() }
    }
}

impl Named for SweepProgress {
    fn key(&self) -> RecordKey {
        Self::record_key()
    }
}
