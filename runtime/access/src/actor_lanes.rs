//! Knows the lanes in which workers have declared each actor.
//!
//! No index of the catalogue finds an actor in all namespaces. So a node reads it whole, and keeps the lanes.

use leasehold_contract::{Engine, EngineResult, ListTasks, TaskEntry};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::LaneId;
use leasehold_platform::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Mutex;

/// The time for which a read admits messages.
const TRUST: Duration = Duration::from_secs(60);

/// The least time for which a read refuses messages. It is longer if the read was slow, so that refusals cost little.
const MISS_TRUST_MIN: Duration = Duration::from_secs(1);

/// The lanes of one actor.
#[derive(Default)]
struct Lanes {
    /// Those of the tasks that name it as their actor.
    declared: BTreeSet<LaneId>,
    /// Those of other tasks whose kind is `NAME.METHOD`. Workers before 0.4.0 name no actor.
    guessed: BTreeSet<LaneId>,
}

#[derive(Default)]
struct Known {
    by_actor: BTreeMap<String, Lanes>,
    admits_until: Duration,
    refuses_until: Duration,
}

impl Known {
    fn add(&mut self, task: TaskEntry) {
        let name = match &task.actor {
            Some(actor) => actor.name.as_str(),
            None => task.execution_kind.rsplit_once('.').map_or("", |(name, _)| name),
        };
        // A tenant's declaration says nothing about an actor of others.
        let owner = name.split_once(':').map(|(prefix, _)| prefix);
        if name.is_empty() || lane_owner(&task.lane_id).is_some_and(|tenant| Some(tenant) != owner) {
            return;
        }
        let lanes = self.by_actor.entry(name.to_owned()).or_default();
        let set = if task.actor.is_some() { &mut lanes.declared } else { &mut lanes.guessed };
        set.insert(task.lane_id);
    }

    fn lanes(&self, actor: &str) -> BTreeSet<LaneId> {
        let Some(Lanes { declared, guessed }) = self.by_actor.get(actor) else { return BTreeSet::new() };
        if declared.is_empty() { guessed.clone() } else { declared.clone() }
    }
}

/// The declared lanes of all actors, as of the last read.
#[derive(Default)]
pub(crate) struct ActorLanes(Mutex<Known>);

impl ActorLanes {
    /// Returns the lanes in which an actor is declared. Reads the catalogue again sooner if `wanted` is not among them.
    pub async fn of(
        &self,
        engine: &dyn Engine,
        clock: &dyn Clock,
        actor: &str,
        wanted: &LaneId,
    ) -> EngineResult<BTreeSet<LaneId>> {
        let mut known = self.0.lock().await;
        let lanes = known.lanes(actor);
        let began = clock.monotonic();
        if began < if lanes.contains(wanted) { known.admits_until } else { known.refuses_until } {
            return Ok(lanes);
        }
        let mut fresh = Known::default();
        let mut args = ListTasks::default();
        loop {
            let page = engine.list_tasks(args.clone()).await?;
            for task in page.items {
                fresh.add(task);
            }
            args.cursor = page.next;
            if args.cursor.is_none() {
                break;
            }
        }
        let now = clock.monotonic();
        fresh.admits_until = now + TRUST;
        fresh.refuses_until = now + (now.saturating_sub(began) * 10).clamp(MISS_TRUST_MIN, TRUST);
        *known = fresh;
        Ok(known.lanes(actor))
    }
}
