//! Reads a store through its [`Backend`] trait and reports each [`Rule`] that its records, indexes or log violate.
//!
//! It knows nothing of how the store was written. Records are checked by the
//! rules of the core, indexes against what the core derives from the records,
//! and the log by folding each execution's events into the history they tell
//! and comparing that with the record. A store is checked at rest: while
//! somebody writes, pages of different moments contradict each other.
//!
//! Some rules leave no trace in a store and are not checked here. They concern refused commands, earlier
//! versions of a record beyond those in the log, idempotency keys of creates, and events that never happen.

mod access;
mod bulk;
pub(crate) mod contents;
pub mod counts;
pub mod flows;
mod history;
mod indexes;
mod journals;
mod lanes;
pub mod limits;
pub mod log;
mod mailboxes;
mod records;
mod retention;
mod rule;
mod schedules;
mod streams;
mod tags;
#[cfg(test)]
mod tests;
mod thinned;
mod totals;
mod waits;

pub use rule::Rule;

use contents::Contents;
use leasehold_backend::Backend;
use leasehold_core::ids::ExecutionId;
use std::collections::BTreeSet;
use std::fmt;

/// A rule that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The execution it does not hold of, where it is about one.
    pub execution: Option<ExecutionId>,
    /// The rule.
    pub rule: Rule,
    /// Description of the violation.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.execution {
            Some(execution) => write!(f, "{execution}: {} Found: {}", self.rule, self.detail),
            None => write!(f, "{} Found: {}", self.rule, self.detail),
        }
    }
}

/// The result of a check: counts and violations.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Number of executions in the store.
    pub executions: usize,
    /// Number of events in the store.
    pub events: usize,
    /// The violations found.
    pub violations: Vec<Violation>,
    /// The number of those that are a removal which has begun and not ended.
    pub half_removed: usize,
}

impl Report {
    /// The rules that do not hold.
    pub fn broken(&self) -> BTreeSet<Rule> {
        self.violations.iter().map(|violation| violation.rule).collect()
    }

    /// Fails with everything that was found, if there is anything.
    ///
    /// # Panics
    ///
    /// When a rule does not hold.
    pub fn assert_sound(&self) {
        let found: Vec<String> = self.violations.iter().map(ToString::to_string).collect();
        assert!(found.is_empty(), "the store is not sound:\n{}", found.join("\n"));
    }

    fn add(&mut self, execution: Option<ExecutionId>, rule: Rule, detail: impl Into<String>) {
        self.violations.push(Violation { execution, rule, detail: detail.into() });
    }

    /// Notes a violation unless the rule holds.
    fn ensure(&mut self, holds: bool, execution: ExecutionId, rule: Rule, detail: impl FnOnce() -> String) {
        if !holds {
            self.add(Some(execution), rule, detail());
        }
    }
}

/// The checker's assumptions about the writers of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assumptions {
    /// No failure was reported with a retry policy of its own, so that the
    /// stored one bounds the retries.
    pub stored_retry_policy_binds: bool,
    /// The store's clock stepped back, so that stored times need not be in order.
    pub clock_stepped_back: bool,
}

impl Default for Assumptions {
    fn default() -> Self {
        Self { stored_retry_policy_binds: true, clock_stepped_back: false }
    }
}

/// Checks partitions 0 to `partitions` - 1 of a store at rest.
pub async fn check_store(backend: &dyn Backend, partitions: u16) -> Report {
    check_store_assuming(backend, partitions, Assumptions::default()).await
}

/// As [`check_store`], taking less for granted.
pub async fn check_store_assuming(backend: &dyn Backend, partitions: u16, assumptions: Assumptions) -> Report {
    let mut report = Report::default();
    access::check(backend, &mut report).await;
    bulk::check(backend, &mut report).await;
    let global = contents::read_global(backend, &mut report).await;
    for lane in &global.lanes {
        lanes::check(backend, lane, partitions, &mut report).await;
    }
    for partition in 0..partitions {
        let mut contents = Contents::read(backend, partition, &mut report).await;
        report.executions += contents.executions.len();
        report.events += contents.events.len();
        retention::check(backend, &mut contents, assumptions, &mut report).await;
        records::check(&contents, assumptions, &mut report);
        indexes::check(&contents, &global, &mut report);
        let timers = contents::listed(backend, partition, &mut report).await;
        let journals = journals::check(backend, &contents, &timers, &mut report).await;
        schedules::check(backend, partition, &timers, &mut report).await;
        mailboxes::check(backend, &contents, &timers, &mut report).await;
        history::check(&contents, &journals, assumptions, &mut report);
        streams::check(backend, &contents, &mut report).await;
        tags::check(backend, &contents, &mut report).await;
        flows::check(backend, &contents, &mut report).await;
        waits::check(backend, &contents, assumptions, &mut report).await;
    }
    report
}
