//! Finds the workers of a lane, so that the engine can tell an operator why the lane's work is waiting.
//!
//! A worker need not register, so the registry alone is not enough. Leases and recent polls also reveal workers.

use super::registry;
use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::explain::Offer;
use leasehold_core::ids::{LaneId, WorkerInstanceId};
use leasehold_core::record::Registration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A worker process that serves a lane.
#[derive(Clone, Debug)]
pub(crate) struct Serving {
    pub(crate) instance: WorkerInstanceId,
    pub(crate) capabilities: CapabilitySet,
    /// The kinds that it has handlers for, or empty if that is unknown.
    pub(crate) kinds: Vec<String>,
    pub(crate) slots: Option<u32>,
    /// Its leases in all lanes.
    pub(crate) busy: u32,
    /// True while it takes no new work.
    pub(crate) resting: bool,
}

impl From<Serving> for Offer {
    fn from(Serving { capabilities, kinds, slots, busy, resting, .. }: Serving) -> Self {
        Self { capabilities, kinds, is_full: slots.is_some_and(|slots| busy >= slots), is_resting: resting }
    }
}

impl EngineHandle {
    /// Records a poll.
    ///
    /// The first poll that offers a capability also starts `requeue_stranded`, a repair for stores older than format 3.
    pub(crate) fn asks_for_work(&self, instance: &WorkerInstanceId, lanes: &[LaneId], offered: &CapabilitySet) {
        self.requeue_stranded(offered);
        self.env.workers.saw(instance, lanes, offered, self.env.clock.monotonic());
    }

    /// Returns the holders of a lane's leases, its recent pollers, its registered workers and this node's fleets.
    /// Each of these sources overrules those before it.
    pub(crate) async fn workers_of(&self, op: &'static str, lane: &LaneId) -> EngineResult<Vec<Serving>> {
        Ok(self.serving(lane, &registry::holdings(self, op).await?, &registry::living(self, op).await?))
    }

    /// Returns the workers of several lanes, as [`Self::workers_of`] would, but reads the store only once.
    pub(crate) async fn offers_in(
        &self,
        op: &'static str,
        lanes: BTreeSet<LaneId>,
    ) -> EngineResult<BTreeMap<LaneId, Vec<Offer>>> {
        let held = registry::holdings(self, op).await?;
        let living = registry::living(self, op).await?;
        let offers = |lane: &LaneId| self.serving(lane, &held, &living).into_iter().map(Offer::from).collect();
        Ok(lanes.iter().map(|lane| (lane.clone(), offers(lane))).collect())
    }

    /// Merges the four sources of [`Self::workers_of`].
    fn serving(&self, lane: &LaneId, held: &registry::Holdings, living: &[Arc<Registration>]) -> Vec<Serving> {
        // Describes a worker of which only the capabilities are known.
        let plain = |instance: &WorkerInstanceId, offered: &CapabilitySet| Serving {
            instance: instance.clone(),
            capabilities: offered.clone(),
            kinds: Vec::new(),
            slots: None,
            busy: held.of(instance).len() as u32,
            resting: false,
        };

        // All that is known of a lease's holder is that it meets the requirements of its executions.
        let mut found = BTreeMap::new();
        for (instance, executions) in &held.by_instance {
            let met = executions.iter().filter(|one| one.lane_id == *lane).map(|one| &one.spec.requirements);
            found.extend(met.max_by_key(|set| set.len()).map(|set| (instance.clone(), plain(instance, set))));
        }

        for (instance, offered) in self.env.workers.pollers(lane, self.env.clock.monotonic()) {
            found.insert(instance.clone(), plain(&instance, &offered));
        }

        for worker in living.iter().filter(|one| one.lanes.contains(lane)) {
            let kinds = worker.kinds.iter().cloned().collect();
            let slots = worker.slots;
            let resting = worker.resting;
            let serving = Serving { kinds, slots, resting, ..plain(&worker.instance, &worker.capabilities) };
            found.insert(serving.instance.clone(), serving);
        }

        for fleet in self.fleets().iter().filter(|fleet| fleet.options().lanes.contains(lane)) {
            let own = fleet.registration();
            let plain = plain(&own.worker_instance_id, &fleet.options().capabilities);
            let serving = Serving { kinds: own.kinds, slots: own.slots, resting: own.resting, ..plain };
            found.insert(own.worker_instance_id, serving);
        }
        found.into_values().collect()
    }
}
