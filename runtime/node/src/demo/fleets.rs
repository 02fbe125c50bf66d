//! The fleets in the demo's own process, and their handlers.

use super::endpoint::Endpoint;
use super::workload::{Job, LEASE_TTL};
use leasehold::{Cancel, Data, FailureClass, HandlerError, Json, Node, Payload, RemoteError, TaskInfo};
use leasehold_backend::Clock;
use leasehold_contract::EngineResult;
use leasehold_core::state::AttemptType;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The prefix of the panic messages of the demo's handlers.
pub(super) const PANIC: &str = "demo: ";

/// The result of a handler.
#[derive(Debug, Serialize)]
struct Done {
    number: u32,
    attempt: u32,
}

/// Declares the three fleets on either kind of builder; the two share their methods but no trait.
macro_rules! fleets {
    ($node:expr, $builders:expr) => {{
        let clock = &$node.engine().env().clock;
        let [studio, office, night_shift] = $builders
            .map(|builder| builder.lease_ttl(LEASE_TTL).cancel_grace(Duration::from_millis(200)).data(clock.clone()));
        let studio = studio.lanes(["media"]).slots(24);
        let office = office.lanes(["mail", "billing"]).capabilities(["ledger"]).slots(24);
        [
            studio.on("resize", work).on("crash", crash).on("parse", parse).on("repair", repair),
            office.on("email", work).on("invoice", work).on("sync", sync).on("webhook", webhook),
            night_shift.lanes(["batch"]).slots(32).on("hang", hang),
        ]
    }};
}

const NAMES: [&str; 3] = ["studio", "office", "night-shift"];

type Time = Data<Arc<dyn Clock>>;

/// Starts three fleets; they claim at once.
pub(super) async fn start(node: &Node) -> EngineResult<()> {
    for fleet in fleets!(node, NAMES.map(|name| node.worker(name))) {
        fleet.start().await?;
    }
    Ok(())
}

/// The same fleets as workers over HTTP.
#[derive(Default)]
pub(super) struct RemoteFleets {
    stop: CancellationToken,
    running: JoinSet<Result<(), RemoteError>>,
}

impl RemoteFleets {
    /// Starts them if the demo runs through a proxy.
    pub fn start(node: &Node, endpoint: &Endpoint) -> Result<Self, RemoteError> {
        let mut fleets = Self::default();
        if endpoint.has_proxy() {
            let [studio, office, night_shift] = NAMES.map(|name| endpoint.worker(name));
            for fleet in fleets!(node, [studio?, office?, night_shift?]) {
                fleets.running.spawn(fleet.run(fleets.stop.clone()));
            }
        }
        Ok(fleets)
    }

    pub async fn end(self) -> Result<(), RemoteError> {
        self.stop.cancel();
        self.running.join_all().await.into_iter().collect()
    }
}

async fn work(Payload(job): Payload<Job>, info: TaskInfo, time: Time) -> Json<Done> {
    pause(&time, job.pause_ms).await;
    done(job, &info)
}

/// Fails as often as its job says.
async fn sync(Payload(job): Payload<Job>, info: TaskInfo, time: Time) -> Result<Json<Done>, HandlerError> {
    pause(&time, job.pause_ms).await;
    if info.retry_count < job.fails {
        return Err(HandlerError::transient("the other side is busy").with_category("busy"));
    }
    Ok(done(job, &info))
}

async fn webhook(Payload(job): Payload<Job>, time: Time) -> Result<(), HandlerError> {
    pause(&time, job.pause_ms).await;
    Err(HandlerError::new("no answer", FailureClass::Timeout).with_category("no_answer"))
}

async fn parse(Payload(job): Payload<Job>) -> Result<(), HandlerError> {
    Err(HandlerError::permanent(format!("document {} is not readable", job.number)))
}

async fn repair(Payload(job): Payload<Job>, info: TaskInfo) -> Result<Json<Done>, HandlerError> {
    if info.claimed.attempt_type == AttemptType::Initial {
        return Err(HandlerError::permanent("the account does not exist yet"));
    }
    Ok(done(job, &info))
}

async fn crash(Payload(job): Payload<Job>, info: TaskInfo, time: Time) -> Json<Done> {
    pause(&time, job.pause_ms).await;
    assert!(info.retry_count > 0, "{PANIC}number {} crashes on its first attempt", job.number);
    done(job, &info)
}

/// Does nothing until its lease is gone.
async fn hang(Cancel(token): Cancel) -> Result<(), HandlerError> {
    token.cancelled().await;
    Err(HandlerError::transient("interrupted"))
}

async fn pause(time: &Time, ms: u64) {
    time.sleep(Duration::from_millis(ms)).await;
}

fn done(job: Job, info: &TaskInfo) -> Json<Done> {
    Json(Done { number: job.number, attempt: info.claimed.attempt_index.0 })
}

/// Keeps the panics that the demo's handlers are meant to have off the
/// terminal. All others are shown as ever.
pub(super) fn hush_expected_panics() {
    let show = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let payload = panic.payload();
        let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
        if !text.is_some_and(|text| text.starts_with(PANIC)) {
            show(panic);
        }
    }));
}
