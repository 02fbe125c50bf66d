//! Forms read what people type in the same way everywhere, and their errors use the words of the page.

use crate::site::{START, Site};
use leasehold_contract::{CreateBudget, Engine, JsonText, PutActor};
use leasehold_core::state::PublicState;
use leasehold_sdk::{HandlerError, Steps, Wait};
use std::time::Duration;

#[tokio::test]
async fn a_refusal_has_no_name_from_the_api() {
    let site = Site::new().await;
    let engine: &dyn Engine = &site.engine;
    let root = site.root().await;

    let denied = site.role("operator").await.get("/access").await;
    denied.says("This needs the scope admin, which operator lacks.");
    let key = root.post("/access/create", &[("name", "shop"), ("role", "viewer"), ("expires", "1ms")]).await;
    key.says("Expires after: must be between 1 second and 100 years");

    let budget_id = "00000000-0000-4000-8000-0000000000ab".parse().unwrap();
    engine.create_budget(CreateBudget::new(budget_id)).await.unwrap();
    let limit = root.post(&format!("/budgets/{budget_id}/update"), &[("hard tokens", "many")]).await;
    limit.says("Limit of tokens: enter a whole number");

    engine.put_actor(PutActor::new("cart", "ann", JsonText::new("{}".to_owned()).unwrap())).await.unwrap();
    let question = root.get("/actor/edit?in=default&name=cart&key=ann").await;
    root.confirm(&question, &[("state", r#"{"a":1}"#)]).await;
    let stale = root.confirm(&question, &[("state", "{}")]).await;
    assert!(
        !stale
            .says("Your page is out of date: cart/ann now has the version")
            .page()
            .to_lowercase()
            .contains("if_version")
    );

    let id = site.submit(site.client.submit("job", "")).await;
    let question = root.get(&format!("/executions/{}/cancel", id.plain())).await;
    site.complete("default", "").await;
    assert!(!root.confirm(&question, &[]).await.says("it ended as success.").page().contains("epoch"));
}

async fn review(steps: Steps) -> Result<(), HandlerError> {
    steps.wait("legal", Wait::approval()).await?;
    Ok(())
}

#[tokio::test]
async fn a_suspended_member_of_a_flow_says_what_it_waits_for() {
    let site = Site::new().await;
    let _worker = site.worker("shop").on("review", review).start().await.unwrap();
    let flow = site.client.flow("publish").node("check", site.client.submit("review", "")).send().await.unwrap();
    let root = site.root().await;
    let id = root.get("/executions").await.attrs(".choice", "value").concat();
    site.until(id.parse().unwrap(), PublicState::Suspended).await;
    let page = root.get(&format!("/flows/{}", flow.flow_id)).await;
    assert!(page.body.contains("waiting for approval") && !page.body.contains("awaiting"), "{}", page.page());
}

#[tokio::test]
async fn reschedule_takes_the_times_of_the_filter_and_looks_forward() {
    let site = Site::new().await;
    let engine: &dyn Engine = &site.engine;
    let id = site.submit(site.client.submit("job", "").delay(Duration::from_hours(99))).await;
    let root = site.root().await;
    // It is 22:13:20.
    for (typed, seconds) in [
        ("2h", 7200),
        ("23:00", 2800),
        ("9:30", 40_600),
        ("22:13:30", 10),
        ("2023-11-15", 6400),
        ("2023-11-15T01:00", 10_000),
        ("2023-11-15T01:00+01:00", 6400),
    ] {
        root.post(&format!("/executions/{}/reschedule", id.plain()), &[("start", typed)]).await;
        let status = engine.read_execution_status(id).await.unwrap().unwrap();
        assert_eq!(status.delay_until, Some(START.plus(seconds * 1000)), "{typed}");
    }
}

#[tokio::test]
async fn the_submit_form_counts_blank_lines_and_its_command_has_every_field() {
    let site = Site::new().await;
    let root = site.root().await;
    let id = root.get("/submit").await.attrs("[name=id]", "value").concat();
    let form = [("id", &*id), ("kind", "job"), ("priority", "7"), ("tags", "a.b=1\r\na.c=two words")];
    for field in ["payload", "policy"] {
        let page = root.post("/submit", &[&form[..], &[(field, "\r\n\r\n{]")]].concat()).await;
        page.says("line 3").says("--priority 7 --tag a.b=1 --tag 'a.c=two words'");
    }
}
