//! Keeps what the users have been promised, and judges each task by it.
//!
//! A promise begins with an answer. It ends as soon as a call that may lift it is sent, since that call may take effect
//! at any time from then on.

use crate::sim::Outcome;
use leasehold_backend::{Clock, ManualClock};
use leasehold_contract::ClaimedExecution;
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The time by which a node may misjudge the store's clock.
const TOLERANCE_MS: u64 = 500;

/// The most violations that are kept of a seed.
const KEPT_MAX: usize = 8;

/// A place in the order of all calls and answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(u64);

/// The users' knowledge of one execution.
#[derive(Debug, Default)]
pub struct Known {
    /// The sending of its submission, if the budget applies to it.
    pub metered_since: Option<Moment>,
    /// The date before which it must not start.
    pub date: Option<TimestampMs>,
    /// The answer to its hold.
    pub held_since: Option<Moment>,
    /// The releases that have no certain outcome.
    pub open_releases: u32,
    /// True once an operator may have ended one of its leases.
    pub is_revoked: bool,
    /// The workers that believe that they hold it, each with the expiry of its lease.
    pub holders: BTreeMap<usize, TimestampMs>,
}

/// The users' knowledge of the budget.
#[derive(Debug, Default)]
pub struct Brake {
    /// The answer to the first breach since the last reset.
    pub closed_since: Option<Moment>,
    /// The answer to the last reset.
    pub reset_at: Moment,
    /// The resets that have no certain outcome.
    pub open_resets: u32,
}

/// The knowledge of all users.
#[derive(Default)]
pub struct Book {
    pub executions: BTreeMap<ExecutionId, Known>,
    pub brake: Brake,
    moment: Moment,
    cases: BTreeMap<&'static str, u64>,
    violations: BTreeSet<String>,
    trace: Vec<String>,
}

impl Book {
    pub fn of(&mut self, id: ExecutionId) -> &mut Known {
        self.executions.entry(id).or_default()
    }

    /// Returns a moment after all earlier ones.
    pub const fn now(&mut self) -> Moment {
        self.moment.0 += 1;
        self.moment
    }

    /// Counts one of [`super::USER_CASES`].
    pub fn meet(&mut self, case: &'static str) {
        *self.cases.entry(case).or_default() += 1;
    }

    /// Notes a hard breach by a report that was sent at this moment.
    pub fn breach(&mut self, sent: Moment) {
        let Brake { closed_since, reset_at, open_resets } = self.brake;
        if closed_since.is_none() && open_resets == 0 && reset_at < sent {
            self.brake.closed_since = Some(self.now());
            self.meet("budget_closed");
        }
    }
}

/// The account of an act.
pub struct Account {
    pub clock: Arc<ManualClock>,
    book: Mutex<Book>,
}

impl Account {
    pub fn new(clock: Arc<ManualClock>) -> Self {
        Self { clock, book: Mutex::default() }
    }

    pub fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock()
    }

    pub fn trace(&self, line: fmt::Arguments<'_>) {
        self.book().trace.push(format!("{} {line}\n", self.clock.now()));
    }

    pub fn violate(&self, promise: &str, found: &str) {
        self.trace(format_args!("broken: {promise}"));
        let mut book = self.book();
        if book.violations.len() < KEPT_MAX {
            book.violations.insert(format!("{promise}. Found: {found}"));
        }
    }

    /// Judges a task that a worker gets for a poll that it first sent at `polled`.
    pub fn receive(&self, worker: usize, polled: Moment, task: &ClaimedExecution) {
        let (id, soon) = (task.execution_id, self.clock.now().plus(TOLERANCE_MS));
        self.trace(format_args!("worker {worker} gets {id} in epoch {:?}", task.lease_epoch));
        let mut book = self.book();
        let closed_since = book.brake.closed_since;
        let known = book.of(id);
        known.holders.insert(worker, task.lease_expires_at);
        let holders = known.holders.values().filter(|expiry| **expiry > soon).count();
        let claimed_at = task.lease_expires_at.minus(task.lease_ttl_ms);
        let promises = [
            ("No two workers hold one execution", holders > 1 && !known.is_revoked),
            ("A held execution never starts", known.held_since.is_some_and(|held| held < polled)),
            ("No execution starts before its date", known.date.is_some_and(|at| claimed_at.plus(TOLERANCE_MS) < at)),
            // The budget may have admitted older executions before it closed.
            ("A closed budget admits nothing", closed_since.is_some() && closed_since < known.metered_since),
        ];
        let found = format!("worker {worker} gets {id}, of which users know {known:?}");
        drop(book);
        for (promise, _) in promises.into_iter().filter(|(_, is_broken)| *is_broken) {
            self.violate(promise, &found);
        }
    }

    /// Adds the violations, the cases and the trace to the outcome.
    pub fn report(&self, outcome: &mut Outcome) {
        let mut book = self.book();
        outcome.violations.extend(book.violations.iter().cloned());
        // A node that ends fails its callers in a random order, within one instant.
        book.trace.sort();
        outcome.trace += &book.trace.concat();
        for (case, count) in &book.cases {
            *outcome.faults.entry(case).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_breach_that_a_reset_may_have_followed_closes_nothing() {
        let mut book = Book::default();
        let before = book.now();
        book.brake.reset_at = book.now();
        let after = book.now();
        book.breach(before);
        book.brake.open_resets = 1;
        book.breach(after);
        assert_eq!(book.brake.closed_since, None);
        book.brake.open_resets = 0;
        book.breach(after);
        assert!(book.brake.closed_since > Some(after));
    }
}
