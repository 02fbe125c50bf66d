//! Plans the fleets of a worker: one for its tasks, and one for the methods of its actors.
//!
//! A plan has the fleet's options, such as its lanes, and the task kinds and actors that it declares to the engine.

use super::handler::Handlers;
use super::options::TaskOptions;
use crate::DEFAULT_LANE;
use leasehold_contract::{EngineResult, MailboxAddress, TaskDeclaration};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerInstanceId};
use leasehold_core::steps::JsonText;
use leasehold_fleet::{FleetOptions, FleetProfile};
use std::collections::BTreeSet;

type Fleet = (FleetOptions, FleetProfile);

impl Handlers {
    /// Returns the options of one or two fleets. The fleet for tasks comes first.
    pub fn fleets(
        &self,
        options: &FleetOptions,
        version: Option<&str>,
        prefetch: Option<u32>,
    ) -> EngineResult<Vec<Fleet>> {
        self.check_data()?;

        let mut fleets = Vec::new();
        if self.methods.is_empty() || !self.by_kind.is_empty() {
            fleets.push(self.task_fleet(options.clone(), version, prefetch)?);
        }
        if !self.methods.is_empty() {
            fleets.push(self.method_fleet(options.clone(), version)?);
        }
        Ok(fleets)
    }

    /// Plans the fleet for tasks. Unless the worker names its lanes, it polls those of its handlers.
    fn task_fleet(
        &self,
        mut options: FleetOptions,
        version: Option<&str>,
        prefetch: Option<u32>,
    ) -> EngineResult<Fleet> {
        if self.by_kind.values().any(|(handler, _)| handler.takes_steps()) {
            options.offer_steps()?;
        }
        if !self.has_explicit_lanes && !self.by_kind.is_empty() {
            let lanes: BTreeSet<_> =
                self.by_kind.values().map(|(_, task)| own_lane(task).unwrap_or(DEFAULT_LANE)).collect();
            options.lanes = lanes.into_iter().map(LaneId::try_new).collect::<Result<_, _>>()?;
            options.validate()?;
        }

        let mut profile = FleetProfile::new(self.by_kind.keys(), version);
        profile.prefetch = prefetch.unwrap_or(0);
        // Without an explicit count, the fleet prefetches only once its handlers have proved to be fast.
        profile.earns_prefetch = prefetch.is_none();
        for kind in &profile.kinds {
            let (_, task) = &self.by_kind[kind.as_str()];
            let lanes = served_lanes(kind, task, &options.lanes);
            profile.tasks.extend(lanes.into_iter().map(|lane| declaration(kind, lane, task)));
        }
        Ok((options, profile))
    }

    /// Plans the fleet for actor methods. It has its own slots, so tasks that wait for an actor cannot starve it.
    fn method_fleet(&self, mut options: FleetOptions, version: Option<&str>) -> EngineResult<Fleet> {
        let mut profile = FleetProfile::new(self.methods.keys(), version);
        let mut lanes = BTreeSet::new();
        let mut actors = BTreeSet::new();
        for method in self.methods.values() {
            let lane = method.lane.clone()?;
            // A sender without the definition, such as the command line, uses the default lane.
            lanes.extend([lane.clone(), MailboxAddress::lane_of(method.actor)?]);
            actors.insert(MailboxAddress::capability_of(method.actor));
            profile.actors.insert(method.actor.to_owned(), method.schema);
            profile.tasks.push(declaration(&method.kind, lane, &method.options));
        }

        options.lanes = lanes.into_iter().collect();
        // Each actor's name becomes a capability, so that its messages go only to workers that have the actor.
        options.capabilities =
            CapabilitySet::parse_offered(options.capabilities.iter().chain(actors.iter().map(String::as_str)))?;
        // Even a method without steps needs a journal, because it parks if it cannot read its actor's state.
        options.offer_steps()?;
        if !self.by_kind.is_empty() {
            // Two fleets must not share an instance id.
            options.worker_instance_id = WorkerInstanceId::try_new(format!("{}-actors", options.worker_instance_id))?;
        }
        options.validate().map(|()| (options, profile))
    }
}

/// Returns the lane that a task's definition names.
fn own_lane(options: &TaskOptions) -> Option<&'static str> {
    options.definition.as_ref()?.lane
}

/// Returns the lanes in which a task is expected: its own lane if the worker polls it, and otherwise all polled lanes.
fn served_lanes(kind: &str, options: &TaskOptions, polled: &[LaneId]) -> Vec<LaneId> {
    let Some(lane) = own_lane(options) else { return polled.to_vec() };
    if let Some(own) = polled.iter().find(|one| one.as_str() == lane) {
        return vec![own.clone()];
    }

    let remedy = "add the lane to the worker's `lanes`, or leave `lanes` unset";
    tracing::warn!(kind, lane, remedy, "the worker has a handler for a task, but does not poll the task's lane");
    polled.to_vec()
}

/// Describes a handler for the catalogue of tasks.
fn declaration(kind: &str, lane: LaneId, options: &TaskOptions) -> TaskDeclaration {
    let mut declared = TaskDeclaration::new(kind, lane);
    declared.description.clone_from(&options.description);
    declared.payload_schema = options.payload_schema.as_ref().and_then(|schema| JsonText::new(schema.to_string()));
    if let Some(task) = &options.definition {
        declared.priority = task.priority;
        declared.policy = JsonText::new(task.full_policy().to_string());
    }
    declared
}
