//! `replay_execution_with_warnings`: a replay that could build on reversed work is refused, unless it is forced.

use crate::case::Case;
use crate::journal::{Run, claim, start};
use leasehold_contract::ReplayExecution;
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

/// Fails an order whose handler has refunded it in an ordinary step, and returned the error of the shipment.
pub async fn refunded(case: &Case, mut run: Run) -> ExecutionId {
    let id = run.id;
    let body = |name| json!({"kind": "result", "name": name, "took_ms": 1});
    let failure = json!({"kind": "error", "name": "ship", "reason": "no courier"});
    run.write(case, json!([body("charge"), failure, body("refund"), {"kind": "forget", "names": ["ship"]}])).await;
    run.fail(case).await;
    id
}

pub async fn a_step_after_the_failure_needs_force(case: &mut Case) {
    let id = refunded(case, start(case).await).await;
    case.kill().await;
    case.refused(id, case.engine.replay_execution(act::replay(id)), "unsafe_replay").await;

    let forced = ReplayExecution { force: true, ..act::replay(id) };
    let warnings = case.engine.replay_execution_with_warnings(forced).await.unwrap().warnings;
    assert!(warnings[0].contains("ran \"refund\" after that failure"), "{warnings:?}");
}

pub async fn a_replay_that_was_decided_on_an_earlier_run_is_refused(case: &mut Case) {
    let run = start(case).await;
    let id = run.id;
    run.fail(case).await;
    let replay =
        || case.engine.replay_execution_with_warnings(ReplayExecution { if_replays: Some(0), ..act::replay(id) });
    replay().await.unwrap();
    claim(case).await.complete(case, "1").await;
    case.refused(id, replay(), "replayed_since").await;
}

pub async fn an_undone_step_before_kept_ones_is_named(case: &mut Case) {
    let id = unwound(case, true).await;
    case.refused(id, case.engine.replay_execution_with_warnings(act::replay(id)), "unsafe_replay").await;
    let forced = ReplayExecution { force: true, ..act::replay(id) };
    let answer = case.engine.replay_execution_with_warnings(forced).await.unwrap();
    assert_eq!(answer.public_state, PublicState::Waiting);
    assert!(["reserve", "charge", "ship"].iter().all(|name| answer.warnings[0].contains(name)), "{answer:?}");
    case.refused(id, case.engine.replay_execution_with_warnings(act::replay(id)), "execution_not_terminal").await;
    claim(case).await.complete(case, "1").await;
    assert_eq!(case.engine.replay_execution_with_warnings(act::replay(id)).await.unwrap().warnings, [""; 0]);
}

pub async fn a_failed_undo_is_named(case: &mut Case) {
    let id = unwound(case, false).await;
    case.refused(id, case.engine.replay_execution_with_warnings(act::replay(id)), "unsafe_replay").await;
    let forced = ReplayExecution { force: true, ..act::replay(id) };
    let warnings = case.engine.replay_execution_with_warnings(forced).await.unwrap().warnings.concat();
    assert!(warnings.contains("reserve") && !warnings.contains("ship"), "{warnings}");
}

crate::suite::cases! {
    codes [execution_not_terminal replayed_since unsafe_replay]
    a_step_after_the_failure_needs_force
    a_replay_that_was_decided_on_an_earlier_run_is_refused
    an_undone_step_before_kept_ones_is_named
    a_failed_undo_is_named
}
