//! A deploy that adds a variant to the enum of a task's input.

use crate::engine::durable::{Done, List};
use crate::engine::log::Log;
use crate::engine::rig::Rig;
use leasehold_sdk::{DurableActor, HandlerError, Me, Method, Steps, TaskDef, WorkerBuilder};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Deserialize, Serialize)]
enum Old {
    Mail,
}

#[derive(Deserialize, Serialize)]
enum New {
    Mail,
    Text(u8),
}

#[derive(Deserialize, Serialize)]
struct Nested<Job> {
    job: Job,
}

fn worker<Job: Serialize + DeserializeOwned + Send + 'static>(rig: &Rig, version: u8) -> WorkerBuilder {
    async fn workflow(version: u8, steps: Steps) -> Result<u8, HandlerError> {
        Ok(steps.run("only", |_| super::steps::ok(version)).await?)
    }
    let method = Method::<List, Nested<Job>, u8>::new("method");
    rig.worker()
        .task(TaskDef::<Job, u8>::new("plain"), move |_: Job| async move { version })
        .task(TaskDef::<Nested<Job>, u8>::new("workflow"), move |_: Nested<Job>, steps| workflow(version, steps))
        .pure_method(method, move |_: &mut Me<List>, _| Done::Ok(version))
}

#[tokio::test]
async fn a_task_without_retries_waits_for_the_worker_that_knows_its_variant() {
    let (rig, log) = (Rig::start().await, Log::start());
    worker::<Old>(&rig, 1).start().await.unwrap();
    let nested = || Nested { job: New::Text(1) };
    let plain = || rig.client.submit_task(TaskDef::<New, u8>::new("plain"), &New::Text(1));
    let tasks = [
        plain().await.unwrap(),
        plain().ordered_by("key").await.unwrap(),
        rig.client.submit_task(TaskDef::new("workflow"), &nested()).await.unwrap(),
    ];
    let method = Method::<List, Nested<New>, u8>::new("method");
    let asked = rig.until(rig.client.durable(List::at("a")).submit(method, nested())).await.unwrap();

    rig.pass(Duration::from_mins(1)).await;
    log.has(4, &["waits for a worker that knows its enum variant", "unknown variant, expected"]);
    log.has(0, &["a task failed"]);

    // The old worker keeps running, and competes for the tasks.
    worker::<New>(&rig, 2).start().await.unwrap();
    for task in tasks {
        assert_eq!(rig.until(task.result(Duration::from_mins(5))).await, Ok(2));
    }
    assert_eq!(rig.until(asked.result(Duration::from_mins(5))).await.unwrap(), 2);
}

async fn fails_at_once(rig: &Rig, kind: &str, payload: Value) {
    let id = rig.client.submit_json(kind, &payload).await.unwrap().execution_id;
    assert!(!rig.at_once(rig.client.wait(id, Duration::from_mins(1))).await.unwrap().is_success());
    assert_eq!(rig.failures(id).await, [Some("extractor_payload_decode".to_owned())], "{payload}");
}

#[tokio::test]
async fn any_other_wrong_payload_still_fails_at_once() {
    let rig = Rig::start().await;
    worker::<Old>(&rig, 1).start().await.unwrap();
    fails_at_once(&rig, "plain", json!(7)).await;
    fails_at_once(&rig, "workflow", json!({})).await;
    fails_at_once(&rig, "workflow", json!("a: unknown variant `Text`")).await;
}

#[tokio::test]
async fn a_worker_that_waits_for_no_handler_fails_an_unknown_variant() {
    let rig = Rig::start().await;
    worker::<Old>(&rig, 1).wait_for_handlers(Duration::ZERO).start().await.unwrap();
    fails_at_once(&rig, "plain", json!(New::Text(1))).await;
}
