//! A step that keeps failing, and a handler that hangs.

use super::{Run, path, rows};
use crate::site::Site;
use leasehold_contract::{Engine, ListKinds};
use leasehold_core::state::PublicState;
use serde_json::json;

#[tokio::test]
async fn failed_tries_are_counted_folded_and_shown_first() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "order").await;
    for reason in ["busy", "down", "down", "down", "down"] {
        run.write(json!([{"kind": "error", "name": "pay", "reason": reason, "sleep_ms": 1}])).await;
    }

    let root = site.root().await;
    let page = root.get(&path(run.id)).await;
    assert_eq!(page.says("Retries 5 in steps").text("#last-error"), "Try 5 of pay failed: down");
    let shown = rows(&page);
    assert!(shown.len() == 5 && shown[3].starts_with("pay tries 2 to 5"), "{shown:?}");
    assert_eq!(rows(&root.get(&page.attrs("a[aria-label='Expand pay']", "href")[0]).await).len(), 11);
    let kinds = (&site.engine as &dyn Engine).list_kinds(ListKinds::default()).await.unwrap();
    assert_eq!(kinds.items[0].retried, 5);

    run.write(json!([{"kind": "result", "name": "pay"}])).await;
    assert!(root.get(&path(run.id)).await.all("#last-error").is_empty());
}

#[tokio::test]
async fn an_attempt_shows_the_version_of_its_worker() {
    let site = Site::new().await;
    let worker = json!({"worker_id": "pay-1", "worker_instance_id": "pay-1-a", "lanes": ["work"], "version": "2.7"});
    (&site.engine as &dyn Engine).register_worker(serde_json::from_value(worker).unwrap()).await.unwrap();
    let run = Run::new(&site, "order").await;
    site.root().await.get(&format!("{}?row=a0", path(run.id))).await.says("Version 2.7");
}

#[tokio::test]
async fn a_restart_keeps_the_steps_and_interrupts_only_the_attempt_that_was_shown() {
    let site = Site::new().await;
    let mut hung = Run::new(&site, "order").await;
    hung.write(json!([{"kind": "result", "name": "pay", "undo": {"execution_kind": "refund"}}])).await;
    assert!(!site.role("viewer").await.get(&path(hung.id)).await.page().contains("Restart"));

    let root = site.root().await;
    let question = root.get(&root.get(&path(hung.id)).await.link("Restart")).await;
    assert_eq!(root.confirm(&question, &[]).await.said(), "Restarted the handler.");
    let next = Run::claim(&site, "work", hung.id).await;
    assert!(root.confirm(&question, &[]).await.status.is_client_error());

    next.complete("1").await;
    assert_eq!(site.state(hung.id).await, PublicState::Completed);
    let shown = rows(&root.get(&path(hung.id)).await).join("\n");
    assert!(!shown.contains("Undos") && !shown.contains("forgotten"), "{shown}");
}

#[tokio::test]
async fn a_restart_that_would_fail_the_execution_is_refused() {
    let site = Site::new().await;
    let root = site.root().await;
    for reclaims in [0, 1] {
        let policy = json!({"max_reclaim_count": reclaims}).to_string();
        let id = site.submit(site.client.submit("pay", "").lane("work").policy_json(policy)).await;
        let restart = async || root.confirm(&root.get(&format!("{}/restart", path(id))).await, &[]).await;
        for _ in 0..reclaims {
            Run::claim(&site, "work", id).await;
            restart().await;
        }

        let last = Run::claim(&site, "work", id).await;
        assert!(!root.get(&path(id)).await.page().contains("Restart…"));
        restart().await.says("reached its max_reclaim_count");
        last.complete("1").await;
    }
}

async fn has_finding(site: &Site, code: &str) -> bool {
    let engine: &dyn leasehold_contract::Engine = &site.engine;
    let page = engine.list_findings(leasehold_contract::ListFindings::default()).await.unwrap();
    page.items.iter().any(|found| found.code == code)
}

#[tokio::test]
async fn a_few_retries_are_a_finding_only_until_the_kind_recovers() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "order").await;
    for _ in 0..3 {
        run.write(json!([{"kind": "error", "name": "pay", "reason": "busy", "sleep_ms": 1}])).await;
    }
    assert!(has_finding(&site, "kind_failing").await);

    run.complete("1").await;
    assert!(!has_finding(&site, "kind_failing").await);
}

#[tokio::test]
async fn a_long_run_that_stores_steps_is_not_overdue() {
    let site = Site::new().await;
    for _ in 0..5 {
        Run::new(&site, "order").await.complete("1").await;
    }
    let mut run = Run::new(&site, "order").await;
    site.advance(std::time::Duration::from_mins(6));
    assert!(has_finding(&site, "run_overdue").await);

    run.write(json!([{"kind": "result", "name": "pay"}])).await;
    assert!(!has_finding(&site, "run_overdue").await);
}
