//! `list_recent_flows`: all partitions, newest first.

use crate::case::Case;
use crate::flows::graph::{any_of, flow, flow_id, succeed};
use crate::flows::shapes::{fan_in, line, submit};
use leasehold_contract::FlowStatus;
use leasehold_core::flow::PublicFlowState;

pub async fn pages_go_back_in_time(case: &mut Case) {
    let lowest_id = line(case, 1);
    let mut flows = Vec::new();
    for _ in 0..4 {
        flows.insert(0, flow(case).await);
        case.advance(1);
    }
    flows.insert(0, submit(case, lowest_id).await.0);
    let mut cursor = None;
    for expected in flows.chunks(2) {
        let page = case.engine.list_recent_flows(cursor, 2).await.unwrap();
        assert_eq!(page.flows.iter().map(|flow| flow.flow_id).collect::<Vec<_>>(), expected);
        cursor = page.next_cursor;
    }
    assert_eq!(cursor, None);
    case.code(case.engine.list_recent_flows(Some(flow_id(case)), 2).await, "invalid_input");
}

pub async fn a_race_that_was_won_is_completed_in_every_view(case: &mut Case) {
    let (flow, ids) = submit(case, fan_in(case, 6, any_of("cancel_remaining"))).await;
    succeed(case, ids[1]).await;
    succeed(case, ids[6]).await;
    let listed = case.engine.list_recent_flows(None, 1).await.unwrap().flows.remove(0);
    assert_eq!((listed.flow_kind.as_str(), listed.public_flow_state), ("deploy", PublicFlowState::Completed));
    assert_eq!(case.engine.describe_flow(flow).await.unwrap().unwrap().public_flow_state, PublicFlowState::Completed);
    assert_eq!(case.engine.list_flows(ids[0].home(), None, 1).await.unwrap().flows[0].status, FlowStatus::Completed);
}

crate::suite::cases! {
    codes [invalid_input]
    pages_go_back_in_time
    a_race_that_was_won_is_completed_in_every_view
}
