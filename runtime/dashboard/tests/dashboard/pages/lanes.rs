//! Lanes and their workers.

use super::{MARKUP, click};
use crate::site::Site;
use axum::http::StatusCode;
use leasehold_contract::{Controls, DescribeLane, SetLaneShares, SetLaneState};
use leasehold_core::state::{LaneState, PublicState};
use std::time::Duration;

async fn state(site: &Site, lane: &str) -> LaneState {
    site.engine
        .describe_lane(DescribeLane { lane_id: lane.parse().unwrap(), limit: None, wait_ms: None })
        .await
        .unwrap()
        .state
}

#[tokio::test]
async fn a_pause_first_says_how_much_it_strands() {
    let site = Site::new().await;
    for _ in 0..4 {
        site.submit(site.client.submit("send", "").lane(MARKUP)).await;
    }
    site.claim(MARKUP).await;
    let root = site.root().await;
    let question = click(&root, &root.get("/lanes").await, "Pause").await;
    question.says(&format!("Pause the lane {MARKUP}?")).says("This holds back 3 waiting executions").says("Running 1");
    assert_eq!(state(&site, MARKUP).await, LaneState::Active);
    let list = root.confirm(&question, &[("reason", "the relay is down")]).await;
    assert!(list.says("Paused").said().starts_with(&format!("Paused the lane {MARKUP}.")));
    assert_eq!(state(&site, MARKUP).await, LaneState::Paused);

    let mut page = click(&root, &list, MARKUP).await;
    page.says("Reason the relay is down").says("Waiting 3").says("No registered worker serves this lane.");
    for (button, to) in
        [("Drain", LaneState::Draining), ("Disable", LaneState::Disabled), ("Resume", LaneState::Active)]
    {
        page = root.confirm(&click(&root, &page, button).await, &[]).await;
        assert_eq!(state(&site, MARKUP).await, to);
    }
    assert_eq!(root.post("/lane/state?name=mail&to=pause", &[]).await.says("paused").status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn lanes_are_paged_worst_first_and_a_paused_one_without_work_is_among_them() {
    let site = Site::new().await;
    for number in 0..21 {
        site.submit(site.client.submit("later", "").lane(format!("lane-{number:02}")).delay(Duration::from_hours(9)))
            .await;
    }
    site.submit(site.client.submit("now", "").namespace("shop").lane("shop:media")).await;
    site.engine.set_lane_state(SetLaneState::new("idle".parse().unwrap(), LaneState::Paused)).await.unwrap();
    let root = site.root().await;
    let first = root.get("/lanes").await;
    assert_eq!(first.says("1 to 20 of 23").all("tbody th")[0], "shop:media No worker");
    click(&root, &first, "shop:media").await.says("No worker serves this lane.");
    click(&root, &first, "Next page").await.says("idle Paused");
    for page in [root.get("/lanes?namespace=shop").await, site.confined("viewer", "shop").await.get("/lanes").await] {
        assert_eq!(page.all("tbody th"), ["shop:media No worker"]);
    }
}

async fn endless() -> String {
    std::future::pending().await
}

#[tokio::test]
async fn a_worker_shows_its_slots_and_the_work_in_its_hands() {
    let site = Site::new().await;
    let _worker = site.worker(MARKUP).version("2.1").slots(8).on(MARKUP, endless).start().await.unwrap();
    let id = site.submit(site.client.submit(MARKUP, "")).await;
    site.until(id, PublicState::Active).await;
    site.submit(site.client.submit("encode", "").lane("media")).await;
    let viewer = site.role("viewer").await;
    let list = viewer.get("/workers").await;
    list.says("Lanes served 1 no worker for media").says("Versions 1 2.1");
    list.says("Busy slots 1 of 8").says(&format!("{MARKUP} default · version 2.1 1 of 8 default {MARKUP}"));
    let page = click(&viewer, &list, MARKUP).await;
    assert!(page.link(MARKUP).ends_with(&id.plain()));
    viewer.get("/lane?name=default").await.says("version 2.1");
    viewer.get("/workers?lane=other").await.says("No registered worker serves the lane other.");
    assert_eq!(
        viewer.get("/worker?in=default&instance=gone").await.says("no longer registered").status,
        StatusCode::NOT_FOUND
    );
}

#[tokio::test]
async fn a_fair_lane_says_so_and_shows_its_weights() {
    let site = Site::new().await;
    for lane in ["mail", "media"] {
        site.submit(site.client.submit("later", "").lane(lane).delay(Duration::from_hours(9))).await;
    }
    site.engine.set_lane_shares(SetLaneShares::new("mail".parse().unwrap()).weight(MARKUP, 5)).await.unwrap();
    let viewer = site.role("viewer").await;
    let list = viewer.get("/lanes").await;
    assert_eq!(list.all("tbody th"), ["mail Fair", "media"]);
    click(&viewer, &list, "mail").await.says("fair keys take turns").says(&format!("Weights {MARKUP} ×5"));
    click(&viewer, &list, "media").await.says("By priority, then by age");
}
