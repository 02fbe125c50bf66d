//! `decline_task`: returns a task for which the worker has no handler.

use super::{declare, serve, task};
use crate::case::Case;
use crate::journal::{claim, spawn, start, state};
use leasehold_contract::DeclineOutcome::{Failed, Waits};
use leasehold_contract::{DeclineTask, TaskDeclined};
use leasehold_core::ids::ExecutionId;
use leasehold_core::log::Notice;
use leasehold_core::state::PublicState;
use leasehold_tests::harness::{LANE, act};
use serde_json::json;

/// Claims the next execution and declines it.
async fn decline(case: &Case, patience_ms: Option<u64>) -> TaskDeclined {
    let run = claim(case).await;
    let mut args = DeclineTask::new(run.id, run.task.claimed.fence());
    args.patience_ms = patience_ms;
    case.engine.decline_task(args).await.unwrap()
}

/// Declines an execution several times and waits out each pause. Returns their seconds.
async fn pauses(case: &Case, id: ExecutionId, count: usize, patience_ms: Option<u64>) -> Vec<u64> {
    let mut seconds = Vec::new();
    for _ in 0..count {
        let ms = decline(case, patience_ms).await.delay_until.expect("it waits").0.since(case.now());
        case.advance(ms);
        case.promote(id).await;
        seconds.push(ms / 1000);
    }
    seconds
}

async fn reports(case: &Case, id: ExecutionId) -> usize {
    let log = case.log(id.partition()).await;
    let notices = log.iter().flat_map(|logged| logged.event.all_notices());
    notices.filter(|notice| matches!(notice, Notice::HandlerMissing { .. })).count()
}

pub async fn an_unknown_kind_fails_ten_minutes_after_its_first_decline(case: &mut Case) {
    let id = case.delayed(900_000).await;
    case.advance(900_000);
    case.promote(id).await;
    assert_eq!(pauses(case, id, 8, None).await, [1, 2, 4, 8, 16, 32, 60, 60]);
    case.restart().await;
    case.advance(416_000);
    assert_eq!(pauses(case, id, 1, None).await, [1]);
    let last = decline(case, None).await;
    assert_eq!((last.outcome, last.is_first, state(case, id).await), (Failed, false, PublicState::Failed));
    assert_eq!((case.record(id).await.unhandled(), reports(case, id).await), (Ok(None), 1));

    case.engine.replay_execution(act::replay(id)).await.unwrap();
    let again = decline(case, None).await;
    assert_eq!((again.outcome, again.is_first), (Waits, true));
}

pub async fn a_kind_that_its_lane_knows_never_fails(case: &mut Case) {
    let id = case.waiting().await;
    let kind = case.create(id).execution_kind;
    serve(case, &kind).await;
    assert_eq!((pauses(case, id, 4, Some(0)).await, reports(case, id).await), (vec![1, 2, 4, 5], 0));
    declare(case, "another", vec![task(&kind, LANE)]).await;
    case.advance(30_000);
    assert_eq!((pauses(case, id, 1, Some(0)).await, reports(case, id).await), (vec![16], 1));
    assert_eq!(case.record(id).await.unhandled().unwrap().map(|wait| (wait.count, wait.fails_at)), Some((5, None)));
    let run = claim(case).await;
    assert_eq!((case.record(id).await.unhandled(), run.task.retry_count), (Ok(None), 0));
}

pub async fn a_child_names_its_inherited_lane_and_its_parent_waits(case: &mut Case) {
    declare(case, act::NAMESPACE, vec![task("child", "default")]).await;
    let mut run = start(case).await;
    let child = run.write(case, json!([spawn("child")])).await.items[0].child_id.unwrap();
    run.park(case, json!([]), 2).await;
    let reason = "no handler for \"child\" in the lane `mail`, which it inherited from its parent; \
        start a worker for it there, or give the task the lane `default`";
    assert_eq!(decline(case, Some(1000)).await.reason, reason);
    case.advance(1000);
    case.promote(child).await;
    assert_eq!(decline(case, Some(1000)).await.outcome, Failed);
    assert_eq!(case.record(child).await.failure_reason.as_deref(), Some(reason));
    let parent = decline(case, Some(0)).await;
    assert_eq!((parent.outcome, parent.reason.contains("inherited")), (Waits, false));
}

pub async fn an_undo_waits_for_its_handler(case: &mut Case) {
    case.options.engine.automatic = true;
    case.restart().await;
    let mut run = start(case).await;
    run.write(case, json!([{"kind": "result", "name": "a", "undo": {"kind": "refund"}}])).await;
    run.fail(case).await;
    case.settle().await;
    let undo = decline(case, Some(0)).await;
    assert!(undo.outcome == Waits && undo.reason.contains("inherited"), "{undo:?}");
}

pub async fn a_decline_needs_its_lease_and_uses_none_of_the_attempts_time(case: &mut Case) {
    let held = case.leased_under(r#"{"timeout_policy":{"attempt_timeout_ms":5000}}"#).await.execution;
    let (id, call) = (held.execution_id, |id| case.engine.decline_task(DeclineTask::new(id, held.fence())));
    case.advance(4000);
    call(id).await.unwrap();
    case.refused(id, call(id), "execution_not_active").await;
    case.advance(1000);
    case.promote(id).await;
    assert_eq!(claim(case).await.task.terms.unwrap().attempt_timeout_at, Some(case.now().plus(5000)));
    case.refused(id, call(id), "stale_lease").await;
    case.code(call(case.id()).await, "execution_not_found");
}

crate::suite::cases! {
    codes [execution_not_active execution_not_found stale_lease]
    #[one_node] an_unknown_kind_fails_ten_minutes_after_its_first_decline
    a_kind_that_its_lane_knows_never_fails
    a_child_names_its_inherited_lane_and_its_parent_waits
    an_undo_waits_for_its_handler
    a_decline_needs_its_lease_and_uses_none_of_the_attempts_time
}
