//! Reads the list of flows and the graph of one.

use crate::execution::MARKUP;
use crate::site::{Seen, Site};
use axum::http::StatusCode;
use leasehold_core::flow::OnSatisfied;
use leasehold_core::ids::FlowId;
use leasehold_core::state::PublicState;
use leasehold_sdk::Submission;
use std::time::Duration;

/// Returns a member that is alone in its lane with those of its kind.
fn member(site: &Site, kind: &str) -> Submission {
    site.client.submit(kind, "{}").lane(kind)
}

fn path(id: FlowId) -> String {
    format!("/flows/{id}")
}

fn boxes(page: &Seen) -> Vec<String> {
    page.all(".box > title")
}

#[tokio::test]
async fn the_graph_shows_stacks_joins_and_the_failed_branch_and_replays_from_a_member() {
    let site = Site::new().await;
    let root = site.root().await;
    root.get("/flows").await.says("No flows yet.");
    let names: Vec<_> = (0..6).map(|n| format!("resize-{n}")).collect();
    let mut flow = site.client.flow("publish").node("fetch", member(&site, "fetch"));
    for name in &names {
        flow = flow.node(name, member(&site, "resize")).after(["fetch"]);
    }
    let flow = flow.node("sheet", member(&site, "collage")).after(&names).quorum(2, OnSatisfied::LetRun);
    let flow = flow
        .node("index", member(&site, "index"))
        .after(["fetch"])
        .node("tell", member(&site, "tell"))
        .after(["index"]);
    let flow = flow.send().await.unwrap();
    let places = root.get(&path(flow.flow_id)).await.attrs(".box", "transform");

    site.complete("fetch", "1").await;
    site.complete("resize", "1").await;
    site.claim("resize").await;
    site.fail("index", "the index is locked").await;
    site.until(flow.members["tell"], PublicState::Skipped).await;
    site.advance(Duration::from_secs(10));
    let page = root.get(&root.get("/flows").await.link("publish")).await;
    let expected = [
        "fetch: Completed",
        "resize ×6: 1 done, 1 running, 4 waiting",
        "index: Failed",
        "sheet: Waiting for others · collage",
        "tell: Skipped",
    ];
    assert_eq!(boxes(&page), expected);
    assert_eq!(page.attrs(".box", "transform"), places, "states move no box");
    assert_eq!([".met", ".open", ".broken"].map(|state| page.select(&format!(".arrow{state}")).len()), [2, 1, 1]);
    assert!(
        page.says("needs 2 of 6").text("#why").starts_with("1 member failed")
            && page.text("#why").contains("is locked")
    );

    let links = page.attrs(".box", "href");
    assert_eq!(root.get(&links[1]).await.all(".members tbody th"), names);
    let question = root.get(&root.get(&links[2]).await.link("Replay from here")).await;
    question.says("up to 1 member after it").says(&format!("leasehold flow replay {} --from=index", flow.flow_id));
    let after = root.confirm(&question, &[]).await;
    assert_eq!((after.said().as_str(), boxes(&after)[2].as_str()), ("Replayed 2 members.", "index: Waiting"));

    let viewer = site.role("viewer").await;
    assert_eq!(viewer.get(&links[0]).await.all("#page .button, #page [data-dialog]"), [""; 0]);
    for action in ["/cancel", "/replay"] {
        assert_eq!(viewer.post(&(path(flow.flow_id) + action), &[]).await.status, StatusCode::FORBIDDEN);
    }
    let tenant = site.confined("operator", "shop").await;
    assert_eq!(tenant.get(&path(flow.flow_id)).await.status, StatusCode::NOT_FOUND);
    tenant.get("/flows").await.says("No flows yet.");

    let question = root.get(&after.link("Cancel")).await;
    assert_eq!(root.confirm(question.says("This cancels 8 open members"), &[]).await.text(".title .pill"), "Cancelled");
}

#[tokio::test]
async fn a_flow_that_completes_while_its_cancel_dialog_is_open_stays_completed() {
    let site = Site::new().await;
    let root = site.root().await;
    let flow = site.client.flow("publish").node("fetch", member(&site, "fetch")).send().await.unwrap();
    let question = root.get(&(path(flow.flow_id) + "/cancel")).await;
    site.complete("fetch", "").await;
    assert_eq!(root.confirm(&question, &[]).await.status, StatusCode::CONFLICT);
    assert_eq!(root.get(&path(flow.flow_id)).await.text(".title .pill"), "Completed");
}

#[tokio::test]
async fn markup_in_the_names_of_a_flow_stays_text() {
    let site = Site::new().await;
    let flow =
        site.client.flow(MARKUP).node(MARKUP, site.client.submit(MARKUP, "{}").lane("work")).send().await.unwrap();
    site.fail("work", MARKUP).await;
    let (root, member) = (site.root().await, flow.members[MARKUP].plain());
    let views = [format!("?member={member}"), format!("/replay?member={member}"), "/cancel".to_owned()];
    for address in views.map(|view| path(flow.flow_id) + &view).into_iter().chain(["/flows".to_owned()]) {
        assert!(root.get(&address).await.says(MARKUP).select("x-y, [z]").is_empty(), "{address}");
    }
}

#[tokio::test]
async fn ten_thousand_members_open_with_at_most_three_hundred_boxes() {
    let (site, members) = (Site::new().await, 10_000);
    // A tree whose members have kinds of their own, so that none is stacked; and beside it one wide fan.
    let mut flow = site.client.flow("wide").node("m0", member(&site, "first"));
    for n in 1..members / 2 {
        flow =
            flow.node(format!("m{n}"), site.client.submit(format!("k{n}"), "{}")).after([format!("m{}", (n - 1) / 3)]);
    }
    for n in members / 2..members - 1 {
        flow = flow.node(format!("m{n}"), member(&site, "resize")).after(["m0"]);
    }
    let flow = flow.node("last", member(&site, "doomed")).send().await.unwrap();
    site.fail("doomed", "no").await;

    let root = site.root().await;
    let page = root.get(&path(flow.flow_id)).await;
    let shown = boxes(page.says("around the failures"));
    assert_eq!(shown.len(), 300);
    assert!(
        shown.contains(&"last: Failed · doomed".to_owned()) && shown.iter().any(|name| name.starts_with("resize ×"))
    );
    assert_eq!((page.all(".members tbody th").len(), page.all(".members tbody th")[0].as_str()), (20, "last"));

    let leaf = format!("m{}", members / 2 - 1);
    assert!(!shown.iter().any(|name| name.starts_with(&format!("{leaf}:"))));
    let around = root.get(&format!("{}?member={}", path(flow.flow_id), flow.members[&leaf].plain())).await;
    assert_eq!(boxes(&around).len(), 300);
    assert!(around.all(".box.chosen > title")[0].starts_with(&leaf));
}

#[tokio::test]
async fn flows_are_filtered_beyond_the_first_page() {
    let site = Site::new().await;
    for kind in ["album"].into_iter().chain(["report"; 52]) {
        site.client.flow(kind).node("only", site.client.submit("work", "").lane(kind)).send().await.unwrap();
        site.advance(std::time::Duration::from_millis(1));
    }
    site.fail("album", "broken").await;
    let root = site.root().await;
    for typed in ["ALB", "failed+default"] {
        assert_eq!(root.get(&format!("/flows?q={typed}")).await.says("album").all("tbody tr").len(), 1);
    }
    assert_eq!(root.get(&root.get("/flows?q=report").await.link("Older")).await.all("tbody tr").len(), 2);
    root.get("/flows?q=report+failed").await.says("Nothing matches.");
}
