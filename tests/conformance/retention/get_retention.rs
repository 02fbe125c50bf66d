//! `get_retention`: shows the rules in force.

use super::set_retention::{left, trim};
use crate::case::Case;
use leasehold_contract::GetRetention;
use leasehold_core::retention::DAY_MS;

pub async fn a_new_store_keeps_executions_for_thirty_days_and_events_for_seven(case: &mut Case) {
    let id = case.completed().await.execution.execution_id;
    case.restart().await;
    let rules = case.engine.get_retention(GetRetention::default()).await.unwrap();
    assert_eq!(rules.summary, "Finished executions are kept for 30d; events are kept for 7d.");
    assert_eq!((rules.executions.max_age_ms, rules.executions.max_count), (Some(30 * DAY_MS), None));
    case.advance(7 * DAY_MS - 1);
    assert_eq!(trim(case).await.events, 0);
    case.advance(23 * DAY_MS);
    assert!(trim(case).await.events > 0);
    assert_eq!(left(case, &[id]).await, [id]);
    case.advance(1);
    assert_eq!(left(case, &[id]).await, []);
}

crate::suite::cases! {
    a_new_store_keeps_executions_for_thirty_days_and_events_for_seven
}
