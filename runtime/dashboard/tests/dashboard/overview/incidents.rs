//! Failing schedules, hung handlers and rare failing kinds are findings, and healthy work like them is not.

use super::{args, gauge};
use crate::site::Site;
use leasehold_contract::{CancelExecution, CommandSource, Engine, FenceTriple, ListFindings};
use leasehold_core::ids::ExecutionId;
use leasehold_sdk::Schedule;
use serde_json::json;
use std::time::Duration;

fn engine(site: &Site) -> &dyn Engine {
    &site.engine
}

/// Returns the summary and the detail of each finding with this code.
async fn found(site: &Site, code: &str) -> Vec<String> {
    let page = engine(site).list_findings(ListFindings::default()).await.unwrap();
    assert!(page.unchecked.is_empty(), "{page:?}");
    let matching = page.items.iter().filter(|found| found.code == code);
    matching.map(|found| format!("{} {}", found.summary, found.detail)).collect()
}

async fn trigger(site: &Site) {
    site.advance(Duration::from_secs(1));
    engine(site).trigger_schedule(args(json!({"name": "nightly"}))).await.unwrap();
}

/// Starts a run that does not end.
async fn start(site: &Site, kind: &str) -> ExecutionId {
    let id = site.submit(site.client.submit(kind, "")).await;
    site.claim("default").await;
    id
}

/// Completes five runs of this duration.
async fn run_five(site: &Site, kind: &str, duration: Duration) {
    for _ in 0..5 {
        site.submit(site.client.submit(kind, "")).await;
        let handle = site.claim("default").await;
        site.advance(duration);
        engine(site).complete(&handle, None).await.unwrap();
    }
}

#[tokio::test]
async fn one_failed_run_of_a_schedule_is_a_finding_until_a_later_run_succeeds() {
    let site = Site::new().await;
    site.client.put_schedule(Schedule::cron("nightly", "@yearly").submit("report", &1)).await.unwrap();
    trigger(&site).await;
    assert!(found(&site, "schedule_failed").await.is_empty());

    site.fail("default", "disk full").await;
    let expected = ["The last run of the schedule nightly failed. disk full"];
    assert_eq!(found(&site, "schedule_failed").await, expected);
    gauge(&site, r#"{code="schedule_failed",level="failure",lane="default",kind="report"} 1"#).await;
    assert!(!site.root().await.get("").await.says("Open the schedule").page().contains("keeping up"));
    assert!(!site.confined("viewer", "bank").await.get("").await.page().contains("nightly"));

    engine(&site).pause_schedule(args(json!({"name": "nightly"}))).await.unwrap();
    assert!(found(&site, "schedule_failed").await.is_empty());
    engine(&site).resume_schedule(args(json!({"name": "nightly"}))).await.unwrap();

    trigger(&site).await;
    assert_eq!(found(&site, "schedule_failed").await, expected, "an open run proves nothing");
    site.complete("default", "1").await;
    assert!(found(&site, "schedule_failed").await.is_empty());
}

#[tokio::test]
async fn a_failed_flow_of_a_schedule_is_a_finding() {
    let site = Site::new().await;
    let flow = args(json!({"flow_kind": "etl", "members": [{"name": "load", "execution_kind": "load"}]}));
    site.client.put_schedule(Schedule::cron("nightly", "@yearly").flow(flow)).await.unwrap();
    trigger(&site).await;
    site.fail("default", "disk full").await;
    trigger(&site).await;
    let expected = ["The last run of the schedule nightly failed. 0 of 1 members completed."];
    assert_eq!(found(&site, "schedule_failed").await, expected);

    site.complete("default", "1").await;
    assert!(found(&site, "schedule_failed").await.is_empty());
}

#[tokio::test]
async fn a_hung_run_is_a_finding_for_as_long_as_it_hangs() {
    let site = Site::new().await;
    run_five(&site, "resize", Duration::from_secs(2)).await;
    let oldest = start(&site, "resize").await;
    site.advance(Duration::from_mins(1));
    start(&site, "resize").await;
    site.advance(Duration::from_mins(3));
    assert!(found(&site, "run_overdue").await.is_empty());

    site.advance(Duration::from_mins(2));
    let page = site.root().await.get("").await;
    page.says("2 runs of resize may be hung.").says("for 6 min, and this kind usually finishes within 3 s.");
    assert!(page.link("Open the oldest").ends_with(&oldest.plain()) && !page.page().contains("keeping up"));
    assert!(!site.confined("viewer", "bank").await.get("").await.page().contains("resize"));
    gauge(&site, r#"{code="run_overdue",level="warning",lane="default",kind="resize"} 2"#).await;

    // Neither the hours without a healthy run nor the duration of a cancelled run change what is usual.
    site.advance(Duration::from_hours(2));
    let source = CommandSource::OperatorOverride;
    let cancel = CancelExecution {
        execution_id: oldest,
        reason: String::new(),
        source,
        fence: FenceTriple::NONE,
        if_replays: None,
    };
    engine(&site).cancel_execution(cancel).await.unwrap();
    assert_eq!(
        found(&site, "run_overdue").await,
        ["1 run of resize may be hung. It has shown no progress for 2 h, and this kind usually finishes within 3 s."]
    );
}

#[tokio::test]
async fn a_long_run_is_healthy_with_a_slow_or_new_kind_a_timeout_or_progress() {
    let site = Site::new().await;
    run_five(&site, "slow", Duration::from_mins(2)).await;
    run_five(&site, "quick", Duration::from_secs(1)).await;
    start(&site, "slow").await;
    start(&site, "new").await;
    let policy = r#"{"timeout_policy": {"attempt_timeout_ms": 3600000}}"#;
    site.submit(site.client.submit("quick", "").policy_json(policy)).await;
    site.claim("default").await;
    site.submit(site.client.submit("quick", "")).await;
    let reporting = site.claim("default").await;

    site.advance(Duration::from_mins(20));
    assert!(found(&site, "run_overdue").await.concat().starts_with("1 run of quick"));
    engine(&site).progress(&reporting, Some(50), None).await.unwrap();
    assert!(found(&site, "run_overdue").await.is_empty());
}

#[tokio::test]
async fn a_kind_whose_errors_all_differ_is_a_finding() {
    let site = Site::new().await;
    for name in ["ann", "bob", "cy", "dee", "eve"] {
        assert!(found(&site, "kind_failing").await.is_empty());
        site.submit(site.client.submit("mail", "")).await;
        site.fail("default", &format!("{name} is unknown")).await;
    }
    assert!(found(&site, "kind_failing").await.concat().ends_with("and 4 other errors"));
}
