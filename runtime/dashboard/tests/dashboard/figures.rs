//! Figures and verdicts say what is true now, also after a replay, and count what their labels name.

use crate::site::{Seen, Site, Visitor, eventually};
use leasehold_contract::{Bulk, Engine, ListBulks};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_sdk::Schedule;
use serde_json::{Value, json};
use std::time::Duration;

fn args<T: serde::de::DeserializeOwned>(fields: Value) -> T {
    serde_json::from_str(&fields.to_string()).unwrap()
}

fn engine(site: &Site) -> &dyn Engine {
    &site.engine
}

async fn fail_mails(site: &Site, number: usize, reason: &str) -> Vec<ExecutionId> {
    let mut ids = Vec::new();
    for _ in 0..number {
        ids.push(site.submit(site.client.submit("mail.send", "").lane("mail")).await);
        site.fail("mail", reason).await;
        site.advance(Duration::from_millis(10));
    }
    ids
}

/// Confirms a page's "Replay all", and waits until the job has ended and no page shares an earlier read.
async fn replay_all(site: &Site, visitor: &Visitor, page: &Seen, question: &str) {
    visitor.confirm(visitor.get(&page.link("Replay all")).await.says(question), &[]).await;
    let is_idle = async || site.engine.list_bulks(ListBulks { open: true }).await.unwrap().items.is_empty();
    eventually("the job has ended", is_idle).await;
    site.advance(Duration::from_secs(10));
}

async fn failing(visitor: &Visitor) -> Vec<String> {
    visitor.get("").await.all("[data-code=kind_failing] b")
}

#[tokio::test]
async fn a_failing_kind_covers_all_its_errors_and_ends_with_their_replay() {
    let site = Site::new().await;
    fail_mails(&site, 4, "Connection refused").await;
    fail_mails(&site, 2, "No such user").await;
    let root = site.root().await;
    assert_eq!(failing(&root).await, ["mail.send has failed 6 times recently."]);

    replay_all(&site, &root, &root.get("").await, "Replay 6 executions?").await;
    assert!(failing(&root).await.is_empty());
    for _ in 0..5 {
        site.complete("mail", "").await;
    }
    site.claim("mail").await;
    site.advance(Duration::from_secs(10));
    let page = root.get("").await;
    assert_eq!((page.text("h1"), page.all(".lanes tbody th")), ("All is well".to_owned(), vec!["mail".to_owned()]));
    assert_eq!(page.all(".counts a")[5], "Failed 0 54 % failed in the last 20 s");

    fail_mails(&site, 1, "Connection refused").await;
    site.advance(Duration::from_secs(10));
    assert_eq!(failing(&root).await, ["mail.send has failed 7 times recently."]);
}

#[tokio::test]
async fn a_failed_execution_stays_on_the_overview_until_it_is_replayed() {
    let site = Site::new().await;
    let ids = fail_mails(&site, 7, "Connection refused").await;
    let root = site.root().await;
    for id in &ids[1..] {
        root.confirm(&root.get(&format!("/executions/{}/replay", id.plain())).await, &[]).await;
        site.complete("mail", "").await;
    }
    assert_eq!(failing(&root).await, ["mail.send has failed 7 times recently."]);

    site.advance(Duration::from_hours(2));
    let page = root.get("").await;
    assert_eq!(page.says("One execution is still failed.").all(".counts strong")[5], "1");
    root.get(&page.attrs(".counts a", "href")[5]).await.says("1 execution");
}

#[tokio::test]
async fn failures_are_not_called_executions_and_their_links_find_them() {
    let site = Site::new().await;
    fail_mails(&site, 3, "Port 25 refused").await;
    let root = site.root().await;
    replay_all(&site, &root, &root.get("/errors").await, "Replay 3 executions?").await;
    for _ in 0..3 {
        site.fail("mail", "Port 587 refused").await;
    }
    site.advance(Duration::from_secs(10));
    let errors = root.get("/errors").await;
    errors.says("6 permanent failures in the last hour").says("Still failed 3 executions");

    replay_all(&site, &root, &errors, "Replay 3 executions?").await;
    assert!(!root.get("/errors").await.says("Still failed 0 executions").page().contains("Replay all…"));
    for path in ["/tasks", "/lanes", ""] {
        let page = root.get(path).await;
        assert!(page.all("thead th").contains(&"Failures".to_owned()), "{path}");
        let link = page.select("tbody a").into_iter().find(|link| crate::site::text_of(*link) == "6").unwrap();
        root.get(link.attr("href").unwrap()).await.says("6 permanent failures");
    }
    root.get("/errors?kind=other").await.says("No failures");
    assert_eq!(root.get("/bulk").await.says("error:Port … refused").all("tbody tr").len(), 2);
}

#[tokio::test]
async fn workers_are_listed_for_the_work_that_they_can_run_and_are_busy_for_each_of_their_lanes() {
    let site = Site::new().await;
    for (instance, lanes) in [("by-hand-1", json!(["mail", "media"])), ("teller", json!(["bank:pay"]))] {
        let worker = json!({"worker_id": instance, "worker_instance_id": instance, "lanes": lanes, "slots": 2});
        engine(&site).register_worker(args(worker)).await.unwrap();
    }
    for lane in ["mail", "mail", "media"] {
        site.submit(site.client.submit("job", "").lane(lane).namespace("shop")).await;
    }
    site.claim("mail").await;
    site.claim("mail").await;
    let root = site.root().await;

    assert_eq!(root.get("/workers?namespace=shop").await.all("tbody th a"), ["by-hand-1"]);
    assert_eq!(root.get("/workers?namespace=bank").await.all("tbody th a"), ["by-hand-1", "teller"]);
    root.get("/workers?lane=other").await.says("No registered worker serves the lane other.");
    site.confined("viewer", "shop").await.get("/workers").await.says("No worker is registered in the namespace shop.");
    let lanes = root.get("/lanes").await;
    assert!(["#lane-mail", "#lane-media"].iter().all(|row| lanes.text(row).contains("2 of 2")), "{}", lanes.page());
}

#[tokio::test]
async fn a_schedule_says_which_runs_it_counts_and_shows_times_in_its_own_zone() {
    let site = Site::new().await;
    let schedule = Schedule::cron("night", "30 2 * * *").time_zone("Europe/Berlin").submit("report", &1);
    site.client.put_schedule(schedule).await.unwrap();
    engine(&site).trigger_schedule(args(json!({"name": "night"}))).await.unwrap();
    let root = site.root().await;
    let list = root.get("/schedules").await;
    let page = root.get(&list.says("Europe/Berlin in 3 h 15 Nov 02:30 CET").link("night")).await;
    page.says("On schedule 0 without manual runs and backfills").says("23:13:20 CET Manual");
}

#[tokio::test]
async fn a_stuck_actor_is_dated_from_the_start_of_its_message_and_is_found_by_its_key() {
    let site = Site::new().await;
    let send = async || {
        let message = json!({"name": "cart", "key": "ann", "items": [{"method": "add"}]});
        engine(&site).send_to_actor(args(message)).await.unwrap().items.pop().unwrap().unwrap().execution_id
    };
    let first = send().await;
    let id = uuid::Uuid::from_u128(1);
    let claim = leasehold_contract::IssueGrantAndClaim {
        execution_id: first,
        lane_id: "leasehold.actors".parse().unwrap(),
        lease_id: id.into(),
        attempt_id: id.into(),
        lease_duration_ms: 3_600_000,
    };
    engine(&site).issue_grant_and_claim(claim).await.unwrap();
    site.advance(Duration::from_mins(2));
    send().await;
    site.advance(Duration::from_mins(5));
    let address = json!({"name": "cart", "key": "ann"});
    let is_stuck = async || engine(&site).describe_mailbox(args(address.clone())).await.unwrap().stuck_since.is_some();
    eventually("it is stuck", is_stuck).await;

    let root = site.root().await;
    root.get("").await.says("The mailbox cart/ann has been stuck for 7 min.");
    for text in ["ann", "an", "cart", "/an", "cart/ann"] {
        let list = root.get(&format!("/actors?q={text}")).await;
        root.get(&list.says("Stuck · for 7 min").link("cart/ann")).await.says("has not finished since 22:13");
    }
}

#[tokio::test]
async fn a_budget_that_is_too_low_for_its_work_does_not_look_healthy() {
    let site = Site::new().await;
    let budget_id = "00000000-0000-4000-8000-0000000000ab";
    let tokens = |amount: u64| json!({"tokens": amount});
    let terms = json!({"budget_id": budget_id, "hard_limits": tokens(1000), "stop_work": "suspend"});
    engine(&site).create_budget(args(terms)).await.unwrap();
    engine(&site).report_usage_admin(args(json!({"budget_id": budget_id, "dimensions": tokens(800)}))).await.unwrap();
    let id = site
        .submit(site.client.submit("ask", "").budget(budget_id.parse::<leasehold_core::ids::BudgetId>().unwrap()))
        .await;
    site.claim("default").await;
    let reservation = json!({
        "budget_id": budget_id, "execution_id": id, "lease_epoch": 1, "dimensions": tokens(400), "idempotency_key": "a",
    });
    engine(&site).reserve_budget(args(reservation)).await.unwrap();
    site.until(id, PublicState::RateLimited).await;
    site.engine.limits_settled().await;

    let root = site.root().await;
    root.get("/limits").await.says("Work is waiting").says("800 of 1,000");
    root.get(&format!("/budgets/{budget_id}"))
        .await
        .says("This budget has 200 tokens left, and holds back 1 execution.");
    assert!(!root.get("").await.says("One execution is waiting for a limit.").page().contains("Nothing is stuck"));
}

#[tokio::test]
async fn stopped_lanes_keep_their_own_names_and_come_before_healthy_ones() {
    let site = Site::new().await;
    for number in 0..9 {
        for _ in 0..2 {
            site.submit(site.client.submit("job", "").lane(format!("busy-{number}"))).await;
            site.claim(&format!("busy-{number}")).await;
        }
    }
    for (lane, state) in [("mail", "paused"), ("media", "disabled")] {
        site.submit(site.client.submit("job", "").lane(lane)).await;
        engine(&site).set_lane_state(args(json!({"lane_id": lane, "state": state}))).await.unwrap();
    }
    let root = site.root().await;
    root.get("").await.says("One lane is paused. One lane is disabled.");
    for path in ["", "/lanes"] {
        assert_eq!(root.get(path).await.all(".lanes tbody th")[..3], ["mail Paused", "media Disabled", "busy-0"]);
    }
}

#[tokio::test]
async fn the_audit_log_finds_an_api_key_and_a_budget_by_name() {
    let site = Site::new().await;
    let root = site.root().await;
    root.post("/access/create", &[("name", "checkout"), ("role", "producer")]).await;
    let list = root.get("/access").await;
    for action in ["Rotate", "Revoke"] {
        root.confirm(&root.get(&list.link(action)).await, &[]).await;
    }
    let audit = root.get("/access/audit?target=checkout").await;
    let operations = ["revoke_api_key", "rotate_api_key", "create_api_key"];
    assert_eq!(audit.all("tbody th > a"), operations);
    assert_eq!(root.get(&audit.link("checkout")).await.all("tbody th > a"), operations);

    let id = leasehold_core::ids::BudgetId::resolve("models").unwrap();
    engine(&site).create_budget(args(json!({"budget_id": id, "hard_limits": {"tokens": 1}}))).await.unwrap();
    root.post(&format!("/budgets/{id}/stop"), &[]).await;
    assert_eq!(root.get("/access/audit?target=models").await.all("tbody th > a"), ["stop_budget"]);
}

#[tokio::test]
async fn a_confined_key_pauses_only_the_schedules_that_it_may_resume() {
    let site = Site::new().await;
    let tenant = site.confined("producer", "shop").await;
    for (lane, status, state) in [("billing", 403, "active"), ("shop:mail", 200, "paused")] {
        let schedule = Schedule::every("sync", Duration::from_hours(1)).namespace("shop");
        site.client.put_schedule(schedule.submit("sync", &1).lane(lane)).await.unwrap();
        assert_eq!(tenant.post("/schedule/pause?in=shop&name=sync", &[]).await.status, status);
        let stored = engine(&site).get_schedule(args(json!({"name": "sync", "namespace": "shop"}))).await.unwrap();
        assert_eq!(json!(stored.schedule.unwrap().state), state);
        assert_eq!(tenant.post("/schedule/resume?in=shop&name=sync", &[]).await.status, status);
    }
}
