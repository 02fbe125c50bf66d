//! Stores that the handler has dropped a step, so that later runs and replays take the same path.
//!
//! A handler drops a step when the step loses a `select!` or a timeout. The run then gives the step up with a `gave_up`
//! entry, and the step stays pending in later runs. A `forget` entry can *lift* the `gave_up`, after which the step
//! continues.

use super::abandoned::AbandonedStep;
use super::entries::{forget_entry, lift_entry};
use super::failed::StepFailed;
use super::fallbacks::last_unstarted_step;
use super::holds::Hold;
use super::journal::GivenUp;
use super::order::OutcomePosition;
use super::parking::PATIENCE;
use super::site::{Blocked, Site};
use super::state::RunState;
use super::waiters::Need;
use leasehold_core::steps::{EntryKind, NewEntry};
use std::time::Duration;

/// A guard that lives while the handler awaits a step. If it is dropped before [`Self::end`], the step is given up.
pub(super) struct Awaiting<'a>(Option<&'a Site>);

impl Awaiting<'_> {
    /// Disarms the guard, because the handler receives this outcome.
    pub fn end<T>(mut self, outcome: T) -> T {
        self.0 = None;
        outcome
    }
}

impl Drop for Awaiting<'_> {
    fn drop(&mut self) {
        let Some(site) = self.0 else { return };
        let mut state = site.run.state();
        // A run that is ending drops all its steps. That is no decision of the handler.
        if !state.is_stopping() {
            let cause = state.failures.seen().last().cloned();
            state.failures.discard(&site.name);
            state.abandoned.add(AbandonedStep { name: site.name.clone(), cause });
        }
    }
}

impl Site {
    /// Begins to await this step. One that an earlier run has given up stays pending, or repeats its final error.
    pub async fn awaiting(&self) -> Result<Awaiting<'_>, StepFailed> {
        self.run.state().note_start(&self.name);
        let awaiting = Awaiting(Some(self));
        if self.run.has_given_up {
            let given_up = self.run.state().journal.given_up.get(&self.name).cloned();
            if let Some(given_up) = given_up {
                return match Box::pin(self.stay_given_up(given_up)).await {
                    Ok(()) => Ok(awaiting),
                    Err(failed) => awaiting.end(Err(failed)),
                };
            }
        }
        Ok(awaiting)
    }

    /// Waits until the `gave_up` is lifted. If the handler had seen the step time out, returns that error again.
    async fn stay_given_up(&self, given_up: GivenUp) -> Result<(), StepFailed> {
        if let Some((seq, failure)) = given_up.failure {
            let failed = StepFailed::new(&self.name, &failure.reason, &failure.category);
            return self.deliver(OutcomePosition::of(seq), Err(failed)).await;
        }
        // The earlier run may have dropped this step because of a timer that is not a step, such as
        // `tokio::time::timeout`. Delay the park until that timer can fire again. It cannot be longer than the
        // execution's age when the step was given up.
        let longest = Duration::from_millis(given_up.at.since(self.run.task.created_at)) + PATIENCE;
        let _holding = self.run.hold(Hold::Timer(self.run.now() + longest));
        let pending = || Blocked::Need(Need::GivenUp(self.name.clone(), self.line));
        self.until(|state| if state.journal.given_up.contains_key(&self.name) { Err(pending()) } else { Ok(()) }).await
    }
}

impl RunState {
    /// Queues a `gave_up` for each step that was dropped since the last call. Call it when the handler goes on.
    pub fn record_abandoned(&mut self) {
        while let Some(name) = self.abandoned.next_unrecorded() {
            if self.choices.remove(&name) {
                // The step is a `receive` or `first` whose result the handler never got. Discard that result, so that
                // another step can take its message.
                self.writes.push(forget_entry(vec![name.to_string()]));
            }

            // Queue the entry unless an earlier run has stored it. Either way, the next step is this one's fallback.
            if let Some(seq) = self.abandoned.stored_at(&self.journal, &name) {
                self.fallbacks.note_give_up(seq);
            } else {
                self.writes.push_before_bodies(NewEntry::named(EntryKind::GaveUp, &*name));
                self.fallbacks.note_give_up(self.journal.length + 1);
            }
        }
    }

    /// Lifts the `gave_up` entries of the steps for which the handler waits, if nothing else can move.
    ///
    /// A step stays given up if an earlier run started another step in its place, a [fallback](super::fallbacks). A
    /// step that this run has started too does not count as one.
    pub fn lift_unreplaced(&mut self) {
        if !self.writes.is_empty() || self.waiters.needs().any(|need| self.dead_end(need).is_none()) {
            return;
        }

        let fallback = last_unstarted_step(&self.journal, &self.names);
        let pending = self.waiters.needs().filter_map(|need| match need {
            Need::GivenUp(name, _) => self.journal.given_up.get(name),
            _ => None,
        });
        let lifted: Vec<_> = pending.map(|given_up| given_up.seq).filter(|seq| *seq > fallback).collect();
        self.writes.extend(lifted.iter().copied().map(lift_entry));
        self.abandoned.note_lifted(lifted);
    }
}
