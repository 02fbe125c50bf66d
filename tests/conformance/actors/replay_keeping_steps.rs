//! `replay_keeping_steps`: replays a message whose steps rest on an earlier state.

use super::{ask, claim, fail_for_good, finish, put, write_step};
use crate::case::Case;
use crate::journal::result;
use leasehold_contract::{ReplayKeepingSteps, ReplaySteps};
use leasehold_tests::harness::act;
use serde_json::json;

pub async fn steps_on_a_changed_state_need_a_choice_and_a_completed_message_stays_ended(case: &mut Case) {
    let id = ask(case).await;
    let task = claim(case).await;
    write_step(case, &task, result("price")).await;
    fail_for_good(case, &task, "bug").await;
    let keep = |id| case.engine.replay_keeping_steps(ReplayKeepingSteps::new(id));
    case.engine.replay_execution(act::replay(id)).await.unwrap();
    for keeps in [true, false] {
        fail_for_good(case, &claim(case).await, "bug").await;
        put(case, "{}").await.unwrap();
        let error = case.other_refused(id, case.engine.replay_execution(act::replay(id)), "invalid_input").await;
        assert!(error.to_string().contains("--keep-steps"), "{error}");
        if keeps { keep(id) } else { case.engine.replay_steps(ReplaySteps::new(id, 1)) }.await.unwrap();
        let entries = crate::journal::entries(case, id).await;
        assert_eq!(entries.iter().any(|entry| entry.from == Some(1)), !keeps);
    }
    finish(case, &claim(case).await, json!({})).await;
    case.refused(id, keep(id), "invalid_input").await;
    case.other_refused(id, case.engine.replay_execution(act::replay(id)), "invalid_input").await;
    case.code(keep(case.id()).await, "execution_not_found");
}

pub async fn a_bulk_job_replays_a_failure_and_no_rejection(case: &mut Case) {
    let rejected = ask(case).await;
    fail_for_good(case, &claim(case).await, "rejected:overdrawn").await;
    ask(case).await;
    fail_for_good(case, &claim(case).await, "bug").await;
    let report = crate::bulk::start_bulk::run(case, json!({"action": "replay", "filter": {"state": "failed"}})).await;
    assert!(report.changed == 1 && case.record(rejected).await.is_rejected(), "{report:?}");
    case.engine.replay_execution(act::replay(rejected)).await.unwrap();
}

crate::suite::cases! {
    codes [execution_not_found invalid_input]
    steps_on_a_changed_state_need_a_choice_and_a_completed_message_stays_ended
    a_bulk_job_replays_a_failure_and_no_rejection
}
