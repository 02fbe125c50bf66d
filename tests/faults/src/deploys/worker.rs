//! The worker process of `proofs deploys`. It has the default settings, and shuts down gracefully on `SIGTERM`.
//!
//! Each release adds a task type for packing, which the workers of earlier releases do not know.

use crate::Fallible;
use crate::report::line;
use crate::rig::time;
use leasehold::worker::{Json, Payload};
use leasehold::{Cancel, Child, Data, HandlerError, RemoteWorker, Steps};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

pub(super) const ORDER: &str = "order";
pub(super) const REFUND: &str = "refund";

/// The timeout of orders and their children. It is shorter than the default lease, so it passes after a kill.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// The line that a worker prints once it handles `SIGTERM`.
pub(super) const READY: &str = "ready";

/// The duration of each effect.
const EFFECT: Duration = Duration::from_secs(1);

pub(crate) async fn run(url: &str, release: u32) -> Fallible {
    let mut worker = RemoteWorker::new(url, None)?.data(release).on(ORDER, order).on(REFUND, refund);
    for known in 0..=release {
        worker = worker.on(pack_kind(known), pack);
    }

    let stop = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    line(READY);
    let mut running = Box::pin(worker.run(stop.clone()));
    tokio::select! {
        ended = &mut running => return Ok(ended?),
        _ = terminate.recv() => stop.cancel(),
    }
    Ok(running.await?)
}

fn pack_kind(release: u32) -> String {
    format!("pack-{release}")
}

async fn order(
    Payload(number): Payload<u32>,
    Data(release): Data<u32>,
    steps: Steps,
) -> Result<Json<u32>, HandlerError> {
    steps
        .run("charge", |step| effect(number, "charge", step.idempotency_key()))
        .undo(|()| Child::json(REFUND, &number))
        .await?;
    let packed = steps.call::<u32>("pack", Child::json(pack_kind(*release), &number).timeout(TIMEOUT)).await?;
    steps.run("ship", |step| effect(number, "ship", step.idempotency_key())).await?;
    Ok(Json(packed))
}

/// A plain task that obeys cancellation.
async fn pack(Payload(number): Payload<u32>, cancel: Cancel) -> Result<Json<u32>, HandlerError> {
    let packed = cancel.run_until_cancelled(effect(number, "pack", number.to_string())).await;
    packed.ok_or_else(|| HandlerError::transient("packing was cancelled"))??;
    Ok(Json(number))
}

async fn refund(Payload(number): Payload<u32>) -> Result<(), HandlerError> {
    effect(number, REFUND, number.to_string()).await
}

async fn effect(number: u32, name: &str, key: String) -> Result<(), HandlerError> {
    line(&format!("start {number} {name} {key}"));
    time::pause(EFFECT).await;
    line(&format!("end {number} {name} {key}"));
    Ok(())
}
