//! Sets the ready work of a full quota key aside without a claim for each execution.
//!
//! A claim asks for at most as many executions as its worker has free slots. One free slot would otherwise need a
//! request to the quota for each execution of a flood, before it reaches the work of another key.

use crate::write::messages::FullKey;
use crate::write::partition::state::State;
use leasehold_backend::ReadyGroup;
use leasehold_core::command::Operation;
use leasehold_core::command::limits::{HoldBack, Refusal};
use leasehold_core::record::limits::LimitId;
use leasehold_core::record::{Execution, RecordKey, band};

impl FullKey {
    /// Returns the key that has refused an execution. Other limits have none.
    pub(crate) fn of(execution: &Execution, refusal: &Refusal) -> Option<Self> {
        let is_key = matches!(refusal.limit, LimitId::Quota(id) if Some(id) != execution.quota_policy_id());
        is_key.then(|| Self {
            group: ReadyGroup { lane_id: execution.lane_id.clone(), requirements: execution.spec.requirements.clone() },
            band: band(execution.rank()),
            refusal: refusal.clone(),
        })
    }
}

impl State {
    /// Makes the executions in a window wait that a key would refuse too. It wakes them if it has room after all.
    pub(crate) fn set_aside(&mut self, full: &FullKey) {
        if !self.serves() {
            return;
        }
        for id in self.generation.ready.unreserved_from(&full.group, full.band) {
            let Some(execution) = self.generation.cache.execution(id) else {
                // The next refusal finds it in memory.
                self.want(&[RecordKey::Execution(id)]);
                continue;
            };
            let has_room = execution.gate().called || self.generation.admissions.cached.contains_key(&id);
            if !has_room && execution.quota_id().map(LimitId::Quota) == Some(full.refusal.limit) {
                // A member whose flow is not in memory is left to the next refusal too.
                self.decide(&HoldBack { execution_id: execution.id, refusal: full.refusal.clone() }.into_command());
            }
        }
    }
}
