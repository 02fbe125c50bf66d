//! Tests the store calls behind searches, retention, the erasure of personal data and `leasehold doctor --deep`.
//!
//! The last of these *audits* a store: it reports each [`Flaw`], such as a wrong index entry or an *orphan*, which is a
//! payload or an attempt whose execution is gone. The tests write through [`Engine`], a stand-in for a node, mostly to
//! partition 1.

use crate::{Engine, START, TestStore, create_command};
use leasehold_backend::prelude::*;
use leasehold_backend::{AuditCursor, Backend, Flaw, FlawKind, ReadyGroup, newest_place};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::decision::{BlobWrite, Change, ChangeSet};
use leasehold_core::event::{Event, EventId};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::log::{LogEntry, Notice};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{BlobKey, BlobKind, Record};
use std::collections::BTreeSet;

const ONE: Partition = Partition::flow(1);

/// Returns the change set that deletes a record of partition 1, with that partition's index.
fn deletion(old: Record) -> (u16, ChangeSet) {
    (1, ChangeSet { changes: vec![Change { key: old.key(), old: Some(old), new: None }], ..ChangeSet::default() })
}

/// Returns the change set that deletes an execution of partition 1, with its payload and result.
pub fn removal<B: Backend>(engine: &Engine<B>, id: ExecutionId) -> (u16, ChangeSet) {
    let blob = |kind| BlobWrite { key: BlobKey { execution: id.uuid(), kind }, bytes: None };
    let blobs = [BlobKind::Payload, BlobKind::Result].map(blob).into();
    (1, ChangeSet { blobs, ..deletion(Record::Execution(engine.execution(id))).1 })
}

/// Audits the partitions 0 to 7, which the engine owns, and returns the flaws.
async fn flaws(store: &impl Backend) -> Vec<Flaw> {
    let (mut flaws, mut next) = (Vec::new(), Some(AuditCursor::default()));
    while let Some(cursor) = next.filter(|cursor| cursor.partition < 8) {
        let page = store.audit(&cursor).await.unwrap();
        flaws.extend(page.flaws);
        next = page.next;
    }
    flaws
}

pub async fn the_newest_come_first_whatever_their_queue_and_priority<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;

    // Create 60 executions with a mix of creation times, partitions, priorities and lanes. Of each five, the first is
    // delayed and the last two are claimed.
    let (mut ids, mut changes) = (Vec::new(), Vec::new());
    for n in 0..60 {
        engine.clock.advance(u64::from(n % 7 == 0));
        let mut create = create_command(engine.id([1, 1, 2, 5][n % 4]));
        let id = create.execution_id;
        create.priority = [0, 1, 9000][n % 3];
        create.lane_id = LaneId::new(["a", "b"][n % 2]);
        create.delay_until = (n % 5 == 0).then_some(START.plus(9000));
        changes.push((id.partition(), engine.decide(create).1));
        changes.extend((n % 5 > 2).then(|| engine.claim(id)));
        ids.push(id);
    }
    engine.commit(changes).await;

    // Complete two of each ten, starting with the newest, so that they end in another order than they were created.
    for ten in ids.chunks(10).rev() {
        engine.clock.advance(1);
        let ends = vec![engine.complete(ten[4]), engine.complete(ten[9])];
        engine.commit(ends).await;
    }

    // List the open and the finished ones, first at once and then in pages of five, up to an empty page.
    for ended in [false, true] {
        let mut wanted: Vec<_> = ids.iter().map(|id| engine.execution(*id)).collect();
        wanted.retain(|execution| execution.vector().is_terminal() == ended);
        wanted.sort_by_key(|execution| std::cmp::Reverse(newest_place(execution)));
        assert_eq!(engine.store.list_newest(ended, None, 1000).await.unwrap(), wanted);
        let mut before = None;
        for page in wanted.chunks(5).chain([&[][..]]) {
            assert_eq!(engine.store.list_newest(ended, before, 5).await.unwrap(), page);
            before = page.last().map(|last| newest_place(last));
        }
    }
    assert_eq!(flaws(&*engine.store).await, []);
}

pub async fn removal_leaves_nothing_even_when_the_id_is_used_again_at_once<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let ids = engine.created([1; 200]).await;
    let ends = ids[100..].iter().flat_map(|id| [engine.claim(*id), engine.complete(*id)]).collect();
    engine.commit(ends).await;

    // One commit deletes all 200, and also an execution that it has just created.
    let brief = engine.id(1);
    let mut changes = vec![engine.create(brief)];
    changes.extend(ids.iter().chain([&brief]).map(|id| removal(&engine, *id)));

    // The same commit uses three of the ids again, with another required capability. It completes one of those.
    engine.forget_records();
    for id in [ids[0], ids[198], ids[199]] {
        engine.clock.advance(1);
        let mut create = create_command(id);
        create.policy_json = Some(r#"{"routing_requirements":{"required_capabilities":["gpu"]}}"#.into());
        changes.push((1, engine.decide(create).1));
    }
    changes.extend([engine.claim(ids[199]), engine.complete(ids[199])]);
    engine.commit(changes).await;

    let group =
        ReadyGroup { lane_id: LaneId::new("default"), requirements: CapabilitySet::parse_required(["gpu"]).unwrap() };
    assert_eq!(engine.store.ready_groups(ONE, None, 10).await.unwrap(), [group]);
    assert_eq!(engine.store.list_executions(ONE, None, 10).await.unwrap().len(), 3);
    assert_eq!(engine.store.list_ended(None, 10).await.unwrap().len(), 1);
    assert_eq!(flaws(&*engine.store).await, []);
}

pub async fn orphans_are_found_on_every_page_and_spared_once_they_have_a_record<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let ids = engine.created([1; 140]).await;

    // Delete only the executions' records, which makes orphans of their payloads.
    engine.commit(ids.iter().map(|id| deletion(Record::Execution(engine.execution(*id)))).collect()).await;
    let mut found = flaws(&*engine.store).await;
    found.sort_by_key(|flaw| flaw.execution);
    found.dedup();
    assert_eq!(found.iter().map(|flaw| flaw.kind).collect::<Vec<_>>(), [FlawKind::Orphan; 140]);

    // Bring the first record back. Its payload is then no orphan any more, so `mend` must leave it alone.
    engine.forget_records();
    let record_only = ChangeSet { blobs: Vec::new(), ..engine.create(ids[0]).1 };
    engine.commit(vec![(1, record_only)]).await;
    for flaw in &found {
        assert_eq!(engine.store.mend(flaw).await.unwrap(), flaw.execution != Some(ids[0].uuid()));
    }
    assert_eq!(flaws(&*engine.store).await, []);
}

pub async fn a_log_is_trimmed_by_whole_rows_from_its_old_end<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    // Each claim writes one event. Partition 1 gets 2 events in its first epoch, and 200 in the second.
    let first_epoch = engine.epochs[&1];
    for partitions in [&[1, 1, 2][..], &[1; 200]] {
        let claims = engine.created(partitions.iter().copied()).await.iter().map(|id| engine.claim(*id)).collect();
        engine.commit(claims).await;
        engine.take(&[1]).await;
    }

    let store = engine.store.clone();
    let all = store.read_events(ONE, None, 1000).await.unwrap();
    let epoch = all[201].id.epoch;
    for (below, last) in [(0, None), (first_epoch, None), (epoch, Some(all[1].id)), (u64::MAX, Some(all[201].id))] {
        assert_eq!(store.last_event_before(ONE, below).await.unwrap(), last);
    }

    // Read pages that begin or end in the middle of a stored row. `at` is the position of the cursor in `all`.
    for (at, limit) in [(0, 70), (64, 2), (64, 66), (65, 136)] {
        assert_eq!(store.read_events(ONE, Some(all[at].id), limit).await.unwrap(), all[at + 1..][..limit]);
    }
    // Trim the log up to the event `number` of the second epoch. A row holds up to 64 events, and stays if it also
    // holds later ones. So the total of removed events depends on the store, and must lie within `removed`.
    for (number, removed) in [(1, 2..=2), (64, 3..=66), (150, 89..=152), (200, 202..=202)] {
        engine.commit(vec![(1, ChangeSet { trim_log: Some(EventId { epoch, number }), ..ChangeSet::default() })]).await;
        let left = store.read_events(ONE, None, 1000).await.unwrap();
        assert!(all.ends_with(&left) && removed.contains(&(all.len() - left.len())), "{} after {number}", left.len());
    }
    assert_eq!(store.read_events(Partition::flow(2), None, 10).await.unwrap().len(), 1);
}

pub async fn a_blanked_event_keeps_its_place_and_its_neighbours_until_it_is_trimmed<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let mut held = LogEntry::from(Event { execution_id: engine.id(1), at: START, facts: Vec::new() });
    held.notices.push(Notice::Held { reason: Some("private".to_owned()) });
    // Write 29 events in 26 commits. With that many rows, a store may need several reads to fill a page, and must not
    // count the events before the cursor toward it.
    for count in [3].into_iter().chain([1; 24]).chain([2]) {
        engine.commit(vec![(1, ChangeSet { events: vec![held.clone(); count], ..ChangeSet::default() })]).await;
    }

    let store = engine.store.clone();
    let mut all = store.read_events(ONE, None, 1000).await.unwrap();
    assert_eq!(store.read_events(ONE, Some(all[1].id), 20).await.unwrap(), all[2..22]);

    // Blanking removes the reason from an event. Blank two events of one row, one of them twice, and two of other rows.
    for at in [1, 0, 1, 5, 28] {
        store.blank_event(ONE, all[at].id).await.unwrap();
        all[at].event.blank();
        assert_eq!(store.read_events(ONE, None, 1000).await.unwrap(), all);
    }

    // Pages are the same wherever they start. `at` is the position of the cursor in `all`.
    for (at, limit) in [(0, 1), (1, 3), (2, 20), (4, 1), (26, 2), (27, 1)] {
        assert_eq!(store.read_events(ONE, Some(all[at].id), limit).await.unwrap(), all[at + 1..][..limit]);
    }
    assert_eq!(store.last_event_before(ONE, u64::MAX).await.unwrap(), Some(all[28].id));

    // Blanking an event that has been trimmed must not bring it back.
    engine.commit(vec![(1, ChangeSet { trim_log: Some(all[5].id), ..ChangeSet::default() })]).await;
    store.blank_event(ONE, all[2].id).await.unwrap();
    assert_eq!(store.read_events(ONE, None, 1000).await.unwrap(), all[6..]);
}

pub async fn a_walk_meets_every_idempotency_key_while_they_are_deleted<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let mut changes = Vec::new();
    for n in 0..150 {
        let mut create = create_command(engine.id(1));
        create.namespace = ["a", "ab"][n % 2].parse().unwrap();
        create.idempotency_key = Some(format!("é{n}").into());
        changes.push((1, engine.decide(create).1));
    }
    engine.commit(changes).await;

    // Delete each page's keys before reading the next page. A scan may return a key twice.
    let (mut seen, mut cursor) = (BTreeSet::new(), None::<Vec<u8>>);
    loop {
        let (keys, next) = engine.store.scan_idempotency(ONE, cursor.as_deref(), 40).await.unwrap();
        let new = keys.into_iter().filter(|key| seen.insert(key.execution_id));
        engine.commit(new.map(Record::Idempotency).map(deletion).collect()).await;
        cursor = next;
        if cursor.is_none() {
            break;
        }
    }
    assert_eq!((seen.len(), engine.store.scan_idempotency(ONE, None, 40).await.unwrap()), (150, (Vec::new(), None)));
}

pub async fn a_new_store_remembers_its_format<P: TestStore>() {
    let test_store = P::fresh();
    let store = Engine::at(&test_store).await.store;
    assert_eq!(store.prepare(&PartitionConfig::default()).await.unwrap().born_format, 8);
    assert_eq!(store.format().await.unwrap(), 8);
}
