//! The binary form between nodes. The fixture also sends the commands that a test decides through it.

mod access;
mod catalogue;
mod enums;
mod mailbox;
mod posts;
mod protocols;
mod refusals;
mod sample;
mod schedules;
mod structs;
mod tree;
mod values;

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use leasehold_core::command::{Command, KeyringCommand, Operation, PurgeExecution, Reply, SeedWaitpointHmacSecret};
use leasehold_core::error::EngineError;
use leasehold_core::log::LogEntry;
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::SecretHex;
use leasehold_core::wire::{self, Commands, Outcome};
use serde::{Deserialize, Serialize};

use crate::fixture::World;
use sample::Draw;
use tree::Tree;

const DEADLINE: TimestampMs = TimestampMs(1_800_000_000_000);

fn request(command: &Command) -> Bytes {
    Commands::encode(DEADLINE, &[command]).unwrap()
}

fn answer(outcome: &Outcome) -> Bytes {
    Outcome::encode_all(std::slice::from_ref(outcome)).unwrap()
}

/// Returns the command as the owner receives it, after checking that it is the same.
fn forward(command: &Command) -> Command {
    let bytes = request(command);
    let mut arrived = Commands::decode(&bytes).unwrap_or_else(|error| panic!("{error}: {command:?}"));
    assert_eq!((arrived.deadline, arrived.commands.len()), (DEADLINE, 1));
    let arrived = arrived.commands.remove(0);
    assert_eq!(format!("{arrived:?}"), format!("{command:?}"));
    // `Debug` hides secrets and tokens.
    assert_eq!(request(&arrived), bytes);
    arrived
}

fn check_outcome(outcome: Outcome) {
    assert_eq!(Outcome::decode_all(&answer(&outcome)), Ok(vec![outcome]));
}

/// Checks that a command and its outcome travel without loss.
///
/// Checks the first 500 of a test, which has its own thread. Checking whole walks triples the time of the suite.
pub fn check_exchange(command: &Command, outcome: &Result<Reply, EngineError>) {
    thread_local!(static CHECKED: Cell<u32> = const { Cell::new(0) });
    if CHECKED.replace(CHECKED.get() + 1) >= 500 {
        return;
    }
    forward(command);
    check_outcome(outcome.clone().map_or_else(Outcome::Failed, Outcome::Decided));
}

#[test]
fn every_command_reply_and_error_arrives_unchanged() {
    let draw = Draw::awkward(18);
    for _ in 0..40_000 {
        forward(&draw.any());
        check_outcome(Outcome::Decided(draw.any()));
        check_outcome(Outcome::Decided(Reply::Flow(draw.any())));
        check_outcome(draw.any());
    }
    // Few commands hold keys of records or the policies of joins, which have many variants.
    for _ in 0..2_000 {
        forward(&draw.any::<leasehold_core::command::SweepWorkers>().into_command());
        forward(&Command::Flow(draw.any()));
    }
    let missed: Vec<_> = draw.known.take().difference(&draw.reached.borrow()).copied().collect();
    assert_eq!(missed, [""; 0], "these variants were never drawn");
}

#[test]
fn a_missing_option_is_none() {
    let draw = Draw::awkward(19);
    let mut shortened = 0;
    for _ in 0..2_000 {
        let (command, outcome): (Command, Outcome) = draw.any();
        let short = Tree::of(&request(&command)).without_nils().bytes();
        shortened += usize::from(short.len() < request(&command).len());
        assert_eq!(format!("{:?}", Commands::decode(&short).unwrap().commands), format!("{:?}", [command]));
        let short = Tree::of(&answer(&outcome)).without_nils().bytes();
        assert_eq!(Outcome::decode_all(&short), Ok(vec![outcome]));
    }
    assert!(shortened > 100, "{shortened}");
}

#[test]
fn a_payload_travels_as_its_bytes() {
    let mut create = World::new().create_args();
    create.input_payload = vec![0xff; 1 << 20].into();
    let command = create.into_command();
    assert!(request(&command).len() < (1 << 20) + 500);
    forward(&command);
}

#[test]
fn an_invalid_policy_is_refused_by_the_owner_as_at_home() {
    let mut world = World::new();
    let mut create = world.create_args();
    create.policy_json = Some(Bytes::from_static(b"{\"retry\":\xff"));
    let command = create.into_command();
    assert_eq!(world.decide(&forward(&command)).outcome, Err(world.decide(&command).outcome.unwrap_err()));
}

#[test]
fn a_secret_arrives_whole() {
    let seed = SeedWaitpointHmacSecret { partition: 1, kid: "k".into(), secret_hex: SecretHex::new("not hex") };
    let Command::Keyring(KeyringCommand::Seed(seed)) = forward(&seed.into_command()) else { panic!("another command") };
    assert_eq!(seed.secret_hex.reveal(), "not hex");
}

#[test]
fn records_travel_as_their_stored_bytes() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Holding {
        #[serde(with = "wire::stored")]
        execution: Arc<Execution>,
        #[serde(with = "wire::stored")]
        entry: LogEntry,
    }
    let mut world = World::keyed();
    let execution_id = world.create();
    let changes = {
        let claim = world.claim_args(execution_id);
        world.grant(execution_id);
        world.decide(&claim.into_command()).changes
    };
    world.apply(&changes);

    let holding = Holding { execution: world.execution(execution_id), entry: changes.events[0].clone() };
    let bytes = wire::encode(&holding).unwrap();
    let Tree::Map(fields) = Tree::of(&bytes) else { panic!("no map") };
    assert_eq!(fields["execution"], Tree::Bytes(leasehold_core::codec::encode(&*holding.execution).unwrap().into()));
    assert_eq!(wire::decode_request(&bytes), Ok(holding));

    let records = world.records.values().cloned().collect();
    forward(&PurgeExecution { execution_id, ended_at: None, records, last: true }.into_command());
}
