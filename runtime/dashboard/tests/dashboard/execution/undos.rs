//! Shows what an end leaves behind: undos, steps that a replay skips, messages and descendants.

use super::{MARKUP, Run, path, rows};
use crate::site::{Seen, Site, eventually};
use leasehold_contract::{Executions, ExplainExecution, Explanation, Looking, ReplayExecution, SendMessage, Streams};
use leasehold_core::backoff::FailureClass::Permanent;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde_json::{Value, json};
use std::time::Duration;

fn body(name: &str) -> Value {
    json!({"kind": "result", "name": name, "took_ms": 0})
}

fn reversible(name: &str) -> Value {
    json!({"kind": "result", "name": name, "took_ms": 0, "undo": {"execution_kind": "refund", "lane_id": "undo"}})
}

fn spawn(lane: &str) -> Value {
    json!({"kind": "spawn", "name": lane, "child": {"execution_kind": lane, "lane_id": lane}})
}

async fn explain(site: &Site, id: ExecutionId) -> Explanation {
    site.engine.explain_execution(ExplainExecution::new(id)).await.unwrap()
}

/// Opens the page of an ended execution once it has unwound.
async fn unwound(site: &Site, id: ExecutionId) -> Seen {
    eventually("it has unwound", async || explain(site, id).await.blockers.iter().all(|it| it.cause != "unwinding"))
        .await;
    site.advance(Duration::from_secs(2));
    site.root().await.get(&path(id)).await
}

/// Stores these steps, and fails.
async fn failed(site: &Site, entries: Value) -> ExecutionId {
    let mut run = Run::new(site, "order").await;
    let id = run.id;
    run.write(entries).await;
    run.fail("no", Permanent).await;
    id
}

#[tokio::test]
async fn a_replay_that_would_skip_later_work_offers_to_start_from_the_undone_step() {
    for name in ["create", MARKUP] {
        let site = Site::new().await;
        let id = failed(&site, json!([body("load"), reversible(name), body("firewall")])).await;
        site.complete("undo", "").await;
        let (page, root) = (unwound(&site, id).await, site.root().await);
        assert_eq!(page.all("#why .button"), [format!("Replay from {name}…")]);
        let plain = root.get(&(path(id) + "/replay")).await;
        let advised = root.get(&plain.says("but skips the later steps \"firewall\"").link("Replay from")).await;
        assert_eq!(advised.all(".again li"), [name, "firewall"]);
        assert!(!advised.page().contains("instead") && plain.select("x-y").is_empty());
        assert_eq!(root.confirm(&advised, &[]).await.all(".forgotten .label a"), [name, "firewall"]);
    }
}

#[tokio::test]
async fn a_refunded_order_is_replayed_only_by_force_from_its_page_and_from_a_list() {
    let site = Site::new().await;
    let entries = json!([body("charge"), {"kind": "error", "name": "ship", "reason": "no", "category": "c"}, body("refund"), {"kind": "forget", "names": ["ship"]}]);
    let ids = [failed(&site, entries.clone()).await, failed(&site, entries).await];
    unwound(&site, ids[1]).await;
    let root = site.root().await;

    for (id, address) in ids.into_iter().zip([path(ids[0]) + "/replay", format!("/rows/replay?row={}", ids[1].plain())])
    {
        let refusal = root.confirm(&root.get(&address).await, &[]).await;
        refusal.says("the handler ran \"refund\" after that failure").says("Force the replay");
        assert_eq!(site.state(id).await, PublicState::Failed);
        root.confirm(&refusal, &[("force", "on")]).await;
        assert_eq!(site.state(id).await, PublicState::Waiting);
    }
}

#[tokio::test]
async fn a_failed_undo_is_reported_until_its_replay_completes() {
    let site = Site::new().await;
    let id = failed(&site, json!([reversible("reserve"), reversible("charge")])).await;
    site.fail("undo", "bank down").await;
    site.complete("undo", "").await;
    site.advance(Duration::from_hours(2));
    let (page, root) = (unwound(&site, id).await, site.root().await);
    page.says("The step \"charge\" is not reversed, and a replay keeps its result").says("charge not undone");
    assert!(!page.text("#why").contains("--from"), "that would charge twice");
    root.get(&(path(id) + "/replay?step=1")).await.says("bank down").says("Replay its undo first");
    assert!(site.engine.metrics().await.contains("leasehold_undos_failed_total{outcome=\"failed\"} 1\n"));
    let overview = root.get("").await;
    root.get(&overview.says("1 finished execution has a step").link("Show the failed undos")).await.says("bank down");

    root.post(&(page.link("Show the undo") + "/replay"), &[]).await;
    site.complete("undo", "").await;
    assert!(!unwound(&site, id).await.page().contains("not reversed"));
    assert!(!root.get("").await.page().contains("did not reverse"));
}

#[tokio::test]
async fn a_successor_names_the_lease_and_then_the_undo_that_it_waits_for() {
    let site = Site::new().await;
    let submit = async || site.submit(site.client.submit("order", "{}").lane("work").replacing("k")).await;
    let mut run = Run::claim(&site, "work", submit().await).await;
    run.write(json!([reversible("hold")])).await;
    submit().await;
    let last = submit().await;
    assert_eq!(explain(&site, run.id).await.blockers.last().unwrap().cause, "lease_lingers");
    let waits = explain(&site, last).await.blockers.remove(0);
    assert_eq!(
        waits.detail,
        format!("it starts after {}, which has ended, although its handler may still be running", run.id.plain())
    );

    site.advance(Duration::from_millis(waits.changes_at.unwrap().0.since(site.now()) + 1));
    eventually("the undo is named", async || explain(&site, last).await.blockers[0].detail.contains("step \"hold\""))
        .await;
    let root = site.root().await;
    let undo = root.get(&path(last)).await.says("Waiting for the previous execution").link("Show that execution");
    site.advance(Duration::from_secs(299));
    assert!(!root.get("").await.page().contains("is still open"));
    site.advance(Duration::from_secs(1));
    root.get(&root.get("").await.says("An undo in the lane undo is still open").link("Show the open undos"))
        .await
        .says("refund");
    root.post(&(undo + "/cancel"), &[]).await;
    site.until(last, PublicState::Waiting).await;
    assert!(!root.get("").await.says("did not reverse").page().contains("is still open"));
    assert!(site.engine.metrics().await.contains("leasehold_undos_failed_total{outcome=\"cancelled\"} 1\n"));
}

#[tokio::test]
async fn any_end_shows_its_untaken_messages() {
    for completes in [true, false] {
        let site = Site::new().await;
        let mut run = Run::new(&site, "batch").await;
        let id = run.id;
        for topic in ["item", "item", "itme"] {
            site.engine.send_message(SendMessage::new(id, topic)).await.unwrap();
        }
        let close = json!({"kind": "close", "name": "rest", "topic": "other"});
        run.write(json!([{"kind": "result", "name": "take", "of": 1}, {"kind": "gave_up", "name": "slow"}, close]))
            .await;
        if completes {
            run.complete("").await;
        } else {
            run.fail("no", Permanent).await;
        }
        let page = unwound(&site, id).await;
        let rows = rows(page.says("It ended with 2 unread messages on \"item\", \"itme\"")).join("\n");
        assert!(rows.contains("slow abandoned") && rows.contains("rest closed a topic"), "{rows}");
    }
}

#[tokio::test]
async fn the_children_of_a_completed_child_outlive_their_root_and_are_replayed_alone() {
    for depth in [1, 2] {
        let site = Site::new().await;
        let (root, mut run) = (site.root().await, Run::new(&site, "root").await);
        let mut leaf = run.append(json!([spawn("below")]), Some(9)).await[0];
        for _ in 0..depth {
            let mut middle = Run::claim(&site, "below", leaf).await;
            leaf = middle.write(json!([spawn("below")])).await[0];
            middle.complete("").await;
        }
        root.post(&(path(run.id) + "/cancel"), &[])
            .await
            .says(&format!("Its descendant {} (below) was not cancelled", leaf.plain()));
        site.fail("below", "no").await;
        assert_eq!(explain(&site, run.id).await.warnings, []);
        root.confirm(&root.get(&root.get(&path(leaf)).await.link("Replay…")).await, &[]).await;
        assert_eq!(site.state(leaf).await, PublicState::Waiting);
    }
}

#[tokio::test]
async fn a_replay_is_also_refused_for_the_steps_that_a_resumed_child_keeps() {
    let (create, firewall) = (reversible("create"), body("firewall"));
    for (own, of_child, warning) in [
        (json!([spawn("vm")]), json!([create, firewall]), Some("resumes the child \"vm\", which repeats the undone")),
        (json!([create, spawn("vm")]), json!([firewall]), Some("but skips the later steps \"vm\"")),
        (json!([create, spawn("vm")]), json!([]), None),
    ] {
        let site = Site::new().await;
        let mut run = Run::new(&site, "deploy").await;
        let (id, child) = (run.id, run.write(own).await[0]);
        Run::claim(&site, "vm", child).await.append(of_child, Some(9)).await;
        run.fail("no", Permanent).await;
        site.complete("undo", "").await;
        let shown = unwound(&site, id).await.text("#why");
        assert_eq!(shown.contains("plain replay is refused"), warning.is_some(), "{shown}");
        let refusal = site.engine.replay_execution(ReplayExecution::new(id)).await.err().map(|it| it.to_string());
        assert_eq!(refusal.is_some(), warning.is_some());
        assert!(refusal.iter().zip(warning).all(|(refusal, text)| refusal.contains(text)), "{refusal:?}");
    }
}

#[tokio::test]
async fn a_parent_and_its_replay_name_the_failed_undo_of_a_child() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "trip").await;
    let (id, child) = (run.id, run.write(json!([spawn("hotel")])).await[0]);
    Run::claim(&site, "hotel", child).await.append(json!([reversible("room")]), Some(9)).await;
    run.fail("no", Permanent).await;
    site.fail("undo", "desk closed").await;
    unwound(&site, id).await.says(&format!("An undo of its descendant {} has failed", child.plain()));
    assert_eq!(site.engine.replay_execution(ReplayExecution::new(id)).await.unwrap_err().code(), "unsafe_replay");
    let replay = ReplayExecution { force: true, ..ReplayExecution::new(id) };
    let warnings = site.engine.replay_execution(replay).await.unwrap().warnings;
    assert!(warnings.concat().contains("the step \"room\" is not reversed"), "{warnings:?}");
}

#[tokio::test]
async fn a_success_names_a_late_effect_beside_its_fallback() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "order").await;
    let (id, gave_up) = (run.id, |name| json!({"kind": "gave_up", "name": name}));
    run.write(json!([gave_up("card"), gave_up("bank"), reversible("wallet"), reversible("card")])).await;
    run.complete("").await;
    unwound(&site, id).await.says("Its handler gave up on \"card\", which took effect anyway");
}

#[tokio::test]
async fn chosen_rows_leave_out_the_replay_of_a_child_and_the_cancel_of_an_undo() {
    let site = Site::new().await;
    let id = failed(&site, json!([reversible("charge"), spawn("ship")])).await;
    let spawned = async || {
        let steps = site.client.steps(id).await.unwrap();
        steps
            .iter()
            .filter(|entry| entry.kind.as_str() == "spawn")
            .filter_map(|entry| entry.child_id)
            .collect::<Vec<_>>()
    };
    eventually("its undo has started", async || spawned().await.len() == 2).await;
    for (action, row) in ["replay", "cancel"].into_iter().zip(spawned().await) {
        let question = site.root().await.get(&format!("/rows/{action}?row={}", row.plain())).await;
        question.says(&format!("Nothing to {action}")).says("This leaves out 1 selected row");
    }
    let all = site.root().await.get("/matches/replay?state=cancelled&kind=ship").await;
    all.says("Nothing to replay").says("This leaves out 1 matching execution");
}

#[tokio::test]
async fn an_execution_and_its_hook_link_to_each_other() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("order", "").after_failure("alert")).await;
    site.fail("default", "no stock").await;
    site.complete("default", "1").await;
    let root = site.root().await;
    let hooks = root.get(&root.get(&path(id)).await.says("After failure").link("alert")).await;
    let hook = root.get(&hooks.link("alert")).await;
    assert!(hook.says("Failure of").attrs("dd a.link", "href").iter().any(|to| to.contains(&id.plain())));
}
