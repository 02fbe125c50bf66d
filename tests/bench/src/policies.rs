//! `bench policies`: bulk submits over HTTP with retries and a timeout, beside those without a policy.
//!
//! The body is built beforehand, so the figures leave out the work of an SDK.

use super::crew::Door;
use super::options::Policies;
use super::rig::{BULK, BULK_CALLERS, KIND, PAYLOAD_BYTES, Rig, rate};
use super::stores::{self, Place};
use super::summary::median;
use super::{BenchResult, machine};
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold_client::{Client, Request};
use serde_json::{Value, json};

/// Runs the bench. Fails unless every item is created.
pub(super) async fn run(args: &Policies) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("policies");
    report.note(&place.settings().await?);
    let policy = json!({
        "retry_policy": {"max_retries": 5, "backoff": {"type": "exponential", "initial_delay_ms": 1000, "jitter": true}},
        "timeout_policy": {"attempt_timeout_ms": 30_000},
    });
    let calls = args.executions.get().div_ceil(BULK * BULK_CALLERS);
    let mut rounds = Vec::new();
    for number in 1..=args.rounds.max(1) {
        let plain = submit(&*place, &Value::Null, calls).await?;
        let retries = submit(&*place, &policy, calls).await?;
        report.note(&format!("round {number}: plain {plain:.0}/s, retries {retries:.0}/s, load {}", machine::load()));
        rounds.push([plain, retries, retries / plain]);
    }
    let parameters = [("executions", json!(calls * BULK * BULK_CALLERS)), ("rounds", json!(rounds.len()))];
    let figures = [("plain_per_s", "1/s"), ("retries_per_s", "1/s"), ("retries_by_plain", "ratio")];
    for (column, (name, unit)) in figures.into_iter().enumerate() {
        let values: Vec<_> = rounds.iter().map(|round| round[column]).collect();
        report.add(name, median(&values), unit, &parameters);
    }
    report.print();
    Ok(())
}

/// Returns the rate of creates on a new store, with so many calls of each caller.
async fn submit(place: &dyn Place, policy: &Value, calls: usize) -> BenchResult<f64> {
    let rig = Rig::restarted(place).await?;
    let door = Door::open(&rig).await?;
    let client = Client::new(&door.url(), None)?;
    let item = json!({"kind": KIND, "payload": "x".repeat(PAYLOAD_BYTES), "policy": policy});
    let bulk = Bytes::from(json!({"executions": vec![item; BULK]}).to_string());
    let began = rig.elapsed();
    try_join_all((0..BULK_CALLERS).map(|_| send(&client, &bulk, calls))).await?;
    let rate = rate(calls * BULK * BULK_CALLERS, rig.elapsed().saturating_sub(began));
    drop(door);
    rig.remove().await?;
    Ok(rate)
}

async fn send(client: &Client, bulk: &Bytes, calls: usize) -> BenchResult<()> {
    for _ in 0..calls {
        let answer = client.send(Request::post("/v1/executions/bulk").json(bulk.clone())).await?;
        let body: Value = serde_json::from_slice(&answer.bytes)?;
        let created = body.as_array().into_iter().flatten().filter(|item| item.get("Created").is_some());
        if created.count() != BULK {
            return Err(format!("a bulk got {}: {body}", answer.status).into());
        }
    }
    Ok(())
}
