//! Work that would vanish or change is refused or logged.

use crate::engine::log::Log;
use crate::engine::races::{World, undo};
use crate::engine::rig::Rig;
use crate::engine::steps::{begin, ok};
use leasehold_contract::{Budgets, CreateBudget};
use leasehold_sdk::{Child, HandlerError, Schedule, Spend, Steps};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[tokio::test]
async fn a_duplicate_that_differs_is_logged_or_refused() {
    let (log, rig) = (Log::start(), Rig::start().await);
    let keyed = |kind: &str, payload: &'static str| rig.client.submit(kind, payload).idempotency_key("A-1");
    keyed("order", "1").await.unwrap();
    assert!(keyed("order", "1").refuse_different().await.unwrap().duplicate);
    rig.client.submit_many(["1", "2"].map(|payload| rig.client.submit("sync", payload).singleton("k"))).await;
    log.has(0, &["differs"]);
    assert_eq!(keyed("refund", "1").await.unwrap_err().code(), "idempotency_conflict");
    let answers = rig.client.submit_many([keyed("order", "2"), keyed("order", "3").refuse_different()]).await;
    log.has(1, &["differs=\"payload\""]);
    assert!(answers[1].as_ref().unwrap_err().to_string().contains("differs (payload)"));
}

#[tokio::test]
async fn spending_in_a_dimension_without_a_limit_is_logged_once() {
    let (log, rig) = (Log::start(), Rig::start().await);
    let budget = leasehold_sdk::ids::BudgetId::named("misspelt");
    let hard_limits = [("tokens".to_owned(), 100)].into();
    rig.engine.create_budget(CreateBudget { hard_limits, ..CreateBudget::new(budget) }).await.unwrap();
    let handler = move |spend: Spend| async move {
        for _ in 0..2 {
            spend.report(budget, &[("in_report", 1)]).await.unwrap();
            spend.record(budget, &[("in_record", 1)]).await.unwrap();
            let reserved = spend.reserve(budget, &[("in_reserve", 1)], Duration::from_secs(9)).await.unwrap();
            spend.settle(reserved, &[("in_settle", 1)]).await.unwrap();
        }
    };
    rig.worker().on("job", handler).start().await.unwrap();
    begin(&rig, "job").await;
    for dimension in ["in_report", "in_record", "in_reserve", "in_settle"] {
        log.has(1, &[dimension]);
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Offer {
    limit: Option<f64>,
}

#[tokio::test]
async fn a_number_that_would_arrive_as_null_is_refused_with_its_field() {
    const ENDLESS: Offer = Offer { limit: Some(f64::INFINITY) };
    let rig = Rig::start().await;
    let handler = |steps: Steps| async move {
        steps.run("none", |_| ok(Offer { limit: None })).await.unwrap();
        assert!(steps.run("result", |_| ok(ENDLESS)).await.unwrap_err().reason.contains("limit: inf"));
        assert!(steps.spawn("child", Child::json("job", &ENDLESS)).await.unwrap_err().reason.contains("limit: inf"));
    };
    rig.worker().on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert_eq!(rig.attempts(id).await.remove(0).failure_reason, None);
    let ratios = std::collections::BTreeMap::from([("ratios", [Some(f32::NAN)])]);
    assert!(rig.client.submit_json("job", &ratios).await.unwrap_err().to_string().contains("\"ratios\": NaN"));
    assert!(rig.client.submit_json("job", &ENDLESS).await.unwrap_err().to_string().contains("limit: inf"));
    assert!(rig.client.send(id, "offer", &ENDLESS).await.unwrap_err().to_string().contains("limit: inf"));
}

#[tokio::test]
async fn a_replay_that_keeps_a_step_after_an_undone_one_needs_force_and_is_logged() {
    let (log, (rig, _, worker)) = (Log::start(), World::start().await);
    let handler = |steps: Steps| async move {
        steps.run("create", |_| ok(())).undo(undo).await?;
        steps.run("firewall", |_| ok(())).await?;
        Err::<(), _>(HandlerError::permanent("no"))
    };
    worker.on("job", handler).start().await.unwrap();
    let ids = [begin(&rig, "job").await, begin(&rig, "job").await];
    rig.pass(Duration::from_millis(200)).await;
    rig.client.replay_from(ids[0], "create").await.unwrap();
    assert_eq!(rig.client.replay(ids[1], "again").await.unwrap_err().code(), "unsafe_replay");
    rig.client.replay(ids[1], "again").force().await.unwrap();
    log.has(1, &["a replay returned a warning", "firewall"]);
}

#[tokio::test]
async fn two_services_under_one_owner_are_logged() {
    let (log, rig) = (Log::start(), Rig::start().await);
    for name in ["invoices", "reports", "invoices"] {
        let schedule = Schedule::cron(name, "0 2 * * *").submit(name, &());
        rig.until(rig.worker().schedules("billing", [schedule]).start()).await.unwrap();
    }
    log.has(1, &["no longer include billing:invoices"]);
    log.has(1, &["superseded"]);
}

#[tokio::test]
async fn a_node_that_would_get_one_of_several_results_is_refused() {
    let rig = Rig::start().await;
    let job = || rig.client.submit("job", "");
    let flow = rig.client.flow("chord").node("a", job()).node("b", job());
    let flow = flow.node("one", job()).takes(["a", "a"]).after(["b"]);
    let flow = flow.node("all", job()).takes(["a", "b"]).with_results();
    let flow = flow.node("first", job()).takes(["a", "b"]).any_of(leasehold_sdk::OnSatisfied::LetRun);
    let refusal = flow.node("lossy", job()).takes(["a", "b"]).await.unwrap_err().to_string();
    assert!(refusal.contains("node lossy") && refusal.contains("with_results"), "{refusal}");
}
