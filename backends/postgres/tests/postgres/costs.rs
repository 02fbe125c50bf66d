//! Counts the pages, rows and log records of the store's statements, each test on a server of its own.
#![expect(clippy::print_stdout, reason = "`--nocapture` shows the counts")]

use crate::support::{Engine, TestSchema, claim_all, engine, number, unpacked};
use leasehold_backend::ReadyGroup;
use leasehold_backend::prelude::*;
use leasehold_backend_suite::{create_command, kept};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::decision::{BlobWrite, Change, ChangeSet};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, BlobKind, RecordKey};
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::Executor;
use sqlx::postgres::PgConnection;

/// Only the store's statements quote the schema.
const PAGES: &str =
    r#"SELECT sum(shared_blks_hit + shared_blks_read)::int8 FROM pg_stat_statements WHERE query LIKE '%"counted".%'"#;
const RECORDS: &str = r#"SELECT sum(wal_records)::int8 FROM pg_stat_statements WHERE query LIKE '%"counted".%'"#;

async fn counted() -> (Postgres, TestSchema, Engine, PgConnection) {
    let settings = [("shared_preload_libraries", "'pg_stat_statements'"), ("autovacuum", "off")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let server = Postgres::start(&PostgresConfig { settings, ..PostgresConfig::default() }).unwrap();
    let place = TestSchema { url: server.url(), schema: "counted".to_owned() };
    let (engine, mut raw) = (engine(&place).await, place.raw().await);
    raw.execute("CREATE EXTENSION pg_stat_statements").await.unwrap();
    (server, place, engine, raw)
}

async fn pages<T>(raw: &mut PgConnection, work: impl Future<Output = T>) -> i64 {
    let before = number(raw, PAGES).await;
    Box::pin(work).await;
    number(raw, PAGES).await - before
}

#[tokio::test]
async fn a_snapshot_that_is_held_for_100_000_commits_slows_nothing() {
    // Leaves the dead versions of so many commits, each with a pack.
    const COMMITS: &str = "UPDATE heads SET seq = seq + 100000 WHERE committer = 0; \
        UPDATE claims SET seq = seq + 100000 WHERE partition = 1; \
        INSERT INTO heads SELECT node, n, 0, 0, 0 FROM nodes, generate_series(0, 99999) AS n; \
        INSERT INTO claims SELECT n, 1 FROM generate_series(0, 99999) AS n; \
        DELETE FROM heads WHERE committer = 0 AND seq < 100000; \
        DELETE FROM claims WHERE partition = 1 AND seq < 100000";
    let (_server, place, mut engine, mut raw) = counted().await;
    raw.execute("VACUUM ANALYZE heads, claims").await.unwrap();
    let mut backup = place.raw().await;
    backup.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await.unwrap();
    // Even rounds make the plans.
    for round in 0..4 {
        if round == 1 {
            raw.execute(COMMITS).await.unwrap();
            engine.batches += 100_000;
        } else if round == 2 {
            // Autovacuum finds few live rows in a large index, for which the planner prefers a bitmap scan.
            raw.execute("VACUUM ANALYZE heads, claims").await.unwrap();
        }
        let ids = engine.created([1; 4]).await;
        let changes = vec![engine.create(engine.id(1))];
        let mut beside = engine.batch(changes);
        beside.seq = round;
        let costs = [
            pages(&mut raw, engine.created([1])).await,
            pages(&mut raw, async { engine.store.commit_as(1, &beside).await.unwrap() }).await,
            pages(&mut raw, claim_all(&mut engine, &ids)).await,
            pages(&mut raw, engine.exists(ids[0])).await,
            pages(&mut raw, unpacked(&engine, &mut place.raw().await)).await,
            pages(&mut raw, engine.take(&[1])).await,
        ];
        println!("pages of a create, one of another committer, a pack, a load, an unpacking and a takeover: {costs:?}");
        let is_cheap = costs.iter().zip([60, 60, 60, 20, 200, 200]).all(|(cost, most)| (1..=most).contains(cost));
        assert!(is_cheap || round % 2 == 0, "round {round}: {costs:?}");
    }
}

#[tokio::test]
async fn commits_of_a_hundred_shapes_share_few_statements() {
    let (_server, _place, mut engine, mut raw) = counted().await;
    let made = |id: u128| kept::made(kept::payload(id, vec![1]));
    let (mut first, mut next) = (0, 200);
    engine.commit(vec![(1, ChangeSet { changes: (first..next).map(made).collect(), ..ChangeSet::default() })]).await;
    for shape in 0..100 {
        let (inserts, deletes) = (1 + shape % 5, shape / 5 % 5);
        let mut set = if shape < 50 { engine.create(engine.id(1)).1 } else { ChangeSet::default() };
        set.changes.extend((next..next + inserts).map(made));
        let deleted = |change: Change| Change { key: change.key, old: change.new, new: None };
        set.changes.extend((first..first + deletes).map(made).map(deleted));
        if shape / 25 % 2 == 1 {
            let key = BlobKey { execution: engine.id(1).uuid(), kind: BlobKind::Payload };
            set.blobs.push(BlobWrite { key, bytes: None });
        }
        engine.commit(vec![(1, set)]).await;
        (first, next) = (first + deletes, next + inserts);
    }
    assert_eq!(number(&mut raw, "SELECT count(*) FROM kept").await, 300);
    assert_eq!(number(&mut raw, "SELECT count(*) FROM executions").await, 50);
    let statements = number(&mut raw, "SELECT count(*) FROM pg_stat_statements WHERE query LIKE 'WITH head AS%'").await;
    assert!((32..=36).contains(&statements), "{statements}");
}

/// Takes executions with a key and a kept record through their life. Returns the pages of each step for each key.
async fn life(engine: &mut Engine, raw: &mut PgConnection, count: usize) -> [i64; 5] {
    let ids: Vec<_> = (0..count).map(|_| engine.id(1)).collect();
    let mut creates = Vec::new();
    for id in &ids {
        let mut create = create_command(*id);
        create.idempotency_key = Some(id.to_string().into());
        let mut changes = engine.decide(create).1;
        changes.changes.push(kept::made(kept::payload(id.uuid().as_u128(), vec![1])));
        creates.push((1, changes));
    }
    let mut keys: Vec<_> = creates.iter().flat_map(|(_, set)| &set.changes).map(|change| change.key.clone()).collect();
    keys.retain(|key| !matches!(key, RecordKey::Lane(_)));
    assert_eq!(keys.len(), 3 * count);
    let blobs: Vec<_> = ids.iter().map(|id| BlobKey { execution: id.uuid(), kind: BlobKind::Payload }).collect();
    let created = pages(raw, engine.commit(creates)).await;
    let group = ReadyGroup { lane_id: LaneId::new("default"), requirements: CapabilitySet::EMPTY };
    let scan = async {
        assert_eq!(engine.store.scan_ready(Partition::flow(1), &group, None, 256).await.unwrap().len(), count);
    };
    let scanned = pages(raw, scan).await;
    assert!((1..=80).contains(&scanned), "a scan took {scanned} pages");
    let claimed = pages(raw, claim_all(engine, &ids)).await;
    let ends = ids.iter().map(|id| engine.complete(*id)).collect();
    let ended = pages(raw, engine.commit(ends)).await;
    let mut records = Vec::new();
    let load = async { records = engine.store.load(Partition::flow(1), &keys, &blobs).await.unwrap().records };
    let loaded = pages(raw, load).await;
    let removal = ChangeSet {
        changes: keys.into_iter().zip(records).map(|(key, old)| Change { key, old, new: None }).collect(),
        blobs: blobs.into_iter().map(|key| BlobWrite { key, bytes: None }).collect(),
        ..ChangeSet::default()
    };
    let removed = pages(raw, engine.commit(vec![(1, removal)])).await;
    [created, claimed, ended, loaded, removed].map(|pages| pages / (4 * count as i64))
}

#[tokio::test]
async fn plans_that_were_made_for_empty_tables_stay_good() {
    const GROW: &str = "CREATE TEMP TABLE n AS SELECT n, md5(n::text)::uuid AS id FROM generate_series(1, 20000) AS n; \
        INSERT INTO executions SELECT 1, id, '', '', '', n, '', 0, '', '', '', n, n, NULL, NULL, NULL, '' FROM n; \
        INSERT INTO executions_done SELECT 1, id, '', '', '', n, '', 0, '', n, n, '' FROM n; \
        INSERT INTO idempotency SELECT 1, 'tests', id, 1, id, n FROM n; \
        INSERT INTO blobs SELECT id, 1, 'payload', '' FROM n; INSERT INTO kept SELECT 1, uuid_send(id), '' FROM n";
    let (_server, _, mut engine, mut raw) = counted().await;
    // The lane is new only once, which takes another statement.
    life(&mut engine, &mut raw, 1).await;
    raw.execute("VACUUM ANALYZE executions, executions_done, idempotency, blobs, kept").await.unwrap();
    for count in [1, 2] {
        life(&mut engine, &mut raw, count).await;
    }
    raw.execute(GROW).await.unwrap();
    for count in [2, 1] {
        let costs = life(&mut engine, &mut raw, count).await;
        println!("pages for each key of a create, a claim, an end, a load and a removal: {costs:?}");
        assert!(costs.iter().all(|cost| (1..=20).contains(cost)), "{count}: {costs:?}");
    }
}

#[tokio::test]
async fn a_drain_takes_at_most_2_4_rows_and_5_log_records() {
    let (_server, _, mut engine, mut raw) = counted().await;
    // In a backlog all claims of a commit lie in one partition.
    for together in [16, 128] {
        let ids = engine.created((0..1024).map(|number| number / together % 8)).await;
        let (stats, records) = (engine.store.stats(), number(&mut raw, RECORDS).await);
        for slots in ids.chunks(128) {
            claim_all(&mut engine, slots).await;
            let ends = slots.iter().map(|id| engine.complete(*id)).collect();
            engine.commit(ends).await;
        }
        let after = engine.store.stats();
        let rows = after.rows_written - stats.rows_written + after.commits - stats.commits;
        let records = number(&mut raw, RECORDS).await - records;
        println!("{rows} rows and {records} log records for 1,024 executions, {together} in a partition");
        assert!(rows * 10 <= 24 * 1024 && (1024..=5 * 1024).contains(&records), "{rows} rows, {records} records");
    }
}
