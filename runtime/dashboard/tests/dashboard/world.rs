//! Fills a store with some of everything, so that every page has data.

use crate::site::Site;
use leasehold_contract::{
    Budgets, Bulk, BulkAction, BulkFilter, Controls, CreateBudget, CreateQuotaPolicy, DescribeBulk, JsonText, PutActor,
    Quotas, SetLaneState, StartBulk, Streams,
};
use leasehold_core::ids::{BudgetId, ExecutionId, FlowId, Namespace, QuotaPolicyId};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_sdk::{Child, Frames, HandlerError, Json, Payload, Schedule, Steps, TimeoutBehavior, Wait, Worker};
use std::time::Duration;

/// Stands in every payload, result, frame, subject, state and value of a step, and nowhere else.
pub const SECRET: &str = "s3cr3t-value";

pub struct World {
    /// Waits for an approval after a step, a child and some output.
    pub suspended: ExecutionId,
    pub executions: Vec<ExecutionId>,
    pub flow: FlowId,
    pub budget: BudgetId,
    pub quota: QuotaPolicyId,
    _worker: Worker,
}

async fn order(Payload(given): Payload<[String; 2]>, steps: Steps, frames: Frames) -> Result<String, HandlerError> {
    let [word, value] = given;
    let stored = |_| {
        let value = value.clone();
        async move { Ok::<_, HandlerError>(value) }
    };
    steps.run(format!("load {word}"), stored).await?;
    steps.call::<String>(format!("child {word}"), Child::json(format!("echo {word}"), &value)).await?;
    frames.send(value.clone()).await?;
    let voters = [format!("ann {word}"), format!("ben {word}"), "root".to_owned()];
    steps
        .wait(
            format!("sign {word}"),
            Wait::quorum(2, voters).subject(value).timeout(Duration::from_hours(4), TimeoutBehavior::Fail),
        )
        .await?;
    Ok(word)
}

async fn echo(Payload(value): Payload<String>) -> Json<String> {
    Json(value)
}

/// Creates work in the private lanes of a namespace. Every text that a user chooses holds `word`.
pub async fn fill(site: &Site, namespace: &str, word: &str) -> World {
    let lane = |name: &str| format!("{namespace}:{name}{word}");
    let value = format!("{SECRET} {word}");
    let new = |kind: &str, name: &str| {
        let submission = site.client.submit_json(format!("{kind} {word}"), &[word, &value]);
        submission.namespace(namespace).lane(lane(name)).tag("shop.note", word).creator(word)
    };
    let id =
        |salt: u8| format!("00000000-0000-4000-8000-{salt:02x}{:010x}", namespace.bytes().map(u64::from).sum::<u64>());
    let (budget, quota): (BudgetId, QuotaPolicyId) = (id(1).parse().unwrap(), id(2).parse().unwrap());
    let mut limits = CreateBudget::new(budget);
    (limits.hard_limits, limits.scope_id) = ([("tokens".to_owned(), 1000)].into(), word.to_owned());
    site.engine.create_budget(limits).await.unwrap();
    let mut terms = CreateQuotaPolicy::new(quota);
    terms.max_concurrent = 5;
    site.engine.create_quota_policy(terms).await.unwrap();

    let mut executions = vec![site.submit(new("done", "mail").idempotency_key(word)).await];
    site.complete(&lane("mail"), &value).await;
    for _ in 0..2 {
        executions.push(site.submit(new("send", "mail")).await);
        site.fail(&lane("mail"), &format!("Refused {word}\nin line two")).await;
    }
    executions.push(site.submit(new("run", "mail").budget(budget).quota(quota).quota_key(word)).await);
    site.claim(&lane("mail")).await;
    executions.push(site.submit(new("encode", "media")).await);
    executions.push(site.submit(new("later", "media").delay(Duration::from_hours(24))).await);

    executions.push(site.submit(new("drop", "media")).await);
    let filter = BulkFilter {
        kind: Some(format!("drop {word}")),
        namespace: Some(namespace.parse().unwrap()),
        ..BulkFilter::default()
    };
    let mut job = StartBulk::new(BulkAction::Cancel, filter);
    job.reason = Some(word.to_owned());
    let mut job = DescribeBulk::new(site.engine.start_bulk(job).await.unwrap().bulk_id);
    job.wait_ms = Some(20_000);
    site.engine.describe_bulk(job).await.unwrap();

    let (first, second) = (format!("first {word}"), format!("second {word}"));
    let flow = site.client.flow(format!("publish {word}")).namespace(namespace).node(&first, new("fetch", "flow"));
    let flow = flow.node(second, new("store", "flow")).after([&first]).send().await.unwrap().flow_id;
    site.fail(&lane("flow"), &format!("Broken {word}")).await;

    let schedule = Schedule::every(format!("sync {word}"), Duration::from_hours(24)).namespace(namespace);
    site.client.put_schedule(schedule.submit(format!("sync {word}"), &value).lane(lane("media"))).await.unwrap();
    let mut drain = SetLaneState::new(lane("mail").parse().unwrap(), LaneState::Draining);
    drain.reason = Some(word.to_owned());
    site.engine.set_lane_state(drain).await.unwrap();

    let state = JsonText::new(serde_json::json!({ "note": value }).to_string()).unwrap();
    let actor =
        PutActor::new(format!("{namespace}:cart"), word, state).in_namespace(namespace.parse::<Namespace>().unwrap());
    site.engine.put_actor(actor).await.unwrap();

    let worker = site.worker(&format!("worker {word}")).version(word).lanes([lane("order")]);
    let worker = worker.on(format!("order {word}"), order).on(format!("echo {word}"), echo).start().await.unwrap();
    let suspended = site.submit(new("order", "order")).await;
    site.until(suspended, PublicState::Suspended).await;
    executions.push(suspended);
    World { suspended, executions, flow, budget, quota, _worker: worker }
}
