//! A change to many executions takes exactly those that its page has listed and counted.

use crate::executions::find;
use crate::site::{Seen, Site, Visitor, eventually};
use axum::http::StatusCode;
use leasehold_backend::{Entropy, SeededEntropy};
use leasehold_contract::{Bulk, ListBulks, Looking, SearchExecutions};
use leasehold_core::state::PublicState;
use std::collections::{BTreeMap, BTreeSet};

async fn states(site: &Site) -> BTreeMap<String, PublicState> {
    let all = site.engine.search_executions(SearchExecutions::default()).await.unwrap().items;
    all.into_iter().map(|item| (item.id, item.state)).collect()
}

fn listed(list: &Seen) -> BTreeSet<String> {
    list.attrs(".choice", "value").into_iter().collect()
}

/// Confirms the question at an address. Returns the executions whose state has changed, which it must have counted.
async fn changed(site: &Site, visitor: &Visitor, address: &str) -> BTreeSet<String> {
    let (before, question) = (states(site).await, visitor.get(address).await);
    assert_eq!(visitor.confirm(&question, &[]).await.status, StatusCode::OK);
    let is_idle = async || site.engine.list_bulks(ListBulks { open: true }).await.unwrap().items.is_empty();
    eventually("the job has ended", is_idle).await;
    let mut after = states(site).await;
    after.retain(|id, state| before[id] != *state);
    assert_eq!(question.text("h1").split(' ').nth(1), Some(&*after.len().to_string()), "{address}");
    after.into_keys().collect()
}

/// Replays each group of errors in turn, and returns their sizes.
async fn replay_each_group(site: &Site) -> Vec<usize> {
    let (root, mut sizes) = (site.root().await, Vec::new());
    let page = root.get("/errors").await;
    let mut groups = Vec::new();
    for (link, counted) in page.attrs(".groups a.bad", "href").iter().zip(page.all(".groups a.bad")) {
        let members = listed(&root.get(&root.get(link).await.link("Show executions")).await);
        assert_eq!(members.len().to_string(), counted, "{link}");
        groups.push(members);
    }
    for (members, button) in groups.into_iter().zip(page.attrs(".groups [data-dialog]", "href")) {
        assert_eq!(changed(site, &root, &button).await, members);
        sizes.push(members.len());
    }
    sizes
}

#[tokio::test]
async fn the_replay_of_a_group_leaves_errors_alone_that_only_begin_or_end_alike() {
    for pair in [
        ["Charge of order A-1 timed out", "Charge of order B-1 is fraud"],
        ["step \"charge\" failed: no answer", "step \"mail\" failed: no answer"],
    ] {
        let site = Site::new().await;
        for reason in pair.repeat(3) {
            site.submit(site.client.submit("pay", "")).await;
            site.fail("default", reason).await;
        }
        assert_eq!(replay_each_group(&site).await, [3, 3]);
    }
}

fn drawn<'a>(entropy: &SeededEntropy, from: &[&'a str]) -> &'a str {
    from[(entropy.uuid().as_u128() % 1009) as usize % from.len()]
}

/// Fails executions with drawn kinds, lanes, namespaces, tags and errors.
async fn fail_drawn(site: &Site, entropy: &SeededEntropy, number: usize) {
    let draw = |from| drawn(entropy, from);
    for _ in 0..number {
        let lane = draw(&["mail", "mail2"]);
        let work =
            site.client.submit(draw(&["pay", "pay", "pay ", "payout"]), "").namespace(draw(&["default", "shop"]));
        site.submit(work.lane(lane).tag("a.customer", draw(&["7", "77"])).tag("a.region", draw(&["eu", "us"]))).await;
        let start = draw(&["Charge of order", "step \"mail\" failed:", ""]);
        let reason = [start, draw(&["17", "\"x\"", "A-2"]), draw(&["timed out", "Timed out twice", "", "\nat line 2"])];
        site.fail(lane, &reason.join(" ")).await;
    }
}

#[tokio::test]
async fn each_group_of_drawn_errors_is_replayed_as_it_was_listed() {
    for seed in 0..2 {
        let site = Site::new().await;
        fail_drawn(&site, &SeededEntropy::new(seed), 20).await;
        assert_eq!(replay_each_group(&site).await.iter().sum::<usize>(), 20, "seed {seed}");
    }
}

#[tokio::test]
async fn a_change_by_a_drawn_filter_takes_its_list_or_is_not_offered() {
    const TERMS: [&str; 12] = [
        "",
        "",
        "lane:mail",
        "lane:mail,mail2",
        "kind:pay",
        "kind:\"pay \"",
        "namespace:shop",
        "tag:a.customer=7",
        "tag:a.region=eu",
        "tag:*=77",
        "error:\"timed out\"",
        "since:1h",
    ];
    let (site, entropy) = (Site::new().await, SeededEntropy::new(3));
    fail_drawn(&site, &entropy, 30).await;
    let (root, mut done) = (site.root().await, 0);
    for (state, button) in [("ended", "Replay all"), ("open", "Cancel all")].repeat(15) {
        let typed = format!("state:{state} {} {}", drawn(&entropy, &TERMS), drawn(&entropy, &TERMS));
        let list = find(&root, &typed).await;
        if list.page().contains(button) {
            assert_eq!(changed(&site, &root, &list.link(button)).await, listed(&list), "{typed}");
            done += 1;
        } else {
            assert!(listed(&list).is_empty() || typed.contains(','), "{typed}");
        }
    }
    assert!(done >= 10, "{done}");
}

#[tokio::test]
async fn a_repeated_term_is_refused_wherever_it_comes_from() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("pay", "").tag("a.customer", "8").tag("a.region", "eu")).await;
    let (root, both) = (site.root().await, "tag=a.customer%3D7&tag=a.region%3Deu");
    for page in [
        find(&root, "tag:a.customer=7 tag:a.region=eu").await,
        root.get("/find?tag=a.customer%3D7&q=a.region%3Deu").await,
        root.get(&format!("/executions?{both}")).await,
        root.post(&format!("/matches/cancel?{both}"), &[("job", "00000000-0000-4000-8000-000000000001")]).await,
    ] {
        page.says("filter tag can only be used once, but got `a.customer=7` and `a.region=eu`");
        assert_eq!(page.status, StatusCode::BAD_REQUEST);
    }
    find(&root, "lane:a lane:b").await.says("join them with a comma");
    assert_eq!(site.state(id).await, PublicState::Waiting);
}

#[tokio::test]
async fn chosen_rows_are_changed_and_each_that_is_not_is_named() {
    let site = Site::new().await;
    let mut ids = Vec::new();
    for lane in ["a", "b", "c", "d"] {
        ids.push(site.submit(site.client.submit("pay", "").lane(lane)).await.plain());
    }
    site.fail("a", "broken").await;
    let (operator, rows) = (site.role("operator").await, format!("?row={}", ids[..3].join("&row=")));
    let buttons = operator.get("/executions").await.attrs("#choice button", "formaction");
    let [priority, replay, cancel] = [0, 1, 2].map(|place| format!("{}{rows}", buttons[place]));

    let question = operator.get(&priority).await;
    question.says("Reprioritise 2 executions?").says("This leaves out 1 selected row");
    assert_eq!(operator.confirm(&question, &[("priority", "-1")]).await.status, StatusCode::BAD_REQUEST);
    site.complete("b", "").await;
    let answer = operator.confirm(&question, &[("priority", "7")]).await;
    answer.says("Reprioritised 1 execution, but not this one").says(&ids[1][ids[1].len() - 8..]);

    assert_eq!(changed(&site, &operator, &cancel).await, [ids[2].clone()].into());
    assert_eq!(changed(&site, &operator, &replay).await, ids[..3].iter().cloned().collect());
    operator.get(&buttons[0]).await.says("Select 1 to 50 rows");
    assert!(listed(&site.role("viewer").await.get("/executions").await).is_empty());
}

#[tokio::test]
async fn an_execution_tells_a_viewer_who_cancelled_it_alone_or_with_others() {
    let site = Site::new().await;
    let viewer = site.role("viewer").await;
    for name in ["ann", "ben"] {
        let id = site.submit(site.client.submit(name, "")).await.plain();
        let path =
            if name == "ann" { format!("/rows/cancel?row={id}") } else { format!("/matches/cancel?kind={name}") };
        changed(&site, &site.person(name, &[], "operator"), &path).await;
        viewer.get(&format!("/executions/{id}")).await.says(&format!("Cancelled by {name}"));
    }
}
