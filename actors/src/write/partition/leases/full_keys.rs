//! Holds back the ready executions of a quota key in bulk, once that key has reached its limit.
//!
//! A quota can apply separately to each key, such as a customer. This file takes a full key's executions in one
//! [group](leasehold_backend::ReadyGroup) and priority [band](leasehold_core::record::band) out of the ready queue,
//! until the quota wakes them.
//!
//! A claim asks for at most as many executions as its worker has free slots. A worker with one free slot would
//! otherwise need a quota request for every execution of the full key before it reached the work of another key.

use crate::write::messages::FullKey;
use crate::write::partition::state::State;
use leasehold_backend::ReadyGroup;
use leasehold_core::command::Operation;
use leasehold_core::command::limits::{HoldBack, Refusal};
use leasehold_core::record::limits::LimitId;
use leasehold_core::record::{Execution, RecordKey, band};

impl FullKey {
    /// Returns the quota key that refused an execution, or `None` if the limit is not per key.
    pub(crate) fn of(execution: &Execution, refusal: &Refusal) -> Option<Self> {
        // Each key has its own quota id, so an id other than the policy's belongs to a key.
        let is_key = matches!(refusal.limit, LimitId::Quota(id) if Some(id) != execution.quota_policy_id());
        is_key.then(|| Self {
            group: ReadyGroup { lane_id: execution.lane_id.clone(), requirements: execution.spec.requirements.clone() },
            band: band(execution.rank()),
            refusal: refusal.clone(),
        })
    }
}

impl State {
    /// Holds back the executions in a window that the key would also refuse. The quota wakes them when it has room.
    pub(crate) fn set_aside(&mut self, full: &FullKey) {
        if !self.serves() {
            return;
        }
        for id in self.generation.ready.unreserved_from(&full.group, full.band) {
            let Some(execution) = self.generation.cache.execution(id) else {
                // Load the execution, so that it can be held back when the key next refuses a claim.
                self.want(&[RecordKey::Execution(id)]);
                continue;
            };
            // Skip an execution that the quota has woken because it has capacity (`called`), or that is already
            // admitted (`cached`). Of the others, block those whose key is the full one, as `quota_id` shows.
            let has_room = execution.admission().called || self.generation.admissions.cached.contains_key(&id);
            if !has_room && execution.quota_id().map(LimitId::Quota) == Some(full.refusal.limit) {
                // If the execution's flow is not cached, this only requests it. The next refusal tries again.
                self.decide(&HoldBack { execution_id: execution.id, refusal: full.refusal.clone() }.into_command());
            }
        }
    }
}
