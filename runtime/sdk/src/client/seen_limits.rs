//! Remembers the quotas and budgets that a client has looked up, so that it warns of each once.
//!
//! A client warns if a submission names a quota or a budget that does not exist. That check costs a request, so it is
//! made only for the first submission that names each.

use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};

/// The most limits that one client looks up. It bounds the extra requests of an application with a budget for each job.
const LIMITS_MAX: usize = 256;

#[derive(PartialEq, Eq, Hash)]
pub(super) enum Limit {
    Quota(QuotaPolicyId),
    Budget(BudgetId),
}

/// The limits that a client has looked up.
#[derive(Default)]
pub(super) struct SeenLimits(Mutex<HashSet<Limit>>);

impl SeenLimits {
    /// Remembers these limits, and returns true if any of them is new. Once the set is full, none counts as new.
    pub fn add(&self, limits: Vec<Limit>) -> bool {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = seen.len();
        seen.extend(limits.into_iter().take(LIMITS_MAX - before));
        seen.len() > before
    }
}
