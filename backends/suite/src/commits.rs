//! Tests the commits of a store: which changes it applies, and what it reports about them afterwards.
//!
//! A batch has one [part](leasehold_backend::Part) for each partition that it changes. The store refuses a part unless
//! it has the partition's current epoch and *nonce*, the random number with which the owner took the partition. The
//! tests build their batches with [`Engine`], a minimal stand-in for a node, whose methods name partitions by index.
//!
//! A store answers two questions about an earlier commit:
//!
//! * `landed` says whether each part was applied. A node asks this if the response to its commit never arrived.
//! * `find_lost` says whether a failover or a restore has since lost a part that the store had acknowledged.

use crate::engine::engine_node;
use crate::{Engine, TTL_MS, TestStore};
use leasehold_backend::prelude::*;
use leasehold_backend::{Acknowledged, PartOutcome, Prerequisite, StoreError};
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::Partition;

pub async fn a_part_whose_partition_was_taken_is_refused_and_the_other_goes_through<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let (one, two) = (engine.id(1), engine.id(2));
    let changes = vec![engine.create(one), engine.create(two)];
    let batch = engine.batch(changes);

    // Take partition 2 again, with the nonce 99 and no minimum epoch, so that the batch's second part is outdated.
    engine.store.take_partitions(engine.node, 99, &[Partition::flow(2)], 0).await.unwrap();

    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Applied, PartOutcome::Refused]);
    assert!(engine.exists(one).await);
    assert!(!engine.exists(two).await);
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [true, false]);
}

pub async fn a_part_with_another_nonce_is_refused<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.id(3);
    let changes = vec![engine.create(id)];
    let mut batch = engine.batch(changes);
    batch.parts[0].expected.nonce ^= 1;
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Refused]);
    assert!(!engine.exists(id).await);
}

pub async fn a_batch_sent_twice_is_applied_once<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.id(1);
    let changes = vec![engine.create(id)];
    let batch = engine.batch(changes);
    assert_eq!(engine.store.commit(&batch).await.unwrap(), [PartOutcome::Applied]);
    assert_eq!(engine.store.commit(&batch).await.unwrap(), [PartOutcome::Refused]);
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [true]);
}

pub async fn a_batch_that_never_arrived_has_not_landed<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    engine.created([1]).await;
    let id = engine.id(1);
    let changes = vec![engine.create(id)];
    let batch = engine.batch(changes);
    engine.take(&[1]).await;
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [false]);
    // The takeover has raised the epoch, so the batch is refused if it still arrives.
    assert_eq!(engine.store.commit(&batch).await.unwrap(), [PartOutcome::Refused]);
}

pub async fn an_empty_part_is_a_commit_and_takeovers_do_not_make_it_look_lost<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let create = engine.create(engine.id(1));
    let mut batch = engine.batch(vec![create]);
    batch.parts[0].changes = ChangeSet::default();

    // Claim that the part was acknowledged before it is even sent, which is how a lost commit looks. Only a store that
    // serves a cluster has to detect that.
    let part = Acknowledged { node: batch.node, committer: 0, batch: batch.seq, expected: batch.parts[0].expected };
    if engine.store.membership().is_some() {
        assert_eq!(engine.store.find_lost(&[part]).await.unwrap(), [true]);
    }

    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Applied]);
    for _ in 0..3 {
        assert_eq!(engine.store.find_lost(&[part]).await.unwrap(), [false]);
        engine.take(&[1]).await;
        engine.created([1]).await;
    }
}

pub async fn a_part_is_applied_only_if_the_store_has_its_prerequisite<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    // A prerequisite is an earlier commit that has caused a part's changes. A store for a single node may ignore
    // prerequisites, and a sharded store is never given any.
    if engine.store.membership().is_none() || engine.store.is_sharded() {
        return;
    }

    // Commit the cause in partition 1.
    let create = engine.create(engine.id(1));
    let cause = engine.batch(vec![create]);
    engine.send(&cause).await.unwrap();
    let stored = Acknowledged { node: cause.node, committer: 0, batch: cause.seq, expected: cause.parts[0].expected };

    // Make up two commits that the store does not have: the one after the cause, and one of an unknown node.
    let mut next = Acknowledged { batch: stored.batch + 1, ..stored };
    next.expected.seq += 1;
    let mut of_lost_node = Acknowledged { node: engine_node(77), ..stored };
    of_lost_node.expected.nonce ^= 1;

    // The cause's partition may have a new epoch by the time that the effect is committed in partition 2.
    engine.take(&[1]).await;
    let id = engine.id(2);
    let create = engine.create(id);
    let effect = engine.batch(vec![create]);

    // The effect needs the stored cause and one further commit. It is sent by committer 0.
    let needing = |commit| [stored, commit].map(|commit| Prerequisite { of: id.home(), commit });
    for lost in [next, of_lost_node] {
        assert_eq!(engine.store.commit_if(0, &effect, &needing(lost)).await, Err(Prerequisite::lost()));
        assert!(!engine.exists(id).await);
    }

    assert_eq!(engine.store.commit_if(0, &effect, &needing(stored)).await.unwrap(), [PartOutcome::Applied]);
    assert!(engine.exists(id).await);
}

pub async fn what_was_refused_unnoticed_can_be_sent_again_under_the_new_epoch<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let id = engine.id(1);
    let create = engine.create(id);
    let batch = engine.batch(vec![create.clone()]);
    engine.take(&[1]).await;
    // The store refuses the outdated batch. The outcome is ignored, as if the response was lost.
    engine.store.commit(&batch).await.unwrap();
    engine.take(&[1]).await;
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [false]);
    engine.commit(vec![create]).await;
    assert!(engine.exists(id).await);
}

pub async fn an_event_number_that_exists_is_refused_for_good<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let ids = engine.created([1, 1]).await;
    let claim = engine.claim(ids[0]);
    engine.commit(vec![claim]).await;
    let claim = engine.claim(ids[1]);
    let mut batch = engine.batch(vec![claim]);

    // The first claim has already written event 1.
    batch.parts[0].first_event = 1;
    assert!(matches!(engine.send(&batch).await, Err(StoreError::Permanent { .. })));
    batch.parts[0].first_event = 2;
    engine.send(&batch).await.unwrap();
}

pub async fn a_thousand_changes_fit_into_one_batch<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    let ids = engine.created((0..1000).map(|n| n % 8)).await;
    let claims = ids.iter().map(|id| engine.claim(*id)).collect();
    engine.commit(claims).await;
    let mut found = 0;
    for partition in 0..8 {
        found += engine.store.scan_active(Partition::flow(partition), None, 1000).await.unwrap().len();
        assert_eq!(engine.store.read_events(Partition::flow(partition), None, 1000).await.unwrap().len(), 125);
    }
    assert_eq!(found, 1000);
}

pub async fn a_batch_may_span_every_partition<P: TestStore>() {
    let test_store = P::fresh();
    let all: Vec<u16> = (0..256).collect();
    // The 1 is the seed from which the node's id is derived.
    let mut engine = Engine::with(&test_store, 1, &all).await;
    let ids: Vec<_> = all.iter().map(|partition| engine.id(*partition)).collect();
    let changes = ids.iter().map(|id| engine.create(*id)).collect();
    let batch = engine.batch(changes);

    // Take two of the partitions again, with another nonce, so that their parts are outdated.
    engine.store.take_partitions(engine.node, 7, &[Partition::flow(3), Partition::flow(200)], 0).await.unwrap();
    let outcomes = engine.send(&batch).await.unwrap();
    let refused: Vec<usize> = (0..256).filter(|partition| outcomes[*partition] == PartOutcome::Refused).collect();
    assert_eq!(refused, [3, 200]);
    let landed = engine.store.landed(&batch).await.unwrap();
    assert_eq!(landed.iter().filter(|landed| !**landed).count(), 2);
}

pub async fn two_nodes_on_one_store_commit_to_their_own_partitions<P: TestStore>() {
    let test_store = P::fresh();
    // The nodes have the seeds 1 and 2, and both ask for partition 1.
    let mut one = Engine::with(&test_store, 1, &[0, 1]).await;
    let mut two = one.neighbour(2, &[1, 2]).await;
    // The first node is alive and keeps partition 1.
    assert_eq!(two.epochs.keys().collect::<Vec<_>>(), [&2]);
    one.created([0, 1]).await;
    two.created([2]).await;
    let id = two.id(1);
    let create = two.create(id);
    let batch = two.batch(vec![create.clone()]);
    assert_eq!(two.send(&batch).await.unwrap(), [PartOutcome::Refused]);

    // Once the first node's lease has expired, the second marks it as dead and takes its partitions.
    one.clock.advance(TTL_MS);
    assert!(two.store.bury_node(one.node, false).await.unwrap());
    two.take(&[0, 1]).await;
    two.commit(vec![create]).await;
    assert!(two.exists(id).await);
}
