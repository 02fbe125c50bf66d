//! Collects the options and the handlers of a worker, for an embedded node or for a server.

use super::declarations::Declarations;
use super::extract::Call;
use super::handler::{Handlers, IntoHandler};
use super::plan::Plan;
use super::{HandlerError, Next, TaskHandler, TaskOptions};
use crate::codec::Codec;
use crate::durable::{MethodFn, Registered, StepsMethodFn};
use crate::steps::Cache;
use crate::{DEFAULT_LANE, DurableActor, Me, Method, OnBug, Schedule, StepDefaults, TaskDef};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use leasehold_fleet::{FleetOptions, HandlerOutcome, Host};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// The default name of a worker.
const DEFAULT_NAME: &str = "worker";

/// The default `grace`. Together with the `cancel_grace` of a server's worker, it stays below the 30 seconds after
/// which Kubernetes kills a pod.
#[cfg(feature = "remote")]
const GRACE: Duration = Duration::from_secs(20);

/// The engine from which a worker claims its tasks.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    #[cfg(feature = "engine")]
    Node(leasehold_actors::EngineHandle),
    #[cfg(feature = "remote")]
    Server(crate::remote::Addresses),
}

/// Configures a worker. Get one from `node.worker(name)`, or from `WorkerBuilder::new` with a server's address.
/// Register handlers, and start it.
///
/// By default it has the name `worker`, the lane `default`, no capabilities, 64 slots and leases of 30 seconds.
///
/// Code that takes a `WorkerBuilder` works with a node and with a server, except that `single`, `Context` and
/// `ActorHandler` need an embedded node.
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
    pub(crate) source: Source,
    /// The time that `run` gives the handlers when it is stopped.
    #[cfg(feature = "remote")]
    pub(crate) grace: Duration,
    pub(crate) options: FleetOptions,
    /// True if the application has named this instance. Otherwise its id is generated at the start.
    has_instance_id: bool,
    handlers: Handlers,
    version: Option<String>,
    /// True if the worker claims on only one node at a time.
    is_single: bool,
    prefetch: Option<u32>,
    schedules: Declarations,
    /// The error of the first invalid argument, which the start returns.
    refused: Option<EngineError>,
}

impl WorkerBuilder {
    /// Returns a worker for an engine in this process. Applications call `node.worker(name)`.
    #[cfg(feature = "engine")]
    pub fn embedded(engine: leasehold_actors::EngineHandle) -> Self {
        Self::of(Source::Node(engine))
    }

    pub(crate) fn of(source: Source) -> Self {
        let lanes = vec![LaneId::new(DEFAULT_LANE)];
        Self {
            source,
            #[cfg(feature = "remote")]
            grace: GRACE,
            options: FleetOptions::new(WorkerId::new(DEFAULT_NAME), WorkerInstanceId::new(DEFAULT_NAME), lanes),
            has_instance_id: false,
            handlers: Handlers::default(),
            version: None,
            is_single: false,
            prefetch: None,
            schedules: Declarations::default(),
            refused: None,
        }
    }

    /// Applies a valid value to the options, or remembers its error for the start.
    fn set<T, E: Into<EngineError>>(mut self, value: Result<T, E>, apply: impl FnOnce(&mut FleetOptions, T)) -> Self {
        match value {
            Ok(value) => apply(&mut self.options, value),
            Err(error) => self.refused = self.refused.or(Some(error.into())),
        }
        self
    }

    /// Sets the name that all instances of this worker share in the list of workers.
    #[must_use]
    pub fn worker_id(self, worker_id: impl AsRef<str>) -> Self {
        self.set(WorkerId::try_new(worker_id), |options, id| options.worker_id = id)
    }

    /// Names this instance of the worker; no two may run under one name. The default is the worker's name followed by
    /// a UUID.
    #[must_use]
    pub fn worker_instance_id(mut self, id: impl AsRef<str>) -> Self {
        self.has_instance_id = true;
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
    /// On the other nodes, the fleet's state is `Standby`. The worker of a server does not start with this option.
    #[must_use]
    pub fn single(mut self) -> Self {
        self.is_single = true;
        self
    }

    /// Sets its capabilities, such as `gpu`. It gets only executions whose policy requires no others.
    #[must_use]
    pub fn capabilities<C: AsRef<str>>(self, tokens: impl IntoIterator<Item = C>) -> Self {
        let tokens: Vec<_> = tokens.into_iter().collect();
        self.set(CapabilitySet::parse_offered(tokens.iter().map(C::as_ref)), |options, offered| {
            options.capabilities = offered;
        })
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

    /// Sets how many handler panics the worker tolerates within `window`. The default is 1,000 a minute on an
    /// embedded node, and no limit with a server.
    ///
    /// If handlers panic more often, the worker stops claiming tasks until you call `resume` on it.
    #[must_use]
    pub fn panics(mut self, most: usize, window: Duration) -> Self {
        self.options.panics_max = most;
        self.options.panics_window = window;
        self
    }

    /// Sets the time that a stopping worker waits after cancelling the tokens. It then drops the handlers that still
    /// run. A handler that has lost its lease is dropped after this time or one lease, whichever is longer.
    ///
    /// The default is 1 s on an embedded node, and 5 s with a server.
    #[must_use]
    pub fn cancel_grace(mut self, grace: Duration) -> Self {
        self.options.cancel_grace = grace;
        self
    }

    /// Sets the version of the program, which the list of workers shows.
    #[must_use]
    pub fn version(mut self, version: impl Into<String>) -> Self {
        self.version = Some(version.into());
        self
    }

    /// Claims up to `count` tasks beyond the slots, so that a free slot need not wait for a commit.
    ///
    /// By default a worker with handlers of at most 10 ms holds up to 50 ms of a backlog. 0 turns that off.
    ///
    /// A waiting task is renewed, and goes back when the worker stops or pauses. A task with a quota never waits.
    /// A task with a timeout waits only under the default, and only if the timeout is at least 10 s.
    /// `count` is at most [`SLOTS_MAX`](crate::SLOTS_MAX).
    ///
    /// The default holds at most 1,024 tasks or 4 MiB, and nothing if the worker has one slot. If a task has waited
    /// 250 ms for a slot, the worker gives all its prefetched tasks back.
    ///
    /// With an explicit count, urgent tasks skip the worker's queue as soon as it has capacity to claim them, and a
    /// worker that serves a fair lane prefetches at most one task per slot. If a prefetched task has a quota or a
    /// time limit, the worker gives it back and stops prefetching for a minute.
    ///
    /// Prefetched tasks start by priority and then by arrival, which may differ from the order of submission.
    #[must_use]
    pub fn prefetch(mut self, count: u32) -> Self {
        self.prefetch = Some(count);
        self
    }

    /// Sets the memory for journals between the runs of their executions. The default is 64 MiB.
    #[must_use]
    pub fn journal_cache(mut self, bytes: usize) -> Self {
        self.handlers.journals = Arc::new(Cache::new(bytes));
        self
    }

    /// Sets how long a task that this worker has no handler for waits for another worker. The default is ten
    /// minutes. If a worker has declared the task's kind, the task waits indefinitely. With zero, a plain task of
    /// an unknown kind fails its attempt immediately, and so does a task whose input has an unknown enum variant.
    ///
    /// A declined task is offered again within 5 s, or within a minute if no live worker has a handler for it. Each
    /// claim counts toward a quota's rate limit.
    #[must_use]
    pub fn wait_for_handlers(mut self, patience: Duration) -> Self {
        self.handlers.patience = Some(patience);
        self
    }

    /// Shares a value with all handlers, which extract it as `Data<T>`. One of each type.
    #[must_use]
    pub fn data<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.handlers.share(value);
        self
    }

    /// Registers the [handler](TaskHandler) of a [task](TaskDef). The worker does not start if
    /// two tasks have the same kind.
    ///
    /// The worker polls the task's lane, unless you set [`Self::lanes`]. It does not start if the handler takes a
    /// `Data<T>` that [`Self::data`] has not supplied.
    ///
    /// ```
    /// # use leasehold_sdk::{TaskDef, WorkerBuilder};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
    /// let worker = worker.task(MAIL, async |address: String| println!("mailing {address}"));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn task<I, O, Args>(mut self, task: TaskDef<I, O>, handler: impl TaskHandler<I, O, Args>) -> Self {
        let mut options = (task.task_options)();
        options.definition = Some(task.definition);
        self.handlers.add(task.kind().into(), handler.into_task_handler(), options);
        self
    }

    /// Registers the handler of a kind; a later one takes the place of an earlier.
    ///
    /// Prefer [`Self::task`], unless you know the kind only at run time or the payload is not JSON.
    ///
    /// ```
    /// # use leasehold_sdk::{HandlerError, Json, Payload, WorkerBuilder};
    /// # async fn example(worker: WorkerBuilder, kind: String) -> anyhow::Result<()> {
    /// let worker = worker.on(kind, async |Payload(number): Payload<u64>| Ok::<_, HandlerError>(Json(number * 2)));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn on<Marker>(mut self, kind: impl Into<Arc<str>>, handler: impl IntoHandler<Marker>) -> Self {
        self.handlers.add(kind.into(), handler.into_handler(), TaskOptions::new());
        self
    }

    /// Wraps each run of every handler and durable actor method. [`Next`] has an example.
    ///
    /// The middleware that you add first is the outermost. It sees every message, so pure methods are not batched.
    #[must_use]
    pub fn middleware<Fut>(mut self, middleware: impl Fn(Call, Next) -> Fut + Send + Sync + 'static) -> Self
    where
        Fut: Future<Output = HandlerOutcome> + Send + 'static,
    {
        self.handlers.middleware.push(middleware);
        self
    }

    /// For tests: starts a handler again from its first line after each step, and runs each pure method twice.
    ///
    /// An effect outside a step then repeats, as it would after a crash. Concurrent steps share one rerun.
    #[must_use]
    pub fn rerun(mut self) -> Self {
        self.handlers.middleware.reruns = true;
        self
    }

    /// Sets the options of steps for which neither they nor their task set any.
    #[must_use]
    pub fn step_defaults(mut self, defaults: StepDefaults) -> Self {
        self.handlers.step_defaults = defaults;
        self
    }

    /// Sets the [codec](crate::codec) of all values. Its clients need the same.
    #[must_use]
    pub fn codec(mut self, codec: Codec) -> Self {
        self.handlers.codec = codec;
        self
    }

    /// Sets the reaction to a bug in a workflow, for tasks that set none. By default the workflow parks.
    #[must_use]
    pub fn on_bug(mut self, on_bug: OnBug) -> Self {
        self.handlers.on_bug = on_bug;
        self
    }

    /// Declares all schedules of an owner, at the start and each minute. Each is named `owner:name`.
    ///
    /// A schedule that the owner declared earlier and that is missing here is retired.
    /// A second call adds to the set.
    ///
    /// ```
    /// # use leasehold_sdk::{Schedule, TaskDef, WorkerBuilder};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
    /// let nightly = Schedule::cron("nightly", "30 2 * * *").submit_task(MAIL, &"team@example.com".into());
    /// let worker = worker.schedules("billing", [nightly]);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn schedules(mut self, owner: impl Into<String>, schedules: impl IntoIterator<Item = Schedule>) -> Self {
        self.schedules.add(owner.into(), schedules);
        self
    }

    /// Registers a method of a [durable actor](crate::durable); a later one takes the place of an earlier.
    ///
    /// The worker serves the lanes of its methods with a second set of slots, so tasks that ask cannot starve them.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me, Method, WorkerBuilder};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
    /// async fn add(me: &mut Me<Cart>, item: String) -> anyhow::Result<usize> {
    ///     me.items.push(item);
    ///     Ok(me.items.len())
    /// }
    ///
    /// let worker = worker.method(ADD, add);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn method<A, I, O>(mut self, method: Method<A, I, O>, function: impl for<'a> MethodFn<'a, A, I, O>) -> Self
    where
        A: DurableActor,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + Send + 'static,
    {
        let method = Registered::new(&method, move |me, argument| function.begin(me, argument));
        self.handlers.add_method(method);
        self
    }

    /// Registers a method that takes [`Steps`](crate::Steps). Each of its runs starts from the stored state.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me, Method, Steps, WorkerBuilder};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn charge(_cents: u64, key: String) -> anyhow::Result<String> { Ok(key) }
    /// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
    /// const PAY: Method<Cart, u64, String> = Method::new("pay");
    ///
    /// async fn pay(me: &mut Me<Cart>, cents: u64, steps: Steps) -> anyhow::Result<String> {
    ///     let receipt = steps.run("charge", |step| charge(cents, step.idempotency_key())).await?;
    ///     me.items.clear();
    ///     Ok(receipt)
    /// }
    ///
    /// let worker = worker.method_with_steps(PAY, pay);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn method_with_steps<A, I, O>(
        mut self,
        method: Method<A, I, O>,
        function: impl for<'a> StepsMethodFn<'a, A, I, O>,
    ) -> Self
    where
        A: DurableActor,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + Send + 'static,
    {
        let mut method = Registered::new(&method, move |me, argument| match me.ctx() {
            Ok(steps) => function.begin(me, argument, steps),
            Err(error) => Box::pin(std::future::ready(Err(error))),
        });
        method.takes_steps = true;
        self.handlers.add_method(method);
        self
    }

    /// Registers a method that touches nothing but `me`. Up to 64 such messages of a key share one commit.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Method, WorkerBuilder};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
    /// let worker = worker.pure_method(ADD, |me, item| {
    ///     me.items.push(item);
    ///     Ok(me.items.len())
    /// });
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn pure_method<A, I, O>(
        mut self,
        method: Method<A, I, O>,
        function: impl Fn(&mut Me<A>, I) -> Result<O, HandlerError> + Send + Sync + 'static,
    ) -> Self
    where
        A: DurableActor,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + Send + 'static,
    {
        let mut method =
            Registered::new(&method, move |me, argument| Box::pin(std::future::ready(function(me, argument))));
        method.is_pure = true;
        self.handlers.add_method(method);
        self
    }

    /// Checks the options without calling the engine, and plans the fleets.
    pub(crate) fn plan(self, host: &dyn Host) -> EngineResult<Plan> {
        if let Some(error) = self.refused {
            return Err(error);
        }
        #[cfg(feature = "remote")]
        if self.is_single && matches!(self.source, Source::Server(_)) {
            return Err(EngineError::invalid_input("single: only a worker on an embedded node has this option"));
        }

        let mut options = self.options;
        if !self.has_instance_id {
            let id = format!("{}-{}", options.worker_id, host.entropy().uuid());
            options.worker_instance_id = WorkerInstanceId::try_new(id)?;
        }
        let mut fleets = self.handlers.fleets(&options, self.version.as_deref(), self.prefetch)?;
        options.validate()?;

        for (_, profile) in &mut fleets {
            profile.is_single = self.is_single;
        }
        Ok(Plan { fleets, handlers: self.handlers, schedules: self.schedules })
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
