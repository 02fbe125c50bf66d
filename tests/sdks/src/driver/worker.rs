//! Starts and stops the driver's workers.

use super::client::{addresses, schedule};
use super::handler::{Deployment, Driver, KIND, World, handler, plain};
use super::{Answer, actor, member};
use leasehold_sdk::{Failure, Json, OnBug, Payload, PayloadBytes, RemoteError, RemoteWorker, StepDefaults, Steps};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The workers that have not been joined, by name.
#[derive(Default)]
pub struct Workers(Mutex<HashMap<String, Running>>);

struct Running {
    stop: CancellationToken,
    ended: JoinHandle<Result<(), RemoteError>>,
}

/// The payload of the kind `typed`.
#[derive(Deserialize)]
pub struct Counted {
    count: i64,
}

impl Workers {
    pub fn start(&self, call: &Value, world: Arc<dyn World>) -> Answer {
        let name: String = member(call, "worker");
        let time = |name| Duration::from_millis(member(call, name));
        let mut worker = addresses(call, |url| RemoteWorker::new(url, None), RemoteWorker::or)?
            .worker_id(&name)
            .slots(member(call, "slots"))
            .lease_ttl(time("lease_ms"))
            .grace(time("grace_ms"))
            .cancel_grace(time("grace_ms"))
            .data(Deployment { world, worker: name.clone(), version: member(call, "version") });
        if let Some(count) = member(call, "prefetch") {
            worker = worker.prefetch(count);
        }
        if let Some(lanes) = member::<Option<Vec<String>>>(call, "lanes") {
            worker = worker.lanes(lanes);
        }
        if let Some(defaults) = call.get("step_defaults") {
            worker = worker.step_defaults(StepDefaults::new().retries(member(defaults, "retries")));
        }
        if call["on_bug"] == "fail" {
            worker = worker.on_bug(OnBug::Fail);
        }
        if let Some(set) = call.get("schedules") {
            let schedules: Vec<Value> = member(set, "schedules");
            worker = worker.schedules(member::<String>(set, "owner"), schedules.iter().map(schedule));
        }
        if call["actors"] == true {
            worker = match call["handlers"].as_str() {
                Some("all") if call["version"] == 1 => actor::register::<1>(worker),
                Some("all") => actor::register::<2>(worker),
                Some("with_an_older_payload") => actor::register_older(worker, "plain"),
                _ => actor::register_older(worker, "other"),
            };
        }
        let stop = CancellationToken::new();
        let ended = tokio::spawn(with_handlers(worker, &member::<String>(call, "handlers")).run(stop.clone()));
        self.0.lock().unwrap().insert(name, Running { stop, ended });
        Ok(Value::Null)
    }

    pub fn stop(&self, call: &Value) -> Answer {
        self.0.lock().unwrap()[&member::<String>(call, "worker")].stop.cancel();
        Ok(Value::Null)
    }

    pub async fn join(&self, call: &Value) -> Answer {
        let running = self.0.lock().unwrap().remove(&member::<String>(call, "worker")).expect("a worker");
        running.ended.await.expect("a worker does not panic").map(|()| Value::Null).map_err(error)
    }
}

fn with_handlers(worker: RemoteWorker, handlers: &str) -> RemoteWorker {
    let stranger = |driver: Driver| async move { _ = driver.record("a plain handler ran", None).await };
    let hook = |Payload(failure): Payload<Failure>, driver: Driver| async move {
        let Failure { kind, outcome, replays, undos_failed, .. } = failure;
        _ = driver.record(&format!("{kind} {outcome} {replays} {undos_failed}"), None).await;
    };
    let other = |_: Steps| async {};
    match handlers {
        "all" => worker
            .on(KIND, handler)
            .on("plain", plain)
            .on("hook", hook)
            .on("typed", |Payload(counted): Payload<Counted>| async move { Json(counted.count + 1) })
            .on("echo", |PayloadBytes(bytes): PayloadBytes| async { bytes }),
        "without_steps" => worker.on(KIND, stranger),
        "with_a_plain_handler" => worker.on(KIND, stranger).on("other", other),
        "without_the_handler" => worker.on("other", other),
        "with_an_older_payload" => {
            worker.on(KIND, |_: Payload<Counted>, _: Steps| async {}).on("plain", |_: Payload<Counted>| async {})
        }
        unknown => panic!("there are no handlers {unknown:?}"),
    }
}

pub fn error(error: RemoteError) -> Value {
    let kind = if matches!(error, RemoteError::Refused { .. }) { "refused" } else { "other" };
    json!({"kind": kind, "code": error.code(), "message": error.to_string()})
}
