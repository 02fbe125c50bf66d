//! Builds and controls a worker on an embedded node.

use super::declarations::Declarations;
use super::extract::{Call, FromCall, Origin, Rejection};
use super::handler::Handlers;
use futures::future::join_all;
use leasehold_actors::EngineHandle;
use leasehold_actors::apps::fleet::{DrainReport, FleetHandle, FleetHealth, FleetOptions, FleetStatus, HandlerContext};
use leasehold_contract::EngineResult;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

/// Builds a worker from an engine handle. Applications call `node.worker(name)`.
#[doc(hidden)]
#[derive(Debug)]
pub struct WorkerRuntime;

impl WorkerRuntime {
    /// A worker on an engine, with the defaults: the name `worker`, the lane
    /// `default`, no capabilities, 64 slots, leases of 30 seconds.
    pub fn builder(engine: EngineHandle) -> WorkerBuilder {
        let instance = engine.env().entropy.uuid();
        let worker_id = WorkerId::new("worker");

        // A name followed by a UUID is always valid, so the fallback is never used.
        let instance_id =
            WorkerInstanceId::try_new(format!("worker-{instance}")).unwrap_or_else(|_| WorkerInstanceId::new("worker"));
        let options = FleetOptions::new(worker_id, instance_id, vec![LaneId::new(crate::client::DEFAULT_LANE)]);
        WorkerBuilder {
            engine,
            options,
            handlers: Handlers::default(),
            schedules: Declarations::default(),
            version: None,
            is_single: false,
            prefetch: None,
            refused: None,
        }
    }
}

/// Configures a worker on an embedded node. Get one from `node.worker(name)`, register handlers, and start it.
///
/// ```
/// # use leasehold_sdk::{TaskDef, WorkerBuilder};
/// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
///
/// async fn double(number: u64) -> u64 {
///     number * 2
/// }
///
/// # async fn example(builder: WorkerBuilder) -> anyhow::Result<()> {
/// let worker = builder.slots(8).task(DOUBLE, double).start().await?;
/// # Ok(())
/// # }
/// ```
pub struct WorkerBuilder {
    engine: EngineHandle,
    options: FleetOptions,
    handlers: Handlers,
    version: Option<String>,
    /// True if the worker claims on only one node at a time.
    is_single: bool,
    prefetch: Option<u32>,
    schedules: Declarations,
    /// The error of the first invalid argument, which [`Self::start`] returns.
    refused: Option<EngineError>,
}

impl WorkerBuilder {
    /// Applies a valid value to the options, or remembers its error for [`Self::start`].
    fn set<T, E: Into<EngineError>>(mut self, value: Result<T, E>, apply: impl FnOnce(&mut FleetOptions, T)) -> Self {
        match value {
            Ok(value) => apply(&mut self.options, value),
            Err(error) => self.refused = self.refused.or(Some(error.into())),
        }
        self
    }

    /// Sets the name that all instances of this worker share. The instance id becomes this name followed by a UUID.
    #[must_use]
    pub fn worker_id(self, worker_id: impl AsRef<str>) -> Self {
        let worker_id = worker_id.as_ref();
        let instance = WorkerInstanceId::try_new(format!("{worker_id}-{}", self.engine.env().entropy.uuid()));
        self.set(WorkerId::try_new(worker_id), |options, id| options.worker_id = id)
            .set(instance, |options, id| options.worker_instance_id = id)
    }

    /// Names this instance of the worker; no two may run under one name.
    #[must_use]
    pub fn worker_instance_id(self, id: impl AsRef<str>) -> Self {
        self.set(WorkerInstanceId::try_new(id), |options, id| options.worker_instance_id = id)
    }

    /// Sets the 1 to 64 lanes from which it claims, in place of the lanes of its tasks.
    ///
    /// The worker always polls its actors' lanes too.
    #[must_use]
    pub fn lanes<L: AsRef<str>>(mut self, lanes: impl IntoIterator<Item = L>) -> Self {
        self.handlers.has_explicit_lanes = true;
        let lanes: Result<Vec<_>, _> = lanes.into_iter().map(LaneId::try_new).collect();
        self.set(lanes, |options, lanes| options.lanes = lanes)
    }

    /// Claims only while this node owns the partition of the worker's name. Start such a worker on every node.
    ///
    /// Handlers that run when the partition moves go on to their end, beside those of the next owner.
    ///
    /// On the other nodes, the fleet's state is `Standby`.
    #[must_use]
    pub fn single(mut self) -> Self {
        self.is_single = true;
        self
    }

    /// Sets its capabilities, such as `gpu`. It gets only executions whose policy requires no others.
    #[must_use]
    pub fn capabilities<'a>(self, tokens: impl IntoIterator<Item = &'a str>) -> Self {
        self.set(CapabilitySet::parse_offered(tokens), |options, offered| options.capabilities = offered)
    }

    /// Sets the number of executions that run at once; 1 to [`SLOTS_MAX`](crate::SLOTS_MAX).
    ///
    /// Actor methods have a separate pool of the same size.
    #[must_use]
    pub fn slots(mut self, slots: u32) -> Self {
        self.options.slots = slots;
        self
    }

    /// Sets the duration of each lease, which is renewed every third of that time. At least 100 ms.
    #[must_use]
    pub fn lease_ttl(mut self, ttl: Duration) -> Self {
        self.options.lease_ttl = ttl;
        self
    }

    /// Sets how many handler panics the worker tolerates within `window`. The default is 1,000 a minute.
    ///
    /// If handlers panic more often, the worker stops claiming tasks until you call `resume` on it.
    #[must_use]
    pub fn panics(mut self, most: usize, window: Duration) -> Self {
        self.options.panics_max = most;
        self.options.panics_window = window;
        self
    }

    /// Sets the time that a drain waits after cancelling the tokens. It then drops the futures of handlers that still
    /// run. A handler that has lost its lease is dropped after this time or one lease, whichever is longer.
    ///
    /// The default is 1 s.
    #[must_use]
    pub fn cancel_grace(mut self, grace: Duration) -> Self {
        self.options.cancel_grace = grace;
        self
    }

    crate::worker::builder_methods!();

    /// Starts the worker; it claims at once.
    ///
    /// # Errors
    ///
    /// `invalid_input` or `invalid_capabilities` for an invalid option, and `unavailable` if the node is not running.
    pub async fn start(self) -> EngineResult<Worker> {
        if let Some(error) = self.refused {
            return Err(error);
        }

        let plans = self.handlers.fleets(&self.options, self.version.as_deref(), self.prefetch)?;
        let declaring = self.schedules.begin(&self.engine, &self.options, &self.handlers).await?;

        let handlers = Arc::new(self.handlers);
        let mut fleets = Vec::new();
        let handler = Arc::new(move |task, context| handlers.run(task, Origin::Local(context)));
        for (options, mut profile) in plans {
            profile.is_single = self.is_single;
            profile.has_no_handler = declaring.has_no_handler;
            fleets.push(FleetHandle::start_as(self.engine.clone(), options, profile, handler.clone()).await?);
        }
        // `fleets` always plans at least one fleet.
        declaring.spawn(self.engine, fleets[0].clone());
        Ok(Worker { fleets })
    }
}

impl std::fmt::Debug for WorkerBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorkerBuilder")
            .field("options", &self.options)
            .field("kinds", &self.handlers.by_kind.keys())
            .finish_non_exhaustive()
    }
}

/// A running worker, also called a fleet. Clones share one worker, and dropping them does not stop it.
///
/// ```
/// # use leasehold_sdk::Worker;
/// # use std::time::Duration;
/// # async fn example(worker: Worker) -> anyhow::Result<()> {
/// worker.pause(); // running handlers continue, but no new task starts
/// worker.resize(32)?;
/// worker.resume();
///
/// let report = worker.drain(Duration::from_secs(15)).await;
/// println!("{} unfinished tasks returned to the queue", report.given_back);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Worker {
    /// One or two fleets. If there are two, the second runs the methods of actors.
    fleets: Vec<FleetHandle>,
}

impl Worker {
    /// Changes how many executions run at once.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a number outside 1 to
    /// [`SLOTS_MAX`](crate::SLOTS_MAX).
    pub fn resize(&self, slots: u32) -> EngineResult<()> {
        self.fleets.iter().try_for_each(|fleet| fleet.resize(slots))
    }

    /// Claims nothing until [`Self::resume`]. Running handlers go on, and prefetched tasks go back.
    pub fn pause(&self) {
        self.fleets.iter().for_each(FleetHandle::pause);
    }

    /// Claims again after the worker was paused or has become unhealthy.
    pub fn resume(&self) {
        self.fleets.iter().for_each(FleetHandle::resume);
    }

    /// Ends the worker: claims nothing more, waits `grace` for the handlers,
    /// then cancels their tokens and returns the unfinished tasks to their queue.
    pub async fn drain(&self, grace: Duration) -> DrainReport {
        let reports = join_all(self.fleets.iter().map(|fleet| fleet.drain(grace))).await;
        let given_back = reports.iter().map(|report| report.given_back).sum();
        DrainReport { given_back, stuck: reports.iter().map(|report| report.stuck).sum() }
    }

    /// Returns the status. The counts include the methods of actors, but not their slots.
    pub fn status(&self) -> FleetStatus {
        self.fleets[1..].iter().map(FleetHandle::status).fold(self.fleet().status(), |tasks, methods| FleetStatus {
            health: if methods.health == FleetHealth::Unhealthy { methods.health } else { tasks.health },
            running: tasks.running + methods.running,
            panics: tasks.panics + methods.panics,
            ..tasks
        })
    }

    /// Returns the fleet of its tasks, or that of its methods if it has only those.
    pub fn fleet(&self) -> &FleetHandle {
        &self.fleets[0]
    }
}

/// A handler's argument that reports progress and reads the engine's time. A remote worker has none.
#[derive(Clone, Debug)]
pub struct Context(pub HandlerContext);

impl Deref for Context {
    type Target = HandlerContext;

    fn deref(&self) -> &HandlerContext {
        &self.0
    }
}

impl FromCall for Context {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        call.context().cloned().map(Self)
    }
}
