//! Groups of errors, their replay, and the page of the bulk job that does it.

use super::{MARKUP, click};
use crate::site::{Seen, Site, Visitor, eventually};
use axum::http::StatusCode;
use futures::future::join_all;
use leasehold_contract::{Bulk, BulkAction, BulkFilter, DescribeBulk, StartBulk};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Child, HandlerError, Steps};
use std::time::Duration;

async fn ended(visitor: &Visitor, job: &Seen) -> Seen {
    eventually("the job has ended", async || visitor.get(&job.address).await.text(".title .pill").starts_with("Done"))
        .await;
    visitor.get(&job.address).await
}

#[tokio::test]
async fn the_failures_of_last_night_are_replayed_in_four_clicks_from_the_overview() {
    let site = Site::new().await;
    let mut mails = Vec::new();
    for port in 0..3 {
        mails.push(site.submit(site.client.submit("mail.send", "").lane("mail")).await);
        site.fail("mail", &format!("SmtpError: connection refused on port {port}")).await;
    }
    site.advance(Duration::from_hours(9));
    let other = site.submit(site.client.submit("mail.send", "").lane("mail")).await;
    site.fail("mail", &format!("Bad address {MARKUP}\nsecond line")).await;

    let operator = site.role("operator").await;
    let hour = click(&operator, &operator.get("").await, "All errors").await;
    hour.says("Show 1 earlier group").says(&format!("Bad address {MARKUP} second line"));
    assert!(!hour.page().contains("SmtpError"));
    operator.get("/lane?name=mail").await.says(&format!("Bad address {MARKUP} 1 mail.send"));
    let day = click(&operator, &hour, "Last 24 hours").await;
    let rows = day.all(".groups tbody tr");
    assert_eq!(rows.len(), 2);
    assert_eq!(
        rows[0],
        "SmtpError: connection refused on port 2 mail.send · default · 9 h ago 3 0 \
         9 h ago first 14 Nov 22:13 Replay all…"
    );
    day.says("Pattern SmtpError: connection refused on port …").says("Counted since 14 Nov 22:13");
    let question = click(&operator, &day, "Replay all").await;
    assert_eq!(question.text("h1"), "Replay 3 executions?");
    let job = ended(&operator, &operator.confirm(&question, &[]).await).await;

    job.says("Replayed 3").says("No changes were rejected.").says("Show all mail.send");
    for id in mails {
        assert_eq!(site.state(id).await, PublicState::Waiting);
    }
    assert_eq!(site.state(other).await, PublicState::Failed);
    site.advance(Duration::from_secs(2));
    operator.get("/bulk").await.says("Replay Done").says("kind:mail.send").says("3 of 3");
    assert!(!site.role("viewer").await.get("/errors").await.page().contains("Replay"));
}

#[tokio::test]
async fn groups_are_paged_and_a_chosen_one_fills_the_panel() {
    let site = Site::new().await;
    for letter in 'a'..='z' {
        site.submit(site.client.submit(format!("kind-{letter}"), "")).await;
        site.fail("default", "broken").await;
    }
    let root = site.root().await;
    let first = root.get("/errors").await;
    assert_eq!(first.says("1 to 25 of 26").all(".groups tbody tr").len(), 25);
    let second = click(&root, &first, "Next page").await;
    let kind = second.text(".groups tbody th small").split(' ').next().unwrap().to_owned();
    assert_eq!(click(&root, &second, "broken").await.text("#group h2"), kind);
    assert_eq!(root.get("/errors?page=99").await.all(".groups tbody tr").len(), 1);
    root.get("/errors?group=0").await.says("The selected group has no failures in the last hour.");
    root.get("/errors?lane=other").await.says("No failures");
    assert_eq!(root.get("/errors?window=2d").await.says("24h").status, StatusCode::BAD_REQUEST);
}

async fn parent(steps: Steps) -> Result<String, HandlerError> {
    Ok(steps.call("pack", Child::json("pack", &1)).await?)
}

async fn pack() -> Result<String, HandlerError> {
    Err(HandlerError::permanent("no box"))
}

#[tokio::test]
async fn a_replay_of_children_is_refused_with_the_way_to_their_parents() {
    let site = Site::new().await;
    let _worker = site.worker("shop").on("order", parent).on("pack", pack).start().await.unwrap();
    let order = site.submit(site.client.submit("order", "")).await;
    site.until(order, PublicState::Failed).await;
    let root = site.root().await;
    let question = root.get("/matches/replay?kind=pack").await;
    question.says("Nothing to replay").says("To replay a child, replay its parent");

    let filter = BulkFilter { kind: Some("pack".into()), state: Some("failed".into()), ..Default::default() };
    let id = site.engine.start_bulk(StartBulk::new(BulkAction::Replay, filter)).await.unwrap().bulk_id;
    let job = ended(&root, &root.get(&format!("/bulk/{id}")).await).await;
    job.says("Done, with rejections").says("Replay the parents").says("invalid_input 1");
    assert_eq!(job.text(".figures .late.toned"), "1");
    assert!(job.link("Open its parent").ends_with(&order.plain()));
}

/// The job and the requests share one thread, and a turn of 256 takes many more steps than a request.
#[tokio::test]
async fn a_stopped_job_leaves_the_other_matches_alone() {
    let site = Site::new().await;
    let root = site.root().await;
    join_all((0..1000).map(|_| site.submit(site.client.submit("drop", "")))).await;
    let filter = BulkFilter { kind: Some("drop".to_owned()), ..BulkFilter::default() };
    let id = site.engine.start_bulk(StartBulk::new(BulkAction::Cancel, filter)).await.unwrap().bulk_id;
    let question = click(&root, &root.get(&format!("/bulk/{id}")).await, "Stop").await;
    let job = root.confirm(question.says("Stop the cancel job that started at 22:13?"), &[]).await;
    assert_eq!(job.said(), "The job is stopping. Changes that it has already made are kept.");
    eventually("it has stopped", async || root.get(&job.address).await.text(".title .pill") == "Stopped").await;
    assert!(site.engine.describe_bulk(DescribeBulk::new(id)).await.unwrap().changed < 1000);
    assert!(root.get(&job.address).await.all("#page [data-dialog]").is_empty());
}
