//! Tests that no read can tell a claim in a pack from one in its row.

use crate::fencing::stuck;
use crate::support::{Engine, TestSchema, claim_all, engine, number, unpacked};
use leasehold_backend::prelude::*;
use leasehold_backend::{AuditCursor, Entropy, HeadLimits, JointReads, ReadyGroup, SeededEntropy};
use leasehold_backend_suite::{START, create_command, kept};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::RenewLease;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKey};
use leasehold_postgres::PostgresBackend;
use sqlx::Executor;
use std::sync::Arc;

const HOME: Partition = Partition::flow(1);
const IN_ROWS: &str = "SELECT count(*) FROM executions WHERE public_state = 'active'";
const READS: usize = 12;

/// Returns the answer of one of the reads that see open executions.
async fn answer(store: &PostgresBackend, read: usize, ids: &[ExecutionId], limit: usize) -> String {
    let group = ReadyGroup { lane_id: LaneId::new("default"), requirements: CapabilitySet::EMPTY };
    let keys: Vec<_> = ids.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
    let mut limits = HeadLimits::default();
    (limits.active, limits.groups, limits.due) = (limit, limit, limit);
    match read {
        0 => format!("{:?}", store.load(HOME, &keys, &[]).await.unwrap()),
        1 => format!("{:?}", store.ready_groups(HOME, None, limit).await.unwrap()),
        2 => format!("{:?}", store.scan_ready(HOME, &group, None, limit).await.unwrap()),
        3 => format!("{:?}", store.scan_eligible(HOME, &group.lane_id, limit).await.unwrap()),
        4 => format!("{:?}", store.scan_active(HOME, None, limit).await.unwrap()),
        5 => format!("{:?}", store.scan_active(HOME, Some(ids[2].uuid()), limit).await.unwrap()),
        6 => format!("{:?}", store.list_executions(HOME, None, limit).await.unwrap()),
        7 => format!("{:?}", store.list_newest(false, None, limit).await.unwrap()),
        8 => format!("{:?}", store.list_expired_leases(START.plus(90_000), None, limit).await.unwrap()),
        9 => format!("{:?}", store.stored_index(ids[2]).await.unwrap()),
        10 => format!("{:?}", store.read_heads(&[Partition::flow(2), HOME], &limits).await.unwrap()),
        _ => format!("{:?}", store.read_queues(&[Partition::flow(2), HOME], &group, limit).await.unwrap()),
    }
}

fn renew(engine: &mut Engine, execution_id: ExecutionId) -> (u16, ChangeSet) {
    let execution = engine.execution(execution_id);
    let (attempt_index, fence) = (execution.current_attempt_index(), execution.lease.as_ref().unwrap().fence().into());
    let (partition, changes, _) =
        engine.decide(RenewLease { execution_id, attempt_index, fence, lease_ttl_ms: 40_000 });
    (partition, changes)
}

async fn assert_stored(engine: &Engine, ids: &[ExecutionId]) {
    let mut known: Vec<_> = ids.iter().map(|id| engine.execution(*id)).collect();
    known.sort_by_key(|execution| execution.id.uuid());
    assert_eq!(engine.store.list_executions(HOME, None, 1000).await.unwrap(), known);
    known.retain(|execution| execution.vector().is_active());
    assert_eq!(engine.store.scan_active(HOME, None, 1000).await.unwrap(), known);
}

#[tokio::test]
async fn reads_and_the_view_answer_as_a_store_without_packs_does() {
    let (plain, packed) = (TestSchema::fresh(), TestSchema::fresh());
    let mut engines = [engine(&plain).await, engine(&packed).await];
    let mut ids = Vec::new();
    // A claim that is committed alone goes to its row.
    for (engine, claims_per_commit) in engines.iter_mut().zip([1, usize::MAX]) {
        ids = engine.created([1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2]).await;
        // The claim of the last removes a timer, so it goes to its row.
        for (lane, deadline) in [("a", None), ("z", None), ("default", Some(START.plus(60_000)))] {
            let mut create = create_command(engine.id(1));
            (create.lane_id, create.execution_deadline_at) = (LaneId::new(lane), deadline);
            ids.push(create.execution_id);
            let (partition, changes, _) = engine.decide(create);
            engine.commit(vec![(partition, changes)]).await;
        }
        for claims in ids[2..].chunks(claims_per_commit) {
            claim_all(engine, claims).await;
        }
        let end = engine.complete(ids[3]);
        engine.commit(vec![end]).await;
    }
    for read in 0..READS {
        for limit in [99, 3] {
            assert_eq!(
                answer(&engines[1].store, read, &ids, limit).await,
                answer(&engines[0].store, read, &ids, limit).await
            );
        }
    }
    let (mut before, mut raw) = (plain.raw().await, packed.raw().await);
    let table = "SELECT sum(hashtext(e::text)) FROM executions AS e";
    let expected = number(&mut before, table).await;
    assert_eq!((number(&mut before, IN_ROWS).await, number(&mut raw, IN_ROWS).await), (12, 1));
    assert_eq!(number(&mut raw, "SELECT sum(hashtext(e::text)) FROM executions_now AS e").await, expected);
    assert!(engines[1].store.audit(&AuditCursor::default()).await.unwrap().flaws.is_empty());
    unpacked(&engines[1], &mut raw).await;
    assert_eq!(number(&mut raw, table).await, expected, "after a second the table has caught up");
}

#[tokio::test]
async fn any_order_of_claims_renewals_ends_takeovers_and_seconds_reads_back() {
    let place = TestSchema::fresh();
    let (mut engine, entropy) = (engine(&place).await, SeededEntropy::new(3));
    let ids = engine.created([1; 200]).await;
    let (mut ready, mut running) = (ids.clone(), Vec::new());
    let below = |bound: u64| (entropy.next_u64() % bound) as usize;
    while !ready.is_empty() {
        let ended: Vec<_> = running.extract_if(.., |_| below(4) == 0).collect();
        let mut changes: Vec<_> = ended.into_iter().map(|id| engine.complete(id)).collect();
        changes.extend(running.iter().filter(|_| below(25) == 0).map(|id| renew(&mut engine, *id)));
        for id in ready.split_off(ready.len().saturating_sub([0, 0, 1, 4, 5, 6, 30][below(7)])) {
            changes.push(engine.claim(id));
            running.push(id);
        }
        match below(8) {
            0 => engine.take(&[1]).await,
            // The unpacking races with the commit.
            1 | 2 => engine.clock.advance(1000),
            _ => {}
        }
        engine.commit(changes).await;
        assert_stored(&engine, &ids).await;
    }
}

#[tokio::test]
async fn an_ended_member_that_comes_back_is_not_overridden() {
    let place = TestSchema::fresh();
    let mut engine = engine(&place).await;
    let ids = engine.created([1; 4]).await;
    let ready = engine.execution(ids[0]);
    claim_all(&mut engine, &ids).await;
    let end = engine.complete(ids[0]);
    engine.commit(vec![end]).await;
    let old = Record::Execution(engine.execution(ids[0]));
    let replay = Change { key: old.key(), old: Some(old), new: Some(Record::Execution(Arc::clone(&ready))) };
    engine.adopt(ready);
    engine.commit(vec![(1, ChangeSet { changes: vec![replay], ..ChangeSet::default() })]).await;
    assert_stored(&engine, &ids).await;
}

#[tokio::test]
async fn a_taker_moves_the_claims_of_a_killed_node_to_their_rows() {
    let place = TestSchema::fresh();
    let (mut killed, mut taker) = (engine(&place).await, Engine::with(&place, 2, &[]).await);
    let (ids, mut raw) = (killed.created([1; 5]).await, place.raw().await);
    claim_all(&mut killed, &ids).await;
    taker.store.bury_node(killed.node, true).await.unwrap();
    assert_eq!(number(&mut raw, IN_ROWS).await, 0);
    taker.take(&[1]).await;
    assert_eq!(number(&mut raw, IN_ROWS).await, 5);
    assert_stored(&killed, &ids).await;
}

#[tokio::test]
async fn a_pack_stays_while_the_row_of_a_member_is_locked() {
    let place = TestSchema::fresh();
    let (mut engine, mut raw) = (engine(&place).await, place.raw().await);
    let ids = engine.created([1; 5]).await;
    claim_all(&mut engine, &ids).await;
    raw.execute("BEGIN; SELECT FROM executions LIMIT 1 FOR UPDATE").await.unwrap();
    engine.clock.advance(1000);
    while number(&mut raw, IN_ROWS).await < 4 {}
    assert_stored(&engine, &ids).await;
    raw.execute("ROLLBACK").await.unwrap();
    unpacked(&engine, &mut raw).await;
    assert_eq!(number(&mut raw, IN_ROWS).await, 5);
}

#[tokio::test]
async fn a_commit_that_waits_for_an_unpacking_has_the_last_word() {
    // Holds the statement at its commit.
    const HOLD: &str = "CREATE TABLE gate (); \
        CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN \
            LOCK gate; RETURN NULL; END $$; \
        CREATE CONSTRAINT TRIGGER hold AFTER UPDATE ON heads INITIALLY DEFERRED \
            FOR EACH ROW WHEN (NEW.committer = 4) EXECUTE FUNCTION hold()";
    for (renewals, claims) in [(2, 0), (0, 8), (0, 0)] {
        let place = TestSchema::fresh();
        let (mut engine, mut raw) = (engine(&place).await, place.raw().await);
        let ids = engine.created([1, 2].repeat(9)).await;
        claim_all(&mut engine, &ids[..10]).await;
        raw.execute(HOLD).await.unwrap();
        raw.execute("BEGIN; LOCK gate").await.unwrap();
        engine.clock.advance(1000);
        stuck(&place, 1).await;
        let mut changes = vec![engine.complete(ids[6]), engine.complete(ids[8])];
        changes.extend(ids[..renewals].iter().map(|id| renew(&mut engine, *id)));
        changes.extend(ids[10..10 + claims].iter().map(|id| engine.claim(*id)));
        let release = async {
            stuck(&place, 2).await;
            drop(raw);
        };
        tokio::join!(engine.commit(changes), release);
        assert_stored(&engine, &ids.into_iter().step_by(2).collect::<Vec<_>>()).await;
    }
}

#[tokio::test]
async fn a_pack_of_ended_members_stays_until_one_is_removed() {
    let place = TestSchema::fresh();
    let (mut engine, mut raw) = (engine(&place).await, place.raw().await);
    let ids = engine.created([[1; 4], [2; 4]].concat()).await;
    claim_all(&mut engine, &ids).await;
    let ends = ids[..4].iter().map(|id| engine.complete(*id)).collect();
    engine.commit(ends).await;
    engine.clock.advance(1000);
    while number(&mut raw, IN_ROWS).await < 4 {}
    let copies = "SELECT sum(cardinality(records)) FROM claims";
    assert_eq!(number(&mut raw, copies).await, 4);
    let old = Record::Execution(engine.execution(ids[0]));
    kept::write(&mut engine, 1, vec![Change { key: old.key(), old: Some(old), new: None }]).await;
    assert_eq!(number(&mut raw, copies).await, 0);
}

#[tokio::test]
async fn a_pack_of_many_pages_reads_back_and_is_not_rewritten_for_a_few_claims() {
    let place = TestSchema::fresh();
    let (mut engine, mut raw) = (engine(&place).await, place.raw().await);
    let ids = engine.created([1; 270]).await;
    for (claims, in_rows) in [(0..100, 0), (100..104, 4), (104..270, 14)] {
        claim_all(&mut engine, &ids[claims]).await;
        assert_eq!(number(&mut raw, IN_ROWS).await, in_rows);
    }
    assert_stored(&engine, &ids).await;
    engine.take(&[1]).await;
    assert_eq!(number(&mut raw, IN_ROWS).await, 270);
    assert_stored(&engine, &ids).await;
}
