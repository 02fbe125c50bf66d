//! `find_executions`: a search by limits and holds.

use crate::case::Case;
use crate::flows::graph::all_of;
use crate::flows::shapes::{fan_in, submit};
use leasehold_contract::{CreateQuotaPolicy, HoldExecution};
use leasehold_core::ids::ExecutionId;
use serde_json::{Value, json};

async fn found(case: &Case, filter: Value) -> Vec<ExecutionId> {
    let page = case.engine.find_executions(serde_json::from_value(filter).unwrap()).await.unwrap();
    page.items.iter().map(|item| item.execution_id).collect()
}

pub async fn slots_and_holds_beneath_dependencies_are_found(case: &mut Case) {
    let quota = case.id().uuid().into();
    case.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) })
        .await
        .unwrap();
    let policy = json!({"quota_policy_id": quota}).to_string();
    let running = case.created(|create| create.policy_json = Some(policy.clone().into())).await;
    assert_eq!(case.engine.poll_tasks(case.poll()).await.unwrap().len(), 1);
    case.advance(1);
    let behind = case.created(|create| create.policy_json = Some(policy.clone().into())).await;
    submit(case, fan_in(case, 1, all_of())).await;
    let (_, members) = submit(case, fan_in(case, 1, all_of())).await;
    case.engine.hold_execution(HoldExecution { execution_id: members[1], reason: None }).await.unwrap();
    assert_eq!(found(case, json!({"quota": quota})).await, [behind, running]);
    assert_eq!(found(case, json!({"slot_of": quota})).await, [running]);
    assert_eq!(found(case, json!({"held": true})).await, [members[1]]);
}

crate::suite::cases! {
    slots_and_holds_beneath_dependencies_are_found
}
