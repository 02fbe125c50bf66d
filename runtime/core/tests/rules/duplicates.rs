//! Singletons, and creates that replace or debounce the holder of their key.

use crate::fixture::{START, World, detail, operator, refused};
use bytes::Bytes;
use leasehold_core::command::{
    Admit, AdmitOutcome, CancelExecution, CreateExecution, CreateOutcome, FenceTriple, HoldExecution, ReleaseHold,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::inbox;
use leasehold_core::record::{BlobKey, BlobKind, Record, RecordKey};
use leasehold_core::state::PublicState;

const SINGLETON: &str = r#"{"dedup_window_ms":1}"#;
const REPLACE: &str = r#"{"on_duplicate":"replace"}"#;
const DEBOUNCE: &str = r#"{"on_duplicate":"debounce","debounce_max_ms":2500}"#;

fn keyed(world: &mut World, policy: &'static str, payload: &'static str) -> CreateExecution {
    CreateExecution {
        idempotency_key: Some("doc".into()),
        policy_json: Some(policy.into()),
        input_payload: payload.into(),
        ..world.create_args()
    }
}

fn send(world: &mut World, policy: &'static str, payload: &'static str, delay_ms: u64) -> (ExecutionId, bool) {
    let args = CreateExecution { delay_until: Some(world.now.plus(delay_ms)), ..keyed(world, policy, payload) };
    let outcome = world.run(args).unwrap();
    (outcome.execution_id(), matches!(outcome, CreateOutcome::Created { .. }))
}

fn payload(world: &World, id: ExecutionId) -> Bytes {
    world.blobs[&BlobKey { execution: id.uuid(), kind: BlobKind::Payload }].clone()
}

fn cancel(world: &mut World, execution_id: ExecutionId) {
    let (reason, fence) = (String::new(), FenceTriple::default());
    world.run(CancelExecution { execution_id, reason, source: operator(), fence, if_replays: None }).unwrap();
}

#[test]
fn a_singleton_is_a_duplicate_until_its_holder_has_ended() {
    let mut world = World::new();
    let (first, _) = send(&mut world, SINGLETON, "a", 0);
    world.claim(first);
    world.pass(5000);
    assert_eq!(send(&mut world, SINGLETON, "b", 0), (first, false));
    cancel(&mut world, first);
    assert!(send(&mut world, SINGLETON, "c", 0).1);
}

#[test]
fn replace_cancels_a_waiting_or_running_holder_in_the_commit_that_creates() {
    for runs in [false, true] {
        let mut world = World::new();
        let (first, _) = send(&mut world, REPLACE, "a", 0);
        if runs {
            world.claim(first);
        }
        let (second, is_new) = send(&mut world, REPLACE, "b", 0);
        assert!(is_new && world.told().contains(&"completed: cancelled".to_owned()), "{:?}", world.told());
        assert_eq!(world.execution(first).cancellation_reason, Some(format!("replaced by {second}")));
        assert_eq!((world.public_state(second), payload(&world, second)), (PublicState::Waiting, "b".into()));
        assert_eq!(send(&mut world, "{}", "c", 0), (second, false), "the key has passed");
    }
}

#[test]
fn debounce_moves_payload_and_delay_but_never_beyond_its_most() {
    let mut world = World::new();
    let (first, _) = send(&mut world, DEBOUNCE, "a", 1000);
    for (text, due_ms) in [("b", 1900), ("c", 2500)] {
        world.pass(900);
        assert_eq!(send(&mut world, DEBOUNCE, text, 1000), (first, false));
        assert_eq!(
            (payload(&world, first), world.execution(first).delay_until),
            (text.into(), Some(START.plus(due_ms)))
        );
    }
    world.pass(900);
    assert_eq!(send(&mut world, DEBOUNCE, "d", 1000), (first, false));
    assert!(world.execution(first).delay_until <= Some(world.now));
    let mut fresh = World::new();
    let (long, _) = send(&mut fresh, DEBOUNCE, "a", 9000);
    assert_eq!(fresh.execution(long).delay_until, Some(START.plus(2500)));
}

#[test]
fn debounce_delays_a_ready_holder_again_and_gives_it_the_new_deadline() {
    let mut world = World::new();
    let first = CreateExecution { execution_deadline_at: Some(START.plus(500)), ..keyed(&mut world, DEBOUNCE, "a") };
    let id = world.run(first).unwrap().execution_id();
    assert_eq!(send(&mut world, DEBOUNCE, "b", 1000), (id, false));
    assert_eq!((world.public_state(id), world.execution(id).deadline_at), (PublicState::Delayed, None));
}

#[test]
fn a_held_holder_takes_payload_and_delay_and_stays_held() {
    let mut world = World::new();
    let (execution_id, _) = send(&mut world, DEBOUNCE, "a", 0);
    world.run(HoldExecution { execution_id, reason: None }).unwrap();
    let held = *world.execution(execution_id).vector();
    assert_eq!(send(&mut world, DEBOUNCE, "b", 1000), (execution_id, false));
    assert_eq!((*world.execution(execution_id).vector(), payload(&world, execution_id)), (held, "b".into()));
    world.run(ReleaseHold { execution_id }).unwrap();
    assert_eq!(world.public_state(execution_id), PublicState::Delayed);
}

#[test]
fn a_holder_that_is_granted_runs_or_has_ended_passes_its_key_so_that_the_last_payload_runs() {
    let grant: fn(&mut World, ExecutionId) = World::grant;
    let claim: fn(&mut World, ExecutionId) = |world, id| {
        world.claim(id);
    };
    for (policy, begin) in [(DEBOUNCE, grant), (DEBOUNCE, claim), (DEBOUNCE, cancel), (REPLACE, cancel)] {
        let mut world = World::new();
        let (first, _) = send(&mut world, policy, "a", 0);
        begin(&mut world, first);
        let before = world.execution(first);
        let (second, is_new) = send(&mut world, policy, "b", 0);
        assert!(is_new);
        assert_eq!((world.execution(first), payload(&world, first)), (before, "a".into()));
        assert_eq!(send(&mut world, DEBOUNCE, "c", 0), (second, false));
        assert_eq!(payload(&world, second), "c");
    }
}

#[test]
fn a_payload_in_another_encoding_replaces_the_holder_that_it_would_debounce() {
    let mut world = World::new();
    let (first, _) = send(&mut world, DEBOUNCE, "a", 1000);
    let other = CreateExecution { payload_encoding: Some("json".into()), ..keyed(&mut world, DEBOUNCE, "1") };
    assert!(matches!(world.run(other), Ok(CreateOutcome::Created { .. })));
    assert_eq!(world.public_state(first), PublicState::Cancelled);
}

#[test]
fn a_debounce_with_other_options_replaces_its_holder_and_keeps_the_latest_start() {
    const RETRIED: &str = r#"{"on_duplicate":"debounce","debounce_max_ms":2500,"retry_policy":{"max_retries":7}}"#;
    let changes: [fn(&mut CreateExecution); 4] = [
        |args| args.lane_id = LaneId::new("eu"),
        |args| args.priority = 77,
        |args| args.tags = [("shop.customer".to_owned(), "bob".to_owned())].into(),
        |args| args.policy_json = Some(RETRIED.into()),
    ];
    for change in changes {
        let mut world = World::new();
        let (first, _) = send(&mut world, DEBOUNCE, "a", 1000);
        world.pass(900);
        let mut args = CreateExecution { delay_until: Some(world.now.plus(9000)), ..keyed(&mut world, DEBOUNCE, "b") };
        change(&mut args);
        let second = world.run(args.clone()).unwrap().execution_id();
        assert_eq!((second, world.public_state(first)), (args.execution_id, PublicState::Cancelled));
        assert_eq!(world.execution(second).delay_until, Some(START.plus(2500)));

        world.pass(900);
        let (third, _) = send(&mut world, DEBOUNCE, "c", 9000);
        assert_eq!(world.public_state(second), PublicState::Cancelled);
        assert_eq!(world.execution(third).delay_until, Some(START.plus(2500)));
    }
}

#[test]
fn a_debounce_that_replaces_a_held_holder_is_held_too() {
    let mut world = World::new();
    let (execution_id, _) = send(&mut world, DEBOUNCE, "a", 0);
    world.run(HoldExecution { execution_id, reason: None }).unwrap();
    let held = *world.execution(execution_id).vector();
    let other = CreateExecution { priority: 77, ..keyed(&mut world, DEBOUNCE, "b") };
    let second = world.run(other).unwrap().execution_id();
    assert_eq!((world.public_state(execution_id), *world.execution(second).vector()), (PublicState::Cancelled, held));
}

#[test]
fn a_repeat_under_its_id_changes_neither_itself_nor_its_successor() {
    for policy in [REPLACE, DEBOUNCE] {
        let mut world = World::new();
        let first = keyed(&mut world, policy, "a");
        let execution_id = world.run(first.clone()).unwrap().execution_id();
        for _ in 0..2 {
            assert_eq!(world.run(first.clone()), Ok(CreateOutcome::Duplicate { execution_id }));
            assert!(world.last.is_empty());
            send(&mut world, policy, "b", 0);
        }
    }
}

#[test]
fn both_modes_work_through_the_inbox() {
    for (policy, state) in [(REPLACE, PublicState::Cancelled), (DEBOUNCE, PublicState::Waiting)] {
        let mut world = World::new();
        let (first, _) = send(&mut world, policy, "a", 0);
        let args = keyed(&mut world, policy, "b");
        let entry = Admit::new(7, args.execution_id, &inbox::encode(&args).unwrap());
        let Ok(AdmitOutcome::Admitted(outcome)) = world.run(entry) else { panic!("it is refused") };
        assert_eq!((world.public_state(first), &world.last.inbox[..]), (state, &[7][..]));
        assert_eq!(payload(&world, outcome.execution_id()), "b");
    }
}

#[test]
fn a_holder_of_another_kind_or_in_a_flow_is_refused_and_left_alone() {
    for policy in [REPLACE, DEBOUNCE] {
        let mut world = World::new();
        let (first, _) = send(&mut world, "{}", "a", 0);
        let other = CreateExecution { execution_kind: "other".into(), ..keyed(&mut world, policy, "b") };
        refused(world.run(other), "idempotency_conflict");
        let mut member = (*world.execution(first)).clone();
        member.flow_id = Some(world.mint().into());
        world.records.insert(RecordKey::Execution(first.uuid()), Record::Execution(member.into()));
        let same = keyed(&mut world, policy, "b");
        assert!(detail(&refused(world.run(same), "invalid_input")).contains("is a member of flow"));
        assert!(world.last.is_empty());
    }
}

#[test]
fn a_member_that_could_have_no_effect_is_refused_before_the_inbox_too() {
    for (policy, key, code, remedy) in [
        (REPLACE, "", "invalid_input", "need an idempotency_key"),
        (r#"{"on_duplicate":"debounce","dedup_window_ms":0}"#, "k", "invalid_input", "dedup_window_ms above 0"),
        (r#"{"debounce_max_ms":5}"#, "k", "invalid_input", "needs on_duplicate `debounce`"),
        (r#"{"on_duplicate":"skip"}"#, "k", "invalid_policy_json", "`keep`, `replace`, `debounce`"),
    ] {
        let mut world = World::new();
        let args = CreateExecution { idempotency_key: Some(key.into()), ..keyed(&mut world, policy, "a") };
        refused(args.check(), code);
        assert!(detail(&refused(world.run(args), code)).contains(remedy), "{policy}");
    }
}

#[test]
fn a_key_never_changes_an_execution_of_another_namespace_that_has_taken_its_id() {
    for policy in [REPLACE, DEBOUNCE] {
        let mut world = World::new();
        let (execution_id, _) = send(&mut world, policy, "own", 1000);
        world.records.remove(&RecordKey::Execution(execution_id.uuid()));
        world.create_with(|args| (args.execution_id, args.namespace) = (execution_id, "other".parse().unwrap()));
        let foreign = (world.execution(execution_id), payload(&world, execution_id));
        assert!(send(&mut world, policy, "later", 1000).1);
        assert_eq!((world.execution(execution_id), payload(&world, execution_id)), foreign);
    }
}
