//! Tests the columns that operators read, and damaged rows.

use crate::support::{engine, raw_options};
use leasehold_backend::prelude::*;
use leasehold_backend::{Clock, StoreError};
use leasehold_backend_suite::kept;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{KeptKind, RecordKey};
use sqlx::{ConnectOptions, Connection, Executor};
use tempfile::tempdir;

#[tokio::test]
async fn a_damaged_record_is_reported_with_its_table_and_id() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    let id = engine.created([1]).await[0];
    let mut raw = raw_options(&folder.path().join("store.db")).connect().await.unwrap();
    raw.execute("UPDATE executions SET record = x'01ff'; UPDATE lanes SET state = 'odd'").await.unwrap();
    raw.close().await.unwrap();
    let error = engine.store.load(Partition::flow(1), &[RecordKey::Execution(id.uuid())], &[]).await.unwrap_err();
    assert!(matches!(error, StoreError::Corrupt(_)));
    assert!(error.to_string().contains("executions") && error.to_string().contains(&id.to_string()), "{error}");
    let error = engine.store.list_executions(Partition::flow(1), None, 10).await.unwrap_err();
    assert!(error.to_string().contains(&id.to_string()), "{error}");
    let error =
        engine.store.load(Partition::flow(1), &[RecordKey::Lane(LaneId::new("default"))], &[]).await.unwrap_err();
    assert!(error.to_string().contains("lanes") && error.to_string().contains("odd"), "{error}");
}

#[tokio::test]
async fn a_damaged_kept_record_is_reported_with_its_partition_and_name() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    let sound = kept::suspended(1, 1);
    kept::write(&mut engine, 5, [sound.clone(), kept::suspended(1, 0xab)].map(kept::made).to_vec()).await;
    let key = kept::suspended(1, 0xab).key();
    let mut raw = raw_options(&folder.path().join("store.db")).connect().await.unwrap();
    for damage in [
        "UPDATE kept SET record = x'01ff' WHERE substr(name, -1) = x'ab'",
        "UPDATE kept SET record = (SELECT min(record) FROM kept WHERE substr(name, -1) = x'01') \
         WHERE substr(name, -1) = x'ab'",
        "UPDATE kept SET record = 'text' WHERE substr(name, -1) = x'ab'",
    ] {
        raw.execute(damage).await.unwrap();
        for error in [
            engine.store.load(Partition::flow(5), &[sound.key(), key.clone()], &[]).await.unwrap_err(),
            engine
                .store
                .scan_kept(Partition::flow(5), KeptKind::Suspended.into(), Some(&sound.key()), 10)
                .await
                .unwrap_err(),
        ] {
            assert!(matches!(error, StoreError::Corrupt(_)), "{error:?}");
            // The byte of the kind, when, who.
            let place = format!("kept[5/078000000000000001{:032x}]", 0xab);
            assert!(error.to_string().contains(&place), "{damage}: {error}");
        }
        // What is not asked for disturbs nobody.
        assert_eq!(
            engine.store.load(Partition::flow(5), &[sound.key()], &[]).await.unwrap().records,
            [Some(sound.clone())]
        );
    }
    raw.close().await.unwrap();
}

#[tokio::test]
async fn operators_find_their_columns_filled() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    let id = engine.created([1]).await[0];
    let claim = engine.claim(id);
    engine.commit(vec![claim]).await;
    let mut raw = raw_options(&folder.path().join("store.db")).connect().await.unwrap();
    let row: (String, String, String, String, String, i64, String) = sqlx::query_as(
        "SELECT namespace, kind, lane, lifecycle_phase, public_state, lease_expires_at, worker_instance FROM executions",
    )
    .fetch_one(&mut raw)
    .await
    .unwrap();
    let expires_at = engine.clock.now().plus(30_000).0;
    let expected = ("tests", "send_mail", "default", "active", "active", expires_at, "worker-1/0001");
    assert_eq!((&*row.0, &*row.1, &*row.2, &*row.3, &*row.4, row.5, &*row.6), expected);
}
