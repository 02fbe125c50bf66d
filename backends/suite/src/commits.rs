//! Tests the effects of applied and refused batches.

use crate::engine::engine_node;
use crate::{Engine, TTL_MS, TestStore};
use leasehold_backend::prelude::*;
use leasehold_backend::{Acknowledged, PartOutcome, Prerequisite, StoreError};
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::Partition;

pub async fn a_part_whose_partition_was_taken_is_refused_and_the_other_goes_through<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    let (one, two) = (engine.id(1), engine.id(2));
    let changes = vec![engine.create(one), engine.create(two)];
    let batch = engine.batch(changes);
    engine.store.take_partitions(engine.node, 99, &[Partition::flow(2)], 0).await.unwrap();

    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Applied, PartOutcome::Refused]);
    assert!(engine.exists(one).await);
    assert!(!engine.exists(two).await);
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [true, false]);
}

pub async fn a_part_with_another_nonce_is_refused<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    let id = engine.id(3);
    let changes = vec![engine.create(id)];
    let mut batch = engine.batch(changes);
    batch.parts[0].expected.nonce ^= 1;
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Refused]);
    assert!(!engine.exists(id).await);
}

pub async fn a_batch_sent_twice_is_applied_once<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    let id = engine.id(1);
    let changes = vec![engine.create(id)];
    let batch = engine.batch(changes);
    assert_eq!(engine.store.commit(&batch).await.unwrap(), [PartOutcome::Applied]);
    assert_eq!(engine.store.commit(&batch).await.unwrap(), [PartOutcome::Refused]);
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [true]);
}

pub async fn a_batch_that_never_arrived_has_not_landed<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    engine.created([1]).await;
    let id = engine.id(1);
    let changes = vec![engine.create(id)];
    let batch = engine.batch(changes);
    engine.take(&[1]).await;
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [false]);
    // And it cannot arrive any more.
    assert_eq!(engine.store.commit(&batch).await.unwrap(), [PartOutcome::Refused]);
}

pub async fn an_empty_part_is_a_commit_and_takeovers_do_not_make_it_look_lost<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    let create = engine.create(engine.id(1));
    let mut batch = engine.batch(vec![create]);
    batch.parts[0].changes = ChangeSet::default();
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
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    if engine.store.membership().is_none() || engine.store.is_sharded() {
        return;
    }

    let create = engine.create(engine.id(1));
    let cause = engine.batch(vec![create]);
    engine.send(&cause).await.unwrap();
    let stored = Acknowledged { node: cause.node, committer: 0, batch: cause.seq, expected: cause.parts[0].expected };
    let mut next = Acknowledged { batch: stored.batch + 1, ..stored };
    next.expected.seq += 1;
    let mut of_lost_node = Acknowledged { node: engine_node(77), ..stored };
    of_lost_node.expected.nonce ^= 1;

    // The sender may have a new owner by the time its intent arrives.
    engine.take(&[1]).await;
    let id = engine.id(2);
    let create = engine.create(id);
    let effect = engine.batch(vec![create]);
    let needing = |commit| [stored, commit].map(|commit| Prerequisite { of: id.home(), commit });
    for lost in [next, of_lost_node] {
        assert_eq!(engine.store.commit_if(0, &effect, &needing(lost)).await, Err(Prerequisite::lost()));
        assert!(!engine.exists(id).await);
    }

    assert_eq!(engine.store.commit_if(0, &effect, &needing(stored)).await.unwrap(), [PartOutcome::Applied]);
    assert!(engine.exists(id).await);
}

pub async fn what_was_refused_unnoticed_can_be_sent_again_under_the_new_epoch<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    let id = engine.id(1);
    let create = engine.create(id);
    let batch = engine.batch(vec![create.clone()]);
    engine.take(&[1]).await;
    // The answer gets lost on the way.
    engine.store.commit(&batch).await.unwrap();
    engine.take(&[1]).await;
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [false]);
    engine.commit(vec![create]).await;
    assert!(engine.exists(id).await);
}

pub async fn an_event_number_that_exists_is_refused_for_good<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
    let ids = engine.created([1, 1]).await;
    let claim = engine.claim(ids[0]);
    engine.commit(vec![claim]).await;
    let claim = engine.claim(ids[1]);
    let mut batch = engine.batch(vec![claim]);
    batch.parts[0].first_event = 1;
    assert!(matches!(engine.send(&batch).await, Err(StoreError::Permanent { .. })));
    batch.parts[0].first_event = 2;
    engine.send(&batch).await.unwrap();
}

pub async fn a_thousand_changes_fit_into_one_batch<P: TestStore>() {
    let place = P::fresh();
    let mut engine = Engine::at(&place).await;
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
    let place = P::fresh();
    let all: Vec<u16> = (0..256).collect();
    let mut engine = Engine::with(&place, 1, &all).await;
    let ids: Vec<_> = all.iter().map(|partition| engine.id(*partition)).collect();
    let changes = ids.iter().map(|id| engine.create(*id)).collect();
    let batch = engine.batch(changes);
    engine.store.take_partitions(engine.node, 7, &[Partition::flow(3), Partition::flow(200)], 0).await.unwrap();
    let outcomes = engine.send(&batch).await.unwrap();
    let refused: Vec<usize> = (0..256).filter(|partition| outcomes[*partition] == PartOutcome::Refused).collect();
    assert_eq!(refused, [3, 200]);
    let landed = engine.store.landed(&batch).await.unwrap();
    assert_eq!(landed.iter().filter(|landed| !**landed).count(), 2);
}

pub async fn two_nodes_on_one_store_commit_to_their_own_partitions<P: TestStore>() {
    let place = P::fresh();
    let mut one = Engine::with(&place, 1, &[0, 1]).await;
    let mut two = one.neighbour(2, &[1, 2]).await;
    // The first node is alive and keeps partition 1.
    assert_eq!(two.epochs.keys().collect::<Vec<_>>(), [&2]);
    one.created([0, 1]).await;
    two.created([2]).await;
    let id = two.id(1);
    let create = two.create(id);
    let batch = two.batch(vec![create.clone()]);
    assert_eq!(two.send(&batch).await.unwrap(), [PartOutcome::Refused]);

    one.clock.advance(TTL_MS);
    assert!(two.store.bury_node(one.node, false).await.unwrap());
    two.take(&[0, 1]).await;
    two.commit(vec![create]).await;
    assert!(two.exists(id).await);
}
