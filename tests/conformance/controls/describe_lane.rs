//! `describe_lane`: counts the ready work of a lane.

use crate::case::Case;
use leasehold_contract::{DescribeLane, EngineResult, LaneDescription};
use leasehold_core::ids::LaneId;
use leasehold_core::time::Rfc3339;
use leasehold_tests::harness::LANE;

async fn describe(case: &Case, lane: &'static str, limit: Option<u32>) -> EngineResult<LaneDescription> {
    case.engine.describe_lane(DescribeLane { lane_id: LaneId::new(lane), limit, wait_ms: None }).await
}

pub async fn only_ready_work_of_the_lane_counts_by_requirements(case: &mut Case) {
    let mut empty = LaneDescription::default();
    empty.open = Some(0);
    assert_eq!(describe(case, LANE, None).await, Ok(empty));
    case.delayed(5000).await;
    case.leased().await;
    case.created(|create| create.lane_id = format!("{LANE}2").parse().unwrap()).await;
    case.advance(10);
    let oldest = case.now();
    case.created_under(r#"{"routing_requirements": {"required_capabilities": ["gpu"]}}"#).await;
    case.advance(10);
    for partition in [0, 1] {
        case.engine.create_execution(case.create(case.id_in(partition))).await.unwrap();
    }
    let lane = describe(case, LANE, None).await.unwrap();
    assert_eq!((lane.ready, lane.has_more, lane.oldest_ready_at), (3, false, Some(Rfc3339(oldest))));
    let groups: Vec<_> = lane.groups.iter().map(|group| (group.requires.concat(), group.ready)).collect();
    assert_eq!(groups, [(String::new(), 2), ("gpu".to_owned(), 1)]);
}

pub async fn counting_passes_a_page_and_stops_at_the_limit(case: &mut Case) {
    for count in [1000, 1] {
        case.engine.create_executions((0..count).map(|_| case.create(case.id_in(0))).collect()).await.unwrap();
    }
    for (limit, has_more) in [(1, true), (1000, true), (1001, false)] {
        let lane = describe(case, LANE, Some(limit)).await.unwrap();
        assert_eq!((lane.ready, lane.has_more), (limit, has_more));
    }
    for limit in [0, 10_001] {
        case.code(describe(case, LANE, Some(limit)).await, "invalid_input");
    }
}

pub async fn open_work_counts_and_an_empty_lane_needs_no_wait(case: &mut Case) {
    case.delayed(5000).await;
    case.leased().await;
    let watch = |lane, wait_ms| case.engine.describe_lane(DescribeLane::new(LaneId::new(lane), Some(wait_ms)));
    assert_eq!([watch(LANE, 0).await, watch("other", 20_000).await].map(|lane| lane.unwrap().open), [Some(2), Some(0)]);
    case.code(watch(LANE, 20_001).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    only_ready_work_of_the_lane_counts_by_requirements
    counting_passes_a_page_and_stops_at_the_limit
    open_work_counts_and_an_empty_lane_needs_no_wait
}
