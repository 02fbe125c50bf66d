//! `compare_execution`: the differences of a duplicate create.

use crate::case::Case;
use leasehold_contract::CreateExecution;
use leasehold_core::ids::LaneId;
use leasehold_tests::harness::act::policy;

pub async fn each_difference_is_named(case: &mut Case) {
    let id = case.waiting().await;
    let same = || case.create(case.id());
    for (request, differs) in [
        (CreateExecution { policy_json: policy("{ }"), delay_until: Some(case.now()), ..same() }, vec![]),
        (
            CreateExecution { execution_kind: "other".into(), input_payload: "x".into(), ..same() },
            vec!["kind", "payload"],
        ),
        (CreateExecution { lane_id: LaneId::new("other"), ..same() }, vec!["lane"]),
        (CreateExecution { policy_json: policy(r#"{"retry_policy":{}}"#), ..same() }, vec!["policy"]),
        (CreateExecution { policy_json: policy(r#"{"fair_key":"a"}"#), ..same() }, vec!["policy"]),
        (CreateExecution { policy_json: policy(r#"{"start_within_ms":5}"#), ..same() }, vec!["policy"]),
        (CreateExecution { policy_json: policy(r#"{"start_by":4000000000000}"#), ..same() }, vec![]),
    ] {
        assert_eq!(case.engine.compare_execution(id, &request).await, Ok(differs));
    }
    case.code(case.engine.compare_execution(case.id(), &same()).await, "execution_not_found");
}

crate::suite::cases! {
    codes [execution_not_found]
    each_difference_is_named
}
