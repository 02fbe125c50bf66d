//! Runs fleets on the nodes, and judges their slots and leases.

use crate::sim::cluster::process::Process;
use crate::sim::cluster::{Cluster, Invariant, NODE_LEASE};
use futures::FutureExt;
use leasehold_actors::apps::fleet::{FleetHandle, FleetOptions, FleetProfile, Handler, HandlerContext, HandlerOutcome};
use leasehold_backend::{Clock, LoggedEvent};
use leasehold_contract::{Frame, FrameId, Task};
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, LeaseId, WorkerId, WorkerInstanceId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const SLOTS: u32 = 4;

/// The tasks that one fleet in two claims beyond its slots.
const PREFETCH: u32 = 3;

/// The kind of the executions that run until their lane is released.
pub const LASTING: &str = "lasting";

/// A lane, with the lease of its fleets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Lane {
    pub name: &'static str,
    pub lease_ttl: Duration,
}

/// Its leases must outlast planned events.
pub const SHORT: Lane = Lane { name: "short", lease_ttl: Duration::from_millis(1500) };

/// Its leases must also outlast crashes.
pub const LONG: Lane = Lane { name: "long", lease_ttl: NODE_LEASE.saturating_mul(3) };

/// The place of a frame among those of its execution.
pub type Place = (AttemptIndex, FrameId);

struct Fleet {
    process: Arc<Process>,
    lane: Lane,
    prefetch: u32,
    running: AtomicU64,
}

/// Counts a handler while it lives.
struct Running(Arc<Fleet>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The fleets of an act.
pub struct Workers {
    cluster: Arc<Cluster>,
    /// The processes that have got fleets, or have been passed over.
    seen: Mutex<Vec<Arc<Process>>>,
    fleets: Mutex<Vec<Arc<Fleet>>>,
    /// End the lasting executions of the short and the long lane.
    released: [CancellationToken; 2],
    /// The leases that must not lapse unless their process has crashed.
    kept: Mutex<BTreeMap<LeaseId, Arc<Process>>>,
    appended: Mutex<BTreeMap<ExecutionId, BTreeSet<Place>>>,
}

impl Workers {
    pub fn new(cluster: Arc<Cluster>) -> Arc<Self> {
        Arc::new(Self {
            cluster,
            seen: Mutex::default(),
            fleets: Mutex::default(),
            released: [(); 2].map(|()| CancellationToken::new()),
            kept: Mutex::default(),
            appended: Mutex::default(),
        })
    }

    fn released(&self, lane: Lane) -> &CancellationToken {
        &self.released[usize::from(lane == LONG)]
    }

    /// Lets the lasting executions of a lane end.
    pub fn release(&self, lane: Lane) {
        self.released(lane).cancel();
    }

    /// Returns the acknowledged frames of an execution.
    pub fn appended(&self, id: ExecutionId) -> BTreeSet<Place> {
        self.appended.lock().get(&id).cloned().unwrap_or_default()
    }

    fn serving(&self) -> Vec<Arc<Fleet>> {
        let serves = |fleet: &&Arc<Fleet>| !fleet.process.gone.is_cancelled() && !fleet.process.is_leaving();
        self.fleets.lock().iter().filter(serves).cloned().collect()
    }

    /// Starts fleets on two new processes of three, and on one in any case.
    pub async fn staff(self: &Arc<Self>) {
        for process in self.cluster.open() {
            let is_new = !self.seen.lock().iter().any(|seen| Arc::ptr_eq(seen, &process));
            self.seen.lock().extend(is_new.then(|| process.clone()));
            if self.serving().is_empty() || is_new && self.cluster.below(3) > 0 {
                self.start(&process, SHORT).await;
                self.start(&process, LONG).await;
            }
        }
    }

    async fn start(self: &Arc<Self>, process: &Arc<Process>, lane: Lane) {
        let engine = process.engine.get().expect("an open process has started").clone();
        let instance = WorkerInstanceId::try_new(format!("fleet-{}", self.fleets.lock().len())).expect("a name");
        let options = FleetOptions::new(WorkerId::new(lane.name), instance, vec![LaneId::new(lane.name)]);
        let prefetch = PREFETCH * self.cluster.below(2) as u32;
        let fleet = Arc::new(Fleet { process: process.clone(), lane, prefetch, running: AtomicU64::new(0) });
        self.fleets.lock().push(fleet.clone());
        // The process holds its handlers, and this holds the process.
        let (workers, fleet) = (Arc::downgrade(self), Arc::downgrade(&fleet));
        let handler: Arc<dyn Handler> = Arc::new(move |task: Task, context: HandlerContext| {
            let (workers, fleet) = workers.upgrade().zip(fleet.upgrade()).expect("the act outlives its processes");
            workers.handle(fleet, task, context).boxed()
        });
        let options = FleetOptions { slots: SLOTS, lease_ttl: lane.lease_ttl, ..options };
        let mut profile = FleetProfile::default();
        profile.prefetch = prefetch;
        FleetHandle::start_as(engine, options, profile, handler).await.expect("the options are valid");
    }

    async fn handle(self: Arc<Self>, fleet: Arc<Fleet>, task: Task, context: HandlerContext) -> HandlerOutcome {
        let (cluster, id, began) = (&self.cluster, task.claimed.execution_id, self.cluster.now());
        let (process, _running) = (&fleet.process, Running(fleet.clone()));
        if fleet.running.fetch_add(1, Ordering::Relaxed) >= SLOTS.into() {
            cluster.violate(Invariant::CreditsAddUp, &format!("{} runs more handlers than slots", process.address));
        }
        let work = async {
            self.append(&task, &context).await;
            if *task.execution_kind == *LASTING {
                self.released(fleet.lane).cancelled().await;
            }
            let work = Duration::from_millis(cluster.below(150));
            process.clock.sleep(work).await; // tidy: sleep because time is virtual
            self.append(&task, &context).await;
        };
        let is_done = context.token().run_until_cancelled(work).await.is_some();
        if !process.gone.is_cancelled() && (fleet.lane == LONG || cluster.is_planned_since(began)) {
            self.kept.lock().insert(task.claimed.lease_id, process.clone());
            if context.is_lease_lost() {
                cluster.violate(Invariant::LeasesKept, &format!("{} has lost {id}", process.address));
            }
        }
        if is_done { HandlerOutcome::Complete(None) } else { HandlerOutcome::Delay(context.now()) }
    }

    async fn append(&self, task: &Task, context: &HandlerContext) {
        let (claimed, began) = (&task.claimed, self.cluster.now());
        match context.append_frames(vec![Frame::new("frame")]).await {
            Ok(outcome) => {
                let mut appended = self.appended.lock();
                appended.entry(claimed.execution_id).or_default().insert((claimed.attempt_index, outcome.stream_id));
            }
            Err(error) => self.cluster.planned_error(Invariant::NoErrors, began, "append_frame", &error),
        }
    }

    /// No fleet has more credits and handlers than places. At rest, all its places are credits at home.
    pub fn judge_credits(&self, is_at_rest: bool) {
        for fleet in self.serving() {
            let slots = fleet.process.engine.get().map(|engine| engine.dispatcher().get().free_slots());
            let free = slots.unwrap_or_default().get(&LaneId::new(fleet.lane.name)).copied().unwrap_or(0);
            let running = fleet.running.load(Ordering::Relaxed);
            let places = u64::from(SLOTS + fleet.prefetch);
            if free + running > places || is_at_rest && free + running < places {
                let found = format!("{} has {free} credits and {running} handlers", fleet.process.address);
                self.cluster.violate(Invariant::CreditsAddUp, &found);
            }
        }
    }

    /// No lease has lapsed in the store whose handler ran to its end in a process that did not crash.
    pub fn judge_leases(&self, log: &[LoggedEvent]) {
        let (kept, survived) = (self.kept.lock(), |at: &Arc<Process>| at.is_leaving() || !at.gone.is_cancelled());
        for event in log.iter().map(|logged| &logged.event) {
            for fact in &event.facts {
                if let Fact::Lease { what: LeaseFact::Expired, lease_id, .. } = fact
                    && kept.get(lease_id).is_some_and(survived)
                {
                    let found = format!("the lease of {} lapsed at {}", event.execution_id, event.at);
                    self.cluster.violate(Invariant::LeasesKept, &found);
                }
            }
        }
    }
}
