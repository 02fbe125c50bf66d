//! The task that starts after a failure.

use super::fixture::{running_with, spawn, undoable};
use crate::fixture::{World, refused};
use leasehold_core::command::{Command, CreateExecution, RunDeferred};
use leasehold_core::hook::{Failure, HOOK_TAG};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{BlobKey, BlobKind, Record, Timer};
use leasehold_core::state::PublicState;
use leasehold_core::wire::decode_request;
use serde_json::json;

const HOOKED: &str = r#"{"after_failure":{"kind":"alert"}}"#;

/// Fires each timer of a hook twice, and returns all hooks in the order of the replays.
fn hooks(world: &mut World) -> Vec<(ExecutionId, Failure)> {
    let timers: Vec<_> = world.records.values().filter_map(Record::named::<Timer>).collect();
    for timer in timers.iter().chain(&timers) {
        if let command @ Command::StartHook(_) = decode_request(timer.command.bytes()).unwrap() {
            world.run(RunDeferred::new(command, Some(timer.clone()))).unwrap();
        }
    }
    let stored = world.records.values().filter_map(Record::as_execution).filter(|one| one.tags.contains_key(HOOK_TAG));
    let payload = |id: ExecutionId| &world.blobs[&BlobKey { execution: id.uuid(), kind: BlobKind::Payload }];
    let mut all: Vec<(_, Failure)> =
        stored.map(|one| (one.id, serde_json::from_slice(payload(one.id)).unwrap())).collect();
    all.sort_by_key(|(_, failure)| failure.replays);
    all
}

#[test]
fn a_hook_starts_after_the_undos_and_not_again_after_the_replay_of_one() {
    let (mut world, id) = running_with(HOOKED);
    world.write(id, [undoable("a")]);
    world.give_up(id);
    let undo = world.open_undo(id).unwrap();
    world.take(undo);
    assert_eq!(hooks(&mut world), []);
    world.give_up(undo);
    world.turns(id);
    let [(_, failure)] = hooks(&mut world).try_into().unwrap();
    assert_eq!((failure.execution_id, failure.outcome, failure.undos_failed), (id, PublicState::Failed, 1));
    world.take_again(undo);
    world.succeed(undo);
    world.turns(id);
    assert_eq!(hooks(&mut world).len(), 1);
}

#[test]
fn each_failure_gets_its_hook_though_a_replay_and_a_removal_come_first() {
    let (mut world, id) = running_with(HOOKED);
    for end in [World::give_up, World::succeed, World::give_up] {
        end(&mut world, id);
        world.take_again(id);
    }
    world.cancel(id);
    assert!(world.hide(id));
    assert_eq!(hooks(&mut world).iter().map(|(_, failure)| failure.replays).collect::<Vec<_>>(), [0, 2]);
}

#[test]
fn the_hook_of_an_expiry_waits_for_a_worker_with_steps() {
    let (mut world, id) =
        running_with(r#"{"after_failure":{"kind":"a"},"timeout_policy":{"execution_deadline_ms":50}}"#);
    world.write(id, []);
    world.wait(id, 50);
    assert_eq!(hooks(&mut world), []);
    assert!(world.let_go(id));
    assert_eq!(hooks(&mut world)[0].1.outcome, PublicState::Expired);
}

#[test]
fn a_child_has_only_its_own_hook_and_a_hook_has_none() {
    let (mut world, id) = running_with(HOOKED);
    let own = json!({"kind": "spawn", "name": "b", "child": {"kind": "b", "policy": {"after_failure": {"kind": "c"}}}});
    for child in world.write(id, [spawn("a"), own]) {
        world.take(child);
        world.give_up(child);
    }
    let hook = hooks(&mut world)[0].0;
    world.take(hook);
    world.give_up(hook);
    let [(_, failure)] = hooks(&mut world).try_into().unwrap();
    assert_eq!(failure.kind, "b");
}

#[test]
fn a_hook_outlasts_the_largest_tags_and_the_loss_of_its_id() {
    let mut world = World::new();
    let id = world.create_with(|args| {
        args.policy_json = Some(HOOKED.into());
        args.tags = (0..64).map(|number| (format!("a.{number:0254}"), "\u{1}".repeat(1024))).collect();
    });
    world.take(id);
    world.give_up(id);
    let wanted = hooks(&mut world.clone())[0].0;
    world.create_with(|args| args.execution_id = wanted);
    assert_eq!(hooks(&mut world)[0].1.tags, *world.execution(id).tags);
}

#[test]
fn a_hook_that_could_not_start_is_refused_with_the_create() {
    let mut world = World::new();
    let tags: serde_json::Map<_, _> = (0..64).map(|number| (format!("a.{number}"), json!(""))).collect();
    for (hook, cause) in [
        (json!({"kind": ""}), "execution_kind"),
        (json!({"kind": "a", "payload": 1}), "unknown field `payload`"),
        (json!({"kind": "a", "priority": 9001}), "priority"),
        (json!({"kind": "a", "tags": tags}), "tags"),
        (json!({"kind": "a", "policy": {"quota_key": "k"}}), "needs a quota policy"),
        (json!({"kind": "a", "policy": {"mailbox": {"key": "k"}}}), "cannot have `mailbox`"),
        (json!({"kind": "a", "policy": {"after_failure": {"kind": "a"}}}), "cannot have `after_failure`"),
    ] {
        let policy_json = Some(json!({"after_failure": hook}).to_string().into());
        let create = CreateExecution { policy_json, ..world.create_args() };
        let error = refused(world.run(create), "invalid_policy_json").to_string();
        assert!(error.contains(cause), "{error}");
    }
}
