//! `read_execution_policy`: the terms of an execution.

use crate::case::Case;
use crate::journal;
use crate::limited::unlimited;
use leasehold_contract::{ExecutionTerms, ReadExecutionPolicy};
use leasehold_core::ids::ExecutionId;
use serde_json::json;

async fn read(case: &Case, id: ExecutionId) -> ExecutionTerms {
    case.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await.unwrap()
}

pub async fn it_shows_limits_and_retries_in_a_form_that_a_create_takes(case: &mut Case) {
    let terms = read(case, case.retrying().await.execution.execution_id).await;
    assert_eq!((terms.retries, terms.max_retries, &*terms.creator_identity), (1, 2, "suite"));
    assert!(read(case, case.waiting().await).await.policy.is_null());

    let (budget, quota) = (unlimited(case, case.id().uuid()).await, unlimited(case, case.id().uuid()).await);
    let policy =
        json!({"budget_ids": [budget], "quota_policy_id": quota, "quota_key": "ann", "retention_ms": 3_600_000});
    let terms = read(case, case.created(|create| create.policy_json = Some(policy.to_string().into())).await).await;
    assert_eq!(json!([terms.budget_ids, terms.quota_policy_id, terms.quota_key]), json!([[budget], quota, "ann"]));
    assert!(policy.as_object().unwrap().iter().all(|(name, value)| terms.policy[name] == *value), "{terms:?}");
    let copy = case.created(|create| create.policy_json = Some(terms.policy.to_string().into())).await;
    assert_eq!(read(case, copy).await.policy, terms.policy);
    case.code(case.engine.read_execution_policy(ReadExecutionPolicy::new(case.id())).await, "execution_not_found");
}

pub async fn a_child_names_its_parent(case: &mut Case) {
    let mut run = journal::start(case).await;
    run.write(case, json!([journal::spawn("pack")])).await;
    let terms = read(case, journal::entries(case, run.id).await[0].child_id.unwrap()).await;
    assert_eq!((terms.parent_id, terms.is_attached, terms.is_undo), (Some(run.id), true, false));
}

crate::suite::cases! {
    codes [execution_not_found]
    it_shows_limits_and_retries_in_a_form_that_a_create_takes
    a_child_names_its_parent
}
