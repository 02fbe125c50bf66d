//! Holds the generator against the table of operations.

use crate::{Batches, Call, Chooser, Dice, EXEMPT, Held, KnownWaitpoint, Model, Profile};
use leasehold_core::handle::{BackendTag, Handle, HandleKind, HandlePayload};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, LeaseEpoch, WorkerInstanceId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::WaitpointToken;
use std::collections::BTreeSet;

/// Returns a model with a lease, an interrupted attempt, a lost lease and a waitpoint.
fn model(dice: &Dice) -> Model {
    let id = || ExecutionId::from_parts(0, dice.uuid());
    let lease = HandlePayload {
        execution_id: id(),
        attempt_index: AttemptIndex(0),
        attempt_id: dice.uuid().into(),
        lease_id: dice.uuid().into(),
        lease_epoch: LeaseEpoch(1),
        lease_ttl_ms: 1000,
        lane_id: LaneId::new("alpha"),
        worker_instance_id: WorkerInstanceId::new("plain"),
    };
    let mut model = Model::default();
    model.hold(Held::read(Handle::encode(BackendTag::Memory, HandleKind::Resumed, &lease), BackendTag::Memory));
    model.set(id(), crate::State::Interrupted);
    model.set(id(), crate::State::Lost);
    let (waitpoint_id, token) = (dice.uuid().into(), WaitpointToken::new("k1:ab"));
    model.waitpoint(KnownWaitpoint { execution_id: id(), waitpoint_id, key: "k".to_owned(), token, pending: true });
    model
}

#[test]
fn every_operation_of_the_table_is_drawn_or_exempt() {
    let dice = &Dice::new(0);
    let partitions = PartitionConfig { num_flow_partitions: 1, num_budget_partitions: 1, num_quota_partitions: 1 };
    let profile = Profile {
        partitions,
        waits: 20,
        flows: 20,
        large_flows: 0,
        reads: 10,
        population: usize::MAX,
        batches: Batches::Any,
        overrules: true,
    };
    let mut chooser = Chooser { dice, model: &mut model(dice), profile, now: TimestampMs(1_000_000) };
    let mut undrawn: BTreeSet<_> = leasehold_operations::all().map(|row| row.name).collect();
    for _ in 0..10_000 {
        for call in chooser.choose() {
            undrawn.remove(call.name());
            if let Call::StageDependencyEdge(args) = call {
                chooser.model.staged.push(args);
            }
        }
    }
    let exempt = EXEMPT.iter().map(|(name, _)| *name).collect();
    assert_eq!(undrawn, exempt, "draw a new operation in choose/derived.rs, or exempt it with a reason");
}
