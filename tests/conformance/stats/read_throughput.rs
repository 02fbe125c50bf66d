//! `read_throughput`: the executions that came and went in each minute.

use crate::case::Case;
use leasehold_contract::ThroughputSeries;
use leasehold_core::ids::LaneId;
use leasehold_core::state::TerminalOutcome;
use serde_json::{Value, from_value, json};

async fn read(case: &Case, args: Value) -> ThroughputSeries {
    case.engine.read_throughput(from_value(args).unwrap()).await.unwrap()
}

pub async fn each_minute_has_its_counts_and_those_before_a_restart_are_unknown(case: &mut Case) {
    let counts = |series: &ThroughputSeries| {
        series.total.iter().map(|minute| [minute.created, minute.completed, minute.failed]).collect::<Vec<_>>()
    };
    case.completed().await;
    case.advance(120_000);
    case.ended(TerminalOutcome::Failed).await;
    case.waiting().await;
    let series = read(case, json!({"minutes": 4})).await;
    assert_eq!(counts(&series), [[0; 3], [1, 1, 0], [0; 3], [2, 0, 1]]);
    assert_eq!((series.start_at.0.0, series.unknown_minutes()), ((case.now().0 / 60_000 - 3) * 60_000, 1));
    assert_eq!(series.items[0].minutes, series.total);

    case.kill().await;
    case.waiting().await;
    let series = read(case, json!({"minutes": 4})).await;
    assert_eq!((counts(&series), series.unknown_minutes()), (vec![[0; 3], [0; 3], [0; 3], [1, 0, 0]], 3));
}

pub async fn lanes_come_in_pages_and_a_namespace_gets_only_its_private_ones(case: &mut Case) {
    for lane in ["shop:b", "shop", "shop:a", "shopping:a", "shop:a"] {
        case.created(|create| create.lane_id = LaneId::new(lane)).await;
    }
    for (args, lanes, total, next) in [
        (json!({"limit": 2}), "shop shop:a", 5, Some("shop:a")),
        (json!({"limit": 2, "cursor": "shop:a"}), "shop:b shopping:a", 5, None),
        (json!({"limit": 0}), "", 5, None),
        (json!({"namespace": "shop"}), "shop:a shop:b", 3, None),
        (json!({"lane": "shop:a"}), "shop:a", 2, None),
        (json!({"namespace": "shop", "lane": "shopping:a"}), "", 0, None),
    ] {
        let series = read(case, args).await;
        let names: Vec<_> = series.items.iter().map(|lane| lane.lane_id.as_str()).collect();
        assert_eq!((&*names.join(" "), series.total[59].created, series.next), (lanes, total, next.map(LaneId::new)));
    }
    for args in [json!({"minutes": 0}), json!({"minutes": 61}), json!({"limit": 201})] {
        case.code(case.engine.read_throughput(from_value(args).unwrap()).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    #[one_node] each_minute_has_its_counts_and_those_before_a_restart_are_unknown
    lanes_come_in_pages_and_a_namespace_gets_only_its_private_ones
}
