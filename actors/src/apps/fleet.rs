//! Hosts fleets in the engine's process.
//!
//! `leasehold_fleet` has the worker loop, and reaches its surroundings through the traits `Host` and `Intake`, which
//! this module implements. A remote fleet polls for tasks. An embedded fleet instead registers directly with the
//! dispatcher, with one credit for each task that it can accept. So the commit of a completion can also claim the next
//! task.
//!
//! Each time the node registers under a new node id, its dispatcher is replaced, and the fleet registers again.

pub use leasehold_fleet::{
    Asking, CATEGORY_PANIC, CATEGORY_RESULT, CATEGORY_SUSPEND, DrainReport, FleetHandle, FleetHealth, FleetOptions,
    FleetProfile, FleetStatus, Fleets, HandlerOutcome, Pause, Pausing, SLOTS_MAX, SuspendError,
};

use crate::engine::EngineHandle;
use crate::services::leases::work::worker_spec;
use crate::supervision::Role;
use crate::write::dispatcher::{DispatcherHandle, WorkerKey};
use futures::future::BoxFuture;
use leasehold_backend::background::Background;
use leasehold_backend::{Clock, Entropy};
use leasehold_contract::{
    ClaimedExecution, CommandSource, Engine, EngineError, EngineResult, Handle, RegisterWorker, SuspendArgs,
    SuspendOutcome, Task,
};
use leasehold_core::command::{EnlistWorker, Minted};
use leasehold_core::record::Holder;
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{Ahead, Fault, Host, Intake, RunsHandlers};
use leasehold_macros::async_impl;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// A handler's lease, and the engine of this process.
pub type HandlerContext = leasehold_fleet::HandlerContext<EngineHandle>;

/// The code that a fleet runs for each claimed execution.
pub trait Handler: Send + Sync + 'static {
    /// Works on one execution, in a tokio task of its own. A panic in here or in the future fails the attempt.
    fn run(&self, task: Task, context: HandlerContext) -> BoxFuture<'static, HandlerOutcome>;
}

impl<F> Handler for F
where
    F: Fn(Task, HandlerContext) -> BoxFuture<'static, HandlerOutcome> + Send + Sync + 'static,
{
    fn run(&self, task: Task, context: HandlerContext) -> BoxFuture<'static, HandlerOutcome> {
        self(task, context)
    }
}

impl RunsHandlers for EngineHandle {
    type Handler = dyn Handler;

    fn run(handler: &dyn Handler, task: Task, context: HandlerContext) -> BoxFuture<'static, HandlerOutcome> {
        handler.run(task, context)
    }
}

#[async_impl]
impl Host for EngineHandle {
    fn engine(&self) -> &dyn Engine {
        self
    }

    fn clock(&self) -> &dyn Clock {
        &*self.env.clock
    }

    fn entropy(&self) -> &dyn Entropy {
        &*self.env.entropy
    }

    fn now(&self) -> TimestampMs {
        self.env.time.now()
    }

    // *Steady time* is the node's time without the jumps of the store's clock. The fleet measures leases in it.
    fn steady_now(&self) -> TimestampMs {
        let moment = self.env.time.moment();
        moment.steady(moment.now)
    }

    fn steady(&self, date: TimestampMs) -> Option<TimestampMs> {
        Some(self.env.time.moment().steady(date))
    }

    // The fleet looks for due renewals six times within the duration of a lease.
    fn renewal_rounds(&self) -> u64 {
        6
    }

    fn cancel_source(&self) -> CommandSource {
        CommandSource::LeaseHolder
    }

    fn handle(&self, claimed: &ClaimedExecution) -> Handle {
        claimed.handle(self.tag())
    }

    fn fault(&self, error: &EngineError) -> Fault {
        Fault::of(error)
    }

    fn background(&self) -> Background {
        self.env.tasks.background().clone()
    }

    fn wants_batches(&self) -> bool {
        true
    }

    // The node logs an outage of the store itself, so the fleet need not.
    fn logs_outage(&self) -> bool {
        self.store_trouble().is_some()
    }

    fn fleet_failed(&self, options: &FleetOptions, cause: &str) {
        self.env.tree.fail(Role::Fleet, None, &format!("{}: {cause}", options.worker_id));
    }

    async fn attach(&self, fleet: &FleetHandle) -> EngineResult<()> {
        if !self.runs() {
            return Err(EngineError::Unavailable { op: "fleet" });
        }
        // An old release may have left executions blocked for lack of a capable worker. Start the one-time search for
        // them.
        self.requeue_stranded(&fleet.options().capabilities);
        self.node.fleets.add(fleet);
        // A *single* fleet runs on every node, but claims on only one. It starts on standby, and `follow_name` lets it
        // claim while this node is the chosen one.
        if fleet.is_on_standby() {
            self.env.tasks.spawn(Role::Request, crate::apps::fleet_control::follow_name(self.clone(), fleet.clone()));
        }
        Ok(())
    }

    async fn register(&self, worker: RegisterWorker) -> EngineResult<()> {
        self.router.submit(EnlistWorker { worker, node: self.identity() }).await.map(drop)
    }

    // Wait until the partitions have read these lanes, so that the first claims get the most urgent work.
    async fn ready(&self, options: &FleetOptions) {
        self.router.read_lanes(&options.lanes).ended().await;
    }

    fn open(&self, options: &FleetOptions, credits: u32, sink: mpsc::Sender<Vec<Task>>) -> Arc<dyn Intake> {
        let mut dispatchers = self.dispatcher().watch();
        let dispatcher = dispatchers.borrow_and_update().clone();
        let spec = |node| worker_spec(options.poll(credits, Duration::ZERO), Holder::Node(node));
        let key = self.identity().map(|node| dispatcher.open(spec(node), sink, credits));
        Arc::new(StandingCredits { dispatcher, dispatchers, key })
    }

    // The ids in `args` were just generated. `Minted` tells the partition that it need not look them up.
    async fn suspend_anew(&self, claimed: &ClaimedExecution, args: SuspendArgs) -> EngineResult<SuspendOutcome> {
        let suspend = args.into_command(
            claimed.execution_id,
            claimed.fence().into(),
            Some((claimed.kind, claimed.attempt_index)),
        );
        self.submit(claimed.execution_id, Minted(suspend)).await.map(|outcome| self.suspend_outcome(*outcome))
    }

    async fn stopped(&self) {
        if let Some(node) = &self.node.actor {
            // A wait without a time limit cannot fail.
            node.wait(None).await.unwrap_or_default();
        }
    }
}

/// A fleet's registration with one dispatcher.
struct StandingCredits {
    dispatcher: DispatcherHandle,
    dispatchers: watch::Receiver<DispatcherHandle>,
    /// Identifies the fleet to the dispatcher. It is `None` if the node had no node id yet.
    key: Option<WorkerKey>,
}

#[async_impl]
impl Intake for StandingCredits {
    fn grant(&self, credits: u32) {
        if let Some(key) = self.key {
            self.dispatcher.credit(key, credits);
        }
    }

    // `ahead.count` of the fleet's credits are for prefetching, and have no free slot yet.
    fn grant_ahead(&self, credits: u32, ahead: Ahead) {
        if let Some(key) = self.key {
            self.dispatcher.credit_ahead(key, credits, ahead.count, ahead.is_wanted);
        }
    }

    fn close(&self) {
        if let Some(key) = self.key {
            self.dispatcher.close(key);
        }
    }

    // Waits until the node has a new dispatcher.
    async fn replaced(&self) {
        // The sender lives as long as the engine, which the fleet holds.
        self.dispatchers.clone().changed().await.unwrap_or_default();
    }
}
