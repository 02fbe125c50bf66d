//! Children in other partitions, the undos of asks, and deadlocks.

use super::TURNS_MS;
use crate::case::{Case, meets};
use crate::journal::{claim, entries, kinds, result, start, state};
use leasehold_contract::{ListSteps, SetLaneState};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_tests::harness::act;
use serde_json::{Value, json};

fn spread(name: &str) -> Value {
    json!({"kind": "spawn", "name": name, "child": {"kind": name, "policy": {"spread": true}}})
}

/// Returns the spawn of a child in the mailbox of a key, with the undo `un<kind>`.
fn ordered(key: &str, kind: &str) -> Value {
    let policy = json!({"mailbox": {"key": key, "on_failure": "skip"}});
    let undo = json!({"kind": format!("un{kind}"), "policy": policy});
    json!({"kind": "spawn", "name": kind, "child": {"kind": kind, "policy": policy}, "undo": undo})
}

async fn children(case: &Case, id: ExecutionId) -> Vec<ExecutionId> {
    entries(case, id).await.iter().filter_map(|entry| entry.child_id).collect()
}

pub async fn spread_children_enter_a_draining_lane_and_their_ends_wake_the_parent(case: &mut Case) {
    let run = start(case).await;
    case.engine.set_lane_state(SetLaneState::new(LaneId::new(act::LANE), LaneState::Draining)).await.unwrap();
    let id = run.park(case, vec![spread("part"); 12].into(), 24).await.execution_id;
    case.pass(TURNS_MS).await;
    let parts = children(case, id).await;
    assert!(parts.iter().any(|part| part.partition() != id.partition()));
    for part in parts {
        assert_eq!(case.engine.list_steps(ListSteps::new(part)).await.unwrap().parent_id, Some(id));
        claim(case).await.complete(case, "7").await;
    }
    case.pass(TURNS_MS).await;
    assert_eq!(claim(case).await.id, id);
    let ends = entries(case, id).await.split_off(12);
    assert_eq!(ends.iter().filter(|end| end.bytes().is_some_and(|value| value == "7")).count(), 12);
}

pub async fn a_spread_child_is_cancelled_and_resumed_with_its_parent_and_not_replayed_behind_it(case: &mut Case) {
    let mut run = start(case).await;
    let id = run.id;
    run.write(case, json!([spread("pay")])).await;
    case.pass(TURNS_MS).await;
    let child = claim(case).await.park(case, json!([result("charge")]), 9).await.execution_id;
    run.fail(case).await;
    case.pass(TURNS_MS).await;
    assert_eq!(state(case, child).await, PublicState::Cancelled);
    case.engine.replay_execution(act::replay(id)).await.unwrap();
    meets(case.engine.replay_execution(act::replay(child)).await, "invalid_input");
    let mut again = spread("pay");
    again["of"] = 1.into();
    claim(case).await.park(case, json!([again]), 4).await;
    case.pass(TURNS_MS).await;
    let resumed = claim(case).await;
    assert_eq!((resumed.id, &*kinds(&entries(case, child).await)), (child, "result"));
    resumed.fail(case).await;
    case.pass(TURNS_MS).await;
    claim(case).await.complete(case, "1").await;
    case.engine.replay_execution(act::replay(child)).await.expect("its parent has settled");
}

pub async fn posted_children_keep_their_order_and_only_a_completed_one_is_undone(case: &mut Case) {
    let mut run = start(case).await;
    let id = run.id;
    run.write(case, ["book", "pack", "ship"].map(|kind| ordered("ann", kind)).into()).await;
    case.pass(TURNS_MS).await;
    claim(case).await.complete(case, "1").await;
    claim(case).await.fail(case).await;
    run.fail(case).await;
    case.pass(TURNS_MS).await;
    let undo = claim(case).await;
    let undo_id = undo.id;
    assert_eq!(&*undo.task.execution_kind, "unbook");
    undo.fail(case).await;
    case.pass(TURNS_MS).await;
    case.engine.replay_execution(act::replay(undo_id)).await.unwrap();
    case.pass(TURNS_MS).await;
    claim(case).await.complete(case, "1").await;
    case.pass(TURNS_MS).await;
    assert_eq!(kinds(&entries(case, id).await[3..]), "ended ended ended spawn ended kept spawn ended");
}

pub async fn one_of_two_opposite_waits_fails_as_a_deadlock(case: &mut Case) {
    let (mut root, mut fronts) = (start(case).await, Vec::new());
    for key in ["ann", "bob"] {
        root.write(case, json!([ordered(key, "pay")])).await;
        case.pass(TURNS_MS).await;
        fronts.push(claim(case).await);
    }
    for (front, other) in fronts.into_iter().zip(["bob", "ann"]) {
        front.park(case, json!([ordered(other, "debit")]), 2).await;
    }
    case.pass(TURNS_MS).await;
    let loser = claim(case).await;
    let end = entries(case, loser.id).await.remove(1);
    assert_eq!(end.category.as_deref(), Some("deadlock"));
    assert!(end.reason.unwrap().contains("ordered/ann.pay → ordered/bob.debit"));
    loser.fail(case).await;
    for kind in ["debit", "pay"] {
        case.pass(TURNS_MS).await;
        let next = claim(case).await;
        assert_eq!(&*next.task.execution_kind, kind);
        next.complete(case, "1").await;
    }
    case.pass(TURNS_MS).await;
}
