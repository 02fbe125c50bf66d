//! Hands work to workers, and keeps the leases and the tenure under which they run.

mod admission;
pub(super) mod claims;
pub(super) mod fair;
mod full_keys;
mod grace;
mod lanes;
pub(super) mod table;
mod tenure;
mod timeouts;

use crate::apps::tenure::Issued;
use crate::env::Env;
use crate::supervision::{Presence, Role};
use crate::write::messages::{ClaimRequest, ClaimSink};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use table::LeaseTable;
use uuid::Uuid;

/// The workers of a partition. None is linked to it, because their work outlasts a move.
pub(super) struct Leases {
    attempts: Presence,
    /// The monotonic time at which the partition was last loaded.
    pub loaded_at: Duration,
    /// Is issued at the first request.
    pub tenure: Option<Issued>,
}

/// The claims of one life that ask limits.
#[derive(Default)]
pub(super) struct Admissions {
    /// The number of tasks whose news has not come.
    pub running: usize,
    /// Claims that wait for rulings, with their candidates.
    pub claims: BTreeMap<u64, (Box<ClaimRequest>, ClaimSink, Vec<Uuid>)>,
    claims_begun: u64,
    /// Admitted candidates with their tickets, and the monotonic time until which each counts.
    cached: BTreeMap<Uuid, (Option<u64>, Duration)>,
    /// Candidates that stay reserved for a pause, or until they are held back.
    cooling_down: BTreeSet<Uuid>,
}

impl Leases {
    pub fn new(env: &Env) -> Self {
        let attempts = env.tree.enter(Role::Attempt, 0);
        Self { attempts, loaded_at: Duration::ZERO, tenure: None }
    }

    /// Shows the number of live leases in the tree.
    pub fn count_attempts(&mut self, table: &LeaseTable) {
        self.attempts.set(table.count() as u64);
    }
}
