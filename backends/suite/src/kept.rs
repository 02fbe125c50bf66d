//! Tests how a store writes, loads and lists *kept* records, which it holds as opaque bytes under a name.
//!
//! Flows, signals and suspensions are stored this way. A name begins with a byte for the record's kind, and only some
//! kinds can be listed. The tests make up such records and commit them directly through [`Engine`], mostly to partition
//! 1. The functions below build a record whose ids are derived from a number.

use crate::{Engine, START, TestStore};
use leasehold_backend::prelude::*;
use leasehold_backend::{Backend, Batch, Expected, PAGE_MAX, Part, PartOutcome, StoreError};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{ExecutionId, FlowId, Namespace, SignalId, WaitpointId};
use leasehold_core::partition::{Partition, PartitionFamily};
use leasehold_core::record::flow::{Flow, FlowRecord, FlowSummary};
use leasehold_core::record::{
    Record, RecordKey, RecordKind, SignalBytes, SignalDedup, SignalDedupKey, SignalKey, Suspended, SuspensionReason,
    WaitKey, WaitRecord,
};
use leasehold_core::time::TimestampMs;
use leasehold_core::token::Keyring;
use std::sync::Arc;
use uuid::Uuid;

fn flow_id(number: u128) -> FlowId {
    FlowId::from_uuid(Uuid::from_u128(number))
}

/// Returns a flow. `number` determines its key, and the tests use `flow_kind` to tell its versions apart.
fn flow(number: u128, flow_kind: &str) -> Record {
    let flow = Flow {
        flow_id: flow_id(number),
        partition: 1,
        flow_kind: flow_kind.to_owned(),
        namespace: Namespace::new("tests"),
        graph_revision: 0,
        node_count: 0,
        edge_count: 0,
        created_at: START,
        last_mutation_at: START,
        cancelled: None,
        tags: Arc::default(),
        sealed: true,
        digest: None,
    };
    Record::Flow(flow.into())
}

fn summary(number: u128) -> Record {
    let summary = FlowSummary::new(flow_id(number), START);
    Record::Flow(FlowRecord::Summary(Arc::new(summary)))
}

/// The payload of a signal.
pub fn payload(number: u128, bytes: Vec<u8>) -> Record {
    let key = SignalKey {
        waitpoint_id: WaitpointId::from_uuid(Uuid::from_u128(number)),
        signal_id: SignalId::from_uuid(Uuid::from_u128(number)),
    };
    Record::Wait(WaitRecord::SignalBytes(Arc::new(SignalBytes {
        key,
        bytes,
        execution_id: ExecutionId::from_parts(1, Uuid::from_u128(number)),
    })))
}

/// Returns a signal's idempotency key. `signal` determines the ids of both the signal and its execution.
fn dedup(key: &str, signal: u128) -> Record {
    let dedup = SignalDedup {
        key: SignalDedupKey { waitpoint_id: WaitpointId::from_uuid(Uuid::max()), key: key.into() },
        signal_id: SignalId::from_uuid(Uuid::from_u128(signal)),
        expires_at: START,
        execution_id: ExecutionId::from_parts(1, Uuid::from_u128(signal)),
    };
    Record::Wait(WaitRecord::SignalDedup(Arc::new(dedup)))
}

/// Returns an entry of the list of suspended executions, which is ordered by the time `since` and then by id.
pub fn suspended(since: i64, number: u128) -> Record {
    let entry = Suspended {
        since: TimestampMs(since),
        execution_id: ExecutionId::from_parts(1, Uuid::from_u128(number)),
        reason: SuspensionReason::ManualPause,
    };
    Record::Wait(WaitRecord::Suspended(Arc::new(entry)))
}

/// Returns the change that inserts a record.
pub fn made(record: Record) -> Change {
    Change { key: record.key(), old: None, new: Some(record) }
}

/// Returns the change that deletes a record.
fn ended(record: Record) -> Change {
    Change { key: record.key(), old: Some(record), new: None }
}

/// Commits these changes to a partition, without deciding a command.
pub async fn write<B: Backend>(engine: &mut Engine<B>, partition: u16, changes: Vec<Change>) {
    engine.commit(vec![(partition, ChangeSet { changes, ..ChangeSet::default() })]).await;
}

/// Loads whatever is stored under the keys of these records.
async fn load<B: Backend>(engine: &Engine<B>, partition: u16, records: &[Record]) -> Vec<Option<Record>> {
    let keys: Vec<RecordKey> = records.iter().map(Record::key).collect();
    engine.store.load(Partition::flow(partition), &keys, &[]).await.unwrap().records
}

/// Lists a page of one kind of record in partition 1.
async fn list<B: Backend>(
    engine: &Engine<B>,
    kind: RecordKind,
    after: Option<&RecordKey>,
    limit: usize,
) -> Vec<Record> {
    engine.store.scan_kept(Partition::flow(1), kind.into(), after, limit).await.unwrap()
}

pub async fn kept_records_read_back_in_the_order_asked_for_among_others<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.created([1]).await[0];
    let keyring = Record::Wait(WaitRecord::Keyring(Arc::new(Keyring::default())));
    let kept = [flow(2, "mail"), suspended(5, 1), dedup("ab", 1), dedup("a", 2), keyring, summary(2)];
    write(&mut engine, 1, kept.iter().cloned().map(made).collect()).await;

    // Ask for them in another order, mixed with an execution and with records that were never written.
    let execution = Record::Execution(engine.execution(id));
    let [flow_2, suspended_5, dedup_ab, dedup_a, keyring, summary_2] = kept;
    let asked = [
        suspended(6, 1),
        keyring,
        dedup_a,
        summary(3),
        execution,
        dedup("b", 1),
        flow_2,
        dedup_ab,
        summary_2,
        suspended_5,
        payload(1, Vec::new()),
    ];
    // These are the positions in `asked` of the records that were never written.
    let absent = [0, 3, 5, 10];
    let expected: Vec<Option<Record>> =
        asked.iter().enumerate().map(|(at, record)| (!absent.contains(&at)).then(|| record.clone())).collect();
    assert_eq!(load(&engine, 1, &asked).await, expected);
    // Nothing of it is in another partition.
    assert_eq!(load(&engine, 2, &asked).await, vec![None; asked.len()]);
}

pub async fn a_kept_record_is_written_over_and_deleted<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let versions = [flow(1, "short"), flow(1, &"long".repeat(200)), flow(1, ""), flow(1, &"longer".repeat(2000))];
    write(&mut engine, 1, vec![made(versions[0].clone()), made(flow(2, "beside"))]).await;
    for [old, new] in versions.array_windows() {
        let change = Change { key: old.key(), old: Some(old.clone()), new: Some(new.clone()) };
        write(&mut engine, 1, vec![change]).await;
        assert_eq!(load(&engine, 1, &versions[..1]).await, [Some(new.clone())]);
    }
    let last = versions[3].clone();
    write(&mut engine, 1, vec![ended(last.clone())]).await;
    assert_eq!(load(&engine, 1, &[last.clone(), flow(2, "beside")]).await, [None, Some(flow(2, "beside"))]);
    write(&mut engine, 1, vec![made(last.clone())]).await;
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, [last, flow(2, "beside")]);
}

pub async fn a_kept_record_made_and_deleted_in_one_batch_is_never_written<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let set = |change| (1, ChangeSet { changes: vec![change], ..ChangeSet::default() });
    engine.commit(vec![set(made(flow(1, "brief"))), set(ended(flow(1, "brief"))), set(made(flow(2, "stays")))]).await;
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, [flow(2, "stays")]);
    assert_eq!(load(&engine, 1, &[flow(1, "brief")]).await, [None]);
}

pub async fn the_largest_payload_of_a_signal_is_kept<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    // Each payload is 64 KiB of scrambled bytes.
    let bytes =
        |seed: u32| (0..65_536_u32).map(|at| (at.wrapping_mul(2_654_435_761) ^ seed).to_be_bytes()[1]).collect();
    let payloads: Vec<Record> = (0..20).map(|number| payload(number.into(), bytes(number))).collect();
    write(&mut engine, 1, payloads.iter().cloned().map(made).collect()).await;
    assert_eq!(load(&engine, 1, &payloads).await, payloads.into_iter().map(Some).collect::<Vec<_>>());
}

pub async fn kept_records_come_and_go_by_the_hundred<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let all: Vec<Record> = (0..700).map(|number| flow(number, "many")).collect();
    write(&mut engine, 1, all.iter().cloned().map(made).collect()).await;

    // Delete the first 300, and change the other 400.
    let (leave, stay) = all.split_at(300);
    let changed = (300..).zip(stay).map(|(number, old)| Change {
        key: old.key(),
        old: Some(old.clone()),
        new: Some(flow(number, "changed")),
    });
    let changes: Vec<Change> = leave.iter().cloned().map(ended).chain(changed).collect();
    write(&mut engine, 1, changes.clone()).await;
    let expected: Vec<Option<Record>> = changes.into_iter().map(|change| change.new).collect();
    assert_eq!(load(&engine, 1, &all).await, expected);
    assert_eq!(list(&engine, RecordKind::Flow, None, 1000).await.len(), 400);
}

pub async fn a_part_that_fails_or_is_refused_writes_no_kept_record<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let ids = engine.created([1, 1]).await;
    write(&mut engine, 1, vec![made(flow(1, "old")), made(flow(2, "old"))]).await;
    let claim = engine.claim(ids[0]);
    engine.commit(vec![claim]).await;

    // An update, a delete and an insert share one part with a second claim.
    let changes = vec![
        Change { key: flow(1, "").key(), old: Some(flow(1, "old")), new: Some(flow(1, "new")) },
        ended(flow(2, "old")),
        made(flow(3, "new")),
    ];
    let kept = ChangeSet { changes, ..ChangeSet::default() };
    let claim = engine.claim(ids[1]);
    let mut batch = engine.batch(vec![claim, (1, kept)]);

    // The part fails, because the first claim has already written event 1.
    batch.parts[0].first_event = 1;
    assert!(matches!(engine.send(&batch).await, Err(StoreError::Permanent { .. })));
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, [flow(1, "old"), flow(2, "old")]);
    assert_eq!(engine.store.scan_active(Partition::flow(1), None, 10).await.unwrap().len(), 1);

    // With the right event number, the same part is applied.
    batch.parts[0].first_event = 2;
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Applied]);
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, [flow(1, "new"), flow(3, "new")]);
    assert_eq!(engine.store.scan_active(Partition::flow(1), None, 10).await.unwrap().len(), 2);

    // Partition 1 is taken again before the next batch is sent, so only the part of partition 2 is applied.
    let of = |changes| ChangeSet { changes, ..ChangeSet::default() };
    let batch = engine.batch(vec![
        (1, of(vec![made(flow(9, "refused")), ended(flow(3, "new"))])),
        (2, of(vec![made(flow(9, "applied"))])),
    ]);
    engine.store.take_partitions(engine.node, 99, &[Partition::flow(1)], 0).await.unwrap();
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Refused, PartOutcome::Applied]);
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, [flow(1, "new"), flow(3, "new")]);
    assert_eq!(load(&engine, 2, &[flow(9, "")]).await, [Some(flow(9, "applied"))]);
}

pub async fn a_listed_kind_comes_in_order_and_page_by_page<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let sorted =
        [suspended(i64::MIN, 3), suspended(-7, 1), suspended(0, 1), suspended(0, 2), suspended(i64::MAX, u128::MAX)];
    write(&mut engine, 1, [3, 0, 4, 2, 1].map(|at: usize| made(sorted[at].clone())).to_vec()).await;
    assert_eq!(list(&engine, RecordKind::Suspended, None, 100).await, sorted);
    assert_eq!(list(&engine, RecordKind::Suspended, None, 2).await, sorted[..2]);
    assert_eq!(list(&engine, RecordKind::Suspended, Some(&sorted[1].key()), 2).await, sorted[2..4]);
    assert_eq!(list(&engine, RecordKind::Suspended, Some(&sorted[4].key()), 2).await, []);
    assert_eq!(list(&engine, RecordKind::Suspended, None, 0).await, []);

    // The cursor still marks the end of a page after its record is deleted.
    write(&mut engine, 1, vec![ended(sorted[1].clone()), ended(sorted[3].clone())]).await;
    assert_eq!(
        list(&engine, RecordKind::Suspended, Some(&sorted[1].key()), 10).await,
        [2, 4].map(|at| sorted[at].clone())
    );
    assert_eq!(list(&engine, RecordKind::Suspended, Some(&suspended(1, 0).key()), 10).await, sorted[4..]);
}

pub async fn lists_hold_one_kind_of_one_partition<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, []);
    // The names of these records begin with bytes close to those of the kinds that can be listed.
    let keyring = Record::Wait(WaitRecord::Keyring(Arc::new(Keyring::default())));
    let beside = [keyring, dedup("z", 1), summary(0), summary(u128::MAX)];
    write(&mut engine, 1, beside.into_iter().map(made).collect()).await;
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, []);
    assert_eq!(list(&engine, RecordKind::Suspended, None, 10).await, []);

    let flows = [flow(0, "first"), flow(u128::MAX, "last")];
    write(&mut engine, 1, flows.iter().cloned().chain([suspended(1, 1)]).map(made).collect()).await;
    write(&mut engine, 0, vec![made(flow(3, "below"))]).await;
    write(&mut engine, 2, vec![made(flow(4, "above"))]).await;
    assert_eq!(list(&engine, RecordKind::Flow, None, 10).await, flows);
    assert_eq!(list(&engine, RecordKind::Suspended, None, 10).await, [suspended(1, 1)]);
    for kind in [RecordKind::Continuation, RecordKind::PendingCancels] {
        assert_eq!(list(&engine, kind, None, 10).await, []);
    }
}

pub async fn no_list_is_longer_than_the_longest_page<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let all: Vec<Record> = (0..PAGE_MAX as u128 + 10).map(|number| suspended(0, number)).collect();
    write(&mut engine, 1, all.iter().cloned().map(made).collect()).await;
    let page = list(&engine, RecordKind::Suspended, None, usize::MAX).await;
    assert_eq!(page, all[..PAGE_MAX]);
    let last = page.last().map(Record::key);
    assert_eq!(list(&engine, RecordKind::Suspended, last.as_ref(), usize::MAX).await, all[PAGE_MAX..]);
}

pub async fn a_list_that_does_not_exist_is_refused<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    let flow_key = flow(1, "").key();
    let lane = RecordKey::Lane(leasehold_core::ids::LaneId::new("default"));

    // The first two kinds cannot be listed. The other two get a cursor of another kind.
    for (kind, after) in [
        (RecordKind::Summary, None),
        (RecordKind::Keyring, Some(RecordKey::Wait(WaitKey::Keyring))),
        (RecordKind::Suspended, Some(flow_key)),
        (RecordKind::Flow, Some(lane)),
    ] {
        let refused = engine.store.scan_kept(Partition::flow(1), kind.into(), after.as_ref(), 10).await;
        assert!(matches!(refused, Err(StoreError::Permanent { .. })), "{kind:?} {after:?}: {refused:?}");
    }
}

pub async fn a_range_holds_the_records_of_one_execution<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    // A range ends at the next higher id. These ids test the carry into the next byte, and the highest id.
    let executions = [0xfe, 0xff, 0x100, u128::MAX];
    let of = |execution| ["a", "a\0", "ab", "b"].map(|key| dedup(key, execution));
    write(&mut engine, 1, executions.into_iter().flat_map(of).map(made).collect()).await;
    for execution in executions {
        let (range, all) = (RecordKind::SignalDedup.under(Uuid::from_u128(execution)), of(execution));
        let scan = async |after: Option<RecordKey>, limit| {
            engine.store.scan_kept(Partition::flow(1), range, after.as_ref(), limit).await
        };
        assert_eq!(scan(None, 10).await.unwrap(), all);
        assert_eq!(scan(Some(all[0].key()), 2).await.unwrap(), all[1..3]);
        assert_eq!(scan(Some(all[3].key()), 2).await.unwrap(), []);
        assert!(matches!(scan(Some(dedup("a", 1).key()), 2).await, Err(StoreError::Permanent { .. })));
    }
}

pub async fn each_family_has_partitions_of_its_own<P: TestStore>() {
    use PartitionFamily::{Budget, Quota, System};
    let test_store = P::fresh();
    let Engine { store, node, .. } = Engine::with(&test_store, 1, &[]).await;
    let at = |family, index| Partition { family, index };
    // A family is the type of data that a partition holds. These indexes are one past the last of their families.
    let beyond = [at(Budget, 32), at(Quota, 32), at(System, 1)];
    assert_eq!(store.take_partitions(node, 7, &beyond, 1).await.unwrap(), []);

    // Take partitions of each family with the nonce 7, and build a batch that writes the same key to each.
    let all = [Partition::flow(0), at(Budget, 0), at(Budget, 31), at(Quota, 0), Partition::SYSTEM];
    let taken = store.take_partitions(node, 7, &all, 1).await.unwrap();
    assert!(taken.iter().map(|taken| taken.partition).eq(all));
    let record = |partition: Partition| flow(1, &partition.to_string());
    let parts = taken.iter().map(|taken| Part {
        expected: Expected { partition: taken.partition, epoch: taken.epoch, nonce: 7, seq: 0 },
        time: START,
        first_event: 1,
        changes: ChangeSet { changes: vec![made(record(taken.partition))], ..ChangeSet::default() },
    });
    let batch = Batch { node, seq: 0, parts: parts.collect() };

    // Take the third partition again with another nonce, so that only its part is refused.
    store.take_partitions(node, 8, &all[2..3], 1).await.unwrap();
    let applied = [true, true, false, true, true];
    assert!(store.commit(&batch).await.unwrap().iter().map(|part| *part == PartOutcome::Applied).eq(applied));

    // After a further takeover, the store still knows which parts were applied, and each partition has its own record.
    store.take_partitions(node, 9, &all, 1).await.unwrap();
    assert_eq!(store.landed(&batch).await.unwrap(), applied);
    for (partition, applied) in all.into_iter().zip(applied) {
        let expected = applied.then(|| record(partition));
        assert_eq!(store.load(partition, &[flow(1, "").key()], &[]).await.unwrap().records[0], expected);
        assert_eq!(store.scan_kept(partition, RecordKind::Flow.into(), None, 9).await.unwrap(), expected.as_slice());
    }
}
