//! `start_within_ms` counts from the time at which an execution is due, and `start_by` never moves.

use crate::fixture::{START, World};
use crate::flow::fixture::PARTITION;
use leasehold_core::command::RescheduleExecution;
use leasehold_core::command::flow::AddExecutionToFlow;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use serde_json::{Value, json};

const HOUR_MS: u64 = 3_600_000;

fn create(world: &mut World, delay_ms: u64, policy: &Value) -> ExecutionId {
    world.create_with(|args| {
        args.delay_until = Some(START.plus(delay_ms));
        args.policy_json = Some(policy.to_string().into());
    })
}

/// Returns the time at which the execution expires afterwards.
fn reschedule(world: &mut World, execution_id: ExecutionId, delay_until: Option<TimestampMs>) -> Option<TimestampMs> {
    world.run(RescheduleExecution { execution_id, delay_until }).unwrap();
    world.execution(execution_id).expires_at()
}

/// Makes an execution depend on a new one, and returns the new one.
fn add_dependency(world: &mut World, execution_id: ExecutionId) -> ExecutionId {
    let flow_id = world.create_flow();
    let upstream = world.member(flow_id);
    world.run(AddExecutionToFlow { flow_id, partition: PARTITION, execution_id }).unwrap();
    world.edge(flow_id, upstream, execution_id);
    upstream
}

#[test]
fn a_reschedule_moves_the_deadline_in_both_directions() {
    let mut world = World::new();
    let id = create(&mut world, 1000, &json!({"start_within_ms": 2000}));
    assert_eq!(reschedule(&mut world, id, Some(START.plus(HOUR_MS))), Some(START.plus(HOUR_MS + 2000)));
    world.wait(id, 5000);
    assert_eq!(world.state(id), PublicState::Delayed);

    assert_eq!(reschedule(&mut world, id, None), Some(START.plus(7000)));
    world.wait(id, 2000);
    assert_eq!(world.execution(id).failure_reason.as_deref(), Some("start_deadline"));
}

#[test]
fn the_duration_counts_once_the_dependencies_and_the_delay_have_ended() {
    for (delay_ms, due_ms) in [(0, 900_000), (HOUR_MS, HOUR_MS)] {
        let mut world = World::new();
        let id = create(&mut world, delay_ms, &json!({"start_within_ms": 600_000}));
        let upstream = add_dependency(&mut world, id);
        world.wait(id, 900_000);
        assert_eq!(world.state(id), PublicState::WaitingChildren);

        world.complete(upstream);
        assert_eq!(world.execution(id).expires_at(), Some(START.plus(due_ms + 600_000)));
    }
}

#[test]
fn a_callers_own_date_never_moves() {
    let start_by = START.plus(10_000);
    for policy in [json!({"start_by": start_by}), json!({"start_by": start_by, "start_within_ms": 2000})] {
        let mut world = World::new();
        let id = create(&mut world, 1000, &policy);
        assert_eq!(reschedule(&mut world, id, Some(START.plus(HOUR_MS))), Some(start_by));

        add_dependency(&mut world, id);
        assert_eq!(world.execution(id).expires_at(), Some(start_by));
    }
}

#[test]
fn a_replayed_execution_gets_no_deadline_from_a_reschedule() {
    let mut world = World::new();
    let id = create(&mut world, 0, &json!({"start_within_ms": 2000}));
    world.wait(id, 2000);
    world.rerun(id).unwrap();
    assert_eq!(reschedule(&mut world, id, Some(START.plus(HOUR_MS))), None);
}

#[test]
fn an_adopted_child_counts_from_the_delay_that_it_keeps() {
    let mut world = World::new();
    let parent = world.create();
    world.take(parent);
    let mut request = json!({"kind": "a", "delay_until": START.plus(HOUR_MS), "policy": {"start_within_ms": 2000}});
    let child = world.write(parent, [json!({"kind": "spawn", "name": "a", "child": request})])[0];
    world.cancel(child);

    request["delay_until"] = Value::Null;
    assert_eq!(world.write(parent, [json!({"kind": "spawn", "name": "a", "child": request, "of": 1})]), [child]);
    assert_eq!(world.execution(child).delay_until, Some(START.plus(HOUR_MS)));
    assert_eq!(world.execution(child).expires_at(), Some(START.plus(HOUR_MS + 2000)));
}

#[test]
fn a_date_that_format_6_stored_without_its_options_stays() {
    let mut world = World::new();
    let id = create(&mut world, 1000, &json!({"start_within_ms": 2000}));
    world.remove_tag::<crate::extensions::StartOptions>(id);

    assert_eq!(reschedule(&mut world, id, Some(START.plus(HOUR_MS))), Some(START.plus(3000)));
}
