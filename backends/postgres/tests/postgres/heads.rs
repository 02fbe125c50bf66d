//! Tests several committers of one node: beside each other, under takeovers and through the switch.

use crate::fencing::stuck;
use crate::support::{Engine, TestSchema, claim_all, engine, number, unpacked};
use leasehold_backend::PartOutcome::{Applied, Refused};
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Owner, PartOutcome};
use leasehold_backend_suite::{Older, TTL_MS};
use leasehold_core::partition::Partition;
use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Executor};
use std::sync::Arc;
use tokio::task::JoinHandle;

/// Returns a batch of this number with one create.
fn create(engine: &mut Engine, partition: u16, seq: u64) -> Batch {
    let changes = vec![engine.create(engine.id(partition))];
    Batch { seq, ..engine.batch(changes) }
}

async fn commit(engine: &mut Engine, committer: usize, partition: u16, seq: u64) -> PartOutcome {
    let batch = create(engine, partition, seq);
    engine.store.commit_as(committer, &batch).await.unwrap().remove(0)
}

/// Sends the first create of partition 7. It stays open past its head until the returned connection is dropped.
async fn hold(place: &TestSchema, engine: &Engine, committer: usize, batch: &Batch) -> (PgConnection, JoinHandle<()>) {
    let mut raw = place.raw().await;
    raw.execute("BEGIN; INSERT INTO lanes VALUES ('default', 7, '', 0)").await.unwrap();
    let (store, batch) = (Arc::clone(&engine.store), batch.clone());
    let task = tokio::spawn(async move { assert_eq!(store.commit_as(committer, &batch).await.unwrap(), [Applied]) });
    stuck(place, 1).await;
    (raw, task)
}

#[tokio::test]
async fn while_one_commit_is_held_three_others_end() {
    let place = TestSchema::fresh();
    let mut engine = engine(&place).await;
    assert_eq!((engine.store.committers_max(), engine.store.committers_of(Partition::flow(0))), (4, 0..4));
    let [held, one, two, three] = [7, 1, 2, 3].map(|partition| create(&mut engine, partition, 0));
    let ((lock, task), store) = (hold(&place, &engine, 0, &held).await, &engine.store);
    let others = tokio::try_join!(store.commit_as(1, &one), store.commit_as(2, &two), store.commit_as(3, &three));
    assert_eq!((others.unwrap(), task.is_finished()), ((vec![Applied], vec![Applied], vec![Applied]), false));
    drop(lock);
    task.await.unwrap();
}

#[tokio::test]
async fn a_taker_waits_for_each_committer_and_fences_all() {
    for committer in [0, 3] {
        let place = TestSchema::fresh();
        let (mut giver, taker) = (engine(&place).await, Engine::with(&place, 2, &[]).await);
        giver.clock.advance(500);
        let held = create(&mut giver, 7, 0);
        let (lock, task) = hold(&place, &giver, committer, &held).await;
        let given = [Owner { partition: Partition::flow(7), node: giver.node, epoch: giver.epochs[&7] }];
        let release = async {
            stuck(&place, 2).await;
            drop(lock);
        };
        let taken = tokio::join!(taker.store.membership().unwrap().take_given(taker.node, 1, &given, 0), release).0;
        task.await.unwrap();
        assert_eq!(taken.unwrap()[0].time, held.parts[0].time);
        let fenced = "SELECT count(*) FROM heads JOIN nodes USING (node, fence) WHERE committer < 4";
        assert_eq!(number(&mut place.raw().await, fenced).await, 8);
        assert_eq!(commit(&mut giver, committer, 7, 1).await, Refused);
        assert_eq!(commit(&mut giver, 1, 6, 0).await, Applied);
    }
}

#[tokio::test]
async fn a_burial_fences_each_committer_and_keeps_what_landed_until_the_node_is_forgotten() {
    let place = TestSchema::fresh();
    let mut engine = engine(&place).await;
    let (batch, mut raw) = (create(&mut engine, 1, 0), place.raw().await);
    engine.store.commit_as(2, &batch).await.unwrap();
    engine.store.register_node(engine.node, TTL_MS).await.unwrap();
    assert_eq!(number(&mut raw, "SELECT count(*) FROM heads").await, 5, "a repeat adds none");
    raw.execute("SET session_replication_role = replica; UPDATE nodes SET dead = true").await.unwrap();
    assert_eq!(commit(&mut engine, 2, 1, 1).await, Refused);
    assert_eq!(engine.store.landed_as(2, &batch).await.unwrap(), [true]);
    raw.execute("DELETE FROM nodes").await.unwrap();
    assert_eq!(number(&mut raw, "SELECT count(*) FROM heads").await, 0);
}

#[tokio::test]
async fn each_committer_learns_its_own_unknown_outcome() {
    let place = TestSchema::fresh();
    let mut engine = engine(&place).await;
    let [arrived, lost, late] = [1, 2, 3].map(|partition| create(&mut engine, partition, 0));
    engine.store.commit_as(1, &arrived).await.unwrap();
    engine.take(&[1, 2, 3]).await;
    assert_eq!(engine.store.commit_as(3, &late).await.unwrap(), [Refused]);
    assert_eq!(commit(&mut engine, 0, 0, 0).await, Applied);
    for (committer, batch, has_landed) in [(3, late, false), (2, lost, false), (1, arrived, true)] {
        assert_eq!(engine.store.landed_as(committer, &batch).await.unwrap(), [has_landed]);
        assert_eq!(commit(&mut engine, committer, 1, has_landed.into()).await, Applied);
    }
}

#[tokio::test]
async fn a_node_commits_no_more_once_the_store_has_lost_a_step_of_another_head() {
    for loss in ["UPDATE heads SET seq = 0 WHERE committer = 0", "UPDATE heads SET seq = 0 WHERE committer = 4"] {
        let place = TestSchema::fresh();
        let (mut engine, mut raw) = (engine(&place).await, place.raw().await);
        // The second round shows that the node has heard of the first.
        for _ in 0..2 {
            let ids = engine.created([1; 4]).await;
            claim_all(&mut engine, &ids).await;
            unpacked(&engine, &mut raw).await;
        }
        raw.execute(loss).await.unwrap();
        assert_eq!(commit(&mut engine, 1, 1, 0).await, Refused);
        assert_eq!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_node_keeps_its_count_and_its_unknown_outcome_through_a_switch_by_another() {
    let place = TestSchema::of_format(4).await;
    let mut engine = engine(&place).await;
    let changes = [1, 2].map(|partition| engine.create(engine.id(partition))).to_vec();
    let batch = engine.batch(changes);
    // Under format 4, a 0.5.0 node records this batch in its own row.
    place.raw().await.execute("UPDATE nodes SET commit_seq = 1, refused = '{2}'").await.unwrap();

    place.open(&engine.clock).await.unwrap().switch_format(&[]).await.unwrap();
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [true, false]);
    assert_eq!(commit(&mut engine, 0, 3, 1).await, Applied);
    assert_eq!(commit(&mut engine, 3, 4, 0).await, Applied);
}

#[tokio::test]
async fn a_node_on_format_6_has_all_committers_before_and_after_the_switch() {
    let place = TestSchema::of_format(6).await;
    let mut engine = engine(&place).await;
    assert_eq!(engine.store.committers_of(Partition::flow(1)), 0..4);
    assert_eq!(commit(&mut engine, 3, 1, 0).await, Applied);
    place.open(&engine.clock).await.unwrap().switch_format(&[]).await.unwrap();
    assert_eq!(commit(&mut engine, 3, 1, 1).await, Applied);
}

#[tokio::test]
async fn a_role_that_served_before_the_switch_serves_after_it() {
    let place = TestSchema::of_format(4).await;
    let (name, mut raw) = (&place.schema, place.raw().await);
    let grants = format!(
        "CREATE ROLE {name} LOGIN; GRANT USAGE ON SCHEMA {name} TO {name}; \
        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {name} TO {name}"
    );
    raw.execute(AssertSqlSafe(grants)).await.unwrap();
    let mut url = url::Url::parse(&place.url).unwrap();
    url.set_username(name).unwrap();
    let mut engine = engine(&TestSchema { url: url.into(), schema: name.clone() }).await;
    place.open(&engine.clock).await.unwrap().switch_format(&[]).await.unwrap();
    let ids = engine.created([1; 4]).await;
    claim_all(&mut engine, &ids).await;
    engine.neighbour(2, &[9]).await.created([9]).await;
}
