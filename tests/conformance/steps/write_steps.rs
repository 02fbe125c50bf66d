//! `write_steps`: a worker appends entries to the journal, and may park.

mod children;
mod limits;

pub use children::*;
pub use limits::*;

use crate::case::Case;
use crate::journal::{cause, claim, entries, kinds, message, result, spawn, start, state};
use leasehold_contract::{
    EntryKind, HoldExecution, ListSteps, NewEntry, ReleaseHold, RescheduleExecution, StepPark, WriteOutcome,
};
use leasehold_core::state::PublicState;
use leasehold_core::steps::VALUE_BYTES_MAX;
use leasehold_tests::harness::act;
use serde_json::json;

pub async fn a_write_is_whole_fenced_and_in_order(case: &mut Case) {
    let mut run = start(case).await;
    let (id, first) = (run.id, run.next(&json!([result("a"), result("b")])));
    let stale = run.next(&json!([result("c")]));
    case.refused(id, case.engine.write_steps(run.next(&json!([result("a"), {"kind": "sleep"}]))), "invalid_input")
        .await;
    let written = run.send(case, first.clone()).await;
    assert_eq!((written.outcome, written.length), (WriteOutcome::Written, 2));
    assert_eq!(case.changes_nothing(id, case.engine.write_steps(first.clone())).await, written);

    let mut blind = stale.clone();
    blind.sequence = 2;
    case.refused(id, case.engine.write_steps(blind), "invalid_input").await;
    let second = run.next(&json!([result("c")]));
    case.engine.send_message(message(id)).await.unwrap();
    assert_eq!(kinds(&run.send(case, second).await.items), "message result", "news need not have been seen");
    case.refused(id, case.engine.write_steps(first), "invalid_input").await;

    let mut large = run.next(&json!([]));
    let half = NewEntry::named(EntryKind::Result, "large").with_value(vec![b'1'; VALUE_BYTES_MAX / 2 + 1]);
    large.entries = vec![half; 2];
    case.refused(id, case.engine.write_steps(large), "payload_too_large").await;
    let mut forged = run.next(&json!([result("d")]));
    forged.fence.lease_id = case.lease_id();
    case.refused(id, case.engine.write_steps(forged.clone()), "stale_lease").await;
    forged.execution_id = case.id();
    case.code(case.engine.write_steps(forged).await, "execution_not_found");
    let seqs: Vec<_> = entries(case, id).await.iter().map(|entry| entry.seq).collect();
    assert_eq!(seqs, [1, 2, 3, 4]);
}

pub async fn a_park_frees_the_lease_until_the_journal_is_long_enough(case: &mut Case) {
    let run = start(case).await;
    let (id, attempt_id) = (run.id, run.task.claimed.attempt_id);
    let mut write = run.park(case, json!([result("a")]), 3).await;
    assert_eq!(case.changes_nothing(id, case.engine.write_steps(write.clone())).await.outcome, WriteOutcome::Parked);
    write.sequence += 1;
    case.refused(id, case.engine.write_steps(write), "execution_not_active").await;
    case.engine.send_message(message(id)).await.unwrap();
    assert_eq!((state(case, id).await, &*cause(case, id).await), (PublicState::Delayed, "waits_for_message"));

    case.engine.hold_execution(HoldExecution { execution_id: id, reason: None }).await.unwrap();
    case.engine.send_message(message(id)).await.unwrap();
    assert_eq!(cause(case, id).await, "held");
    case.engine.release_hold(ReleaseHold { execution_id: id }).await.unwrap();
    let mut run = claim(case).await;
    assert_eq!(run.task.claimed.attempt_id, attempt_id);

    let mut late = run.next(&json!([]));
    late.park = Some(StepPark::new(4));
    case.engine.send_message(message(id)).await.unwrap();
    assert_eq!(run.send(case, late).await.outcome, WriteOutcome::Written);
    run.complete(case, "1").await;
    assert_eq!(kinds(&entries(case, id).await), "result message message message");
}

pub async fn a_spawn_makes_one_child_whose_end_wakes_its_parent(case: &mut Case) {
    let id = case.created(|args| args.priority = 7).await;
    let write = claim(case).await.park(case, json!([spawn("ship")]), 2).await;
    case.changes_nothing(id, case.engine.write_steps(write)).await;
    assert_eq!(cause(case, id).await, "waits_for_children");
    let child = claim(case).await;
    let child_id = child.id;
    assert_eq!((&*child.task.execution_kind, child.task.priority, child_id.partition()), ("ship", 7, id.partition()));
    assert_eq!(case.engine.list_steps(ListSteps::new(child_id)).await.unwrap().parent_id, Some(id));
    child.complete(case, "[1.10]").await;

    assert_eq!(claim(case).await.id, id);
    let [spawned, ended] = &entries(case, id).await[..] else { panic!("two entries") };
    assert_eq!([spawned.child_id, ended.child_id], [Some(child_id); 2]);
    assert_eq!((ended.of, ended.outcome), (Some(1), Some(PublicState::Completed)));
    assert_eq!(ended.bytes().unwrap(), "[1.10]");
    let refusal =
        case.other_refused(child_id, case.engine.replay_execution(act::replay(child_id)), "invalid_input").await;
    assert!(refusal.to_string().contains(&id.to_string()), "{refusal}");
}

pub async fn a_promotion_ends_the_earliest_sleep_of_a_park(case: &mut Case) {
    let sleeps = [9000, 5000].map(|ms| json!({"kind": "sleep", "name": ms.to_string(), "sleep_ms": ms}));
    let execution_id = start(case).await.park(case, json!(sleeps), u64::MAX).await.execution_id;
    assert_eq!(case.timer(execution_id).await, Some(case.now().plus(5000)));
    case.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until: None }).await.unwrap();
    assert_eq!(claim(case).await.id, execution_id);
    let woke = entries(case, execution_id).await.pop().unwrap();
    assert_eq!((woke.kind, woke.at, woke.until), (EntryKind::Woke, case.now(), Some(case.now().plus(5000))));
}

crate::suite::cases! {
    codes [execution_not_active execution_not_found invalid_input payload_too_large retention_limit_exceeded stale_lease]
    a_write_is_whole_fenced_and_in_order
    a_park_frees_the_lease_until_the_journal_is_long_enough
    a_spawn_makes_one_child_whose_end_wakes_its_parent
    a_promotion_ends_the_earliest_sleep_of_a_park
    a_child_inherits_what_it_does_not_name_and_takes_the_slot_of_its_parked_parent
    children_outlive_a_success_and_a_restart_and_only_the_first_still_hears_them
    children_nest_a_hundred_deep
    a_write_has_bounds_and_its_undos_are_checked_at_once
    a_full_journal_takes_only_ends_and_wakes
}
