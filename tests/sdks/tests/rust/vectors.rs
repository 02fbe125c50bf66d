//! Compares the shared vectors with the Rust code.

use crate::stage::Stage;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use leasehold_core::command::CreateExecution;
use leasehold_core::inbox;
use leasehold_core::partition::PartitionConfig;
use leasehold_sdk::contract::{Suspension, Work};
use leasehold_sdk::ids::{BudgetId, ExecutionId, LaneId, QuotaPolicyId, WorkerId, WorkerInstanceId};
use leasehold_sdk::time::TimestampMs;
use leasehold_sdk::{Child, FleetOptions, HandlerError, Json, Payload, Steps, Transcript, Wait, WorkerBuilder};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::time::Duration;

fn rows(file: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(format!("{}/vectors/{file}.json", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let rows: Vec<Value> = serde_json::from_str(&text).unwrap();
    assert!(!rows.is_empty());
    rows
}

#[track_caller]
fn cell<T: DeserializeOwned>(row: &Value, name: &str) -> T {
    T::deserialize(&row[name]).unwrap()
}

#[test]
fn names_of_limits_have_these_ids() {
    for row in rows("limit_names") {
        let name: String = cell(&row, "name");
        assert_eq!(BudgetId::resolve(&name).ok(), cell::<Option<_>>(&row, "budget"), "{name}");
        assert_eq!(QuotaPolicyId::resolve(&name).ok(), cell::<Option<_>>(&row, "quota"), "{name}");
    }
}

#[test]
fn items_fold_into_these_texts() {
    let defaults = json!({
        "type": "frame", "id": "1-1", "ts": 1, "attempt_index": 0, "frame_type": "stdout", "mode": "durable",
        "fenced": false, "encoding": "utf8", "payload": "",
    });
    for row in rows("transcripts") {
        let mut transcript = Transcript::default();
        let gaps = row["gaps"].as_array().cloned().unwrap_or_default();
        for (at, (members, text)) in cell::<Vec<(Map<String, Value>, String)>>(&row, "items").into_iter().enumerate() {
            let mut item = defaults.clone();
            item.as_object_mut().unwrap().extend(members);
            let added = transcript.add(&serde_json::from_value(item).unwrap());
            assert_eq!(added.is_err(), gaps.contains(&at.into()), "{added:?}");
            assert_eq!(transcript.text(), text, "{}", row["name"]);
        }
    }
}

#[test]
fn inbox_rows_are_those_of_the_server() {
    for row in rows("inbox_rows") {
        let bytes = |name| BASE64_STANDARD.decode(cell::<String>(&row, name)).unwrap();
        let create = CreateExecution {
            execution_id: ExecutionId::from_parts(cell(&row, "partition"), cell(&row, "uuid")),
            namespace: cell(&row, "namespace"),
            lane_id: cell(&row, "lane"),
            execution_kind: cell(&row, "kind"),
            input_payload: bytes("payload").into(),
            payload_encoding: cell(&row, "payload_encoding"),
            priority: cell(&row, "priority"),
            creator_identity: cell(&row, "creator"),
            idempotency_key: cell(&row, "idempotency_key"),
            tags: cell(&row, "tags"),
            policy_json: cell::<Option<String>>(&row, "policy").map(Into::into),
            delay_until: cell(&row, "delay_until"),
            execution_deadline_at: cell(&row, "deadline_at"),
        };
        assert_eq!(inbox::encode(&create).unwrap(), bytes("row"), "{row}");
    }
}

#[test]
fn keys_choose_these_partitions() {
    for row in rows("partitions") {
        let config = PartitionConfig { num_flow_partitions: cell(&row, "count"), ..PartitionConfig::default() };
        let id = ExecutionId::keyed(&cell(&row, "namespace"), &cell::<String>(&row, "key"), uuid::Uuid::nil(), &config);
        assert_eq!(id.partition(), row["partition"], "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn these_tasks_may_wait_in_an_earned_prefetch() {
    let stage = Stage::at(TimestampMs(0)).await;
    stage.client.submit("send", "").await.unwrap();
    stage.settle().await;
    let worker = FleetOptions::new(WorkerId::new("w"), WorkerInstanceId::new("w"), vec![LaneId::new("default")]);
    let mut claimed = stage.engine.poll_tasks(worker.poll(1, Duration::ZERO)).await.unwrap().remove(0);
    for row in rows("prefetch") {
        let task = &row["task"];
        claimed.terms = cell(task, "terms");
        claimed.actor = cell(task, "actor");
        claimed.fair = task["fair"] == true;
        claimed.tags = cell::<Option<_>>(task, "tags").unwrap_or_default();
        claimed.lease_reclaim_count = cell::<Option<_>>(task, "lease_reclaim_count").unwrap_or(0);
        assert_eq!(claimed.may_be_prefetched(), row["may_wait"], "{row}");
    }
}

/// Returns the key of a step. The generation is the place of a restart in the journal.
async fn key(Payload(row): Payload<Value>, steps: Steps) -> Result<(), HandlerError> {
    let generation: u64 = cell(&row, "generation");
    if generation > 0 && steps.carried::<bool>().await?.is_none() {
        for filler in 1..generation {
            steps.run(("filler", filler), |_| async { Ok::<_, HandlerError>(()) }).await?;
        }
        return steps.restart(&true).await;
    }
    let name: String = cell(&row, "name");
    steps.wait(name, Wait::operator()).await?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn waits_have_these_keys_as_pointers() {
    for row in rows("step_keys") {
        let (stage, id) = (Stage::at(cell(&row, "created_at")).await, cell(&row, "execution_id"));
        WorkerBuilder::embedded(stage.engine.clone()).on("key", key).start().await.unwrap();
        stage.client.submit_json("key", &row).execution_id(id).await.unwrap();
        stage.settle().await;
        let suspension = stage.engine.read_suspension(id).await.unwrap().unwrap();
        assert_eq!(json!(suspension.continuation_metadata_pointer), row["key"], "{row}");
        stage.engine.shutdown().await;
    }
}

async fn spawn_pay(Payload(row): Payload<Value>, steps: Steps) -> Result<Json<ExecutionId>, HandlerError> {
    // A payload that looks like an envelope is wrapped in one, which hides it from the engine as a codec would.
    let child = Child::new("pay", cell::<String>(&row, "payload")).detached();
    Ok(Json(steps.spawn("pay", child).id().await?))
}

async fn pay(row: Value, steps: Steps) -> Result<Json<String>, HandlerError> {
    if row["has_restarted"] == true && steps.carried::<bool>().await?.is_none() {
        return steps.restart(&true).await;
    }
    let name: String = cell(&row, "name");
    Ok(Json(steps.run(name, |step| async move { Ok::<_, HandlerError>(step.idempotency_key()) }).await?))
}

#[tokio::test(start_paused = true)]
async fn the_steps_of_a_child_have_these_idempotency_keys() {
    for row in rows("idempotency_keys") {
        let stage = Stage::at(cell(&row, "created_at")).await;
        let case = row.clone();
        let worker = WorkerBuilder::embedded(stage.engine.clone()).on("order", spawn_pay);
        worker.on("pay", move |steps: Steps| pay(case.clone(), steps)).start().await.unwrap();

        let parent = cell(&row, "parent_id");
        stage.client.submit_json("order", &row).execution_id(parent).await.unwrap();
        stage.settle().await;
        let child: ExecutionId = stage.client.wait(parent, Duration::ZERO).await.unwrap().json().unwrap();
        for _ in 0..cell::<u32>(&row, "forgotten_results") {
            stage.client.replay(child, "again").await.unwrap();
            stage.settle().await;
        }

        let outcome = stage.client.wait(child, Duration::ZERO).await.unwrap();
        assert_eq!(outcome.json::<Value>().unwrap(), row["key"], "{row}");
        stage.engine.shutdown().await;
    }
}
