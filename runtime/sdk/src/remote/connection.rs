//! Starts a worker of a server, and watches it until it is stopped or the server refuses it.

use super::server::Server;
use super::{Addresses, RemoteError};
use crate::worker::declarations::Declaring;
use crate::worker::{Handlers, Origin, Plan, Worker, WorkerBuilder};
use leasehold_backend::background::BackgroundRuntime;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use leasehold_fleet::HandlerContext;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Starts a worker, and leaves it to a background task.
pub(crate) async fn start(builder: WorkerBuilder, addresses: Addresses) -> EngineResult<Worker> {
    let grace = builder.grace;
    let connection = Connection::open(addresses, builder.options.lease_ttl).await?;
    let plan = builder.plan(&connection.server)?;
    connection.server.check_version().await.map_err(|(_, error)| error)?;
    let (worker, declaring) = connection.start(plan).await?;

    let watched = worker.clone();
    tokio::spawn(async move {
        let Some(error) = connection.refusal(declaring, watched.stopped()).await else { return };
        tracing::error!(%error, "the worker stops, because the server has refused it");
        watched.stop_after(connection.usable(grace)).await;
    });
    Ok(worker)
}

/// Runs a worker until `stop` is cancelled or the server refuses it.
pub(super) async fn run(
    builder: WorkerBuilder,
    addresses: Addresses,
    stop: &CancellationToken,
) -> Result<(), RemoteError> {
    if builder.options.panics_max != usize::MAX {
        let detail = "panics: nothing could resume a worker that `run` drives; use `start`, or leave the limit out";
        return Err(RemoteError::of_start(EngineError::invalid_input(detail)));
    }

    let grace = builder.grace;
    let connection = Connection::open(addresses, builder.options.lease_ttl).await.map_err(RemoteError::of_start)?;
    let plan = builder.plan(&connection.server).map_err(RemoteError::of_start)?;
    let Some(checked) = stop.run_until_cancelled(connection.server.check_version()).await else { return Ok(()) };
    checked.map_err(|(refusal, _)| refusal)?;

    let (worker, declaring) = connection.start(plan).await.map_err(RemoteError::of_start)?;
    let refusal = connection.refusal(declaring, stop.cancelled()).await;

    stop.cancel();
    worker.stop_after(connection.usable(grace)).await;
    refusal.map_or(Ok(()), Err)
}

/// A worker's server, with the thread that sends its requests. Dropping it ends that thread and the worker.
struct Connection {
    server: Server,
    _ends_on_drop: DropGuard,
}

impl Connection {
    /// Starts the thread, and sends nothing. With its own thread, the worker renews its leases even while a handler
    /// blocks the application's runtime.
    async fn open(addresses: Addresses, lease_ttl: Duration) -> EngineResult<Self> {
        let runtime =
            BackgroundRuntime::start("leasehold-worker", 1).await.map_err(|error| EngineError::Transport {
                backend: "http",
                kind: BackendErrorKind::Other,
                message: format!("the worker's thread cannot be started: {error}"),
            })?;

        let server = Server::new(addresses.on_runtime(runtime.handle()).engine(), lease_ttl, runtime.background());
        let dropped = server.shared.dropped.clone();
        runtime.keep_until(dropped.clone().cancelled_owned());
        Ok(Self { server, _ends_on_drop: dropped.drop_guard() })
    }

    async fn start(&self, plan: Plan) -> EngineResult<(Worker, Declaring)> {
        let handler = |handlers: Arc<Handlers>| {
            Arc::new(move |task, context: HandlerContext<Server>| handlers.run(task, Origin::Remote(context.erased())))
                as _
        };
        plan.start(&self.server, handler).await
    }

    /// Returns the time to wait for running handlers. A server that refuses the polls would refuse their results too.
    fn usable(&self, grace: Duration) -> Duration {
        if self.server.shared.refused.initialized() { Duration::ZERO } else { grace }
    }

    /// Repeats the declarations until `end`. Returns earlier if the server permanently refuses them or the polls.
    async fn refusal(&self, mut declaring: Declaring, end: impl Future<Output = ()>) -> Option<RemoteError> {
        tokio::select! {
            biased;
            refusal = self.server.shared.refused.wait() => Some(refusal.clone()),
            () = end => None,
            refusal = declaring.repeat(&self.server) => Some(RemoteError::of_start(refusal)),
        }
    }
}
