//! Tests the quota slot, the timers and the explanation of a wait whose worker is still notifying the senders.

use super::fixture::{at, single};
use crate::fixture::World;
use leasehold_core::command::limits::Admitted;
use leasehold_core::command::{ApplyDueTimers, Operation, Suspend};
use leasehold_core::explain::{Facts, explain};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{SuspensionReason, TimeoutBehavior};
use leasehold_core::state::BlockingReason;
use leasehold_core::suspension::note::{Note, Notification};
use leasehold_core::suspension::{CompositeBody, ResumeCondition};
use serde_json::json;
use uuid::Uuid;

/// Returns the arguments of a wait for a signal at each of these waitpoints.
fn wait_for(world: &mut World, id: ExecutionId, keys: &[&str]) -> Suspend {
    let members = keys.iter().map(|key| single(key, None)).collect();
    Suspend {
        waitpoints: keys.iter().map(|key| world.fresh(key)).collect(),
        resume_condition: ResumeCondition::Composite(CompositeBody::AllOf { members }),
        ..world.suspend_args(id)
    }
}

fn call(world: &mut World, wait: &Suspend, stage: Notification) {
    let note = Note { notification: Some(stage), ..Note::default() };
    world.run(Suspend { note, ..wait.clone() }).unwrap();
}

#[test]
fn a_notification_frees_the_quota_slot_only_with_several_waitpoints() {
    for (keys, holds_slot) in [(&["a"][..], true), (&["a", "b"], false)] {
        let mut world = World::keyed();
        let policy = json!({"quota_policy_id": Uuid::from_u128(2)});
        let id = world.create_with(|args| args.policy_json = Some(policy.to_string().into()));
        let command = world.take_args(id).into_command();
        world.run(Admitted { execution_id: id, ticket: Some(1), command }).unwrap();

        let wait = wait_for(&mut world, id, keys);
        call(&mut world, &wait, Notification::Started);
        assert_eq!(world.execution(id).holds_slot(), holds_slot, "{keys:?}");
        assert!(world.execution(id).is_taken());

        call(&mut world, &wait, Notification::Sent);
        assert!(!world.execution(id).holds_slot());
    }
}

#[test]
fn a_wait_escalates_on_time_during_its_notification() {
    let (mut world, id, _) = World::leased();
    let mut wait = wait_for(&mut world, id, &["a", "b"]);
    wait.timeout_at = at(50);
    wait.timeout_behavior = TimeoutBehavior::Escalate;
    call(&mut world, &wait, Notification::Started);

    world.pass(50);
    let settled = world.run(ApplyDueTimers { execution_id: id, holder_gone: None }).unwrap();
    assert_eq!(settled.suspension_expired, Some(TimeoutBehavior::Escalate));
    assert_eq!(world.suspended_list()[0].reason, SuspensionReason::WaitingForOperatorReview);
    assert_eq!(world.vector(id).1, "active");

    call(&mut world, &wait, Notification::Sent);
    assert_eq!(world.execution(id).vector().blocking_reason(), BlockingReason::PausedByOperator);
    assert_eq!(world.suspension(id).timeout, None);
}

#[test]
fn explain_mentions_a_running_notification_and_the_missing_signals() {
    let (mut world, id, _) = World::leased();
    let wait = wait_for(&mut world, id, &["a", "b"]);
    call(&mut world, &wait, Notification::Started);

    let execution = world.execution(id);
    let lease_expires_at = execution.lease.as_ref().map(|lease| lease.expires_at);
    let facts = Facts { now: world.now, lease_expires_at, waits: world.find_waits(id), ..Facts::default() };
    let explanation = explain(&execution, &facts);
    assert!(explanation.summary.starts_with("runs on worker"), "{}", explanation.summary);
    assert_eq!(
        explanation.blockers[0].detail,
        "it needs 2 more signals at a, b; the worker has not finished sending this wait's notification"
    );
}
