//! The tries of a message: their time, their timeouts, and who waits for them.

use super::{ask, call};
use crate::fixture::{TTL_MS, World};
use crate::steps::fixture::{result, running};
use leasehold_core::command::{GiveBack, HoldExecution, ReleaseHold};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{ActorSnapshot, ActorTask, PoisonChoice};
use leasehold_core::state::PublicState::{Cancelled, Completed, Delayed, Expired, Failed, Waiting, WaitingChildren};
use leasehold_core::time::TimestampMs;
use serde_json::{Value, json};

const LONGEST_BACKOFF_MS: u64 = 600_000;

fn times(world: &World, id: ExecutionId) -> (TimestampMs, Option<TimestampMs>) {
    let task = ActorTask::alone(&world.execution(id), ActorSnapshot::default()).unwrap().unwrap();
    (task.now, task.sent_at)
}

fn timed(timeouts: &Value) -> (World, [ExecutionId; 2]) {
    let mut world = World::new();
    let mut policy = call("ann", "pay")["policy"].take();
    policy["timeout_policy"] = timeouts.clone();
    let ids = [world.send_with("ann", "pay", &policy), world.send_call("ann", "note", "pause")];
    (world, ids)
}

/// Fails a try, and waits for the next.
fn fail_a_try(world: &mut World, id: ExecutionId) {
    world.take_call(id);
    world.stumble(id);
    world.wait(id, LONGEST_BACKOFF_MS);
}

#[test]
fn now_changes_only_after_a_reported_failure_without_steps() {
    let (mut world, [id, _]) = timed(&json!({"attempt_timeout_ms": 10 * TTL_MS}));
    let sent_at = Some(world.now);
    world.pass(5);
    world.take_call(id);
    let first = world.now;
    world.wait(id, TTL_MS);
    world.take_call(id);
    assert_eq!(times(&world, id), (first, sent_at), "after a lost lease");
    world.stumble(id);
    world.wait(id, 2000);
    world.take_call(id);
    let second = world.now;
    assert_eq!(times(&world, id), (second, sent_at), "after a failure that had no effect");
    world.write(id, [result("charge")]);
    world.stumble(id);
    world.wait(id, 4000);
    world.take_call(id);
    assert_eq!(times(&world, id), (second, sent_at), "after a failure with a step");
}

#[test]
fn a_retry_waits_for_the_handler_that_has_timed_out_and_keeps_its_now() {
    for gives_back in [true, false] {
        let (mut world, [id, next]) = timed(&json!({"attempt_timeout_ms": 50}));
        world.take_call(id);
        let first = world.now;
        world.wait(id, 50);
        world.try_write(id, json!({"linger_ms": 60_000})).unwrap();
        world.wait(id, 59_999);
        assert_eq!([id, next].map(|id| world.public_state(id)), [Delayed, WaitingChildren]);
        if gives_back {
            world.run(GiveBack::new(id, world.last_fence(id))).unwrap();
        }
        world.wait(id, (!gives_back).into());
        world.fire_due();
        world.take_call(id);
        assert_eq!(times(&world, id).0, first);
    }
}

#[test]
fn the_late_failure_of_a_handler_that_has_timed_out_frees_the_retry() {
    let (mut world, [id, _]) = timed(&json!({"attempt_timeout_ms": 50}));
    world.take_call(id);
    world.wait(id, 50);
    world.stumble(id);
    assert_eq!((world.execution(id).lingers_until().unwrap(), world.execution(id).retry_count), (None, 1));
}

#[test]
fn an_operator_may_start_the_retry_and_then_the_old_handler_stores_nothing() {
    let (mut world, [id, _]) = timed(&json!({"attempt_timeout_ms": 50}));
    world.take_call(id);
    world.wait(id, 50);
    let late = world.write_args(id, json!({"entries": [result("late")], "linger_ms": 100}));
    world.run(HoldExecution { execution_id: id, reason: None }).unwrap();
    world.pass(1000);
    world.run(ReleaseHold { execution_id: id }).unwrap();
    world.take_call(id);
    assert_eq!(world.run(late).unwrap_err().code(), "stale_lease");
}

#[test]
fn a_deadline_pauses_the_mailbox_only_after_a_try() {
    for is_tried in [false, true] {
        let (mut world, [id, _]) = timed(&json!({"execution_deadline_ms": 50}));
        if is_tried {
            world.take_call(id);
        }
        world.wait(id, 50);
        world.let_go(id);
        assert_eq!((world.public_state(id), world.mailbox_of("ann").poison()), (Expired, is_tried.then_some(id)));
    }
}

#[test]
fn skip_cancels_a_front_that_fails_and_spares_a_healthy_one() {
    let (mut world, [id, next]) = timed(&json!({}));
    fail_a_try(&mut world, id);
    for _ in 0..2 {
        assert_eq!(world.resume("ann", PoisonChoice::Skip).unwrap().front(), Some(next));
    }
    assert_eq!([id, next].map(|id| world.public_state(id)), [Cancelled, Waiting]);
}

#[test]
fn the_ask_of_a_workflow_has_three_retries_unless_it_names_its_own() {
    for (own, tries) in [(Value::Null, 4), (json!({"max_retries": 0}), 1)] {
        let (mut world, parent) = running();
        let mut spawn = ask("ann");
        spawn["child"]["policy"]["retry_policy"] = own;
        let id = world.landed(parent, spawn);
        (0..tries).for_each(|_| fail_a_try(&mut world, id));
        assert_eq!(world.public_state(id), Failed);
    }
}

#[test]
fn the_ask_of_a_told_message_waits_outside_after_three_retries_and_joins_the_end() {
    let mut world = World::new();
    let asker = world.send_call("ann", "pay", "pause");
    world.take_call(asker);
    let id = world.landed(asker, ask("bob"));
    let other = world.send_call("bob", "note", "pause");
    (0..3).for_each(|_| fail_a_try(&mut world, id));
    assert_eq!(world.queue_of("bob"), [id, other]);
    world.take_call(id);
    world.stumble(id);
    assert_eq!((world.queue_of("bob"), world.public_state(other)), (vec![other], Waiting));
    world.wait(id, LONGEST_BACKOFF_MS);
    assert_eq!((world.queue_of("bob"), world.public_state(id)), (vec![other, id], WaitingChildren));
    world.finish_call(other, None);
    fail_a_try(&mut world, id);
    world.finish_call(id, None);
    world.land_all();
    assert_eq!(world.last_entry(asker)["outcome"], "completed");
}

#[test]
fn an_ask_with_steps_never_waits_outside() {
    let mut world = World::new();
    let asker = world.send_call("ann", "pay", "pause");
    world.take_call(asker);
    let id = world.landed(asker, ask("bob"));
    (0..3).for_each(|_| fail_a_try(&mut world, id));
    world.take_call(id);
    world.write(id, [result("charge")]);
    world.stumble(id);
    assert_eq!(world.public_state(id), Failed);
}

#[test]
fn a_period_has_three_retries_and_its_loss_is_noted() {
    let mut world = World::new();
    let id = world.send_call("ann", "start", "pause");
    world.take_call(id);
    let at = world.now.plus(5000);
    let bill = json!({"name": "bill", "message": call("ann", "bill"), "at": at, "every_ms": 86_400_000});
    world.end_call(id, None, json!({"reminders": [bill]})).unwrap();
    world.pass(5000);
    world.fire_due();
    assert_eq!(world.mailbox_of("ann").reminders[0].due_at, Some(at.plus(86_400_000)));
    let period = world.queue_of("ann")[0];
    (0..3).for_each(|_| fail_a_try(&mut world, period));
    world.take_call(period);
    world.stumble(period);
    assert_eq!(world.noted_loss().as_deref(), Some("wallet/ann: connection reset"));
}

#[test]
fn a_step_that_repeats_a_key_gets_the_first_outcome_without_a_run() {
    for is_rejected in [false, true] {
        let (mut world, parent) = running();
        let [first, repeat] = ["a", "b"].map(|name| {
            let mut child = call("ann", "debit");
            child["policy"]["mailbox"]["idempotency_key"] = "order-1".into();
            world.landed(parent, json!({"kind": "spawn", "name": name, "child": child}))
        });
        if is_rejected {
            world.take_call(first);
            world.reject(first, "funds");
        } else {
            world.finish_call(first, None);
        }
        assert_eq!(world.public_state(repeat), WaitingChildren);
        world.fire_due();
        world.land_all();
        let end = world.last_entry(parent);
        assert_eq!((&end["of"], world.public_state(repeat)), (&json!(2), if is_rejected { Failed } else { Completed }));
        assert!(if is_rejected { end["category"] == "rejected:funds" } else { end["value"] == 7 }, "{end}");
    }
}

#[test]
fn an_ask_with_a_key_has_no_undo() {
    let (mut world, parent) = running();
    let mut spawn = ask("ann");
    spawn["child"]["policy"]["mailbox"]["idempotency_key"] = "order-1".into();
    let refusal = world.try_write(parent, json!({"entries": [spawn]})).unwrap_err();
    assert!(refusal.to_string().contains("both an idempotency key and an undo"), "{refusal}");
}

#[test]
fn tells_are_bounded_by_their_bytes_and_many_to_the_own_address_keep_their_order() {
    let (mut world, [id, next]) = timed(&json!({}));
    world.hot = true;
    world.take_call(id);
    let refusal = world.end_call(id, None, json!({"tells": vec![call("bob", "mail"); 16_385]})).unwrap_err();
    assert!(refusal.to_string().contains("the limit is 4194304"), "{refusal}");
    let own = (0..100).map(|number| call("ann", &number.to_string()));
    world.end_call(id, None, json!({"tells": own.chain(vec![call("bob", "mail"); 97]).collect::<Value>()})).unwrap();
    assert_eq!(world.posts.len(), 4 + 97);
    world.land_all();
    let queue = world.queue_of("ann");
    assert_eq!((queue.len(), queue[96], &*world.execution(queue[100]).spec.kind), (101, next, "wallet.99"));
}

#[test]
fn half_of_the_most_reminders_is_warned_of() {
    for (count, warnings) in [(31, 0), (32, 1)] {
        let (mut world, [id, _]) = timed(&json!({}));
        world.take_call(id);
        let reminder = |number: u32| json!({"name": number.to_string(), "message": call("ann", "ring"), "after_ms": 9});
        let finished = world.end_call(id, None, json!({"reminders": (0..count).map(reminder).collect::<Value>()}));
        assert_eq!(finished.unwrap().warnings.len(), warnings);
    }
}

#[test]
fn a_refused_child_is_noted_as_a_loss() {
    let (mut world, id) = running();
    world.write(id, [json!({"kind": "error", "name": "next", "reason": "bad tag", "category": "step_refused"})]);
    assert_eq!(world.noted_loss().as_deref(), Some("\"next\": bad tag"));
    world.write(id, [json!({"kind": "error", "name": "other", "reason": "down", "category": "io"})]);
    assert_eq!(world.noted_loss(), None);
}
