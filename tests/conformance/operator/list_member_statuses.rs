//! `list_member_statuses`: members with the reasons of their states.

use crate::case::Case;
use crate::flows::graph::{all_of, cancel, fail, flow_id, succeed};
use crate::flows::shapes::{fan_in, submit};

pub async fn reasons_name_failures_and_upstreams(case: &mut Case) {
    let (flow, ids) = submit(case, fan_in(case, 8, all_of())).await;
    let reasons = async || {
        let page = case.engine.list_member_statuses(flow, Some(4), 10).await.unwrap();
        page.members.into_iter().map(|status| status.reason.unwrap_or_default()).collect::<Vec<_>>()
    };
    succeed(case, ids[1]).await;
    let waits = "waits for 0, 2, 3, 4, 5 and 2 more";
    assert_eq!(reasons().await, ["", "", "", waits]);
    assert_eq!(case.engine.describe_execution(ids[8]).await.unwrap().unwrap().blocking_detail.unwrap(), waits);
    fail(case, ids[6]).await;
    cancel(case, ids[7]).await;
    assert_eq!(reasons().await, ["", "broken pipe", "no longer wanted", "needs 6, 7"]);
    case.code(case.engine.list_member_statuses(flow_id(case), None, 1).await, "flow_not_found");
}

crate::suite::cases! {
    codes [flow_not_found]
    reasons_name_failures_and_upstreams
}
