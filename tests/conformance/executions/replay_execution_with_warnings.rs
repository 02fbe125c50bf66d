//! `replay_execution_with_warnings`: a replay names the steps that may no longer fit together.

use crate::case::Case;
use crate::journal::{claim, start};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_tests::harness::act;
use serde_json::json;

/// Fails an execution after `reserve`, `charge` and `ship`, and ends the undo of `reserve`.
pub async fn unwound(case: &mut Case, undo_completes: bool) -> ExecutionId {
    case.options.engine.automatic = true;
    case.restart().await;
    let mut run = start(case).await;
    let id = run.id;
    let mut bodies = ["reserve", "charge", "ship"].map(|name| json!({"kind": "result", "name": name, "took_ms": 1}));
    bodies[0]["undo"] = json!({"kind": "release", "policy": {"retry_policy": {"max_retries": 0}}});
    run.write(case, json!(bodies)).await;
    run.fail(case).await;
    case.settle().await;
    let undo = claim(case).await;
    if undo_completes {
        undo.complete(case, "1").await;
    } else {
        undo.fail(case).await;
    }
    case.settle().await;
    id
}

pub async fn an_undone_step_before_kept_ones_is_named(case: &mut Case) {
    let id = unwound(case, true).await;
    let answer = case.engine.replay_execution_with_warnings(act::replay(id)).await.unwrap();
    assert_eq!(answer.public_state, PublicState::Waiting);
    assert!(["reserve", "charge", "ship"].iter().all(|name| answer.warnings[0].contains(name)), "{answer:?}");
    case.refused(id, case.engine.replay_execution_with_warnings(act::replay(id)), "execution_not_terminal").await;
    claim(case).await.complete(case, "1").await;
    assert_eq!(case.engine.replay_execution_with_warnings(act::replay(id)).await.unwrap().warnings, [""; 0]);
}

pub async fn a_failed_undo_is_named(case: &mut Case) {
    let id = unwound(case, false).await;
    let warnings = case.engine.replay_execution_with_warnings(act::replay(id)).await.unwrap().warnings.concat();
    assert!(warnings.contains("reserve") && !warnings.contains("ship"), "{warnings}");
}

crate::suite::cases! {
    codes [execution_not_terminal]
    an_undone_step_before_kept_ones_is_named
    a_failed_undo_is_named
}
