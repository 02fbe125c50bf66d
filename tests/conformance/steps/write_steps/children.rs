//! Children: their inheritance, their ends and their depth.

use crate::case::{Case, meets};
use crate::journal::{claim, entries, kinds, spawn, start, state};
use crate::limited::{ID, budget, of_key, quota};
use leasehold_contract::{SetLaneState, WriteSteps};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_core::steps::DEPTH_MAX;
use leasehold_tests::harness::act;
use serde_json::{Value, json};

fn spawn_with(name: &str, child: &Value) -> Value {
    json!({"kind": "spawn", "name": name, "child": child})
}

pub async fn a_child_inherits_what_it_does_not_name_and_takes_the_slot_of_its_parked_parent(case: &mut Case) {
    budget(case, 9, 9).await;
    quota(case, 0, 1).await;
    case.engine.set_lane_state(SetLaneState::new(LaneId::new("closed"), LaneState::Disabled)).await.unwrap();
    let policy = json!({"budget_ids": [ID], "quota_policy_id": ID, "quota_key": "a"}).to_string();
    let id = case.created(|args| args.policy_json = Some(policy.into())).await;
    let own = json!({"kind": "own", "lane": "closed", "priority": 3, "policy": {"quota_key": "b", "budget_ids": []}});
    let mut write = WriteSteps::new(id, case.lease(id).await.execution.fence(), 1, 0);
    write.entries = serde_json::from_str(&json!([spawn("heir"), spawn_with("own", &own)]).to_string()).unwrap();
    write.park = Some(leasehold_contract::StepPark::new(4));
    let items = case.engine.write_steps(write).await.unwrap().items;
    let children: Vec<_> = items.iter().filter_map(|entry| entry.child_id).collect();
    for (child, expected) in children.iter().zip([("mail", 0, 1, "a"), ("closed", 3, 0, "b")]) {
        let child = case.record(*child).await;
        let key = child.quota_key().unwrap().unwrap().name;
        assert_eq!((child.lane_id.as_str(), child.priority, child.budget_ids().len(), &*key), expected);
        assert_eq!(child.spec.namespace.as_str(), act::NAMESPACE);
    }
    case.settle().await;
    assert_eq!(case.engine.read_quota_key(of_key("a")).await.unwrap().active, 0);
    case.lease(children[0]).await;
}

pub async fn children_outlive_a_success_and_a_restart_and_only_the_first_still_hears_them(case: &mut Case) {
    let free = spawn_with("free", &json!({"kind": "free", "lane": "other", "detached": true}));
    let child = |written: leasehold_contract::StepsWritten| -> ExecutionId { written.items[0].child_id.unwrap() };
    let mut run = start(case).await;
    let (id, detached) = (run.id, child(run.write(case, json!([free])).await));
    let attached = child(run.write(case, json!([spawn_with("open", &json!({"kind": "open", "lane": "other"}))])).await);
    run.complete(case, "1").await;
    assert_eq!(state(case, attached).await, PublicState::Waiting);
    for _ in 0..2 {
        case.engine.cancel_execution(act::cancellation(detached)).await.unwrap();
        case.engine.replay_execution(act::replay(detached)).await.unwrap();
    }
    assert_eq!(kinds(&entries(case, id).await), "spawn spawn ended", "only its first end counts");

    case.engine.replay_execution(act::replay(id)).await.unwrap();
    let mut run = claim(case).await;
    let undone = json!({"kind": "result", "name": "a", "undo": {"kind": "undo"}});
    case.refused(id, case.engine.write_steps(run.next(&json!([{"kind": "forget", "floor": 6}]))), "invalid_input")
        .await;
    run.write(case, json!([undone, {"kind": "forget", "floor": 1}])).await;
    claim(case).await.fail(case).await;
    assert!(!case.record(id).await.journal().unwrap().unwrap().is_unwinding(), "child and undo have lapsed");
    case.engine.cancel_execution(act::cancellation(attached)).await.unwrap();
    assert_eq!(kinds(&entries(case, id).await), "spawn spawn ended forget result forget");
}

pub async fn children_nest_a_hundred_deep(case: &mut Case) {
    let mut id = case.waiting().await;
    for depth in 0..=DEPTH_MAX {
        let held = case.engine.issue_grant_and_claim(case.seize(id)).await.unwrap().execution;
        let mut write = WriteSteps::new(id, held.fence(), 1, 0);
        write.entries = vec![serde_json::from_str(&spawn("deeper").to_string()).unwrap()];
        let written = case.engine.write_steps(write).await;
        if depth == DEPTH_MAX {
            assert!(meets(written, "invalid_input").to_string().contains("100 levels deep"));
        } else {
            id = written.unwrap().items[0].child_id.unwrap();
        }
    }
}
