//! Timers, and commands in intents.

use crate::fixture::{World, holder, refused};
use crate::waits::codec::hex;
use leasehold_core::codec::encode;
use leasehold_core::command::flow::SetFlowTag;
use leasehold_core::command::limits::{ApplyEffects, ResetUsage};
use leasehold_core::command::{
    Command, CompleteExecution, Defer, HoldExecution, Operation, Ran, RunDeferred, SetExecutionTag,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::log::Notice;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Effect, Intent, Named, STORED_COMMAND_BYTES_MAX, Storable, StoredCommand, Timer};
use leasehold_core::state::OwnershipState;
use leasehold_core::time::TimestampMs;
use leasehold_core::wire::decode_request;
use std::sync::Arc;
use uuid::Uuid;

const HOME: Partition = Partition::flow(7);

fn stored(command: &impl Storable) -> StoredCommand {
    StoredCommand::of(command).unwrap()
}

fn label(execution_id: ExecutionId, value: &str) -> SetExecutionTag {
    SetExecutionTag { execution_id, key: "test.label".into(), value: value.into() }
}

impl World {
    fn set_timer(&mut self, in_ms: u64, command: &impl Storable) -> Timer {
        let timer = Timer::new(self.now.plus(in_ms), b"name", stored(command));
        self.run(Defer::new(HOME).set(timer.clone())).unwrap();
        timer
    }

    fn fire(&mut self, timer: &Timer) -> Ran {
        let command = decode_request(timer.command.bytes()).unwrap();
        self.run(RunDeferred::new(command, Some(Arc::new(timer.clone())))).unwrap()
    }

    fn has(&self, timer: &Timer) -> bool {
        self.records.contains_key(&timer.key())
    }
}

#[test]
fn a_stored_command_of_each_list_reads_back() {
    fn check(operation: impl Storable + Operation) {
        let (stored, command) = (stored(&operation), operation.into_command());
        assert_eq!(format!("{:?}", decode_request::<Command>(stored.bytes()).unwrap()), format!("{command:?}"));
        assert_eq!(stored.subject(), command.subject());
    }
    let id = World::new().create();
    check(label(id, "a"));
    check(ResetUsage { home: HOME, id: Uuid::nil().into() });
    check(SetFlowTag { flow_id: Uuid::nil().into(), key: "test.label".into(), value: "a".into() });
    refused(StoredCommand::of(&label(id, &"a".repeat(STORED_COMMAND_BYTES_MAX))), "invalid_input");
}

#[test]
fn the_bytes_of_a_timer_and_of_intents_are_these() {
    let id = ExecutionId::from_parts(7, Uuid::from_u128(1));
    let command = stored(&HoldExecution { execution_id: id, reason: None });
    let intent = |effect| Intent { epoch: 1, number: 2, target: HOME, effects: vec![effect] };
    let timer = Timer::new(TimestampMs(5), b"n", command.clone());
    let found = [
        timer.key().kept().unwrap().1,
        encode(&timer).unwrap(),
        encode(&intent(Effect::Command(command))).unwrap(),
        encode(&intent(Effect::Refund(Uuid::nil().into(), id))).unwrap(),
    ];
    assert_eq!(found.map(|bytes| hex(&bytes) + "\n").concat(), include_str!("golden/deferred.txt"));
}

#[test]
fn a_timer_fires_once_and_not_early_with_the_notices_of_its_command() {
    let mut w = World::new();
    let execution_id = w.create();
    let timer = w.set_timer(10, &HoldExecution { execution_id, reason: None });
    w.pass(9);
    assert_eq!((w.fire(&timer), w.last.is_empty()), (None, true));
    w.pass(1);
    assert!(w.fire(&timer).unwrap().is_ok() && !w.has(&timer));
    assert_eq!(w.last.events[0].notices, [Notice::Held { reason: None }]);
    assert_eq!((w.fire(&timer), w.last.is_empty()), (None, true));
}

#[test]
fn a_timer_that_was_replaced_or_cancelled_after_its_read_does_not_fire() {
    let mut w = World::new();
    let id = w.create();
    let (first, second) = (w.set_timer(0, &label(id, "first")), w.set_timer(0, &label(id, "second")));
    assert_eq!((w.fire(&first), w.has(&second)), (None, true));
    for changes in [1, 0] {
        w.run(Defer::new(HOME).cancel(second.at, &second.name)).unwrap();
        assert_eq!(w.last.changes.len(), changes);
    }
    assert_eq!((w.fire(&second), w.execution(id).tags.len()), (None, 0));
}

#[test]
fn a_refused_command_only_deletes_its_timer() {
    let mut w = World::new();
    // Its rule logs a notice before it refuses.
    let timer = w.set_timer(0, &ResetUsage { home: HOME, id: Uuid::nil().into() });
    assert!(w.fire(&timer).unwrap().is_err());
    assert_eq!((w.has(&timer), w.last.rows()), (false, 1));
}

#[test]
fn a_refusal_keeps_what_its_rule_keeps() {
    let mut w = World::new();
    let execution_id = w.create();
    w.claim(execution_id);
    let (fence, source) = (w.fence(execution_id), holder());
    let late = CompleteExecution {
        execution_id,
        fence,
        attempt_index: None,
        result_payload: None,
        result_encoding: None,
        source,
    };
    let timer = w.set_timer(0, &late);
    w.pass(86_400_000);
    refused(*w.fire(&timer).unwrap(), "lease_expired");
    assert_eq!(w.execution(execution_id).vector().ownership_state(), OwnershipState::LeaseExpiredReclaimable);
    assert!(!w.has(&timer));
}

#[test]
fn a_fault_keeps_the_timer() {
    let mut w = World::new();
    let misdirected = Effect::Command(stored(&label(w.create(), "a")));
    let timer = w.set_timer(0, &ApplyEffects { home: HOME, effects: vec![misdirected] });
    let command = decode_request(timer.command.bytes()).unwrap();
    refused(w.run(RunDeferred::new(command, Some(Arc::new(timer.clone())))), "corruption");
    assert!(w.has(&timer));
}

#[test]
fn a_command_may_set_its_own_timer_again() {
    let mut w = World::new();
    let id = w.create();
    let again = Timer::new(w.now, b"name", stored(&label(id, "again")));
    let timer = w.set_timer(0, &Defer::new(HOME).set(again.clone()));
    w.fire(&timer).unwrap().unwrap();
    w.fire(&again).unwrap().unwrap();
    assert_eq!((w.has(&again), w.execution(id).tags.len()), (false, 1));
}
