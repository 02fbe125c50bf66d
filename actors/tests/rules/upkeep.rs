//! Mends an index while a commit is in flight, and reports a damaged journal.

use crate::fixture::{Fixture, START, settle, spawn};
use crate::log::Log;
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Expected, Part};
use leasehold_contract::{Executions, ReconcileIndex, Upkeep, Work};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{LaneId, NodeId};
use leasehold_core::record::{Extension, Record, RecordKey};
use leasehold_core::steps::Journal;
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

#[derive(bincode::Encode, bincode::Decode)]
struct TruncatedJournal;

impl Extension for TruncatedJournal {
    const TAG: u16 = Journal::TAG;
}

#[tokio::test]
async fn the_census_logs_a_running_execution_whose_journal_is_unreadable() {
    let (log, _guard) = Log::capture_from(tracing::Level::ERROR);
    let mut f = Fixture::new().await;
    let id = f.create().await;
    f.claim().await;
    f.engine.shutdown().await;

    let store = f.store_view();
    let node = NodeId::from_uuid(id.uuid());
    let key = RecordKey::Execution(id.uuid());
    store.register_node(node, 1000).await.unwrap();
    let epoch = store.take_partitions(node, 1, &[id.home()], 0).await.unwrap()[0].epoch;
    let old = store.load(id.home(), std::slice::from_ref(&key), &[]).await.unwrap().records.remove(0);
    let mut damaged = (**old.as_ref().and_then(Record::as_execution).unwrap()).clone();
    damaged.extras.change(|extras| extras.extensions.set(&TruncatedJournal).unwrap());

    let change = Change { key, old, new: Some(Record::Execution(damaged.into())) };
    let changes = ChangeSet { changes: vec![change], ..ChangeSet::default() };
    let expected = Expected { partition: id.home(), epoch, nonce: 1, seq: 0 };
    let part = Part { expected, time: START, first_event: 1, changes };
    store.commit(&Batch { node, seq: 0, parts: vec![part] }).await.unwrap();

    f.crash().await;
    f.engine.metrics().await;
    f.pass(3).await;
    let lines = log.take();
    let names_it = |line: &&String| line.contains("the journal of") && line.contains(&id.uuid().to_string());
    assert_eq!(lines.iter().filter(names_it).count(), 1, "{lines:#?}");
}
