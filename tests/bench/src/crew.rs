//! One worker of a bench, in the node or over HTTP.

use super::BenchResult;
use super::rig::{GRACE, Rig};
use leasehold::{RemoteError, RemoteWorker, Worker};
use leasehold_http::{HttpOptions, router, serve};
use leasehold_sdk::worker::KindHandler;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// The handlers of a worker by kind.
pub(super) type Handlers = Vec<(&'static str, Arc<dyn KindHandler>)>;

/// The node's HTTP server on the loopback interface. It ends with this value.
pub(super) struct Door {
    pub address: SocketAddr,
    requests: Arc<AtomicU64>,
    _server: AbortOnDropHandle<std::io::Result<()>>,
    _close: tokio_util::sync::DropGuard,
}

impl Door {
    pub async fn open(rig: &Rig) -> BenchResult<Self> {
        let engine = rig.node.engine();
        let options = HttpOptions::new(engine.env().options.partitions, rig.entropy.clone());
        let (listener, close) = (TcpListener::bind("127.0.0.1:0").await?, CancellationToken::new());
        let address = listener.local_addr()?;
        let requests = Arc::<AtomicU64>::default();
        let counted = requests.clone();
        let count = axum::middleware::map_request(move |request: axum::extract::Request| {
            counted.fetch_add(1, Ordering::Relaxed);
            std::future::ready(request)
        });
        let routes = router(Arc::new(engine.clone()), options).layer(count);
        let server = serve(listener, routes, close.clone().cancelled_owned());
        Ok(Self {
            address,
            requests,
            _server: AbortOnDropHandle::new(tokio::spawn(server)),
            _close: close.drop_guard(),
        })
    }

    /// Returns the number of requests since the last call.
    pub fn take_requests(&self) -> f64 {
        self.requests.swap(0, Ordering::Relaxed) as f64
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

/// A running worker.
pub(super) enum Crew {
    Local(Worker),
    Remote { stop: CancellationToken, ended: JoinHandle<Result<(), RemoteError>> },
}

impl Crew {
    /// Starts a worker behind the door, or without one in the node. Its handlers extract `Data<Arc<T>>`.
    pub async fn start<T: Send + Sync + 'static>(
        rig: &Rig,
        door: Option<&Door>,
        slots: u32,
        data: &Arc<T>,
        handlers: Handlers,
    ) -> BenchResult<Self> {
        let handlers = handlers.into_iter();
        if let Some(door) = door {
            let worker = RemoteWorker::new(&door.url(), None)?.slots(slots).data(data.clone());
            return Self::remote(handlers.fold(worker, |worker, (kind, handler)| worker.on(kind, handler)));
        }
        let worker = rig.worker(slots).data(data.clone());
        Ok(Self::Local(handlers.fold(worker, |worker, (kind, handler)| worker.on(kind, handler)).start().await?))
    }

    /// Runs a remote worker on a runtime of its own.
    pub fn remote(worker: RemoteWorker) -> BenchResult<Self> {
        let stop = CancellationToken::new();
        let (runtime, working) = (leasehold::embed::runtime()?, worker.run(stop.clone()));
        Ok(Self::Remote { stop, ended: tokio::task::spawn_blocking(move || runtime.block_on(working)) })
    }

    /// Awaits `work`, and then stops the worker once its last report is durable.
    pub async fn during<T>(self, work: impl Future<Output = BenchResult<T>>) -> BenchResult<T> {
        match self {
            Self::Local(worker) => {
                let (result, report) = (work.await?, worker.drain(GRACE).await);
                if report.given_back > 0 || report.stuck > 0 {
                    return Err(format!("the drain left work behind: {report:?}").into());
                }
                Ok(result)
            }
            Self::Remote { stop, ended } => {
                // A worker that fails cancels the token itself.
                let result = stop.run_until_cancelled(work).await;
                stop.cancel();
                ended.await??;
                result.ok_or("the worker has ended early")?
            }
        }
    }
}
