//! `set_flow_retention`: gives a flow its own time.

use super::set_retention::{age, left, set};
use crate::case::Case;
use crate::flows::graph::{cancel, flow, flow_id, member_with};
use leasehold_contract::SetFlowRetention;
use leasehold_core::time::Rfc3339;
use leasehold_tests::harness::act::policy;

pub async fn its_time_replaces_the_rules_but_not_the_time_of_a_member(case: &mut Case) {
    set(case, age(2000)).await;
    let keep = |flow, ms| case.engine.set_flow_retention(SetFlowRetention::new(flow, ms));
    let (mut ids, mut last) = (Vec::new(), flow_id(case));
    case.code(keep(last, Some(1000)).await, "flow_not_found");
    let own = r#"{"retention_ms": 4000}"#;
    for (ms, json) in [(Some(1000), "{}"), (None, "{}"), (Some(3000), "{}"), (Some(1000), own), (Some(1000), "{}")] {
        last = flow(case).await;
        assert_eq!(keep(last, ms).await.unwrap().due_at, None);
        let id = member_with(case, last, |create| create.policy_json = policy(json)).await;
        cancel(case, id).await;
        ids.push(id);
    }
    assert_eq!(keep(last, Some(9000)).await.unwrap().due_at, Some(Rfc3339(case.now().plus(9000))));
    case.code(keep(last, Some(7)).await, "invalid_input");
    for gone in 0..4 {
        case.advance(999);
        assert_eq!(left(case, &ids).await, ids[gone..]);
        case.advance(1);
        assert_eq!(left(case, &ids).await, ids[gone + 1..]);
    }
    keep(last, None).await.unwrap();
    assert_eq!(left(case, &ids).await, []);
}

crate::suite::cases! {
    codes [flow_not_found invalid_input]
    its_time_replaces_the_rules_but_not_the_time_of_a_member
}
