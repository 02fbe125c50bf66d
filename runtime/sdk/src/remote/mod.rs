//! Workers in other processes than the engine's: the same handlers, over HTTP.
//!
//! The worker is the same fleet as in the engine's process. Each poll asks for one task for each free slot.
//! Completions, failures, renewals and the next poll share a request when they are pending together.

mod addresses;
mod error;
mod outage;
mod polls;
mod server;

pub(crate) use addresses::Addresses;
pub use error::RemoteError;

use crate::worker::declarations::{Declarations, Declaring};
use crate::worker::{Handlers, Origin};
use futures::future::join_all;
use leasehold_backend::background::BackgroundRuntime;
use leasehold_contract::EngineResult;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use leasehold_fleet::{FleetHandle, FleetOptions, HandlerContext, Host};
use server::Server;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A worker that reaches its engine by HTTP.
///
/// It runs the same handlers as an embedded worker, except that `Context` and `ActorHandler` fail the attempt here.
/// It sends its requests from its own thread, so a handler that blocks your runtime does not lose its lease.
///
/// ```
/// # use leasehold_sdk::{RemoteWorker, TaskDef};
/// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
///
/// async fn double(number: u64) -> u64 {
///     number * 2
/// }
///
/// # async fn example(token: &str) -> anyhow::Result<()> {
/// let stop = tokio_util::sync::CancellationToken::new(); // cancel it for a graceful shutdown
/// RemoteWorker::new("http://127.0.0.1:7420", Some(token))?.slots(8).task(DOUBLE, double).run(stop).await?;
/// # Ok(())
/// # }
/// ```
pub struct RemoteWorker {
    addresses: Addresses,
    worker_id: String,
    instance_id: Option<String>,
    lanes: Vec<String>,
    capabilities: Vec<String>,
    slots: u32,
    prefetch: Option<u32>,
    schedules: Declarations,
    lease_ttl: Duration,
    grace: Duration,
    cancel_grace: Duration,
    handlers: Handlers,
    version: Option<String>,
}

impl RemoteWorker {
    /// A worker of the server at `http[s]://host[:port]`, with the defaults: the
    /// name `worker`, the lane `default`, no capabilities, 64 slots, leases
    /// of 30 seconds.
    ///
    /// The worker does not follow redirects or read `HTTPS_PROXY`.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`].
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, RemoteError> {
        Ok(Self {
            addresses: Addresses::new(url, token)?,
            worker_id: "worker".to_owned(),
            instance_id: None,
            version: None,
            lanes: vec![crate::DEFAULT_LANE.to_owned()],
            capabilities: Vec::new(),
            slots: 64,
            prefetch: None,
            schedules: Declarations::default(),
            lease_ttl: Duration::from_secs(30),
            // Together they stay below the 30 seconds after which Kubernetes kills a pod.
            grace: Duration::from_secs(20),
            cancel_grace: Duration::from_secs(5),
            handlers: Handlers::default(),
        })
    }

    /// Adds the address of another node of the same cluster, with the same token and authorities.
    ///
    /// The worker stays with one address until it fails.
    ///
    /// Each address has 30 s to answer a report, and 32 s to answer a poll. For a renewal it has a sixth of the lease
    /// but at least 1 s, which leaves time to try the other addresses.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`].
    pub fn or(mut self, url: &str) -> Result<Self, RemoteError> {
        self.addresses = self.addresses.or(url)?;
        Ok(self)
    }

    /// Trusts the certificate authorities in this PEM file instead of the system's.
    ///
    /// The file may also be a single DER certificate. Client certificates are not supported. Without this call, the
    /// worker reads the file that `LEASEHOLD_CA_FILE` names.
    ///
    /// A worker exits on a certificate error if it has never reached the server. Once it has connected, it treats such
    /// errors as an outage and keeps retrying.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`] if the file is unreadable or holds no certificate.
    pub fn ca_file(mut self, path: impl AsRef<std::path::Path>) -> Result<Self, RemoteError> {
        self.addresses = self.addresses.ca_file(path.as_ref())?;
        Ok(self)
    }

    /// Sets the name that all instances of this program share in the list of workers.
    #[must_use]
    pub fn worker_id(mut self, worker_id: impl Into<String>) -> Self {
        self.worker_id = worker_id.into();
        self
    }

    /// Names this instance of the worker; no two may run under one name.
    #[must_use]
    pub fn worker_instance_id(mut self, id: impl Into<String>) -> Self {
        self.instance_id = Some(id.into());
        self
    }

    /// Sets the lanes from which it claims, in place of the lanes of its tasks.
    ///
    /// The worker always polls its actors' lanes too.
    #[must_use]
    pub fn lanes<L: Into<String>>(mut self, lanes: impl IntoIterator<Item = L>) -> Self {
        self.handlers.has_explicit_lanes = true;
        self.lanes = lanes.into_iter().map(Into::into).collect();
        self
    }

    /// Sets its capabilities, such as `gpu`. It gets only executions whose policy requires no others.
    #[must_use]
    pub fn capabilities<C: Into<String>>(mut self, tokens: impl IntoIterator<Item = C>) -> Self {
        self.capabilities = tokens.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the number of executions that run at once; at least 1.
    ///
    /// Actor methods have a separate pool of the same size.
    #[must_use]
    pub fn slots(mut self, slots: u32) -> Self {
        self.slots = slots.max(1);
        self
    }

    /// Sets the duration of each lease, which is renewed every third of that time.
    #[must_use]
    pub fn lease_ttl(mut self, ttl: Duration) -> Self {
        self.lease_ttl = ttl;
        self
    }

    /// Sets the time that a stopping worker lets its handlers finish before it cancels their tokens. The default is
    /// 20 seconds.
    #[must_use]
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Sets the time that a stopping worker waits for its handlers after cancelling their tokens. It then drops them
    /// and releases their leases. A handler that has lost its lease is dropped after this time or one lease, whichever
    /// is longer.
    ///
    /// The default is 5 s.
    #[must_use]
    pub fn cancel_grace(mut self, grace: Duration) -> Self {
        self.cancel_grace = grace;
        self
    }

    crate::worker::builder_methods!();

    /// Works until `stop` is cancelled. The worker then stops claiming, gives its handlers the [`Self::grace`] to
    /// finish, and returns the unfinished tasks to their queue.
    ///
    /// # Errors
    ///
    /// Fails if the server permanently refuses its claims, for example for a wrong token
    /// or lane, or if it refuses its schedules. Temporary failures are retried.
    pub async fn run(self, stop: CancellationToken) -> Result<(), RemoteError> {
        if stop.is_cancelled() {
            return Ok(());
        }

        // Requests are sent from a thread of their own, so that a handler which blocks the application's runtime cannot
        // stop the renewal of leases.
        let runtime = BackgroundRuntime::start("leasehold-worker", 1)
            .await
            .map_err(|error| RemoteError::Unreachable(format!("the worker's thread cannot be started: {error}")))
            .inspect_err(|_| stop.cancel())?;
        let engine = self.addresses.clone().on_runtime(runtime.handle()).engine();
        let server = Server::new(engine, self.lease_ttl, runtime.background());
        let shared = server.shared.clone();
        let _dropped = shared.dropped.drop_guard_ref();
        runtime.keep_until(shared.dropped.clone().cancelled_owned());

        let grace = self.grace;
        let (fleets, mut declaring) =
            self.start(server.clone()).await.map_err(RemoteError::invalid).inspect_err(|_| stop.cancel())?;
        let refused = tokio::select! {
            biased;
            refusal = shared.refused.wait() => Some(refusal.clone()),
            () = stop.cancelled() => None,
            never = server.watch_version() => match never {},
            refusal = declaring.repeat(&server) => Some(RemoteError::invalid(refusal)),
        };

        stop.cancel();
        // A server that refuses the worker would refuse its results too.
        let grace = if shared.refused.initialized() { Duration::ZERO } else { grace };
        join_all(fleets.iter().map(|fleet| fleet.stop_after(grace))).await;
        refused.map_or(Ok(()), Err)
    }

    /// Validates the options, declares the schedules, and starts the fleets.
    async fn start(self, server: Server) -> EngineResult<(Vec<FleetHandle>, Declaring)> {
        let instance = self.instance_id.unwrap_or_else(|| format!("{}-{}", self.worker_id, server.entropy().uuid()));
        let options = FleetOptions {
            worker_id: WorkerId::try_new(self.worker_id)?,
            worker_instance_id: WorkerInstanceId::try_new(instance)?,
            lanes: self.lanes.iter().map(LaneId::try_new).collect::<Result<_, _>>()?,
            capabilities: CapabilitySet::parse_offered(self.capabilities.iter().map(String::as_str))?,
            slots: self.slots,
            lease_ttl: self.lease_ttl,
            // Nobody could resume this fleet, so panics never stop its claims.
            panics_max: usize::MAX,
            panics_window: Duration::ZERO,
            cancel_grace: self.cancel_grace,
        };

        let plans = self.handlers.fleets(&options, self.version.as_deref(), self.prefetch)?;
        let declaring = self.schedules.begin(&server, &options, &self.handlers).await?;

        let handlers = Arc::new(self.handlers);
        let mut fleets = Vec::new();
        let handler =
            Arc::new(move |task, context: HandlerContext<Server>| handlers.run(task, Origin::Remote(context.erased())));
        for (options, mut profile) in plans {
            profile.has_no_handler = declaring.has_no_handler;
            fleets.push(FleetHandle::start_as(server.clone(), options, profile, handler.clone()).await?);
        }
        Ok((fleets, declaring))
    }
}

impl std::fmt::Debug for RemoteWorker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RemoteWorker")
            .field("worker_id", &self.worker_id)
            .field("lanes", &self.lanes)
            .field("kinds", &self.handlers.by_kind.keys())
            .finish_non_exhaustive()
    }
}
