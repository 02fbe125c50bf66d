//! A message whose method a deployment has dropped does not block its key for ever.

use super::call;
use super::wallets::wallet;
use crate::fixture::World;
use leasehold_core::command::RemoveReminder;
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::PoisonChoice;
use leasehold_core::state::PublicState::{Cancelled, Delayed, Expired, Failed, Waiting, WaitingChildren};
use serde_json::json;

/// Returns the claimed message of a reminder, and a client's ask behind it. `time` names the member for its time.
fn reminded(time: &str) -> (World, [ExecutionId; 2]) {
    let mut world = World::new();
    let start = world.send_call("ann", "start", "pause");
    world.take_call(start);
    let bill = json!({"name": "bill", "message": call("ann", "bill"), time: 5000});
    world.end_call(start, None, json!({"reminders": [bill]})).unwrap();
    world.pass(5000);
    world.fire_due();
    let ids = [world.queue_of("ann")[0], world.send_call("ann", "pay", "skip")];
    world.take_call(ids[0]);
    (world, ids)
}

#[test]
fn only_a_period_that_no_live_worker_serves_is_skipped_and_noted_as_a_loss() {
    for (time, is_served, states) in [
        ("every_ms", false, [Failed, Waiting]),
        ("every_ms", true, [Delayed, WaitingChildren]),
        ("after_ms", false, [Delayed, WaitingChildren]),
    ] {
        let (mut world, ids) = reminded(time);
        world.decline(ids[0], is_served);
        assert_eq!(ids.map(|id| world.public_state(id)), states, "{time}, {is_served}");
        assert_eq!(world.noted_loss().is_some_and(|reason| reason.contains("actor forget")), states[0] == Failed);
    }
}

#[test]
fn skip_cancels_a_front_without_a_method() {
    let (mut world, ids) = reminded("after_ms");
    world.decline(ids[0], false);
    world.resume("ann", PoisonChoice::Skip).unwrap();
    assert_eq!(ids.map(|id| world.public_state(id)), [Cancelled, Waiting]);
}

#[test]
fn the_removal_of_a_reminder_cancels_its_front_without_a_method() {
    let (mut world, ids) = reminded("every_ms");
    world.decline(ids[0], true);
    assert!(world.run(RemoveReminder { address: wallet("ann"), name: "bill".to_owned() }).unwrap());
    assert_eq!(ids.map(|id| world.public_state(id)), [Cancelled, Waiting]);
}

#[test]
fn a_tell_that_expires_without_a_method_is_no_poison() {
    let mut world = World::new();
    let mut policy = call("ann", "pay")["policy"].take();
    policy["timeout_policy"] = json!({"execution_deadline_ms": 50});
    let id = world.send_with("ann", "pay", &policy);
    world.take_call(id);
    world.decline(id, false);
    world.wait(id, 50);
    assert_eq!((world.public_state(id), world.mailbox_of("ann").poison()), (Expired, None));
}
