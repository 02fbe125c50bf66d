//! Executions under one key: each starts after the last has settled, and neither a replay nor a repeat makes two.

use super::fixture::undoable;
use crate::fixture::{World, detail, refused};
use leasehold_core::command::flow::{AddExecutionToFlow, ReplayFlow};
use leasehold_core::command::{CreateExecution, CreateOutcome, HoldExecution, ReleaseHold, RescheduleExecution};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::bulk::BulkAction;
use leasehold_core::state::PublicState::{Cancelled, Delayed, Waiting};

const SINGLETON: &str = r#""dedup_window_ms":1"#;
const REPLACE: &str = r#""dedup_window_ms":1,"on_duplicate":"replace""#;
const DEBOUNCE: &str = r#""dedup_window_ms":1,"on_duplicate":"debounce","debounce_waits":true"#;

fn try_submit(world: &mut World, members: &str) -> Result<CreateOutcome, EngineError> {
    world.pass(1);
    let (idempotency_key, policy_json) = (Some("k".into()), Some(format!("{{{members}}}").into()));
    let create = CreateExecution { idempotency_key, policy_json, ..world.create_args() };
    world.run(create)
}

fn submit(world: &mut World, members: &str) -> ExecutionId {
    let outcome = try_submit(world, members).unwrap();
    if let CreateOutcome::Created { execution_id, public_state } = outcome {
        assert_eq!(public_state, world.state(execution_id));
    }
    outcome.execution_id()
}

/// Returns a holder that sleeps after a step with an undo.
fn holding(members: &str) -> (World, ExecutionId) {
    let mut world = World::new();
    let id = submit(&mut world, members);
    world.take(id);
    world.write(id, [undoable("up")]);
    world.park_for(id, 1);
    (world, id)
}

#[test]
fn a_successor_starts_after_every_earlier_holder_has_unwound() {
    for members in [REPLACE, SINGLETON] {
        let (mut world, first) = holding(members);
        let mut last = first;
        for _ in 0..3 {
            if members == SINGLETON {
                world.cancel(last);
            }
            last = submit(&mut world, members);
            assert_eq!((world.state(last), world.execution(last).predecessor().unwrap()), (Delayed, Some(first)));
        }
        world.run(RescheduleExecution { execution_id: last, delay_until: None }).unwrap();
        world.wait(last, 1);
        assert_eq!(world.state(last), Delayed);
        assert_eq!((world.undo_all(first).as_str(), world.state(last)), ("unup", Waiting));
    }
}

#[test]
fn cancelling_the_undo_frees_the_successor_also_beneath_a_hold() {
    let (mut world, first) = holding(REPLACE);
    let execution_id = submit(&mut world, REPLACE);
    world.run(HoldExecution { execution_id, reason: None }).unwrap();
    let undo = world.open_undo(first).unwrap();
    world.cancel(undo);
    assert!(!world.execution(execution_id).vector().is_eligible());
    world.run(ReleaseHold { execution_id }).unwrap();
    world.take(execution_id);
}

#[test]
fn a_successor_that_was_cancelled_while_it_waited_runs_after_a_bulk_replay() {
    let (mut world, first) = holding(REPLACE);
    let second = submit(&mut world, REPLACE);
    world.cancel(second);
    assert!(!world.hide(second));
    world.undo_all(first);
    assert!(world.act_on(BulkAction::Replay, second));
    world.take(second);
}

#[test]
fn a_debounce_that_waits_starts_after_the_end_of_its_holder() {
    let (mut world, first) = holding(DEBOUNCE);
    let second = submit(&mut world, DEBOUNCE);
    assert_eq!(submit(&mut world, DEBOUNCE), second);
    world.wait(second, 1);
    world.message(first, None).unwrap();
    world.take(first);
    assert_eq!(world.state(second), Delayed);
    world.succeed(first);
    assert_eq!(world.state(second), Waiting);
}

#[test]
fn a_replay_takes_its_key_back_or_names_the_holder() {
    let (mut world, first) = holding(SINGLETON);
    world.cancel(first);
    world.undo_all(first);
    let second = submit(&mut world, SINGLETON);
    assert!(detail(&refused(world.rerun(first), "invalid_input")).contains(&second.to_string()));
    world.take(second);
    world.write(second, [undoable("up")]);
    world.give_up(second);
    refused(world.try_act_on(BulkAction::Replay, first), "invalid_input");
    world.undo_all(second);
    world.rerun(first).unwrap();
    assert_eq!(submit(&mut world, SINGLETON), first);
}

#[test]
fn a_repeat_is_known_by_its_token_for_ten_minutes_across_later_submits() {
    for members in [REPLACE, SINGLETON, DEBOUNCE] {
        let [old, new] = ["old", "new"].map(|token| format!(r#"{members},"submit_token":"{token}""#));
        let mut world = World::new();
        let first = submit(&mut world, &old);
        world.complete(first);
        let second = submit(&mut world, &new);
        world.pass(599_997);
        assert_eq!(try_submit(&mut world, &old).unwrap(), CreateOutcome::Duplicate { execution_id: first });
        assert_eq!(world.state(second), Waiting);
        assert_ne!(submit(&mut world, &old), first);
        assert_eq!(world.state(second) == Cancelled, members == REPLACE);
    }
}

#[test]
fn a_kept_key_lasts_as_long_as_its_execution_is_stored() {
    let mut world = World::new();
    let first = submit(&mut world, r#""keep_key":true"#);
    world.pass(30 * 3_600_000);
    world.complete(first);
    assert_eq!(submit(&mut world, ""), first);
    assert!(world.hide(first));
    assert_ne!(submit(&mut world, ""), first);
}

#[test]
fn the_new_members_need_a_key() {
    for member in [r#""keep_key":true"#, r#""submit_token":"t""#, r#""debounce_waits":true"#] {
        let mut world = World::new();
        refused(try_submit(&mut world, &format!(r#"{member},"dedup_window_ms":0"#)), "invalid_input");
    }
}

#[test]
fn a_singleton_in_a_replayed_flow_waits_for_the_holder_of_its_key() {
    let mut world = World::new();
    let (flow_id, execution_id) = (world.create_flow(), submit(&mut world, SINGLETON));
    world.run(AddExecutionToFlow { flow_id, partition: 7, execution_id }).unwrap();
    world.fail(execution_id);
    let holder = submit(&mut world, SINGLETON);
    world.run(ReplayFlow::new(flow_id)).unwrap();
    world.advance_all(flow_id);
    assert_eq!(world.state(execution_id), Delayed);
    world.complete(holder);
    assert_eq!((world.state(execution_id), submit(&mut world, SINGLETON)), (Waiting, execution_id));
    world.check(flow_id);
}
