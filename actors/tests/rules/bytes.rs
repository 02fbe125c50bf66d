//! Commits and answers to polls are bounded in bytes.

use crate::fixture::{Fixture, settle, spawn};
use bytes::Bytes;
use leasehold_backend::prelude::*;
use leasehold_contract::{CreateExecution, Executions, Work};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_memory::CommitFault;

/// Returns forty creates of 1 MiB each.
fn large(fixture: &Fixture, partitions: u16) -> Vec<CreateExecution> {
    let payload = Bytes::from(vec![7; 1 << 20]);
    let ids = (0..40).map(|number| ExecutionId::from_parts(number % partitions, fixture.entropy.uuid()));
    ids.map(|id| CreateExecution { input_payload: payload.clone(), ..fixture.create_args(id) }).collect()
}

#[tokio::test]
async fn a_poll_takes_sixteen_mebibytes_and_leaves_the_rest_to_the_next() {
    let fixture = Fixture::new().await;
    fixture.engine.create_executions(large(&fixture, 1)).await.unwrap();
    for count in [16, 16, 8] {
        let tasks = fixture.engine.poll_tasks(fixture.poll(64, 0)).await.unwrap();
        assert_eq!(tasks.len(), count);
        assert!(tasks.iter().all(|task| task.lease_reclaim_count == 0));
        settle().await;
        fixture.pass(1).await;
    }
}

#[tokio::test]
async fn a_commit_takes_no_more_once_it_has_sixteen_mebibytes() {
    // A further partition joins only if all of its four payloads fit.
    for (partitions, fitting) in [(1, 16), (10, 12)] {
        let fixture = Fixture::with(|options| options.partitions.num_flow_partitions = partitions).await;
        settle().await;
        fixture.plan.next_commit(CommitFault::DelayAfter(1000));
        let (engine, creates) = (fixture.engine.clone(), large(&fixture, partitions));
        let created = spawn(async move { engine.create_executions(creates).await });
        settle().await;
        let mut stored = 0;
        for partition in 0..partitions {
            stored += fixture.store_view().list_executions(Partition::flow(partition), None, 100).await.unwrap().len();
        }
        assert_eq!(stored, fitting, "{partitions} partitions");
        fixture.pass(1).await;
        assert!(created.await.unwrap().unwrap().iter().all(Result::is_ok));
    }
}
