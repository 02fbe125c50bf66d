//! A node inside your program, with its options, the details of its live actors, and its dashboard.

#[cfg(feature = "dashboard")]
pub mod dashboard;

#[cfg(feature = "http")]
pub use crate::health::http_defaults;
pub use crate::runtime::runtime;
pub use leasehold_actors::{EngineHandle, EngineOptions, ShutdownReport, WaitpointKey};
#[cfg(feature = "memory")]
pub use leasehold_memory::MemoryStore;
#[cfg(feature = "redis")]
pub use leasehold_redis::Durability;
pub use leasehold_sdk::ActorOptions;
pub use leasehold_sdk::live::{Gap, LiveActorBuilder, LiveAsk, LiveMethodFn, LiveValue, Subscriber};
#[cfg(feature = "sqlite")]
pub use leasehold_sqlite::Synchronous;

use crate::runtime::engine_threads;
use leasehold_actors::Env;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_backend::background::BackgroundRuntime;
use leasehold_backend::{Backend, Clock, Entropy, StoreError, SystemClock, SystemEntropy};
use leasehold_contract::EngineResult;
use leasehold_core::error::{BackendErrorKind, EngineError};
use leasehold_sdk::{Client, DrainReport, WorkerBuilder};
use std::sync::Arc;
use std::time::Duration;

/// The largest offset between this machine's clock and the store's that is not logged.
const CLOCK_OFF_MS: u64 = 2_000;

/// Which store a node is opened on.
enum Store {
    #[cfg(feature = "sqlite")]
    Sqlite(leasehold_sqlite::SqliteOptions),
    #[cfg(feature = "postgres")]
    Postgres(leasehold_postgres::PostgresOptions),
    #[cfg(feature = "redis")]
    Redis(leasehold_redis::RedisOptions),
    #[cfg(feature = "memory")]
    Memory(leasehold_memory::MemoryStore),
    Backend(Arc<dyn Backend>),
}

impl Store {
    /// Returns the name of a store that the node opens itself, and that can therefore use the node's own runtime.
    const fn opened_by_node(&self) -> Option<&'static str> {
        match self {
            #[cfg(feature = "sqlite")]
            Self::Sqlite(_) => Some("sqlite"),
            #[cfg(feature = "postgres")]
            Self::Postgres(_) => Some("postgres"),
            #[cfg(feature = "redis")]
            Self::Redis(_) => Some("redis"),
            _ => None,
        }
    }

    /// Returns the URL of a store on a server.
    fn url(&self) -> Option<String> {
        match self {
            #[cfg(feature = "postgres")]
            Self::Postgres(options) => Some(options.url.clone()),
            #[cfg(feature = "redis")]
            Self::Redis(options) => options.urls.first().cloned(),
            _ => None,
        }
    }
}

/// Configures a [`Node`]. Choose one store, and add [`Self::cluster`] if several processes share that store.
///
/// ```
/// # use leasehold::{Node, PostgresOptions, cluster};
/// # async fn example() -> anyhow::Result<()> {
/// let on_a_file = Node::builder().sqlite("work.db").open().await?;
///
/// // Without `cluster`, a second copy is a standby that rejects all submits, also while a deploy overlaps two copies.
/// let cluster = cluster::listen("0.0.0.0:7421".parse()?, None).await?;
/// let store = PostgresOptions::new("postgres://shop@db/shop");
/// let on_a_server = Node::builder().postgres(store).cluster(cluster).open().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Default)]
pub struct NodeBuilder {
    store: Option<Store>,
    options: EngineOptions,
    clock: Option<Arc<dyn Clock>>,
    entropy: Option<Arc<dyn Entropy>>,
    cluster: Option<ClusterOptions>,
    /// True if retention is to remove nothing.
    pub(crate) keeps_all: bool,
    shares_runtime: bool,
    upgrades_store: bool,
}

impl NodeBuilder {
    /// On one SQLite file, made when it is missing. Every acknowledged write
    /// survives the loss of power.
    #[cfg(feature = "sqlite")]
    #[must_use]
    pub fn sqlite(self, path: impl Into<std::path::PathBuf>) -> Self {
        self.sqlite_with(leasehold_sqlite::SqliteOptions::new(path))
    }

    /// On one SQLite file, with options.
    ///
    /// ```
    /// # use leasehold::{Node, SqliteOptions};
    /// # async fn example() -> anyhow::Result<()> {
    /// let options = SqliteOptions { readers: 8, ..SqliteOptions::new("work.db") };
    /// let node = Node::builder().sqlite_with(options).open().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "sqlite")]
    #[must_use]
    pub fn sqlite_with(mut self, options: leasehold_sqlite::SqliteOptions) -> Self {
        self.store = Some(Store::Sqlite(options));
        self
    }

    /// On a PostgreSQL database.
    ///
    /// ```
    /// # use leasehold::{Node, PostgresOptions};
    /// # async fn example() -> anyhow::Result<()> {
    /// let options = PostgresOptions::new("postgres://shop@db/shop?sslmode=verify-full");
    /// let node = Node::builder().postgres(options).open().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "postgres")]
    #[must_use]
    pub fn postgres(mut self, options: leasehold_postgres::PostgresOptions) -> Self {
        self.store = Some(Store::Postgres(options));
        self
    }

    /// On a Valkey or Redis server or Cluster.
    ///
    /// ```
    /// # use leasehold::{Node, RedisOptions};
    /// # async fn example() -> anyhow::Result<()> {
    /// let node = Node::builder().redis(RedisOptions::new("rediss://cache.example:6379")).open().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "redis")]
    #[must_use]
    pub fn redis(mut self, options: leasehold_redis::RedisOptions) -> Self {
        self.store = Some(Store::Redis(options));
        self
    }

    /// In memory: gone with the node. For tests and trials.
    #[cfg(feature = "memory")]
    #[must_use]
    pub fn memory(self) -> Self {
        // The store needs a unique identity, by which a codec tells the stored objects of two engines apart.
        let identity = SystemEntropy::default().uuid();
        self.memory_store(leasehold_memory::MemoryStore::with_identity(identity))
    }

    /// In a store in memory that outlives the node.
    #[cfg(feature = "memory")]
    #[must_use]
    pub fn memory_store(mut self, store: leasehold_memory::MemoryStore) -> Self {
        self.store = Some(Store::Memory(store));
        self
    }

    /// On a store that is open already. It must be given this builder's
    /// clock.
    #[must_use]
    pub fn backend(mut self, backend: Arc<dyn Backend>) -> Self {
        self.store = Some(Store::Backend(backend));
        self
    }

    /// Sizes, times and switches.
    #[must_use]
    pub fn options(mut self, options: EngineOptions) -> Self {
        self.options = options;
        self
    }

    /// Sets the clock; the default is the machine's clock.
    #[must_use]
    pub fn clock(mut self, clock: Arc<dyn Clock>) -> Self {
        self.clock = Some(clock);
        self
    }

    /// Sets the source of randomness; the default is the operating system.
    #[must_use]
    pub fn entropy(mut self, entropy: Arc<dyn Entropy>) -> Self {
        self.entropy = Some(entropy);
        self
    }

    /// Makes the node a member of the cluster on its store. See [`crate::cluster`].
    ///
    /// If [`EngineOptions::node_lease`] and [`EngineOptions::heartbeat_every`] have their default values, the node uses
    /// 6 s and 2 s instead, so that other nodes take over before the leases of workers expire.
    #[must_use]
    pub fn cluster(mut self, options: ClusterOptions) -> Self {
        self.cluster = Some(options);
        self
    }

    /// Lets a node in a cluster upgrade a store of an older format, as `leasehold migrate` does. Without this call,
    /// such a node refuses the store. A node outside a cluster always upgrades it.
    ///
    /// Back up the store first, because older versions cannot use it afterwards. [`open`](Self::open) waits until all
    /// older nodes have stopped.
    #[must_use]
    pub fn upgrade_store(mut self) -> Self {
        self.upgrades_store = true;
        self
    }

    /// Keeps the engine on the caller's runtime. That saves `leasehold serve`, which has no handlers that could block
    /// the engine, two thread switches per request.
    #[doc(hidden)]
    #[must_use]
    pub fn on_current_runtime(mut self) -> Self {
        self.shares_runtime = true;
        self
    }

    /// Opens the store and serves it. Work that was under way when the store
    /// was last used goes on.
    ///
    /// The engine gets its own threads, so your code cannot block it. With the memory store, a [`Self::clock`] or a
    /// [`Self::backend`], it runs on the caller's runtime instead. Either way it stops when that runtime shuts down.
    ///
    /// The engine starts as many threads as your runtime has, but leaves one core free on a multi-core machine. These
    /// threads stop with the node.
    ///
    /// It does not wait for a store that is unreachable or still starting, but returns a `transport` error of the kind
    /// `Timeout`.
    ///
    /// # Errors
    ///
    /// `invalid_input` without a store; `transport` for what the store
    /// refuses, such as a file that another process has open.
    pub async fn open(mut self) -> EngineResult<Node> {
        // Shorten the lease for a cluster. `leasehold serve`, which shares its runtime, has done that already.
        if self.cluster.is_some() && !self.shares_runtime {
            let (options, defaults) = (&mut self.options, EngineOptions::default());
            let lease = Some(options.node_lease).filter(|lease| *lease != defaults.node_lease);
            let heartbeat = Some(options.heartbeat_every).filter(|every| *every != defaults.heartbeat_every);
            (options.node_lease, options.heartbeat_every) = crate::cluster::lease_and_heartbeat(lease, heartbeat);
        }

        // The server, which shares its runtime, has its own message that names its settings.
        let runs_alone = self.cluster.is_none() && !self.shares_runtime;
        let node = self.open_on_runtime().await?;
        if runs_alone {
            warn_if_standby(&node.engine);
        }
        Ok(node)
    }

    /// Opens the node on its own runtime, where the store allows that.
    async fn open_on_runtime(self) -> EngineResult<Node> {
        let may_move = self.clock.is_none() && !self.shares_runtime;
        let store = self.store.as_ref().and_then(Store::opened_by_node).filter(|_| may_move);
        let opening = Box::pin(self.open_here());
        let Some(store) = store else { return opening.await };

        let threads = tokio::runtime::Handle::current().metrics().num_workers().min(engine_threads());
        let runtime = BackgroundRuntime::start("leasehold-node", threads).await.map_err(|error| {
            refused(store, StoreError::refused(format!("The node's threads cannot be started: {error}.")))
        })?;
        let node = runtime.background().run(opening).await.ok_or(EngineError::Unavailable { op: "open" })??;
        runtime.keep_until(node.engine.ended());
        Ok(node)
    }

    /// Opens the node on the current runtime.
    async fn open_here(self) -> EngineResult<Node> {
        let url = self.store.as_ref().and_then(Store::url);
        // A given clock may belong to the caller's runtime.
        let heartbeat_has_own_thread = url.is_some() && self.clock.is_none();
        let clock = self.clock.unwrap_or_else(|| Arc::new(SystemClock::default()));
        let entropy = self.entropy.unwrap_or_else(|| Arc::new(SystemEntropy::default()));

        #[cfg(feature = "sqlite")]
        let mut sqlite = None;
        let (backend, label) = match self.store {
            None => {
                return Err(EngineError::invalid_input(
                    "store: none was chosen; call sqlite(), postgres(), redis(), memory() or backend() on the builder",
                ));
            }
            #[cfg(feature = "sqlite")]
            Some(Store::Sqlite(options)) => {
                let opened = leasehold_sqlite::SqliteBackend::open(options, clock.clone()).await;
                let opened = Arc::new(opened.map_err(|error| refused("sqlite", error))?);
                let backend: Arc<dyn Backend> = sqlite.insert(opened).clone();
                (backend, "sqlite")
            }
            #[cfg(feature = "postgres")]
            Some(Store::Postgres(options)) => {
                let opened = leasehold_postgres::PostgresBackend::open(options).await;
                let backend: Arc<dyn Backend> = Arc::new(opened.map_err(|error| refused("postgres", error))?);
                (backend, "postgres")
            }
            #[cfg(feature = "redis")]
            Some(Store::Redis(options)) => {
                let opened = leasehold_redis::RedisBackend::open(options).await;
                let backend: Arc<dyn Backend> = Arc::new(opened.map_err(|error| refused("redis", error))?);
                (backend, "redis")
            }
            #[cfg(feature = "memory")]
            Some(Store::Memory(store)) => {
                let backend = leasehold_memory::MemoryBackend::new(store, clock.clone()).exclusively();
                let backend: Arc<dyn Backend> = Arc::new(backend);
                (backend, "memory")
            }
            Some(Store::Backend(backend)) => {
                let label = backend.tag().as_str();
                (backend, label)
            }
        };

        let mut env = Env::new(backend.clone(), clock, entropy, self.options);
        env.keeps_all = self.keeps_all;
        env.upgrades_store = self.upgrades_store;
        match Box::pin(start(env, self.cluster, url, heartbeat_has_own_thread)).await {
            Ok((engine, cluster_address)) => Ok(Node {
                engine,
                cluster_address,
                #[cfg(feature = "sqlite")]
                sqlite,
            }),
            Err(error) => {
                // Release the lock on a SQLite file, so that the caller can try again.
                backend.close().await;
                Err(refused(label, error))
            }
        }
    }
}

/// Starts the engine, and returns it with its address in the cluster.
async fn start(
    mut env: Env,
    cluster: Option<ClusterOptions>,
    store_url: Option<String>,
    heartbeat_has_own_thread: bool,
) -> Result<(EngineHandle, Option<String>), StoreError> {
    let mut address = None;
    if let Some(cluster) = cluster {
        let cluster = crate::cluster::complete(cluster, store_url).await?;
        address = Some(cluster.address.clone());
        env = env.clustered(cluster);
    }

    let no_thread = |error| StoreError::refused(format!("The heartbeat thread cannot be started: {error}."));
    let mut thread = None;
    if heartbeat_has_own_thread {
        // On a thread of their own, load cannot delay the heartbeats.
        let started = BackgroundRuntime::start("heartbeat", 1).await.map_err(no_thread)?;
        env.heartbeat_runtime = Some(thread.insert(started).handle().clone());
    }
    let engine = EngineHandle::start(env).await?;
    if let Some(thread) = thread {
        let ended = engine.ended();
        tokio::spawn(async move {
            ended.await;
            drop(thread);
        });
    }

    let offset_ms = engine.env().time.offset_ms();
    if offset_ms.unsigned_abs() > CLOCK_OFF_MS {
        tracing::warn!(
            "this machine's clock is {} s {} the store's. Leases, delays and deadlines follow the store's clock, so \
             work is safe, but the times in this log differ from them. Synchronise both machines, for example with NTP",
            (offset_ms.unsigned_abs() + 500) / 1000,
            if offset_ms > 0 { "behind" } else { "ahead of" }
        );
    }
    Ok((engine, address))
}

fn warn_if_standby(engine: &EngineHandle) {
    if !engine.router().routes().unserved().is_empty() {
        tracing::warn!(
            "this node is a standby and rejects submits, because another node holds the store. It takes over once that \
             node has stopped, or its lease has expired after a crash. To run several copies at once, as a rolling \
             deploy does, add `.cluster(..)` to the builder of each"
        );
    }
}

impl std::fmt::Debug for NodeBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeBuilder").field("options", &self.options).finish_non_exhaustive()
    }
}

/// Converts an error from opening or copying a store. The kind `Timeout` tells the caller that a retry may succeed.
fn refused(backend: &'static str, error: StoreError) -> EngineError {
    let kind = match &error {
        StoreError::Busy { .. } | StoreError::Unknown { .. } => BackendErrorKind::Timeout,
        _ => BackendErrorKind::Other,
    };
    let message = if let StoreError::Busy { message, .. } = error { message } else { error.to_string() };
    EngineError::Transport { backend, kind, message }
}

/// The engine, running in your process. Clones share one node, and dropping them does not stop it.
///
/// ```
/// # use leasehold::{Node, TaskDef};
/// # use std::time::Duration;
/// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
///
/// async fn double(number: u64) -> u64 {
///     number * 2
/// }
///
/// # async fn example() -> anyhow::Result<()> {
/// let node = Node::builder().sqlite("work.db").open().await?;
/// node.worker("math").task(DOUBLE, double).start().await?;
/// node.client().submit_task(DOUBLE, &21).await?;
///
/// tokio::signal::ctrl_c().await?;
/// node.shutdown_gracefully(Duration::from_secs(15)).await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Node {
    engine: EngineHandle,
    cluster_address: Option<String>,
    #[cfg(feature = "sqlite")]
    sqlite: Option<Arc<leasehold_sqlite::SqliteBackend>>,
}

impl Node {
    /// Begins to describe a node.
    ///
    /// ```
    /// # use leasehold::Node;
    /// # async fn example() -> anyhow::Result<()> {
    /// let node = Node::builder().sqlite("work.db").open().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn builder() -> NodeBuilder {
        NodeBuilder::default()
    }

    /// A client.
    ///
    /// ```
    /// # use leasehold::{Node, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// node.client().submit_task(MAIL, &"ann@example.com".into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn client(&self) -> Client {
        Client::embedded(self.engine.clone())
    }

    /// A worker of this name, to be given handlers and started.
    ///
    /// ```
    /// # use leasehold::{Node, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// node.worker("mailer").slots(8).task(MAIL, async |to: String| println!("mailing {to}")).start().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn worker(&self, name: impl AsRef<str>) -> WorkerBuilder {
        WorkerBuilder::embedded(self.engine.clone()).worker_id(name)
    }

    /// Begins to register a [`LiveActor`](crate::LiveActor). Add its methods, and then call `start`.
    ///
    /// ```
    /// # use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Node};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # const SAY: Method<Room, String> = Method::new("say");
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// async fn say(me: &mut Live<Room>, text: String) -> anyhow::Result<()> {
    ///     me.lines.push(text);
    ///     Ok(())
    /// }
    ///
    /// node.live_actor::<Room>().method(SAY, say).start()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn live_actor<A: crate::LiveActor>(&self) -> LiveActorBuilder<A> {
        LiveActorBuilder::new(self.engine.clone())
    }

    /// Tells the node that a transaction with a submit has committed, so that the task starts immediately. Without this
    /// call, the node finds the task within two seconds.
    ///
    /// ```
    /// # use leasehold::Node;
    /// # async fn example(node: Node, transaction: sqlx::PgTransaction<'_>) -> anyhow::Result<()> {
    /// transaction.commit().await?;
    /// node.announce();
    /// # Ok(())
    /// # }
    /// ```
    pub fn announce(&self) {
        self.engine.announce();
    }

    /// The engine, for every operation there is.
    ///
    /// ```
    /// # use leasehold::Node;
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// let for_prometheus = node.engine().metrics().await;
    /// # Ok(())
    /// # }
    /// ```
    pub fn engine(&self) -> &EngineHandle {
        &self.engine
    }

    /// Returns the address at which other nodes reach this one, or `None` without a cluster.
    pub fn cluster_address(&self) -> Option<&str> {
        self.cluster_address.as_deref()
    }

    /// Writes a verified copy of the SQLite store to a new file, while work goes
    /// on. The copy holds everything acknowledged before the call, even if the
    /// store's file was deleted. To restore it, open a node on it.
    ///
    /// The copy includes your application's tables in the same file. It appears only once it is complete, and only its
    /// owner can read it. An existing file is never overwritten. When a server first starts from the copy, it logs the
    /// names of all valid API keys, because a restore brings back revoked ones.
    ///
    /// ```
    /// # use leasehold::Node;
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// node.backup("/backups/monday.db").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` on another store; `transport` when the target exists or
    /// cannot be written.
    #[cfg(feature = "sqlite")]
    pub async fn backup(&self, target: impl AsRef<std::path::Path>) -> EngineResult<()> {
        self.sqlite()?.backup(target.as_ref()).await.map_err(|error| refused("sqlite", error))
    }

    /// Returns the same copy as [`Self::backup`] in a file without a name, to be
    /// sent elsewhere.
    ///
    /// ```
    /// # use leasehold::Node;
    /// # async fn example(node: Node, upload: &mut impl std::io::Write) -> anyhow::Result<()> {
    /// std::io::copy(&mut node.snapshot().await?, upload)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` on another store; `transport` when neither the store's
    /// folder nor the temporary folder has room.
    #[cfg(feature = "sqlite")]
    pub async fn snapshot(&self) -> EngineResult<std::fs::File> {
        self.sqlite()?.snapshot().await.map_err(|error| refused("sqlite", error))
    }

    #[cfg(feature = "sqlite")]
    fn sqlite(&self) -> EngineResult<&leasehold_sqlite::SqliteBackend> {
        self.sqlite.as_deref().ok_or_else(|| {
            EngineError::invalid_input(
                "backup: this node does not use a SQLite store; use pg_dump for PostgreSQL and an RDB snapshot for \
                 Redis or Valkey (docs/backup.md)",
            )
        })
    }

    /// Shuts the node down without losing accepted work. Call it once, at the end of your program, after your own
    /// callers have finished: it does not wait for their asks to other nodes.
    ///
    /// The node drains its fleets, hands its partitions to the rest of the cluster, finishes or forwards the messages
    /// of its live actors, runs their stop hooks, and closes the store.
    ///
    /// Fleets stop claiming tasks, and their running handlers get the `grace` period to finish. Meanwhile, actors work
    /// through their mailboxes. When the mailboxes are empty, or after a quarter of `grace`, the node leaves the
    /// cluster and forwards any remaining messages to the new owners. If no other node can take over, the actors finish
    /// their messages on this node. Once the fleets have stopped, actors accept new messages only from other actors.
    /// The stop hooks run, and the store closes. While the hooks run, actors accept an `ask` from any sender again, so
    /// that a hook can call another actor from a spawned tokio task.
    ///
    /// During the shutdown, `grace` replaces the usual time limits for messages and `on_stop`. A message that is still
    /// running at the end of `grace` gets 2 more seconds.
    ///
    /// When `grace` is over, handlers get their `cancel_grace`, and their tasks return to the queue. Messages that are
    /// still queued are dropped and counted in the log. The stop hooks still run, which takes up to 7 more seconds.
    ///
    /// ```
    /// # async fn example(node: leasehold::Node) {
    /// let report = node.shutdown_gracefully(std::time::Duration::from_secs(15)).await;
    /// assert_eq!(report.dropped_messages, 0);
    /// # }
    /// ```
    pub async fn shutdown_gracefully(&self, grace: Duration) -> ShutdownReport {
        Box::pin(self.engine.shutdown_gracefully(grace)).await
    }

    /// Drains all workers, as [`Worker::drain`](leasehold_sdk::Worker::drain) does, and waits for the messages of
    /// live actors. It then rejects new work and waits for calls in progress. Each of the two phases has `grace`.
    ///
    /// It does not leave the cluster, run the stop hooks of live actors or close the store. Most programs want
    /// [`Self::shutdown_gracefully`].
    ///
    /// ```
    /// # use leasehold::Node;
    /// # use std::time::Duration;
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// let report = node.drain(Duration::from_secs(15)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `timeout` if calls are still in progress after `grace`.
    pub async fn drain(&self, grace: Duration) -> EngineResult<DrainReport> {
        self.engine.drain_node(grace).await
    }

    /// Stops the node immediately and closes its store. Running tasks run again later, but live actors lose their
    /// queued messages, and their stop hooks do not run. Most programs want [`Self::shutdown_gracefully`].
    ///
    /// ```
    /// # use leasehold::Node;
    /// # async fn example(node: Node) -> anyhow::Result<()> {
    /// node.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn shutdown(&self) {
        self.engine.shutdown().await;
    }
}
