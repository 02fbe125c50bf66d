//! Tests commits for which the store reports an outcome per part, and several committers.

use crate::fixture::{Fixture, settle, spawn};
use leasehold_backend::prelude::*;
use leasehold_contract::{EngineResult, Executions, Reads};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_memory::{CommitFault, MemoryStore, PartFault};
use std::collections::BTreeMap;
use tokio::task::JoinHandle;

const PARTITIONS: u16 = 4;

async fn fixture() -> Fixture {
    Fixture::with(|options| {
        options.partitions = PartitionConfig { num_flow_partitions: PARTITIONS, ..PartitionConfig::default() };
    })
    .await
}

/// Creates one execution per partition in one commit, of which the part of
/// partition 1 meets a fault; what each caller is told.
async fn creates_under(fixture: &Fixture, fault: PartFault) -> BTreeMap<ExecutionId, EngineResult<()>> {
    let create = |partition| {
        let id = ExecutionId::from_parts(partition, fixture.entropy.uuid());
        let (engine, args) = (fixture.engine.clone(), fixture.create_args(id));
        (id, spawn(async move { engine.create_execution(args).await.map(drop) }))
    };
    fixture.plan.next_commit(CommitFault::DelayBefore(50));
    fixture.plan.next_commit(CommitFault::Part { partition: Partition::flow(1), fault });
    let (_, first) = create(0);
    settle().await;
    let creates: Vec<_> = (0..PARTITIONS).map(create).collect();
    settle().await;
    fixture.clock.advance(50);
    first.await.unwrap().unwrap();
    let mut outcomes = BTreeMap::new();
    for (id, create) in creates {
        while !create.is_finished() {
            settle().await;
            fixture.clock.advance(100);
        }
        outcomes.insert(id, create.await.unwrap());
    }
    assert_eq!(fixture.plan.injected().get("commit_part"), Some(&1));
    outcomes
}

/// The epoch of each partition, by the events of a claim in each.
async fn epochs(fixture: &Fixture) -> Vec<u64> {
    let mut epochs = Vec::new();
    for partition in 0..PARTITIONS {
        let id = ExecutionId::from_parts(partition, fixture.entropy.uuid());
        fixture.engine.create_execution(fixture.create_args(id)).await.unwrap();
        while fixture.claim().await.claimed.execution_id.partition() != partition {}
        epochs.push(
            fixture.backend.read_events(Partition::flow(partition), None, 1000).await.unwrap().last().unwrap().id.epoch,
        );
    }
    epochs
}

#[tokio::test]
async fn a_part_that_fails_for_good_takes_no_other_partition_along() {
    for fault in [PartFault::Permanent, PartFault::Full] {
        let fixture = fixture().await;
        let before = epochs(&fixture).await;
        let outcomes = creates_under(&fixture, fault).await;
        for (id, outcome) in &outcomes {
            assert_eq!(outcome.is_ok(), id.partition() != 1, "{fault:?}: {outcome:?}");
            let state = fixture.engine.read_execution_state(*id).await.unwrap();
            assert_eq!(state.is_some(), id.partition() != 1);
        }
        let after = epochs(&fixture).await;
        for partition in 0..usize::from(PARTITIONS) {
            assert_eq!(after[partition] == before[partition], partition != 1, "{fault:?} in {partition}");
        }
    }
}

#[tokio::test]
async fn a_part_that_finds_the_store_busy_is_sent_again_without_the_others() {
    let fixture = fixture().await;
    let before = epochs(&fixture).await;
    for (_, outcome) in creates_under(&fixture, PartFault::Busy).await {
        outcome.unwrap();
    }
    assert_eq!(epochs(&fixture).await, before);
}

#[tokio::test]
async fn a_part_of_which_nobody_knows_is_looked_up_and_the_others_go_on() {
    for (fault, landed) in [(PartFault::Lost, true), (PartFault::Unsent, false)] {
        let fixture = fixture().await;
        let before = epochs(&fixture).await;
        for (id, outcome) in creates_under(&fixture, fault).await {
            if id.partition() == 1 && !landed {
                assert_eq!(outcome, Err(EngineError::OutcomeUnknown { op: "commit" }));
            } else {
                outcome.unwrap();
            }
            let state = fixture.engine.read_execution_state(id).await.unwrap();
            assert_eq!(state.is_some(), id.partition() != 1 || landed, "{fault:?}");
        }
        // A new epoch shuts out a part that may still be on its way.
        let after = epochs(&fixture).await;
        for partition in 0..usize::from(PARTITIONS) {
            assert_eq!(after[partition] == before[partition], partition != 1, "{fault:?} in {partition}");
        }
    }
}

async fn with_four_committers() -> Fixture {
    let store = MemoryStore::new().with_committers(4);
    let node = Fixture::over(store, |options| options.partitions.num_flow_partitions = 8).await;
    settle().await;
    node
}

fn begin_create(node: &Fixture, partition: u16) -> JoinHandle<()> {
    let (engine, args) =
        (node.engine.clone(), node.create_args(ExecutionId::from_parts(partition, node.entropy.uuid())));
    spawn(async move { _ = engine.create_execution(args).await.unwrap() })
}

#[tokio::test]
async fn while_one_commit_is_held_three_others_end_and_only_its_own_partition_waits() {
    let (node, mut creates) = (with_four_committers().await, Vec::new());
    for ms in [1000, 10, 10, 10] {
        node.plan.next_commit(CommitFault::DelayBefore(ms));
    }
    // The last two come while all committers are busy.
    for partition in [0, 1, 2, 3, 0, 4] {
        creates.push(begin_create(&node, partition));
        settle().await;
    }
    for (ms, ended) in [(0, [false; 6]), (10, [false, true, true, true, false, true]), (990, [true; 6])] {
        node.clock.advance(ms);
        settle().await;
        assert_eq!(creates.iter().map(JoinHandle::is_finished).collect::<Vec<_>>(), ended);
    }
    futures::future::try_join_all(creates).await.unwrap();
}

#[tokio::test]
async fn a_large_batch_is_spread_over_the_idle_committers_and_a_small_one_is_not() {
    for (each, unheld) in [(1, 0), (64, 6)] {
        let node = with_four_committers().await;
        // All partitions stage behind one commit, so they are ready at the same moment.
        node.plan.next_commit(CommitFault::DelayBefore(10));
        node.plan.next_commit(CommitFault::DelayBefore(1000));
        let mut creates = Vec::new();
        for count in [8, 8 * each] {
            creates = (0..count).map(|number| begin_create(&node, number % 8)).collect();
            settle().await;
        }
        node.clock.advance(10);
        settle().await;
        assert_eq!(creates.iter().filter(|create| create.is_finished()).count(), unheld * usize::from(each));
    }
}

#[tokio::test]
async fn a_commit_waits_while_two_large_ones_are_in_flight_but_not_for_one() {
    for (held, passes) in [(1, true), (2, false)] {
        let node = with_four_committers().await;
        let mut batches = Vec::new();
        for partition in 0..held {
            node.plan.next_commit(CommitFault::DelayBefore(1000));
            let creates = (0..32).map(|_| node.create_args(ExecutionId::from_parts(partition, node.entropy.uuid())));
            let (engine, creates) = (node.engine.clone(), creates.collect());
            batches.push(spawn(async move { engine.create_executions(creates).await.unwrap() }));
            settle().await;
        }

        let create = begin_create(&node, 7);
        settle().await;
        assert_eq!(create.is_finished(), passes, "{held} held");
        node.clock.advance(1000);
        create.await.unwrap();
        for batch in batches {
            assert!(batch.await.unwrap().iter().all(Result::is_ok));
        }
    }
}

#[tokio::test]
async fn the_store_gets_the_first_large_batch_before_the_others_are_decided() {
    for (each, first_commit) in [(31, 8), (32, 1)] {
        let node = Fixture::with(|options| options.partitions.num_flow_partitions = 8).await;
        futures::future::try_join_all((0..8).map(|partition| begin_create(&node, partition))).await.unwrap();
        node.plan.next_commit(CommitFault::DelayBefore(10));
        node.plan.next_commit(CommitFault::DelayBefore(1000));
        let begin_batch = |partition| {
            let creates = (0..each).map(|_| node.create_args(ExecutionId::from_parts(partition, node.entropy.uuid())));
            let (engine, creates) = (node.engine.clone(), creates.collect());
            spawn(async move { engine.create_executions(creates).await.unwrap() })
        };
        let batches: Vec<_> = (0..8).map(begin_batch).collect();
        settle().await;

        node.clock.advance(10);
        settle().await;
        assert_eq!(batches.iter().filter(|batch| batch.is_finished()).count(), first_commit, "{each} each");
    }
}
