//! The stored state of a live actor: which instance may write it, and what a repeated write is told.

use crate::fixture::{World, detail, refused};
use leasehold_core::command::{
    CreateExecution, EditActor, LiveWrite, LoadLiveState, LookAtMailbox, Operation, ReadMailbox, RemoveActor,
    StopMailbox, WriteLiveState,
};
use leasehold_core::mailbox::{ActorSnapshot, EMPTY_CLAIM_MS, MailboxAddress};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::RecordKind;
use leasehold_core::steps::JsonText;
use uuid::Uuid;

fn address() -> MailboxAddress {
    MailboxAddress::of_live("cart", "ann")
}

fn count(number: u32) -> Option<JsonText> {
    JsonText::new(format!(r#"{{"count":{number}}}"#))
}

/// Loads the state, and returns the token for the first write.
fn load(world: &mut World, fence: u64) -> Uuid {
    let token = world.mint();
    world.run(LoadLiveState { address: address(), fence, token }).unwrap().unwrap();
    token
}

fn write(world: &mut World, replaces: Uuid, state: Option<JsonText>) -> WriteLiveState {
    WriteLiveState { address: address(), fence: 1, replaces, token: world.mint(), state, schema: 1, may_renew: false }
}

fn applied(world: &mut World, replaces: Uuid, state: Option<JsonText>) -> WriteLiveState {
    let write = write(world, replaces, state);
    assert_eq!(world.run(write.clone()), Ok(LiveWrite::Applied));
    write
}

fn stored(world: &mut World) -> ActorSnapshot {
    world.run(ReadMailbox { address: address(), with_state: true }).unwrap().stored
}

fn edit(world: &mut World, number: u32) -> EditActor {
    EditActor {
        address: address(),
        state: count(number).unwrap(),
        schema: None,
        if_version: stored(world).version,
        version: world.mint(),
        force: false,
        is_live: true,
        reencrypts: false,
    }
}

fn message(world: &mut World) -> CreateExecution {
    CreateExecution {
        execution_id: address().place(world.mint(), &PartitionConfig::default()),
        namespace: address().namespace,
        execution_kind: "cart.add".into(),
        policy_json: Some(r#"{"mailbox": {"name": "cart", "key": "ann", "actor": true}}"#.into()),
        ..world.create_args()
    }
}

#[test]
fn a_load_fences_out_the_earlier_instance_with_or_without_a_state() {
    for first in [None, count(1)] {
        let mut world = World::new();
        let mut token = load(&mut world, 1);
        if first.is_some() {
            token = applied(&mut world, token, first.clone()).token;
        }

        let later = load(&mut world, 2);
        let late = WriteLiveState { may_renew: true, ..write(&mut world, token, count(2)) };
        assert_eq!(world.run(late), Ok(LiveWrite::Refused));
        assert_eq!(stored(&mut world).state, first);

        // An earlier owner cannot take the state back.
        let token = world.mint();
        assert_eq!(world.run(LoadLiveState { address: address(), fence: 1, token }), Ok(None));
        applied(&mut world, later, count(3));
    }
}

#[test]
fn a_repeated_write_is_recognised_even_after_another_instance_has_written() {
    for state in [count(1), None] {
        let mut world = World::new();
        let token = load(&mut world, 1);
        let uncertain = applied(&mut world, token, state);
        assert_eq!(world.run(uncertain.clone()), Ok(LiveWrite::Applied));

        let token = load(&mut world, 2);
        applied(&mut world, token, count(2));
        assert_eq!(world.run(uncertain.clone()), Ok(LiveWrite::Applied));

        for fence in 3..8 {
            load(&mut world, fence);
        }
        assert_eq!(world.run(uncertain), Ok(LiveWrite::Untraceable));
        assert_eq!(stored(&mut world).state, count(2));
    }
}

#[test]
fn an_ordinary_write_changes_one_record_and_logs_nothing() {
    let mut world = World::new();
    let token = load(&mut world, 1);
    let token = applied(&mut world, token, count(1)).token;

    let next = write(&mut world, token, count(2));
    let set = world.decide(&next.into_command()).changes;
    let keys: Vec<_> = set.changes.into_iter().map(|change| change.key).collect();
    assert_eq!(keys, [address().record_key(RecordKind::ActorState)]);
    assert!(set.events.is_empty());
}

#[test]
fn an_edit_fences_out_the_instance_unless_it_only_reencrypts() {
    let mut world = World::new();
    let token = load(&mut world, 1);
    let uncertain = applied(&mut world, token, count(1));
    for _ in 0..2 {
        let rewrite = EditActor { reencrypts: true, ..edit(&mut world, 1) };
        world.run(rewrite).unwrap();
    }
    assert_eq!(world.run(uncertain.clone()), Ok(LiveWrite::Applied));
    let token = applied(&mut world, uncertain.token, count(2)).token;

    let edit = edit(&mut world, 7);
    assert!(world.run(edit).unwrap().is_live);
    let late = write(&mut world, token, count(3));
    assert_eq!(world.run(late), Ok(LiveWrite::Refused));
}

#[test]
fn a_claim_without_a_state_expires_and_only_its_certain_owner_renews_it() {
    let mut world = World::new();
    let token = load(&mut world, 1);
    let has_mailbox = |world: &World| world.records.contains_key(&address().record_key(RecordKind::Mailbox));
    world.pass(EMPTY_CLAIM_MS - 1);
    world.run(LookAtMailbox { address: address() }).unwrap();
    assert!(has_mailbox(&world));
    world.pass(1);
    world.run(LookAtMailbox { address: address() }).unwrap();
    assert!(!has_mailbox(&world));

    let first = write(&mut world, token, count(1));
    assert_eq!(world.run(first.clone()), Ok(LiveWrite::Unclaimed));
    assert_eq!(world.run(WriteLiveState { may_renew: true, ..first }), Ok(LiveWrite::Applied));
    world.pass(EMPTY_CLAIM_MS);
    world.run(LookAtMailbox { address: address() }).unwrap();
    assert!(stored(&mut world).is_live);
}

#[test]
fn a_record_is_either_live_or_durable() {
    let mut world = World::new();
    load(&mut world, 1);
    let create = message(&mut world);
    assert!(detail(&refused(world.run(create.clone()), "invalid_input")).contains("belongs to a live actor"));
    refused(world.run(StopMailbox { address: address(), reason: None }), "invalid_input");
    let durable = EditActor { is_live: false, ..edit(&mut world, 1) };
    refused(world.run(durable), "invalid_input");

    world.run(RemoveActor { address: address(), if_version: None }).unwrap();
    assert!(world.records.is_empty());
    world.run(create).unwrap();
    let token = world.mint();
    let error = refused(world.run(LoadLiveState { address: address(), fence: 2, token }), "invalid_input");
    assert!(detail(&error).contains("belongs to a durable actor"));
    let live = edit(&mut world, 1);
    refused(world.run(live), "invalid_input");
}
