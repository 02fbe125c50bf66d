//! Hands work to workers, and tracks the leases and the ownership term under which they run.
//!
//! A lease renewal can be confirmed from memory and stored later, so a lease has both a promised and a stored expiry
//! (`table.rs`). After an outage, overdue leases get a grace period in which their workers can still report
//! (`grace.rs`). A claim of executions with a budget or a quota first needs [admission](crate::write::limits).
//!
//! Live actors run only during an [ownership term](crate::apps::ownership_term), while this node is the only owner.

mod admission;
pub(super) mod claims;
pub(super) mod fair;
mod full_keys;
mod grace;
mod lanes;
mod ownership_term;
pub(super) mod table;
mod timeouts;

use crate::apps::ownership_term::Issued;
use crate::env::Env;
use crate::supervision::{Role, RunningGuard};
use crate::write::messages::{ClaimRequest, ClaimSink};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use table::LeaseTable;
use uuid::Uuid;

/// The state of a partition's workers that survives a reload. Workers are not linked to the actor, because their work
/// continues when the partition moves.
pub(super) struct Leases {
    /// Reports the number of leases to the supervision statistics.
    attempts: RunningGuard,
    /// The monotonic time at which the partition was last loaded.
    pub loaded_at: Duration,
    /// The current ownership term, which is issued on first request.
    pub term: Option<Issued>,
    /// The last result of `may_issue_term`, so that `review_term` acts only on a change.
    could_issue_term: bool,
}

/// The admission requests since the partition was last loaded, and their results.
///
/// A *candidate* is an execution that a claim has chosen. A *ticket* proves that a quota has stored a slot for it.
#[derive(Default)]
pub(super) struct Admissions {
    /// The number of background requests that have not reported yet.
    pub running: usize,
    /// Claims that wait for admission results, with their candidates, by request number.
    pub claims: BTreeMap<u64, (Box<ClaimRequest>, ClaimSink, Vec<Uuid>)>,
    /// The number of the last claim that requested admission.
    claims_begun: u64,
    /// Admitted candidates, each with its ticket and the monotonic time at which the admission expires.
    cached: BTreeMap<Uuid, (Option<u64>, Duration)>,
    /// Candidates that stay reserved for a pause, or until they are held back.
    cooling_down: BTreeSet<Uuid>,
}

impl Leases {
    pub fn new(env: &Env) -> Self {
        let attempts = env.tree.enter(Role::Attempt, 0);
        Self { attempts, loaded_at: Duration::ZERO, term: None, could_issue_term: false }
    }

    /// Shows the number of live leases in the supervision tree.
    pub fn count_attempts(&mut self, table: &LeaseTable) {
        self.attempts.set(table.count() as u64);
    }
}
