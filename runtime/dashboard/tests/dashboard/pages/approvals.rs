//! The inbox, and votes from it.

use super::{MARKUP, action, click, press};
use crate::site::{Site, eventually};
use axum::http::StatusCode;
use leasehold_contract::{ListApprovals, Looking, PendingApproval, Reads};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_sdk::{HandlerError, Steps, TimeoutBehavior, Wait, Worker};
use std::time::Duration;

async fn single(steps: Steps) -> Result<String, HandlerError> {
    Ok(steps
        .wait("release", Wait::approval().subject(format!("Refund 49 € to {MARKUP}")))
        .await?
        .is_approved()
        .to_string())
}

async fn quorum(steps: Steps) -> Result<String, HandlerError> {
    let wait = Wait::quorum(2, ["finance", "risk", MARKUP]).timeout(Duration::from_hours(4), TimeoutBehavior::Escalate);
    Ok(steps.wait("sign", wait.subject(r#"{"cents":4900}"#)).await?.is_approved().to_string())
}

async fn vetoed(steps: Steps) -> Result<String, HandlerError> {
    Ok(steps
        .wait("sign", Wait::quorum(2, ["finance", "risk", "legal"]).until_rejected())
        .await?
        .is_approved()
        .to_string())
}

async fn twice(steps: Steps) -> Result<String, HandlerError> {
    for step in ["small", "large"] {
        steps.wait(step, Wait::quorum(1, ["finance"])).await?;
    }
    Ok(String::new())
}

async fn waiting(site: &Site, kind: &str) -> (Worker, ExecutionId) {
    let worker = site.worker("shop").on("single", single).on("quorum", quorum).on("twice", twice).on("vetoed", vetoed);
    let worker = worker.start().await.unwrap();
    let id = site.submit(site.client.submit_json(kind, &[MARKUP, "A-20417"]).tag("shop.note", MARKUP)).await;
    site.until(id, PublicState::Suspended).await;
    (worker, id)
}

async fn pending(site: &Site) -> Vec<PendingApproval> {
    site.engine.list_approvals(ListApprovals::default()).await.unwrap().items
}

async fn result(site: &Site, id: ExecutionId) -> String {
    site.until(id, PublicState::Completed).await;
    String::from_utf8(site.engine.get_execution_result(id).await.unwrap().unwrap().to_vec()).unwrap()
}

#[tokio::test]
async fn an_approval_takes_two_clicks_from_the_overview_and_a_rejection_three() {
    let site = Site::new().await;
    let (_worker, id) = waiting(&site, "single").await;
    let approver = site.role("approver").await;
    let inbox = click(&approver, &approver.get("").await, "All approvals").await;
    inbox.says("Waiting for release").says("A-20417").says(&format!("shop.note={MARKUP}")).says("No deadline");
    let after = press(&approver, &inbox, "Approve").await;
    assert_eq!(after.says("No pending approvals.").said(), "You approved single. The execution continues.");
    assert_eq!(result(&site, id).await, "true");

    let id = site.submit(site.client.submit("single", "")).await;
    site.until(id, PublicState::Suspended).await;
    site.advance(Duration::from_secs(10));
    let question = click(&approver, &approver.get("/approvals").await, "Reject").await;
    question.says("cannot be undone");
    assert_eq!(approver.confirm(&question, &[]).await.said(), "You rejected single. The execution continues.");
    assert_eq!(result(&site, id).await, "false");
}

#[tokio::test]
async fn a_person_votes_once_and_only_for_their_own_groups() {
    let site = Site::new().await;
    let (_worker, id) = waiting(&site, "quorum").await;
    let ann = site.person(MARKUP, &["finance"], "approver");
    let (ben, eve) = (site.person("ben", &["risk"], "approver"), site.person("eve", &["sales"], "approver"));

    let viewed = site.role("viewer").await.get("/approvals").await;
    viewed
        .says("To see payloads, you need the scope")
        .says("To vote, you need the scope")
        .says("4 h left")
        .says("is escalated to an operator");
    assert!(!viewed.body.contains("A-20417") && viewed.all("#page form, #page [data-dialog]").is_empty());
    assert!(eve.get("/approvals").await.says("not an approver").all("#page form").is_empty());
    let inbox = ann.get("/approvals").await;
    assert_eq!(eve.post(&action(&inbox, "Approve as finance"), &[]).await.status, StatusCode::FORBIDDEN);
    assert!(pending(&site).await[0].votes.is_empty());

    let after = press(&ann, &inbox, "Approve as finance").await;
    assert_eq!(after.said(), "You approved quorum. It still needs 1 vote.");
    after.says(&format!("finance approved by {MARKUP} at 22:13")).says("Your vote was counted.");
    assert_eq!(press(&ann, &inbox, &format!("Approve as {MARKUP}")).await.status, StatusCode::FORBIDDEN);

    let question = click(&ben, &ben.get("/approvals").await, "Reject").await;
    question.says("the execution keeps waiting");
    let after = ben.confirm(&question, &[]).await;
    assert_eq!(after.says("risk rejected by ben").said(), "You rejected quorum. It still needs 1 vote.");
    press(&ben, &after, "Approve as risk").await;
    assert_eq!(result(&site, id).await, "true");
}

#[tokio::test]
async fn a_rejection_says_when_it_ends_a_quorum_and_is_no_vote_in_favour() {
    let site = Site::new().await;
    let (_worker, id) = waiting(&site, "vetoed").await;
    let ann = site.person("ann", &["finance"], "approver");
    let first = click(&ann, &ann.get("/approvals").await, "Reject").await;
    ann.confirm(first.says("ends as rejected after 1 further rejection"), &[]).await.says("It has 0 of the 2 votes");

    let ben = site.person("ben", &["risk"], "approver");
    let second = click(&ben, &ben.get("/approvals").await, "Reject").await;
    ben.confirm(second.says("Your rejection ends the wait as rejected"), &[]).await;
    assert_eq!(result(&site, id).await, "false");
}

#[tokio::test]
async fn an_old_page_does_not_answer_a_later_wait_of_the_same_approver() {
    let site = Site::new().await;
    let (_worker, _) = waiting(&site, "twice").await;
    let root = site.root().await;
    let old = root.get("/approvals").await;
    site.advance(Duration::from_secs(1));
    press(&root, &old, "Approve").await;
    eventually("the second wait has begun", async || pending(&site).await.len() == 1).await;
    let refused = press(&root, &old, "Approve").await;
    assert_eq!(refused.says("already closed, so nothing has changed").status, StatusCode::BAD_REQUEST);
    assert!(pending(&site).await[0].votes.is_empty());
}

#[tokio::test]
async fn the_inbox_is_paged_and_has_a_tab_for_each_approver() {
    let site = Site::new().await;
    let (_worker, _) = waiting(&site, "quorum").await;
    for _ in 0..10 {
        let id = site.submit(site.client.submit("single", vec![b'x'; 5000])).await;
        site.until(id, PublicState::Suspended).await;
    }
    let root = site.root().await;
    let inbox = root.get("/approvals").await;
    assert_eq!(inbox.says("1 to 10 of 11").says("The payload is 4.9 KiB").all("article h2")[0], "quorum");
    assert_eq!(click(&root, &inbox, "Next page").await.all("article h2"), ["single"]);
    let own = click(&root, &inbox, "risk").await;
    assert_eq!(own.all("article h2"), ["quorum"]);
    // Root may vote for all three, and so chooses.
    let question = click(&root, &own, "Approve…").await;
    assert_eq!(question.all("option").len(), 3);
    root.confirm(&question, &[("at", "risk")]).await;
    assert_eq!(pending(&site).await[0].votes[0].waitpoint_key, "risk");

    site.advance(Duration::from_hours(5));
    eventually("it is in review", async || pending(&site).await[0].needs_review).await;
    root.get("/approvals").await.says("In review").link("Review");
}

#[tokio::test]
async fn a_repeated_vote_hears_that_it_has_counted_and_the_execution_names_its_voters() {
    let site = Site::new().await;
    let (_worker, id) = waiting(&site, "quorum").await;
    let mut last = String::new();
    // The first vote leaves the wait open, and the second ends it.
    for (name, group) in [("ann", "finance"), ("ben", "risk")] {
        let voter = site.person(name, &[group], "approver");
        last = action(&voter.get("/approvals").await, &format!("Approve as {group}"));
        assert!(voter.post(&last, &[]).await.said().starts_with("You approved"));
        assert_eq!(voter.post(&last, &[]).await.said(), "You had already approved it, and that vote was counted.");
        let reversed = voter.post(&last.replace("/approve?", "/reject?"), &[]).await;
        assert_eq!(reversed.status, StatusCode::BAD_REQUEST);
    }
    assert_eq!(result(&site, id).await, "true");
    let late = site.person("cy", &["risk"], "approver");
    late.post(&last, &[]).await.says("already closed, so nothing has changed");
    late.get(&format!("/executions/{}", id.plain())).await.says("Approval approved by ann and ben");
}

#[tokio::test]
async fn the_command_of_a_vote_is_shown_only_to_who_may_cast_it() {
    let site = Site::new().await;
    let (_worker, id) = waiting(&site, "quorum").await;
    let (path, ann) = (format!("/executions/{}", id.plain()), site.person("ann", &["finance", "risk"], "approver"));
    let page = ann.get(&path).await;
    assert_eq!(page.text("#why .shell"), format!("leasehold approve {} finance --by ann", id.plain()));
    let voted = ann.confirm(&click(&ann, &page, "Approve").await, &[("at", "risk")]).await;
    for page in [site.role("approver").await.get(&path).await, voted] {
        assert!(!page.says("Waiting for").body.contains("leasehold approve"));
    }
}

#[tokio::test]
async fn a_subject_is_shown_to_those_who_may_read_payloads() {
    for (kind, subject) in [("single", format!("Refund 49 € to {MARKUP}")), ("quorum", r#"{ "cents" : 4900 }"#.into())]
    {
        let site = Site::new().await;
        let (_worker, id) = waiting(&site, kind).await;
        let (approver, viewer) = (site.role("approver").await, site.role("viewer").await);
        for path in ["/approvals".to_owned(), format!("/executions/{}", id.plain())] {
            assert_eq!(approver.get(&path).await.text(".decided"), subject);
            assert!(viewer.get(&path).await.says("Waiting for").all(".decided").is_empty());
        }
    }
}

#[tokio::test]
async fn the_page_follows_a_wait_whose_notification_hangs() {
    async fn hanging(steps: Steps) -> Result<String, HandlerError> {
        let wait = Wait::quorum(2, ["finance", "risk"]).timeout(Duration::from_secs(3), TimeoutBehavior::Escalate);
        let hang = |_| std::future::pending::<Result<(), HandlerError>>();
        Ok(steps.wait("sign", wait.telling(hang)).await?.is_approved().to_string())
    }
    let site = Site::new().await;
    let _worker = site.worker("shop").on("hanging", hanging).start().await.unwrap();
    let id = site.submit(site.client.submit("hanging", "")).await;
    eventually("the wait has started", async || !pending(&site).await.is_empty()).await;
    let (admin, path) = (site.role("admin").await, format!("/executions/{}", id.plain()));
    admin
        .get(&path)
        .await
        .says("It has 0 of the 2 votes")
        .says("The worker has not finished sending the notification.");

    site.advance(Duration::from_secs(5));
    eventually("the wait has escalated", async || pending(&site).await[0].needs_review).await;
    admin.get(&path).await.says("Waiting for an operator's review").says("Resume");
}
