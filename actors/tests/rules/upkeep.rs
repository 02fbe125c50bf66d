//! Mends an index while a commit is in flight.

use crate::fixture::{Fixture, START, settle, spawn};
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Expected, Part};
use leasehold_contract::{Executions, ReconcileIndex, Upkeep, Work};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{LaneId, NodeId};
use leasehold_core::record::RecordKey;
use leasehold_memory::CommitFault;

#[tokio::test]
async fn mended_work_is_claimed_and_the_commit_in_flight_is_answered() {
    let mut f = Fixture::new().await;
    let hidden = f.create().await;
    f.engine.shutdown().await;
    let (store, node, partition) = (f.store_view(), NodeId::from_uuid(hidden.uuid()), hidden.home());
    store.register_node(node, 1000).await.unwrap();
    let epoch = store.take_partitions(node, 1, &[partition], 0).await.unwrap()[0].epoch;
    let key = || RecordKey::Execution(hidden.uuid());
    let record = store.load(partition, &[key()], &[]).await.unwrap().records.remove(0);
    // The record comes back as an update, which writes no index entry.
    for (seq, new) in [(0, None), (1, record.clone())] {
        let changes =
            ChangeSet { changes: vec![Change { key: key(), old: record.clone(), new }], ..ChangeSet::default() };
        let part =
            Part { expected: Expected { partition, epoch, nonce: 1, seq }, time: START, first_event: 1, changes };
        store.commit(&Batch { node, seq, parts: vec![part] }).await.unwrap();
    }
    f.crash().await;
    assert!(f.engine.poll_tasks(f.poll(1, 0)).await.unwrap().is_empty());
    settle().await;

    f.plan.next_commit(CommitFault::DelayBefore(500));
    let (engine, mut other) = (f.engine.clone(), f.create_args(f.id()));
    other.lane_id = LaneId::new("other");
    let in_flight = spawn(async move { engine.create_execution(other).await });
    settle().await;
    assert!(f.engine.reconcile_execution_index(ReconcileIndex::default()).await.unwrap().flaws[0].mended);
    settle().await;
    assert!(!in_flight.is_finished());
    f.pass(2).await;
    assert!(in_flight.is_finished());
    in_flight.await.unwrap().unwrap();
    assert_eq!(f.engine.poll_tasks(f.poll(1, 0)).await.unwrap().len(), 1);
}
