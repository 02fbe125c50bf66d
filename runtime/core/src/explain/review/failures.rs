//! Finds what a handler did after one of its steps had failed, to warn an operator before a replay.
//!
//! A replay repeats failed steps and *keeps* the finished ones, which do not run again. Journal entries are identified
//! by their number, `seq`, and `from` is the entry from which a replay runs all steps again.
//!
//! A handler may catch the failure of `ship`, and refund the earlier step `charge`. A replay would then ship again
//! without charging again. If the refund declares `undoes`, `reversed_after_failure` knows which step to replay from.
//! Otherwise the journal cannot tell a refund from an alert, and `followed_failures` only warns.

use super::{NAMED_MAX, ReplayFrom, Review, listed};
use crate::record::Execution;
use crate::state::PublicState;
use std::collections::BTreeMap;

impl Review {
    /// Notes how the journal's execution has ended.
    #[doc(hidden)]
    pub fn note_end(&mut self, execution: &Execution) {
        let has_failed = execution.vector().public_state() == PublicState::Failed;
        self.failure_reason = execution.failure_reason.clone().filter(|_| has_failed);
    }

    /// Notes that the child of a spawn has ended at the entry `seq`.
    pub(super) fn note_outcome(&mut self, spawn: u64, outcome: PublicState, seq: u64) {
        let Some(step) = self.steps.get(&spawn) else { return };
        if outcome == PublicState::Completed {
            self.failures.remove(&step.name);
        } else {
            self.failures.entry(step.name.clone()).or_insert(seq);
        }
    }

    /// Returns the failed steps that run again in a replay from the entry `end`, by their first failure.
    fn repeated_failures(&self, end: u64) -> BTreeMap<u64, &str> {
        let is_repeated = |name: &str| self.names.get(name).is_none_or(|seq| *seq >= end);
        self.failures.iter().filter(|(name, _)| is_repeated(name)).map(|(name, seq)| (*seq, &**name)).collect()
    }

    /// Finds the first step that a replay keeps, although the handler reversed it with `undoes` after a failure.
    ///
    /// That matters if the replay repeats the failed step, or if the handler has ended with that failure and would
    /// only raise it again.
    pub(super) fn reversed_after_failure(&self, from: Option<u64>) -> Option<(ReplayFrom, String)> {
        let end = from.unwrap_or(u64::MAX);
        let repeated = self.repeated_failures(end);
        let all: BTreeMap<_, _> = self.failures.iter().map(|(name, seq)| (*seq, &**name)).collect();
        let last_kept = self.kept().into_keys().next_back();

        let reversals = self.steps.iter().flat_map(|(seq, step)| step.reverses.iter().map(move |it| (*seq, step, it)));
        let found = reversals.filter_map(|(seq, reversal, name)| {
            // Look for a failure between the reversed step and the step that reversed it.
            let reversed_at = self.names.get(name).copied().filter(|at| *at < seq.min(end))?;
            let span = reversed_at..seq;
            // True if the execution failed because of this step's error, and no step has failed since the reversal.
            let is_raised = |(_, failed): &(&u64, &&str)| {
                // The reason may be encrypted or belong to a new error, so a reversal as the last step also counts.
                let is_cause = |reason: &str| reason.contains(&format!("step {failed:?}")) || Some(seq) == last_kept;
                from.is_none()
                    && all.range(seq..).next().is_none()
                    && self.failure_reason.as_deref().is_some_and(is_cause)
            };
            let (_, failed) =
                repeated.range(span.clone()).next().or_else(|| all.range(span).next().filter(is_raised))?;
            Some((self.steps.get(&reversed_at)?, reversal, *failed))
        });

        let (reversed, reversal, failed) = found.min_by_key(|(reversed, ..)| reversed.first_seq)?;
        let name = &reversed.name;
        let clause = format!("skips the step {name:?}, which {:?} reversed after {failed:?} failed", reversal.name);
        Some((ReplayFrom { seq: reversed.first_seq, name: name.clone() }, clause))
    }

    /// Returns a clause for this execution and each resumed descendant that ran steps after a repeated failure.
    pub(in crate::explain) fn followed_failures(&self, from: Option<u64>) -> Vec<String> {
        let children = self.all_resumed(from).into_iter().filter_map(|(name, child)| {
            Some(format!("resumes the child {name:?}, which {}", child.review.as_ref()?.followed_failure(None)?))
        });
        self.followed_failure(from).into_iter().chain(children).take(NAMED_MAX).collect()
    }

    /// Describes the failed steps that a replay repeats while it keeps later steps. Returns `None` if
    /// `reversed_after_failure` has more precise advice.
    fn followed_failure(&self, from: Option<u64>) -> Option<String> {
        if self.reversed_after_failure(from).is_some() {
            return None;
        }
        let end = from.unwrap_or(u64::MAX);
        let failures = self.repeated_failures(end);
        let kept = self.kept();
        let (last_kept, _) = kept.range(..end).next_back()?;
        let (first_failure, _) = failures.range(..last_kept).next()?;

        let failed = listed(&failures.range(..last_kept).map(|(_, name)| *name).collect::<Vec<_>>());
        let later = listed(&kept.range(first_failure..=last_kept).map(|(_, name)| *name).collect::<Vec<_>>());
        Some(format!("repeats the failed step {failed}, but keeps the steps that followed the failure: {later}"))
    }
}
