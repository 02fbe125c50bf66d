//! The overview.

mod causes;
mod groups;
mod incidents;
mod losses;

use crate::site::{START, Seen, Site, eventually};
use leasehold_backend::{ManualClock, SeededEntropy};
use leasehold_contract::{Controls, RotateApiKey, SetLaneState, Upkeep};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_memory::{MemoryBackend, MemoryStore, Rates};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

#[expect(dead_code, reason = "the first steps in Rust must compile")]
mod first_steps {
    use leasehold_sdk as leasehold;

    include!("../../assets/first/first.rs.txt");
}

fn args<T: serde::de::DeserializeOwned>(fields: Value) -> T {
    serde_json::from_value(fields).unwrap()
}

fn codes(page: &Seen) -> Vec<String> {
    page.attrs(".findings li", "data-code")
}

/// Scrapes each second until the metric of findings has a sample.
async fn gauge(site: &Site, sample: &str) {
    eventually(sample, async || {
        site.advance(Duration::from_secs(1));
        site.engine.metrics().await.contains(&format!("leasehold_findings{sample}\n"))
    })
    .await;
}

#[tokio::test]
async fn a_new_store_shows_the_first_steps_until_work_arrives() {
    let site = Site::new().await;
    let root = site.root().await;
    let page = root.get("").await;
    assert_eq!(page.text("h1"), "No work yet");
    assert_eq!(page.all(".tabs a"), ["Python", "TypeScript", "Rust", "curl"]);
    for name in page.all(".tabs a") {
        let tab = root.get(&page.link(&name)).await;
        tab.says("export LEASEHOLD_URL=http://localhost:7420").says("LEASEHOLD_TOKEN").says("greet");
        assert!(!tab.page().contains("BEARER") && tab.text(".tabs [aria-current]") == name);
    }
    site.submit(site.client.submit("greet", "")).await;
    site.complete("default", "").await;
    root.get("").await.says("All is well One lane is keeping up. Nothing is stuck.").says("No pending approvals.");
}

#[tokio::test]
async fn each_count_leads_to_its_list() {
    let site = Site::new().await;
    let new = || site.client.submit("job", "");
    for _ in 0..10 {
        site.submit(new()).await;
    }
    for _ in 0..3 {
        site.complete("default", "").await;
    }
    site.fail("default", "no").await;
    site.claim("default").await;
    site.claim("default").await;
    site.submit(new().delay(Duration::from_hours(9))).await;
    site.advance(Duration::from_secs(130));
    let root = site.root().await;
    let page = root.get("").await;
    assert_eq!(page.all(".counts strong"), ["4", "2", "1", "0", "3", "1"]);
    page.says("oldest for 2 min").says("25 % failed in the last 2 min").says("Not counted before 22:13");
    assert_eq!(
        page.attrs(".minutes", "aria-label"),
        ["Executions per minute. In total: 11 created, 3 completed, 1 failed."]
    );
    for (link, count) in page.attrs(".counts a", "href").iter().zip(page.all(".counts strong")) {
        assert_eq!(root.get(link).await.all("tbody tr").len().to_string(), count, "{link}");
    }
}

#[tokio::test]
async fn waiting_work_needs_attention_unless_its_lane_is_paused() {
    let site = Site::new().await;
    let new = |lane| site.client.submit("job", "").lane(lane);
    let oldest = site.submit(new("media")).await;
    for lane in ["mail", "mail", "reports"] {
        site.submit(new(lane)).await;
    }
    site.claim("mail").await;
    site.engine.set_lane_state(SetLaneState::new("reports".parse().unwrap(), LaneState::Paused)).await.unwrap();
    site.advance(Duration::from_secs(60));
    site.submit(new("media")).await;
    let root = site.root().await;
    root.get("").await.says("One lane needs attention");
    site.advance(Duration::from_secs(5));
    let page = root.get("").await;
    page.says("Two lanes need attention One lane is paused.");
    let found = [
        "No worker serves the lane media . 2 executions are waiting, the oldest for 1 min.",
        "The lane mail is behind. 1 execution has been waiting for 1 min.",
        "The lane reports is paused. 1 execution has been waiting for 1 min.",
    ];
    assert_eq!(page.all(".findings p"), found);
    assert_eq!(page.all(".findings b code"), ["media", "mail", "reports"]);
    assert_eq!(page.all(".lanes tbody th"), ["media No worker", "mail Behind", "reports Paused"]);
    assert!(root.get(&page.link("Explain the oldest")).await.address.ends_with(&oldest.plain()));
}

#[tokio::test]
async fn errors_above_five_percent_are_a_finding_that_two_clicks_replay() {
    let site = Site::new().await;
    let new = || site.client.submit("mail.send", "").lane("mail");
    let first = site.submit(new()).await;
    let root = site.root().await;
    let look = async || {
        site.advance(Duration::from_secs(5));
        root.get("").await
    };
    for _ in 0..2 {
        site.fail("mail", "SmtpError: 421 refused").await;
        site.submit(new()).await;
    }
    look().await.says("All is well").says("SmtpError: 421 refused");
    site.fail("mail", "SmtpError: 421 refused").await;
    look().await.says("One lane needs attention");
    for _ in 0..57 {
        site.submit(new()).await;
        site.complete("mail", "").await;
    }
    look().await.says("All is well");
    site.submit(new()).await;
    site.fail("mail", "SmtpError: 450 refused").await;
    let page = look().await;
    assert_eq!(page.all(".findings p"), ["mail.send has failed 4 times recently. SmtpError: 450 refused"]);
    assert_eq!(page.all(".findings .button"), ["Pause lane…", "Replay all…"]);
    assert_eq!(site.role("viewer").await.get("").await.all(".findings .button"), ["Show the error"]);

    for _ in 0..4 {
        site.submit(new()).await;
        site.fail("mail", "No such user").await;
    }
    assert_eq!(look().await.says("· and 1 other error").all(".findings li").len(), 1);

    site.advance(Duration::from_mins(20));
    look().await.says("All is well");
    root.confirm(root.get(&page.link("Replay all")).await.says("Replay 4 executions?"), &[]).await;
    site.until(first, PublicState::Waiting).await;
}

#[tokio::test]
async fn a_lost_store_is_a_finding_and_nothing_is_called_well() {
    for hangs in [false, true] {
        let clock = Arc::new(ManualClock::new(START));
        let backend = Arc::new(MemoryBackend::new(MemoryStore::new(), clock.clone()));
        let site = Site::on(backend.clone(), clock, |_| {}).await;
        site.submit(site.client.submit("job", "")).await;
        site.complete("default", "").await;
        if hangs {
            backend.freeze();
        } else {
            backend.faults().random(Rates { read_busy: 1.0, ..Rates::NONE }, Arc::new(SeededEntropy::new(1)));
            let page = site.person("ann", &[], "viewer").get("").await;
            let text = page.says("Calls to the store are failing.").says("Schedules could not be checked.").page();
            assert!(!text.contains("keeping up") && !text.contains("Nothing is stuck"), "{text}");
        }
        gauge(&site, r#"{code="store_failing",level="failure"} 1"#).await;
    }
}

#[tokio::test]
async fn a_key_is_a_finding_from_two_weeks_before_its_end_until_a_day_after() {
    let site = Site::new().await;
    site.submit(site.client.submit("job", "").delay(Duration::from_hours(999))).await;
    let key = json!({"name": "billing-worker", "role": "worker", "expires_in_ms": 15 * 86_400_000});
    site.engine.create_api_key(args(key)).await.unwrap();
    let viewer = site.person("ann", &[], "viewer");
    for (hours, text) in [(23, "All is well"), (1, "expires in 14 d"), (337, "expired 1 h ago"), (24, "All is well")] {
        site.advance(Duration::from_hours(hours));
        assert!(!viewer.get("").await.says(text).page().contains("billing-worker"));
        if hours == 1 {
            gauge(&site, r#"{code="key_expiring",level="warning"} 1"#).await;
        }
    }
}

#[tokio::test]
async fn the_use_of_an_old_secret_is_a_finding_for_an_hour() {
    let site = Site::new().await;
    site.submit(site.client.submit("job", "").delay(Duration::from_hours(999))).await;
    let old = site.key("mailer", "viewer", None).await;
    let rotated = site.engine.rotate_api_key(RotateApiKey::new("mailer")).await.unwrap();
    let viewer = site.person("ann", &[], "viewer");

    site.login(rotated.secret.reveal()).await;
    site.advance(Duration::from_mins(1));
    viewer.get("").await.says("All is well");

    site.login(&old).await;
    let is_reported = async || {
        site.advance(Duration::from_secs(1));
        viewer.get("").await.page().contains("1 API key is still used with its old secret")
    };
    eventually("the use is reported", is_reported).await;
    assert!(!viewer.get("").await.says("stops working in 23 h").page().contains("mailer"));

    site.advance(Duration::from_mins(61));
    viewer.get("").await.says("All is well");
}

#[tokio::test]
async fn a_tenant_with_many_lanes_and_kinds_leaves_labels_to_the_next() {
    let site = Site::new().await;
    for (namespace, count) in [("shop", 210), ("bank", 1)] {
        for number in 0..count {
            let name = format!("{namespace}:{number}");
            site.submit(site.client.submit(name.clone(), "").namespace(namespace).lane(name)).await;
        }
        assert!(site.engine.metrics().await.contains(r#"created_total{lane="other",kind="other"} 10"#));
    }
    assert!(site.engine.metrics().await.contains(r#"created_total{lane="bank:0",kind="bank:0"} 1"#));
}

#[tokio::test]
async fn a_namespace_narrows_the_counts_to_its_private_lanes_and_stays_in_the_links() {
    let site = Site::new().await;
    for (namespace, lane) in
        [("shop", "shop:mail"), ("shop", "shop:"), ("shop", "mail"), ("shop9", "shop9:mail"), ("z", "z:a")]
    {
        site.submit(site.client.submit("job", "").namespace(namespace).lane(lane)).await;
    }
    let root = site.root().await;
    let page = root.get("?namespace=shop").await;
    assert_eq!(page.says("Counts cover the private lanes of shop").all(".lanes .name"), ["shop:", "shop:mail"]);
    assert_eq!(page.all(".counts strong")[0], "2");
    assert!(page.attrs("#sections a, #page .card a", "href").iter().all(|link| link.contains("namespace=shop")));
    assert_eq!(root.get("/executions?namespace=shop").await.all("tbody tr").len(), 3);

    // Failures in a shared lane: the namespace's overview is not well, and its errors do not move the switch.
    for _ in 0..3 {
        site.submit(site.client.submit("job", "").namespace("bank").lane("shared")).await;
        site.fail("shared", "refused").await;
    }
    let page = root.get("?namespace=bank").await;
    assert_eq!(page.text("h1"), "One lane needs attention");
    assert_eq!(page.says("unknown in shared lanes").all(".counts strong"), ["–"; 6]);
    let question = root.get(&root.get(&page.link("Show all namespaces")).await.link("Replay all")).await;
    let job = root.confirm(question.says("Namespace bank"), &[]).await;
    assert_eq!([question.text(".switch summary"), job.text(".switch summary")], ["All namespaces"; 2]);
    assert_eq!(root.get("/find?q=namespace:bank").await.all("tbody tr").len(), 3);
    let tenant = site.confined("viewer", "shop").await;
    for path in ["/executions?namespace=bank", "/executions?in=bank"] {
        assert_eq!(tenant.get(path).await.status, axum::http::StatusCode::FORBIDDEN);
    }
}

#[tokio::test]
async fn ten_viewers_read_the_store_as_often_as_one() {
    let clock = Arc::new(ManualClock::new(START));
    let backend = Arc::new(MemoryBackend::new(MemoryStore::new(), clock.clone()));
    let site = Site::on(backend.clone(), clock, |_| {}).await;
    for lane in ["mail", "media"] {
        site.submit(site.client.submit("job", "").lane(lane)).await;
    }
    let mut costs = Vec::new();
    for count in [1, 1, 10] {
        site.advance(Duration::from_secs(10));
        let before = backend.reads();
        let viewers: Vec<_> = (0..count).map(|index| site.person(&format!("p{index}"), &[], "viewer")).collect();
        futures::future::join_all(viewers.iter().map(|viewer| viewer.get(""))).await;
        costs.push(backend.reads() - before);
    }
    assert!(costs[1] > 0 && costs[2] <= 2 * costs[1], "{costs:?}");
}

#[tokio::test]
async fn a_schedule_counts_for_its_alert_from_the_third_skip_in_a_row() {
    let site = Site::new().await;
    let schedule = leasehold_sdk::Schedule::every("sync", Duration::from_secs(60));
    site.client.put_schedule(schedule.submit("sync", &1)).await.unwrap();
    for (skipped, counted) in [0, 0, 0, 1, 2].into_iter().enumerate() {
        site.advance(Duration::from_secs(60));
        let has = async |line: String| site.engine.metrics().await.contains(&format!("leasehold_schedule_{line}\n"));
        eventually("it fires", async || has(format!("times_total{{result=\"skipped\"}} {skipped}")).await).await;
        assert!(has(format!("repeated_skips_total{{reason=\"overlap\"}} {counted}")).await, "{skipped}");
        assert_eq!(codes(&site.root().await.get("").await).contains(&"schedule_skips".to_owned()), counted > 0);
    }
}

#[tokio::test]
async fn a_full_store_is_a_finding_before_any_call_has_failed() {
    let clock = Arc::new(ManualClock::new(START));
    let backend = Arc::new(MemoryBackend::new(MemoryStore::new(), clock.clone()));
    let site = Site::on(backend.clone(), clock, |_| {}).await;
    site.submit(site.client.submit("job", "")).await;
    backend.faults().full(true);
    site.person("ann", &[], "viewer").get("").await.says("the store is full and does not accept new work");
}
