//! The list of executions, its filter, and changes to all matches.

use crate::site::{PREFIX, Seen, Site, Visitor, eventually};
use axum::http::StatusCode;
use leasehold_contract::{Bulk, ListBulks, Looking, SearchExecutions};
use leasehold_core::state::PublicState;
use leasehold_sdk::{HandlerError, Steps};
use std::time::Duration;

fn kinds(page: &Seen) -> Vec<String> {
    page.all("tbody th .name")
}

pub async fn find(visitor: &Visitor, text: &str) -> Seen {
    visitor.get(&format!("/find?q={}", form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>())).await
}

async fn submit_many(site: &Site, count: usize, payload: impl Fn(usize) -> String) {
    let all = site.client.submit_many((0..count).map(|index| site.client.submit("many", payload(index)))).await;
    assert!(all.iter().all(Result::is_ok));
}

#[tokio::test]
async fn typed_terms_become_chips_and_the_words_of_a_search() {
    let site = Site::new().await;
    site.submit(site.client.submit("old", "").lane("mail")).await;
    site.fail("mail", "No route to host").await;
    site.advance(Duration::from_hours(3));
    site.submit(site.client.submit("mail.send", "").lane("mail")).await;
    site.fail("mail", "No route to host\nat line 2").await;
    site.advance(Duration::from_secs(5));
    let id = site.submit(site.client.submit("resize", "").tag("shop.order", "A 1").idempotency_key("order-7")).await;
    let root = site.root().await;

    let all = root.get("/executions").await;
    assert_eq!(kinds(&all), ["resize", "mail.send", "old"]);
    assert_eq!(kinds(&root.get(&all.link("Open")).await), ["resize"]);
    assert_eq!(root.get(&all.link("Failed")).await.all("td .cause"), ["No route to host"; 2]);
    let suggested = all.attrs("#suggested option", "value");
    assert!(
        ["lane:mail", "kind:resize", "tag:\"shop.order=A 1\"", "since:"]
            .iter()
            .all(|term| suggested.iter().any(|one| one == term))
    );

    let page = find(&root, "\u{feff}Lane: mail  since:2h no ROUTE").await;
    assert_eq!(page.address, format!("{PREFIX}/executions?lane=mail&since=2h&text=no+ROUTE"));
    assert_eq!((kinds(&page), page.all(".chip").len()), (vec!["mail.send".to_owned()], 3));
    assert_eq!(kinds(&root.get(&page.link("Remove since: 2h")).await), ["mail.send", "old"]);

    let short = &id.plain()[id.plain().len() - 8..];
    for (text, found) in [
        ("tag:\"shop.order=A 1\"", &["resize"][..]),
        ("shop.order=A 1", &["resize"]),
        ("A 1", &["resize"]),
        (short, &["resize"]),
        ("mail", &["mail.send", "old"]),
        ("mail.send", &["mail.send"]),
        ("until:23:00", &["old"]),
        ("since:2023-11-15 state:FAILED", &["mail.send"]),
        ("until:2023-11-15T00:00:00+01:00", &["old"]),
    ] {
        assert_eq!(kinds(&find(&root, text).await), found, "{text}");
    }
    for text in [&id.plain().to_uppercase(), &id.to_string(), " order-7 "] {
        assert_eq!(find(&root, text).await.address, format!("{PREFIX}/executions/{}", id.plain()));
    }
    let none = find(&root, "kind:old since:2h").await;
    assert_eq!(
        kinds(&root.get(&none.says("Nothing matches in the last 2 h.").link("Remove the time filter")).await),
        ["old"]
    );
    for (text, remedy) in [
        ("since:soon", "enter an age like 2h"),
        ("since:5", "enter an age"),
        ("state:red", "is not a known state; use one of waiting"),
    ] {
        let page = find(&root, text).await;
        assert_eq!((page.says(remedy).status, page.all(".chip").len()), (StatusCode::BAD_REQUEST, 1));
    }
}

#[tokio::test]
async fn pages_and_payloads_are_read_in_portions_that_miss_nothing() {
    let site = Site::new().await;
    site.submit(site.client.submit("first", r#"{"name": "Zoë"}"#)).await;
    site.advance(Duration::from_secs(60));
    submit_many(&site, 520, |index| format!("number {}", index % 8)).await;
    let root = site.root().await;
    tokio::time::pause();
    let page = find(&root, "payload:ZOË").await;
    assert!(page.attrs("#page", "data-poll").is_empty());
    assert_eq!(kinds(page.says("Bulk jobs cannot filter by payload")), ["first"]);

    for (query, count) in [("payload=number+3", 65), ("kind=many", 520)] {
        let mut page = root.get(&format!("/executions?{query}")).await;
        let mut rows = page.attrs("tbody tr", "id");
        while page.text(".foot").contains("Older") {
            page = root.get(&page.link("Older")).await;
            rows.extend(page.attrs("tbody tr", "id"));
        }
        assert_eq!((rows.len(), rows.iter().collect::<std::collections::BTreeSet<_>>().len()), (count, count));
    }
}

#[tokio::test]
async fn a_search_that_finds_little_stops_after_two_seconds_and_offers_more() {
    let site = Site::new().await;
    site.submit(site.client.submit("rare", "")).await;
    site.advance(Duration::from_secs(60));
    submit_many(&site, 10_100, |_| String::new()).await;
    let root = site.root().await;
    tokio::time::pause();
    let slow = tokio::spawn(async {
        loop {
            tokio::time::advance(Duration::from_secs(2)).await;
        }
    });
    let page = root.get("/executions?kind=rare").await;
    let question = root.get("/matches/cancel?kind=many").await;
    let free_text = find(&root, "A-17").await;
    slow.abort();
    free_text.says("Nothing matches in the range searched.").says("It is faster to search only: tags errors ids");
    page.says("Searched back to 22:14");
    assert_eq!(kinds(&root.get(&page.link("Search further")).await), ["rare"]);
    question.says("Cancel at least 10,000 executions?").says("The job also changes all older matches.");
}

#[tokio::test]
async fn a_job_changes_what_its_preview_has_named_and_no_more() {
    let site = Site::new().await;
    submit_many(&site, 60, |_| String::new()).await;
    let other = site.submit(site.client.submit("other", "")).await;
    let root = site.role("operator").await;
    let list = root.get("/executions?kind=many&since=1h").await;
    let is_idle = async || site.engine.list_bulks(ListBulks { open: true }).await.unwrap().items.is_empty();

    let question = root.get(&list.link("Set priority")).await;
    root.confirm(question.says("Reprioritise 60 executions?"), &[]).await.says("Priority: a value is required.");
    root.confirm(&question, &[("priority", "7")]).await;
    eventually("the job has ended", is_idle).await;
    let found =
        site.engine.search_executions(SearchExecutions { limit: Some(99), ..Default::default() }).await.unwrap();
    assert_eq!(found.items.iter().filter(|item| item.priority == 7).count(), 60);

    let question = root.get(&list.link("Cancel all")).await;
    question
        .says("Cancel 60 executions?")
        .says("leasehold bulk cancel --state open")
        .says("--kind many --since 2023-11-14T21:13:20.000Z");
    site.advance(Duration::from_hours(2));
    let newer = site.submit(site.client.submit("many", "")).await;
    let job = root.confirm(&question, &[("reason", "a test")]).await;
    assert!(job.said().starts_with("The job has started."));
    eventually("the job has ended", is_idle).await;
    assert_eq!(root.confirm(&question, &[("reason", "a test")]).await.address, job.address);
    let jobs = site.engine.list_bulks(ListBulks::default()).await.unwrap().items;
    assert_eq!(jobs.iter().map(|job| job.changed).collect::<Vec<_>>(), [60, 60]);
    assert_eq!((site.state(newer).await, site.state(other).await), (PublicState::Waiting, PublicState::Waiting));

    // Without a state a replay takes only failures, and a term that no job takes is refused.
    assert!(
        root.get("/matches/replay?kind=many").await.says("Nothing to replay").all("#question button.main").is_empty()
    );
    root.get("/matches/replay?state=cancelled").await.says("Replay 60 executions?");
    for query in ["payload=x", "held=true", "lanes=mail"] {
        let refused =
            root.post(&format!("/matches/cancel?{query}"), &[("job", "00000000-0000-4000-8000-000000000001")]).await;
        assert_eq!(refused.says("bulk jobs do not support this filter").status, StatusCode::BAD_REQUEST);
    }
}

#[tokio::test]
async fn json_keeps_its_digits_and_its_order_and_is_cut_at_64_kib() {
    let site = Site::new().await;
    let root = site.root().await;
    let shown = async |payload: Vec<u8>| {
        let id = site.submit(site.client.submit("job", payload)).await;
        let page = root.get(&format!("/executions/{}", id.plain())).await;
        (page.select("pre")[0].text().collect::<String>(), page.page().contains("Truncated. The full value is"))
    };
    let json = br#" {"z":12345678901234567890.10,"a":[ ],"<":["\\\"}",null]}"#;
    let lines = [
        "{",
        r#"  "z": 12345678901234567890.10,"#,
        r#"  "a": [],"#,
        r#"  "<": ["#,
        r#"    "\\\"}","#,
        "    null",
        "  ]",
        "}",
    ];
    assert_eq!(shown(json.to_vec()).await, (lines.join("\n"), false));
    let (long, deep) = (format!("\"{}\"", "é".repeat(99_000)), "[".repeat(99_000) + &"]".repeat(99_000));
    for payload in [long.as_bytes(), deep.as_bytes(), &long.as_bytes()[1..], &[0xff; 300]] {
        let (text, is_cut) = shown(payload.to_vec()).await;
        assert!(text.len() <= 65_536 && is_cut, "{}", text.len());
    }
}

#[tokio::test]
async fn a_payload_folds_at_its_brackets_and_is_copied_unless_it_is_cut() {
    let site = Site::new().await;
    let root = site.root().await;
    for (payload, folds, copies) in
        [(r#"{"a":[1],"b":{}}"#.to_owned(), 2, 1), (format!("[{:?}]", "x".repeat(70_000)), 1, 0)]
    {
        let id = site.submit(site.client.submit("job", payload)).await;
        let page = root.get(&format!("/executions/{}", id.plain())).await;
        assert_eq!((page.all("pre .hinge + span").len(), page.all(".value [data-copy]").len()), (folds, copies));
    }
}

#[tokio::test]
async fn the_value_of_a_tag_is_found_without_its_key() {
    let site = Site::new().await;
    let root = site.root().await;
    // The second looks like a part of an id.
    for (kind, value) in [("refund", "A-20417"), ("ship", "20417000")] {
        site.submit(site.client.submit(kind, "").tag("shop.order", value)).await;
        assert_eq!(kinds(&find(&root, value).await), [kind]);
    }
}

async fn nap(steps: Steps) -> Result<(), HandlerError> {
    // tidy: sleep because this step parks the execution, and the test only looks at it
    Ok(steps.sleep("nap", Duration::from_hours(1)).await?)
}

async fn listen(steps: Steps) -> Result<String, HandlerError> {
    Ok(steps.receive("hear", "verdict").await?)
}

#[tokio::test]
async fn a_row_names_its_wait_its_due_time_its_duration_and_its_namespace_and_an_error_hides_no_tag() {
    let site = Site::new().await;
    site.submit(site.client.submit("broken", "").lane("mail").namespace("shop").tag("shop.order", "A-1")).await;
    site.fail("mail", "No route").await;
    site.submit(site.client.submit("slow", "").lane("mail")).await;
    let handle = site.claim("mail").await;
    site.advance(Duration::from_millis(1500));
    leasehold_contract::Leases::complete(&site.engine, &handle, None).await.unwrap();
    site.submit(site.client.submit("later", "").lane("mail").delay(Duration::from_hours(24))).await;
    let _worker = site.worker("shop").on("nap", nap).on("listen", listen).start().await.unwrap();
    for kind in ["nap", "listen"] {
        site.until(site.submit(site.client.submit(kind, "")).await, PublicState::Delayed).await;
    }
    let viewer = site.role("viewer").await;
    for (query, cell, text) in [
        ("kind=broken", ".clip", "No route shop.order=A-1"),
        ("kind=broken", ".clip + td", "mail in shop"),
        ("kind=slow", ".took", "1.5 s"),
        ("kind=later", ".standing", "Delayed until 15 Nov 22:13"),
        ("kind=nap", ".standing", "Sleeping until 23:13"),
        ("waits_for=waits_for_message", ".standing", "Waiting for a message"),
    ] {
        assert_eq!(viewer.get(&format!("/executions?{query}")).await.all(cell), [text]);
    }
}
