//! The results of one round, or of all rounds of a fault.

use crate::rig::ledger::Outcome;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// Counts of outcomes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Account {
    /// Calls that were carried out, as their callers were told.
    pub acknowledged: u64,
    /// Calls of which nobody said what became of them; repeated until
    /// somebody did.
    pub in_doubt: u64,
    /// Calls that were told to come back; repeated.
    pub retried: u64,
    /// Calls that were refused for good.
    pub refused: u64,
    /// Acknowledged writes that are gone where the declared durability allows
    /// it.
    pub lost: u64,
    /// Executions in the store in the end.
    pub executions: usize,
    /// The longest from the end of a fault to the next acknowledged create.
    #[serde(rename = "slowest_ms", serialize_with = "as_ms")]
    pub slowest: Duration,
    /// Additional counters for the report.
    pub notes: BTreeMap<String, u64>,
    /// The violations found.
    pub problems: Vec<String>,
}

fn as_ms<S: serde::Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

impl Account {
    /// Counts what a client was told.
    pub fn add(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Acknowledged(..) => self.acknowledged += 1,
            Outcome::Unknown => self.in_doubt += 1,
            Outcome::Retried(_) => self.retried += 1,
            Outcome::Refused(_) => self.refused += 1,
            // The audit judges these.
            Outcome::Requested(..) | Outcome::Denied(_) | Outcome::Fault(_) => {}
        }
    }

    /// Adds a round to those before it.
    pub fn merge(&mut self, round: Self) {
        self.acknowledged += round.acknowledged;
        self.in_doubt += round.in_doubt;
        self.retried += round.retried;
        self.refused += round.refused;
        self.lost += round.lost;
        self.executions += round.executions;
        self.slowest = self.slowest.max(round.slowest);
        for (what, times) in round.notes {
            *self.notes.entry(what).or_default() += times;
        }
        self.problems.extend(round.problems);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rig::ledger::Change;
    use leasehold_core::ids::ExecutionId;

    #[test]
    fn every_outcome_has_its_count_and_rounds_add_up() {
        let cancelled = Outcome::Acknowledged(ExecutionId::from_parts(0, uuid::Uuid::nil()), Change::Cancelled);
        let mut account = Account::default();
        for outcome in [cancelled, Outcome::Unknown, Outcome::Retried(String::new()), Outcome::Refused(String::new())] {
            account.add(&outcome);
        }
        account.notes.insert("kills".to_owned(), 2);
        account.slowest = Duration::from_millis(5);
        let mut sum = account.clone();
        sum.merge(account);
        assert_eq!((sum.acknowledged, sum.in_doubt, sum.retried, sum.refused), (2, 2, 2, 2));
        assert_eq!((sum.notes["kills"], sum.slowest), (4, Duration::from_millis(5)));
        assert!(serde_json::to_string(&sum).unwrap().contains("\"slowest_ms\":5"));
    }
}
