//! Parks end, executions unwind and journals shrink as time passes.

mod posts;

pub use posts::*;

use crate::case::{Case, meets};
use crate::flows::shapes::{line, submit};
use crate::journal::{cause, claim, entries, kinds, result, spawn, start, state};
use crate::limited::{ID, budget};
use leasehold_contract::{
    DescribeBulk, ExplainExecution, GiveBack, ListSteps, ReplayFlow, SetRetention, TrimRetention, WriteOutcome,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_core::steps::StoredStep;
use leasehold_tests::harness::act;
use serde_json::json;

/// The time within which timers that are due at once have followed each other.
const TURNS_MS: u64 = 20;

pub async fn a_sleep_ends_with_woke_and_the_timeout_bounds_one_run(case: &mut Case) {
    let id = case.created_under(r#"{"timeout_policy":{"attempt_timeout_ms":1000}}"#).await;
    let run = claim(case).await;
    case.pass(800).await;
    let until = case.now().plus(2000);
    run.park(case, json!([{"kind": "sleep", "name": "nap", "sleep_ms": 2000}]), u64::MAX).await;
    case.pass(1999).await;
    assert_eq!((state(case, id).await, &*cause(case, id).await), (PublicState::Delayed, "sleeping"));
    case.pass(1).await;
    let run = claim(case).await;
    let stored = entries(case, id).await;
    assert_eq!((&*kinds(&stored), stored[0].wake_at, stored[1].until), ("sleep woke", Some(until), Some(until)));
    case.pass(800).await;
    run.complete(case, "1").await;
}

pub async fn a_failure_cancels_the_children_and_then_runs_the_undos_newest_first(case: &mut Case) {
    let mut run = start(case).await;
    let id = run.id;
    let free = json!({"kind": "spawn", "name": "free", "child": {"kind": "free", "lane": "other", "detached": true}});
    let items = run.write(case, json!([undone("first"), undone("second"), spawn("open"), free])).await.items;
    run.fail(case).await;
    assert_eq!(state(case, id).await, PublicState::Failed);
    case.pass(TURNS_MS).await;
    assert_eq!(state(case, items[2].child_id.unwrap()).await, PublicState::Cancelled);
    assert_eq!(state(case, items[3].child_id.unwrap()).await, PublicState::Waiting);
    for kind in ["second", "first"] {
        case.other_refused(id, case.engine.replay_execution(act::replay(id)), "execution_not_terminal").await;
        let blockers = case.engine.explain_execution(ExplainExecution::new(id)).await.unwrap().blockers;
        assert!(blockers.iter().map(|blocker| &blocker.cause).eq(["failed", "unwinding"]), "{blockers:?}");
        let undo = claim(case).await;
        assert_eq!(&*undo.task.execution_kind, kind);
        case.engine.cancel_execution(act::cancellation(undo.id)).await.unwrap();
        case.engine.give_back(GiveBack::new(undo.id, undo.task.claimed.fence())).await.unwrap();
        case.pass(TURNS_MS).await;
    }
    let stored = entries(case, id).await;
    assert_eq!(kinds(&stored[4..]), "ended spawn ended kept spawn ended kept");
    assert_eq!((stored[4].by_parent, stored[5].undoes, stored[8].undoes), (true, Some(2), Some(1)));
    case.other_refused(id, case.engine.replay_execution(act::replay(id)), "unsafe_replay").await;
}

pub async fn a_restart_deletes_the_entries_below_its_floor(case: &mut Case) {
    let mut run = start(case).await;
    let id = run.id;
    run.write(case, json!([result("a"), result("b")])).await;
    let restart = run.write(case, json!([{"kind": "forget", "floor": 3, "value": 7}])).await;
    assert_eq!(restart.outcome, WriteOutcome::Parked);
    case.pass(TURNS_MS).await;
    let page = case.engine.list_steps(ListSteps::new(id)).await.unwrap();
    assert_eq!((page.floor, &*kinds(&page.items)), (3, "forget"));
    assert_eq!(claim(case).await.task.steps.unwrap().items, Some(page.items));
    let keys = [1, 2, 3].map(|seq| StoredStep::key_of(id, seq));
    let stored = case.backend.load(id.home(), &keys, &[]).await.unwrap().records;
    assert_eq!(stored.iter().map(Option::is_some).collect::<Vec<_>>(), [false, false, true]);
}

pub async fn only_a_result_ends_a_row_of_reclaims_and_the_journal_outlives_them_and_a_retry(case: &mut Case) {
    let id = case.created_under(r#"{"retry_policy":{"max_retries":1,"backoff":{"type":"fixed","delay_ms":5}}}"#).await;
    let mut run = claim(case).await;
    for (entry, count) in
        [(result("a"), 1), (json!({"kind": "error", "name": "b", "reason": "no"}), 2), (result("b"), 1)]
    {
        case.advance(1);
        run.write(case, json!([entry])).await;
        case.advance(1);
        case.engine.revoke_lease(act::revocation(id)).await.unwrap();
        case.settle().await;
        run = claim(case).await;
        assert_eq!(run.task.lease_reclaim_count, count);
    }
    run.fail(case).await;
    case.pass(5).await;
    assert_eq!(claim(case).await.task.retry_count, 1);
    assert_eq!(kinds(&entries(case, id).await), "result error result");
}

fn undone(name: &str) -> serde_json::Value {
    json!({"kind": "result", "name": name, "undo": {"execution_kind": name}})
}

pub async fn the_deadline_ends_a_park_and_a_child_unwinds_before_its_parent_hears_of_it(case: &mut Case) {
    budget(case, 9, 9).await;
    let policy = json!({"budget_ids": [ID], "timeout_policy": {"execution_deadline_ms": 500}}).to_string();
    let id = case.created(|args| args.policy_json = Some(policy.into())).await;
    let forget = json!({"kind": "forget", "names": ["forgotten"]});
    claim(case).await.park(case, json!([undone("outer"), undone("forgotten"), forget, spawn("child")]), 5).await;
    case.pass(TURNS_MS).await;
    claim(case).await.park(case, json!([undone("inner")]), 2).await;
    case.pass(500 + TURNS_MS).await;
    assert_eq!(state(case, id).await, PublicState::Expired);
    for (kind, length) in [("inner", 4), ("outer", 6)] {
        assert_eq!(entries(case, id).await.len(), length);
        let undo = claim(case).await;
        let (undo_id, record) = (undo.id, case.record(undo.id).await);
        assert_eq!((&*undo.task.execution_kind, record.budget_ids().len()), (kind, 0));
        assert_eq!(record.spec.policy.as_ref().unwrap().retry_policy.as_ref().unwrap().max_retries, 150);
        let all = serde_json::from_value(json!({"action": "cancel", "filter": {"lane": "mail"}})).unwrap();
        let job = DescribeBulk::new(case.engine.start_bulk(all).await.unwrap().bulk_id);
        case.pass(TURNS_MS).await;
        let job = case.engine.describe_bulk(job).await.unwrap();
        assert_eq!((job.changed, job.skipped, state(case, undo_id).await), (0, 1, PublicState::Active));
        undo.complete(case, "1").await;
        case.pass(TURNS_MS).await;
    }
    assert_eq!(kinds(&entries(case, id).await[4..]), "ended spawn ended");
}

pub async fn a_flow_sees_an_end_at_once_and_is_neither_replayed_nor_removed_during_the_unwinding(case: &mut Case) {
    let (flow_id, ids) = submit(case, line(case, 2)).await;
    let mut run = claim(case).await;
    run.write(case, json!([undone("a")])).await;
    run.fail(case).await;
    assert_eq!(state(case, ids[1]).await, PublicState::Skipped);
    case.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
    case.pass(1000).await;
    assert_eq!(case.engine.trim_retention(TrimRetention::default()).await.unwrap().executions, 0);
    let replay = ReplayFlow::new(flow_id);
    meets(case.engine.replay_flow(replay.clone()).await, "execution_not_terminal");
    claim(case).await.complete(case, "1").await;
    assert_eq!(case.engine.replay_flow(replay).await.unwrap().len(), 2);
}

pub async fn a_replacement_starts_after_the_late_body_of_its_holder_is_undone(case: &mut Case) {
    let first = case.id();
    let second = ExecutionId::from_parts(first.partition(), case.id().uuid());
    let replace = |id| {
        case.created(move |args| {
            (args.execution_id, args.idempotency_key) = (id, Some("preview".into()));
            args.policy_json = Some(json!({"on_duplicate": "replace", "submit_token": id}).to_string().into());
        })
    };
    replace(first).await;
    let mut run = claim(case).await;
    run.write(case, json!([])).await;
    replace(second).await;
    let mut late = run.next(&json!([undone("up")]));
    late.linger_ms = Some(500);
    run.send(case, late).await;
    case.pass(499).await;
    assert_eq!(kinds(&entries(case, first).await), "result");
    case.pass(TURNS_MS).await;
    let undo = claim(case).await;
    assert_eq!((&*undo.task.execution_kind, state(case, second).await), ("up", PublicState::Delayed));
    undo.complete(case, "1").await;
    assert_eq!(claim(case).await.id, second);
}

pub async fn a_replay_resumes_the_child_that_the_unwinding_has_cancelled(case: &mut Case) {
    let mut run = start(case).await;
    let id = run.id;
    run.write(case, json!([spawn("pay")])).await;
    let child = claim(case).await.park(case, json!([result("charge")]), 9).await.execution_id;
    run.fail(case).await;
    case.pass(TURNS_MS).await;
    case.engine.replay_execution(act::replay(id)).await.unwrap();
    let mut again = spawn("pay");
    again["of"] = 1.into();
    claim(case).await.park(case, json!([again]), 4).await;
    let resumed = claim(case).await;
    assert_eq!((resumed.id, &*kinds(&entries(case, child).await)), (child, "result"));
    resumed.complete(case, "1").await;
    assert_eq!((claim(case).await.id, &*kinds(&entries(case, id).await)), (id, "spawn ended spawn ended"));
}

crate::suite::cases! {
    spread_children_enter_a_draining_lane_and_their_ends_wake_the_parent
    a_spread_child_is_cancelled_and_resumed_with_its_parent_and_not_replayed_behind_it
    posted_children_keep_their_order_and_only_a_completed_one_is_undone
    one_of_two_opposite_waits_fails_as_a_deadlock
    a_replacement_starts_after_the_late_body_of_its_holder_is_undone
    a_replay_resumes_the_child_that_the_unwinding_has_cancelled
    a_sleep_ends_with_woke_and_the_timeout_bounds_one_run
    a_failure_cancels_the_children_and_then_runs_the_undos_newest_first
    a_restart_deletes_the_entries_below_its_floor
    only_a_result_ends_a_row_of_reclaims_and_the_journal_outlives_them_and_a_retry
    the_deadline_ends_a_park_and_a_child_unwinds_before_its_parent_hears_of_it
    a_flow_sees_an_end_at_once_and_is_neither_replayed_nor_removed_during_the_unwinding
}
