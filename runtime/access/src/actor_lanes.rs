//! Caches the lanes in which workers have declared each actor, for checking a tenant's messages.
//!
//! A tenant is a caller that is restricted to one namespace. If it sent a message in a lane that no worker of the actor
//! serves, that message would never run, and would block the actor's mailbox.
//!
//! Workers declare the tasks that they can run, including the methods of actors, in a catalogue. That catalogue has no
//! index by actor across namespaces. So a node reads all of it, and keeps the lanes for up to a minute.

use leasehold_contract::{Engine, EngineResult, ListTasks, TaskEntry};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::LaneId;
use leasehold_platform::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Mutex;

/// The time for which the cache is used to accept messages.
const TRUST: Duration = Duration::from_secs(60);

/// The minimum time for which the cache is used to reject messages, although a worker may have declared the actor
/// since.
const MISS_TRUST_MIN: Duration = Duration::from_secs(1);

/// The lanes of one actor.
#[derive(Default)]
struct Lanes {
    /// The lanes of the tasks that name this actor.
    declared: BTreeSet<LaneId>,
    /// The lanes of other tasks whose kind is `NAME.METHOD`. A declaration need not name its actor.
    guessed: BTreeSet<LaneId>,
}

/// The result of one read of the catalogue.
#[derive(Default)]
struct Known {
    by_actor: BTreeMap<String, Lanes>,
    /// Until this time, a lane that is found here needs no new read.
    admits_until: Duration,
    /// Until this time, a lane that is missing here needs no new read.
    refuses_until: Duration,
}

impl Known {
    /// Adds the lane of a declared task to the actor whose method it is.
    fn add(&mut self, task: TaskEntry) {
        let name = match &task.actor {
            Some(actor) => actor.name.as_str(),
            None => task.execution_kind.rsplit_once('.').map_or("", |(name, _)| name),
        };
        // Ignore a declaration in a tenant's lane, unless the actor belongs to that tenant.
        let owner = name.split_once(':').map(|(prefix, _)| prefix);
        if name.is_empty() || lane_owner(&task.lane_id).is_some_and(|tenant| Some(tenant) != owner) {
            return;
        }
        let lanes = self.by_actor.entry(name.to_owned()).or_default();
        let set = if task.actor.is_some() { &mut lanes.declared } else { &mut lanes.guessed };
        set.insert(task.lane_id);
    }

    /// Returns an actor's declared lanes, or the guessed ones if no worker names the actor.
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
        let valid_until = if lanes.contains(wanted) { known.admits_until } else { known.refuses_until };
        if began < valid_until {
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
        // Wait ten times as long as the read took, so that rejected messages cannot keep the node reading.
        fresh.refuses_until = now + (now.saturating_sub(began) * 10).clamp(MISS_TRUST_MIN, TRUST);
        *known = fresh;
        Ok(known.lanes(actor))
    }
}
