//! Finds what a handler did after one of its steps had failed, because a replay of that step may depend on it.
//!
//! A replay repeats failed steps and keeps the finished ones, which do not run again. Journal entries are identified by
//! their number, `seq`, and `from` is the entry from which a replay runs all steps again.
//!
//! A handler may catch the failure of `ship`, and refund the earlier step `charge`. A replay would then ship again
//! without charging again. If the refund declares `undoes`, `reversed_after_failure` knows which step to replay from.
//! Otherwise the journal cannot tell a refund from an alert, so `followed_failure` treats every step as a refund.

use super::{References, ReplayFrom, Review, listed};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::Execution;
use crate::state::PublicState;
use std::collections::BTreeMap;

impl Review {
    /// Notes whose journal this is, and how that execution has ended. Call it before the first entry.
    pub fn note_execution(&mut self, execution: &Execution) -> Result<(), EngineError> {
        let state = execution.vector().public_state();
        self.failure_reason = execution.failure_reason.clone().filter(|_| state == PublicState::Failed);
        self.is_completed = state == PublicState::Completed;
        self.references = References::of(execution)?;
        Ok(())
    }

    /// Notes that a step has its final error at the entry `seq`.
    pub(super) fn note_failure(&mut self, name: &str, seq: u64) {
        // Keep the step's first failure, unless that one was forgotten before the handler ran another step.
        if self.unfollowed.remove(name) {
            self.failures.remove(name);
        }
        self.failures.entry(name.to_owned()).or_insert(seq);
    }

    /// Returns true if the handler has run a step after the entry `seq`.
    pub(super) fn is_followed(&self, seq: u64) -> bool {
        self.attempted.as_ref().is_some_and(|(at, _)| *at > seq)
            || self.steps.range(seq..).any(|(_, step)| step.has_acted)
    }

    /// Notes that the child of a spawn has ended at the entry `seq`.
    pub(super) fn note_outcome(&mut self, spawn: u64, outcome: PublicState, seq: u64) {
        let Some(step) = self.steps.get(&spawn) else { return };
        if outcome == PublicState::Completed {
            self.failures.remove(&step.name);
        } else {
            self.note_failure(&step.name.clone(), seq);
        }
    }

    /// Returns the failed steps that run again in a replay from the entry `end`, by their first failure.
    fn repeated_failures(&self, end: u64) -> BTreeMap<u64, &str> {
        let is_repeated =
            |name: &str| !self.unfollowed.contains(name) && self.names.get(name).is_none_or(|seq| *seq >= end);
        self.failures.iter().filter(|(name, _)| is_repeated(name)).map(|(name, seq)| (*seq, &**name)).collect()
    }

    /// Finds the first step that a replay keeps, although the handler reversed it with `undoes` after a failure.
    ///
    /// That matters if the replay repeats the failed step, or if the handler has ended with that failure and would
    /// only raise it again.
    pub(super) fn reversed_after_failure(&self, from: Option<u64>) -> Option<(ReplayFrom, String)> {
        let end = from.unwrap_or(u64::MAX);
        let repeated = self.repeated_failures(end);
        let all_failures: BTreeMap<_, _> = self.failures.iter().map(|(name, seq)| (*seq, &**name)).collect();
        let last_kept = self.kept().into_keys().next_back();

        // Each item is a reversing step's entry, that step, and the name of a step that it reversed.
        let reversals = self.steps.iter().flat_map(|(seq, step)| step.reverses.iter().map(move |it| (*seq, step, it)));
        let found = reversals.filter_map(|(seq, reversal, name)| {
            // Look for a failure between the reversed step and the step that reversed it.
            let reversed_at = self.names.get(name).copied().filter(|at| *at < seq.min(end))?;
            let span = reversed_at..seq;
            // True if the execution failed because of this step's error, and no step has failed since the reversal.
            let is_raised = |(_, failed): &(&u64, &&str)| {
                // The failure reason usually names the step. But it may be encrypted, or the handler may have raised a
                // new error, so it is also enough that the reversal was the last step.
                let is_cause = |reason: &str| reason.contains(&format!("step {failed:?}")) || Some(seq) == last_kept;
                from.is_none()
                    && all_failures.range(seq..).next().is_none()
                    && self.failure_reason.as_deref().is_some_and(is_cause)
            };
            let (_, failed) =
                repeated.range(span.clone()).next().or_else(|| all_failures.range(span).next().filter(is_raised))?;
            Some((self.steps.get(&reversed_at)?, reversal, *failed))
        });

        let (reversed, reversal, failed) = found.min_by_key(|(reversed, ..)| reversed.first_seq)?;
        let name = &reversed.name;
        let clause = format!("skips the step {name:?}, which {:?} reversed after {failed:?} failed", reversal.name);
        Some((ReplayFrom { seq: reversed.first_seq, name: name.clone() }, clause))
    }

    /// Finds the first step that a replay from the entry `end` keeps, although it discards the step that reversed it.
    pub(super) fn forgotten_reversal(&self, end: u64) -> Option<(ReplayFrom, String)> {
        let reversals =
            self.steps.range(end..).flat_map(|(_, step)| step.reverses.iter().map(move |name| (step, name)));
        let kept = |name: &String| self.steps.get(self.names.get(name).filter(|seq| **seq < end)?);
        let found = reversals.filter_map(|(reversal, name)| Some((reversal, kept(name)?)));
        let (reversal, reversed) = found.min_by_key(|(_, reversed)| reversed.first_seq)?;
        let clause = format!("skips the step {:?}, which {:?} reversed", reversed.name, reversal.name);
        Some((ReplayFrom { seq: reversed.first_seq, name: reversed.name.clone() }, clause))
    }

    /// Describes the failed steps that a replay repeats, although the handler ran other steps after they failed.
    /// Returns `None` if `reversed_after_failure` has more precise advice.
    pub(super) fn followed_failure(&self, from: Option<u64>) -> Option<String> {
        if self.reversed_after_failure(from).is_some() {
            return None;
        }
        let end = from.unwrap_or(u64::MAX);
        let failures = self.repeated_failures(end);
        let first_failure = *failures.keys().next()?;

        // Whatever the later steps have reversed is done again if the replay repeats all work before the failure.
        let repeats_earlier_work = self.steps.range(..first_failure).any(|(_, step)| step.has_acted);
        if repeats_earlier_work && end < first_failure && self.kept().range(..end).next().is_none() {
            return None;
        }

        let later = self.steps_after(first_failure, end);
        let (last, _) = later.last_key_value()?;
        let failed = listed(&failures.range(..last).map(|(_, name)| *name).collect::<Vec<_>>());
        let later = listed(&later.into_values().collect::<Vec<_>>());
        Some(format!("repeats the failed step {failed}, but the handler ran {later} after that failure"))
    }

    /// Returns the steps after the entry `failure` that may have reversed something which a replay from `end` keeps.
    fn steps_after(&self, failure: u64, end: u64) -> BTreeMap<u64, &str> {
        let is_repeated = |name: &String| self.names.get(name).is_some_and(|seq| *seq >= end);
        // A step is harmless if it names the steps that it reverses, and the replay runs all of those again.
        let is_harmless = |seq: &u64| {
            self.steps.get(seq).is_some_and(|step| !step.reverses.is_empty() && step.reverses.iter().all(is_repeated))
        };
        let mut steps = self.kept();
        steps.extend(self.attempted.iter().map(|(seq, name)| (*seq, name.as_str())));
        steps.retain(|seq, _| *seq > failure && !is_harmless(seq));
        steps
    }

    /// Notes what the ancestor `id` has done about its child with the `spawn` entry. This execution is that child, or
    /// one of the child's descendants. Returns true if it may have reversed work.
    pub fn note_ancestor(&mut self, id: ExecutionId, ancestor: &Self, spawn: u64) -> bool {
        // The ancestor's steps that another step or an undo has reversed.
        let reversed = ancestor
            .steps
            .values()
            .flat_map(|step| step.reverses.iter().chain(step.is_undone.then_some(&step.name)).map(String::as_str));
        let reversed: Vec<_> = reversed.collect();

        // Find the child's step, which may have been forgotten, and then the steps that ran after it failed.
        let resumed = ancestor.resumed.iter().find(|(_, child)| child.seq == spawn).map(|(name, _)| name);
        let name = ancestor.steps.get(&spawn).map(|step| &step.name).or(resumed);
        let failure = name.and_then(|name| ancestor.failures.get(name));
        let later = failure.map_or_default(|seq| ancestor.steps_after(*seq, u64::MAX));

        let clause = if !reversed.is_empty() {
            format!("which has reversed {}", listed(&reversed))
        } else if !later.is_empty() {
            format!("which ran {} after its child failed", listed(&later.into_values().collect::<Vec<_>>()))
        } else if ancestor.unread > 0 {
            "whose journal is too long to check".to_owned()
        } else {
            return false;
        };
        self.ancestor = Some((id, format!("runs a part of the workflow {}, {clause}", id.plain())));
        true
    }
}
