//! The remote worker: a process of its own that knows the node by its HTTP
//! address alone.

use super::workload::{Job, LEASE_TTL, ORDER, PACK, REMOTE, REMOTE_CAPABILITY, REMOTE_LANE, STALL};
use super::{endpoint, order, wallets};
use leasehold::{Data, HandlerError, Json, Payload, RemoteWorker, TaskInfo};
use leasehold_backend::{Clock, SystemClock};
use leasehold_cli::{DemoWorkerArgs, output};
use leasehold_client::HttpEngine;
use leasehold_contract::{Leases, RenewLease};
use serde_json::{Value, json};
use std::error::Error;
use std::io::Read;
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// The number of executions that the worker runs at once.
const SLOTS: u32 = 16;

/// Why the worker cannot go on.
type Failure = Box<dyn Error + Send + Sync>;

/// Runs the worker, whose instance is named by the only argument beside the
/// address, until its input is closed, as it is when the demo ends or dies.
pub async fn worker(args: DemoWorkerArgs) -> ExitCode {
    let ended = tokio::select! {
        ended = serve(args) => ended,
        () = input_closed() => Ok(()),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::note(&format!("the remote worker failed: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Ends when standard input does. A thread of its own waits for it, since the
/// runtime would wait for one of its threads when the worker ends otherwise.
async fn input_closed() {
    let (closed, wait) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let mut input = std::io::stdin();
        while input.read(&mut [0; 64]).is_ok_and(|read| read > 0) {}
        drop(closed);
    });
    drop(wait.await);
}

async fn serve(args: DemoWorkerArgs) -> Result<(), Failure> {
    let engine = endpoint::connect(&args.url, args.token.as_deref(), args.ca_file.as_deref())?;
    engine.connect().await?;
    let instance = args.rest.first().ok_or("the instance has no name")?;
    let worker = RemoteWorker::new(&args.url, args.token.as_deref())?
        .worker_id("render-farm")
        .worker_instance_id(instance)
        .lanes([REMOTE_LANE])
        .capabilities([REMOTE_CAPABILITY])
        .slots(SLOTS)
        .lease_ttl(LEASE_TTL)
        .data(engine)
        .on(REMOTE, render)
        .on(STALL, stall)
        .on(ORDER.name, order::handler)
        .on(PACK.name, render);
    Ok(args
        .ca_file
        .iter()
        .try_fold(wallets::serve(worker), RemoteWorker::ca_file)?
        .run(CancellationToken::new())
        .await?)
}

async fn render(Payload(job): Payload<Job>, task: TaskInfo) -> Json<Value> {
    SystemClock::default().sleep(Duration::from_millis(job.pause_ms)).await;
    Json(json!({"number": job.number, "by": task.claimed.worker_instance_id}))
}

/// Lets the first lease lapse. The fleet renews every lease, so the handler shortens it until it is gone.
async fn stall(job: Payload<Job>, task: TaskInfo, engine: Data<HttpEngine>) -> Result<Json<Value>, HandlerError> {
    if task.claimed.attempt_index.0 > 0 {
        return Ok(render(job, task).await);
    }
    let lease = &task.claimed;
    loop {
        let shorten = RenewLease {
            execution_id: lease.execution_id,
            attempt_index: lease.attempt_index,
            fence: lease.fence().into(),
            lease_ttl_ms: 1,
        };
        match engine.renew_lease(shorten).await {
            Err(error) if matches!(error.code(), "lease_expired" | "stale_lease" | "execution_not_active") => {
                return Err(error.into());
            }
            Err(error) => tracing::debug!(%error, "a lease was not shortened"),
            Ok(_) => {}
        }
        SystemClock::default().sleep(Duration::from_millis(50)).await;
    }
}
