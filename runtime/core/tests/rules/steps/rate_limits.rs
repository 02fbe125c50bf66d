//! Work that returns to a rate limit: its place among the waiters, and the causes that `explain` shows.

use crate::fixture::{START, World, holder};
use leasehold_core::command::limits::{Admitted, HoldBack, Refusal};
use leasehold_core::command::{Delay, Operation, UpdateProgress};
use leasehold_core::envelope::WAITS;
use leasehold_core::explain::Cause;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState::RateLimited;
use serde_json::json;
use uuid::Uuid;

/// Returns an execution that has run for a moment under a quota policy.
fn admitted() -> (World, ExecutionId) {
    let mut world = World::new();
    let policy = json!({"quota_policy_id": Uuid::from_u128(2)});
    let id = world.create_with(|args| args.policy_json = Some(policy.to_string().into()));
    let command = world.take_args(id).into_command();
    world.run(Admitted { execution_id: id, ticket: Some(1), command }).unwrap();
    world.pass(10);
    (world, id)
}

/// Lets a delayed execution return, and its quota policy refuse it.
fn hold_back(world: &mut World, execution_id: ExecutionId, cause: &str) {
    world.wait(execution_id, 60_000);
    let limit = world.execution(execution_id).limits().next().unwrap();
    world.run(HoldBack { execution_id, refusal: Refusal { limit, cause: cause.to_owned() } }).unwrap();
    assert_eq!(world.public_state(execution_id), RateLimited);
}

#[test]
fn a_woken_workflow_ranks_from_its_return_at_a_rate_and_from_its_creation_at_a_concurrency() {
    for cause in ["rate", "concurrency"] {
        let (mut world, id) = admitted();
        world.park_for(id, 1);
        world.pass(1000);
        world.message(id, None).unwrap();
        let returned_at = world.now;
        hold_back(&mut world, id, cause);
        assert_eq!(world.execution(id).ranked_at(), if cause == "rate" { returned_at } else { START });
    }
}

#[test]
fn the_wait_for_a_rate_hides_no_fault_of_the_codec() {
    let (mut world, execution_id) = admitted();
    let fence = world.fence(execution_id);
    world.run(UpdateProgress { execution_id, fence, percent: None, message: Some(format!("{WAITS}no key")) }).unwrap();
    world.run(Delay { execution_id, fence, source: holder(), delay_until: world.now.plus(5000) }).unwrap();
    hold_back(&mut world, execution_id, "rate");
    assert_eq!(Cause::of(&world.execution(execution_id)), Some(Cause::CodecFailing));
    assert_eq!(world.causes(execution_id)[0], "codec_failing");
}

#[test]
fn the_wait_for_a_rate_hides_no_missing_handler() {
    let (mut world, id) = admitted();
    world.decline(id, false);
    hold_back(&mut world, id, "rate");
    assert_eq!(Cause::of(&world.execution(id)), Some(Cause::HandlerMissing));
    assert_eq!(world.causes(id)[0], "handler_missing");
}
