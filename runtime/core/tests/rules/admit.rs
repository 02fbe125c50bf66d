//! Turning entries of the inbox into executions.

use crate::fixture::{World, lane};
use bytes::Bytes;
use leasehold_core::command::{
    Admit, AdmitOutcome, Command, CreateExecution, CreateOutcome, Operation, PAYLOAD_BYTES_MAX, RunDeferred,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::inbox;
use leasehold_core::record::{Lane, Loss, Record, RecordKey, Timer};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_core::wire::decode_request;
use std::sync::Arc;

fn entry(number: i64, create: &CreateExecution) -> Admit {
    Admit::new(number, create.execution_id, &inbox::encode(create).expect("it is well-formed"))
}

fn refusal(world: &mut World, admit: Admit) -> String {
    match world.run(admit).expect("an entry always leaves") {
        AdmitOutcome::Refused { error } => error.code().to_owned(),
        AdmitOutcome::Admitted(outcome) => panic!("admitted: {outcome:?}"),
    }
}

#[test]
fn an_entry_becomes_what_create_would_have_made_and_leaves() {
    let mut world = World::new();
    let args = world.create_args();
    let mut direct = world.clone();
    direct.run(args.clone()).expect("it is created");
    let id = args.execution_id;
    let admitted = world.run(entry(7, &args)).expect("an outcome");
    let created = CreateOutcome::Created { execution_id: id, public_state: PublicState::Waiting };
    assert_eq!(admitted, AdmitOutcome::Admitted(created));
    assert_eq!(world.last.inbox, [7]);
    assert_eq!(world.execution(id), direct.execution(id));
    assert_eq!(world.blobs, direct.blobs);
    assert!(world.told().is_empty());
}

#[test]
fn an_entry_whose_id_or_key_is_taken_leaves_and_changes_nothing() {
    let mut world = World::new();
    let mut args = world.create_args();
    args.idempotency_key = Some("once".into());
    let first = args.execution_id;
    world.run(entry(1, &args)).expect("an outcome");
    let duplicate = AdmitOutcome::Admitted(CreateOutcome::Duplicate { execution_id: first });
    assert_eq!(world.run(entry(2, &args)), Ok(duplicate.clone()));
    args.execution_id = world.create_args().execution_id;
    assert_eq!(world.run(entry(3, &args)), Ok(duplicate));
    assert_eq!(world.last.inbox, [3]);
    assert!(world.last.changes.is_empty() && world.last.blobs.is_empty());
}

#[test]
fn an_entry_whose_key_belongs_to_another_kind_is_held_until_it_is_released() {
    let mut world = World::new();
    let first = CreateExecution { idempotency_key: Some("once".into()), ..world.create_args() };
    world.run(entry(1, &first)).expect("an outcome");
    let [other, repeat] = [(); 2].map(|()| CreateExecution {
        execution_id: world.create_args().execution_id,
        execution_kind: "refund".into(),
        ..first.clone()
    });
    let execution_id = other.execution_id;

    world.run(entry(2, &other)).expect("an outcome");
    let reason = world.execution(execution_id).blocking_detail.clone().expect("it is held");
    assert!(reason.contains("idempotency_conflict") && reason.contains(&first.execution_id.plain()), "{reason}");
    assert_eq!(world.run(entry(3, &repeat)), Ok(AdmitOutcome::Admitted(CreateOutcome::Duplicate { execution_id })));
    world.run(leasehold_core::command::ReleaseHold { execution_id }).expect("it is held");
    world.claim(execution_id);
}

#[test]
fn an_entry_that_does_not_parse_leaves_with_an_event() {
    let mut world = World::new();
    let args = world.create_args();
    let id = args.execution_id;
    let good = inbox::encode(&args).expect("it is well-formed");
    let longer = [&good[..], &[0]].concat();
    let newer = [&[99], &good[1..]].concat();
    let shorter = &good[..good.len() - 1];
    for (number, bytes) in [(1, &[][..]), (2, &longer), (3, &newer), (4, shorter), (5, &[1, 255, 255, 255])] {
        assert_eq!(refusal(&mut world, Admit::new(number, id, bytes)), "corruption", "{bytes:?}");
        assert_eq!(world.last.inbox, [number]);
        assert_eq!(world.told(), ["create_refused: corruption"]);
        assert!(world.last.changes.is_empty());
    }
}

#[test]
fn an_entry_about_another_execution_is_refused() {
    let mut world = World::new();
    let args = world.create_args();
    let bytes = inbox::encode(&args).expect("it is well-formed");
    let other = ExecutionId::from_parts(args.execution_id.partition(), world.mint());
    assert_eq!(refusal(&mut world, Admit::new(1, other, &bytes)), "corruption");
    assert!(!world.records.contains_key(&RecordKey::Execution(args.execution_id.uuid())));
}

#[test]
fn a_lane_that_takes_no_submissions_keeps_what_a_transaction_has_committed() {
    for state in [LaneState::Draining, LaneState::Disabled] {
        let mut world = World::new();
        let closed = Lane { lane_id: lane(), state, registered_at: world.now };
        world.records.insert(RecordKey::Lane(lane()), Record::Lane(Arc::new(closed)));
        let args = world.create_args();
        assert_eq!(world.run(args.clone()).unwrap_err().code(), "invalid_input");
        let outcome = world.run(entry(1, &args));
        assert!(matches!(outcome, Ok(AdmitOutcome::Admitted(CreateOutcome::Created { .. }))), "{outcome:?}");
        assert!(world.records.contains_key(&RecordKey::Execution(args.execution_id.uuid())));
    }
}

#[test]
fn an_entry_reads_back_as_it_was_written() {
    let mut world = World::new();
    let mut args = world.create_args();
    args.input_payload = Bytes::from(vec![3; PAYLOAD_BYTES_MAX]);
    args.payload_encoding = Some("raw".into());
    args.idempotency_key = Some("key".into());
    args.tags = [("app.name".to_owned(), "value".to_owned())].into();
    args.policy_json = Some(Bytes::from_static(b"{\"max_replay_count\":3}"));
    args.delay_until = Some(world.now.plus(5));
    args.execution_deadline_at = Some(world.now.plus(9));
    let read = inbox::decode(&inbox::encode(&args).expect("it is well-formed")).expect("it parses");
    assert_eq!(format!("{read:?}"), format!("{args:?}"));
}

#[test]
fn what_create_refuses_is_not_even_written_down() {
    let mut world = World::new();
    type Spoil = fn(&mut CreateExecution);
    let spoilt: [(Spoil, &str); 5] = [
        (|args| args.input_payload = vec![0; PAYLOAD_BYTES_MAX + 1].into(), "payload_too_large"),
        (|args| args.execution_kind = "".into(), "invalid_input"),
        (|args| args.creator_identity = "a\0b".into(), "invalid_input"),
        (|args| args.tags = [("Bad".to_owned(), String::new())].into(), "invalid_tag_key"),
        (|args| args.policy_json = Some(Bytes::from_static(b"[]")), "invalid_policy_json"),
    ];
    for (spoil, code) in spoilt {
        let mut args = world.create_args();
        spoil(&mut args);
        let refused = inbox::encode(&args).expect_err("it is refused");
        assert_eq!(refused.code(), code);
        let direct = world.run(args).expect_err("it is refused");
        assert_eq!(refused, direct);
    }
}

#[test]
fn the_bytes_of_an_entry_stay_what_they_are() {
    let mut world = World::new();
    let mut args = world.create_args();
    args.execution_id = ExecutionId::from_parts(3, uuid::Uuid::from_u128(9));
    let bytes = inbox::encode(&args).expect("it is well-formed");
    let hex = bytes.iter().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}"));
    let expected = concat!(
        "0103000000000000000000000000000000090574657374730764656661756c74036a6f62",
        "077061796c6f6164000a067465737465720000000000"
    );
    assert_eq!(hex, expected);
    assert_eq!(Admit::NAME, "admit");
}

#[test]
fn a_refused_entry_becomes_a_failed_execution_with_its_payload_and_a_finding() {
    let mut world = World::new();
    let args = world.create_args();
    let good = r#"{"quota_policy_id":"00000000-0000-0000-0000-000000000001"}"#;
    let bytes = inbox::encode(&CreateExecution { policy_json: Some(good.into()), ..args.clone() }).unwrap();
    let at = bytes.windows(good.len()).position(|window| window == good.as_bytes()).unwrap();
    let mut damaged = bytes;
    damaged[at + 20] = b'x';
    assert_eq!(refusal(&mut world, Admit::new(1, args.execution_id, &damaged)), "invalid_policy_json");
    let stored = world.execution(args.execution_id);
    assert_eq!(stored.vector().public_state(), PublicState::Failed);
    assert!(stored.failure_reason.as_ref().unwrap().contains("quota_policy_id"), "{stored:?}");
    assert_eq!(world.blobs.values().collect::<Vec<_>>(), [&args.input_payload]);

    let note = world.last.sends[0].clone();
    for _ in 0..2 {
        let Command::NoteLoss(note) = decode_request(note.bytes()).unwrap() else { panic!("another command") };
        world.run(*note).unwrap();
    }
    let losses: Vec<_> = world.records.values().filter_map(Record::named::<Loss>).collect();
    assert_eq!(losses.iter().map(|loss| (loss.count, loss.last.execution_id)).collect::<Vec<_>>(), [(1, stored.id)]);
    world.pass(86_400_000);
    let timer = world.records.values().find_map(Record::named::<Timer>).unwrap();
    world.run(RunDeferred::new(decode_request(timer.command.bytes()).unwrap(), Some(timer))).unwrap();
    assert!(world.records.values().all(|record| record.named::<Loss>().is_none()));
}

#[test]
fn a_key_that_is_cut_inside_an_emoji_and_an_empty_quota_lose_no_entry() {
    for bad in [r#"{"quota_policy_id":""}"#, r#"{"fair_key":"a\ud83d"}"#, r#"{"quota_key":"a\ud83d"}"#] {
        let mut world = World::new();
        // This encoder checks a policy, so a valid one of the same length holds the place.
        let good = format!("{:1$}", "{}", bad.len());
        let args = CreateExecution { policy_json: Some(good.clone().into()), ..world.create_args() };
        let mut bytes = inbox::encode(&args).unwrap();
        let at = bytes.windows(good.len()).position(|window| window == good.as_bytes()).unwrap();
        bytes[at..at + bad.len()].copy_from_slice(bad.as_bytes());
        refusal(&mut world, Admit::new(1, args.execution_id, &bytes));
        assert_eq!(world.public_state(args.execution_id), PublicState::Failed, "{bad}");
        assert_eq!(world.payload(args.execution_id), Some(args.input_payload));
    }
}

#[test]
fn an_entry_that_does_not_parse_is_noted_as_a_loss() {
    let mut world = World::new();
    let id = world.create_args().execution_id;
    refusal(&mut world, Admit::new(1, id, &[]));
    let sent = decode_request(world.last.sends[0].bytes()).unwrap();
    assert!(matches!(sent, Command::NoteLoss(note) if note.lost.execution_id == id));
}
