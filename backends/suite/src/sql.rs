//! Tests the stores whose tables other programs can write: damaged rows, lost rows and the inbox.
//!
//! The tests change the tables with plain SQL, as an operator or an application could, and use [`Engine`] as a stand-in
//! for a node. A *kept* record is a row of the table `kept`, which holds opaque bytes under a name.

use crate::{Engine, SqlTestStore, create_command, kept};
use leasehold_backend::prelude::*;
use leasehold_backend::{INBOX_PAGE_BYTES, PartOutcome, StoreError};
use leasehold_core::command::{Admit, AdmitOutcome, CreateOutcome, PAYLOAD_BYTES_MAX};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{RecordKey, RecordKind};

pub async fn a_damaged_record_is_reported_with_its_table_and_id<P: SqlTestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.created([1]).await[0];
    test_store.execute(P::DAMAGE_EXECUTIONS).await;
    test_store.execute("UPDATE lanes SET state = 'odd'").await;
    let error = engine.store.load(Partition::flow(1), &[RecordKey::Execution(id.uuid())], &[]).await.unwrap_err();
    assert!(matches!(error, StoreError::Corrupt(_)));
    assert!(error.to_string().contains("executions") && error.to_string().contains(&id.to_string()), "{error}");
    let error = engine.store.list_executions(Partition::flow(1), None, 10).await.unwrap_err();
    assert!(error.to_string().contains(&id.to_string()), "{error}");
    let error =
        engine.store.load(Partition::flow(1), &[RecordKey::Lane(LaneId::new("default"))], &[]).await.unwrap_err();
    assert!(error.to_string().contains("lanes") && error.to_string().contains("odd"), "{error}");
}

pub async fn a_damaged_kept_record_is_reported_with_its_partition_and_name<P: SqlTestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let sound = kept::suspended(1, 1);
    kept::write(&mut engine, 5, [sound.clone(), kept::suspended(1, 0xab)].map(kept::made).to_vec()).await;
    let key = kept::suspended(1, 0xab).key();
    for damage in P::DAMAGE_KEPT {
        test_store.execute(damage).await;
        for error in [
            engine.store.load(Partition::flow(5), &[sound.key(), key.clone()], &[]).await.unwrap_err(),
            engine
                .store
                .scan_kept(Partition::flow(5), RecordKind::Suspended.into(), Some(&sound.key()), 10)
                .await
                .unwrap_err(),
        ] {
            assert!(matches!(error, StoreError::Corrupt(_)), "{error:?}");
            // The error names the partition and the record. The record's name consists of a byte for its kind, the time
            // of the suspension and the execution's id.
            let row_name = format!("kept[5/078000000000000001{:032x}]", 0xab);
            assert!(error.to_string().contains(&row_name), "{damage}: {error}");
        }
        // A load that does not include the damaged record still works.
        assert_eq!(
            engine.store.load(Partition::flow(5), &[sound.key()], &[]).await.unwrap().records,
            [Some(sound.clone())]
        );
    }
}

pub async fn a_change_of_a_record_the_store_lost_is_corruption_and_leaves_nothing<P: SqlTestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let ids = engine.created([1, 2]).await;

    // One of the two executions disappears, so the batch that claims both must write nothing.
    test_store.execute("DELETE FROM executions WHERE partition = 1").await;
    let changes = ids.iter().map(|id| engine.claim(*id)).collect();
    let batch = engine.batch(changes);
    let error = engine.send(&batch).await.unwrap_err();
    assert!(matches!(&error, StoreError::Corrupt(_)), "{error:?}");
    assert!(error.to_string().contains("executions"), "{error}");
    assert_eq!(engine.store.stored_index(ids[1]).await.unwrap().unwrap().queue, "ready");
}

pub async fn an_inbox_entry_leaves_with_the_commit_that_creates_its_execution<P: SqlTestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.id(2);
    test_store.leave_in_inbox(&create_command(id)).await;
    let entry = engine.store.inbox_of(id).await.unwrap().unwrap();

    // `Admit` creates the entry's execution, and deletes the entry in the same commit.
    let (partition, changes, outcome) = engine.decide(Admit::new(entry.number, id, &entry.create));
    assert!(matches!(outcome, AdmitOutcome::Admitted(CreateOutcome::Created { .. })), "{outcome:?}");
    engine.commit(vec![(partition, changes)]).await;
    assert_eq!(engine.inbox().await, []);
    assert_eq!(engine.store.inbox_of(id).await.unwrap(), None);
    assert_eq!(engine.store.list_executions(Partition::flow(2), None, 10).await.unwrap().len(), 1);
}

pub async fn an_inbox_entry_stays_where_its_partition_has_another_owner<P: SqlTestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.id(2);
    test_store.leave_in_inbox(&create_command(id)).await;
    let entry = engine.store.inbox_of(id).await.unwrap().unwrap();
    let (partition, changes, _) = engine.decide(Admit::new(entry.number, id, &entry.create));
    let batch = engine.batch(vec![(partition, changes)]);
    // The new epoch makes the batch outdated.
    engine.take(&[2]).await;
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Refused]);
    assert_eq!(engine.inbox().await, [id]);
}

pub async fn inbox_pages_go_by_number_and_are_bounded_in_rows_and_bytes<P: SqlTestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    let ids: Vec<_> = (0..9).map(|index| engine.id(index % 3)).collect();
    for id in &ids {
        let mut create = create_command(*id);
        create.input_payload = vec![1; PAYLOAD_BYTES_MAX].into();
        test_store.leave_in_inbox(&create).await;
    }

    let first = engine.store.inbox(None, 2).await.unwrap();
    assert_eq!(first.iter().map(|entry| entry.execution).collect::<Vec<_>>(), ids[..2]);

    // The payloads are so large that the limit in bytes shortens the remaining pages.
    let mut seen = 2;
    let mut after = Some(first[1].number);
    loop {
        let page = engine.store.inbox(after, 100).await.unwrap();
        let Some(last) = page.last() else { break };
        after = Some(last.number);
        assert!(page.iter().map(|entry| entry.create.len()).sum::<usize>() <= INBOX_PAGE_BYTES);
        for entry in page {
            assert_eq!(entry.execution, ids[seen]);
            seen += 1;
        }
    }
    assert_eq!(seen, ids.len());
}

pub async fn an_inbox_number_is_never_used_twice<P: SqlTestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    let mut last = 0;
    for _ in 0..3 {
        test_store.leave_in_inbox(&create_command(engine.id(0))).await;
        let entry = engine.store.inbox(None, 1).await.unwrap().remove(0);
        assert!(entry.number > last);
        last = entry.number;
        test_store.execute("DELETE FROM inbox").await;
    }
}
