//! Tests the [`Membership`] calls, through which the nodes of a cluster find each other and hand partitions over.
//!
//! The *roster* lists the nodes that are not *buried* (marked as dead), each with the description that it has
//! published, its *card*. In a handover, a live owner (`giver`) gives its *consent* by naming a partition and its
//! epoch, and another node (`taker`) presents that to `take_given`. The other two numbers that this call takes are the
//! taker's random nonce and the minimum for the new epoch.
//!
//! Each [`Engine`] stands in for one node. `neighbour(seed, partitions)` adds another to the same store.

use crate::ownership::other_node;
use crate::{Engine, START, TTL_MS, TestStore};
use futures::future::join_all;
use leasehold_backend::prelude::*;
use leasehold_backend::{Backend, Clock, Member, Membership, NodeRow, Owner, PartOutcome, Roster, Setting};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;

/// Returns the membership calls of the engine's store.
fn calls<B: Backend>(engine: &Engine<B>) -> &dyn Membership {
    engine.store.membership().unwrap()
}

/// Returns what another node must present to take this partition from `giver`.
fn consent<B: Backend>(giver: &Engine<B>, partition: u16) -> Owner {
    Owner { partition: Partition::flow(partition), node: giver.node, epoch: giver.epochs[&partition] }
}

fn member(node: NodeId, expires_at: TimestampMs, card: Option<&[u8]>) -> Member {
    Member { row: NodeRow { node, expires_at, dead: false }, card: card.map(<[u8]>::to_vec) }
}

pub async fn consent_with_another_epoch_owner_or_partition_is_refused<P: TestStore>() {
    let test_store = P::fresh();
    let giver = Engine::at(&test_store).await;
    let taker = giver.neighbour(2, &[]).await;
    let (right, before) = (consent(&giver, 1), calls(&giver).owners().await.unwrap());

    // Each of these differs from the right consent in one field.
    let wrong = [
        Owner { epoch: right.epoch - 1, ..right },
        Owner { epoch: right.epoch + 1, ..right },
        Owner { epoch: u64::MAX, ..right },
        Owner { node: taker.node, ..right },
        Owner { partition: Partition::flow(20), ..right },
        Owner { partition: Partition::flow(9000), ..right },
    ];
    assert_eq!(calls(&taker).take_given(taker.node, 7, &wrong, 0).await.unwrap(), []);
    assert_eq!(calls(&taker).take_given(taker.node, 7, &[], 0).await.unwrap(), []);
    assert_eq!(calls(&giver).owners().await.unwrap(), before);

    // The right consent works beside a wrong one, and counts once even if it is listed twice.
    let taken = calls(&taker).take_given(taker.node, 7, &[wrong[0], right, right], 0).await.unwrap();
    let taken: Vec<_> = taken.iter().map(|one| (one.partition, one.epoch, one.previous_owner)).collect();
    assert_eq!(taken, [(right.partition, right.epoch + 1, Some(giver.node))]);
    assert_eq!(calls(&taker).take_given(taker.node, 7, &[right], 0).await.unwrap(), [], "consent counts once");
}

pub async fn a_giver_is_refused_for_what_it_gave_and_keeps_the_rest<P: TestStore>() {
    let test_store = P::fresh();
    let mut giver = Engine::at(&test_store).await;
    giver.created([1, 2]).await;
    // The taker opens the store separately, so that the takeover does not clear what the giver's backend has cached
    // about its partitions.
    let taker = Engine::on(test_store.open(&giver.clock).await, giver.clock.clone(), 2, &[]).await;
    let taken = calls(&taker).take_given(taker.node, 7, &[consent(&giver, 2)], 5000).await.unwrap();
    assert_eq!(taken[0].epoch, 5000);

    let (kept, given) = (giver.id(1), giver.id(2));
    let changes = vec![giver.create(kept), giver.create(given)];
    let batch = giver.batch(changes);
    assert_eq!(giver.send(&batch).await.unwrap(), [PartOutcome::Applied, PartOutcome::Refused]);
    assert!(giver.exists(kept).await && !giver.exists(given).await);
    giver.created([1, 3]).await;
    assert!(calls(&giver).heartbeat_member(giver.node, TTL_MS).await.unwrap().is_some());
}

pub async fn a_buried_or_unknown_taker_gets_nothing<P: TestStore>() {
    let test_store = P::fresh();
    let mut giver = Engine::at(&test_store).await;
    let taker = giver.neighbour(2, &[]).await;
    assert!(taker.store.bury_node(taker.node, true).await.unwrap());
    for node in [taker.node, other_node()] {
        assert_eq!(calls(&taker).take_given(node, 7, &[consent(&giver, 1)], 0).await.unwrap(), []);
    }
    giver.created([1]).await;
}

pub async fn of_two_takers_with_the_same_consent_one_wins<P: TestStore>() {
    let test_store = P::fresh();
    let giver = Engine::at(&test_store).await;
    let one = giver.neighbour(2, &[]).await;
    let two = Engine::on(test_store.open(&giver.clock).await, giver.clock.clone(), 3, &[]).await;
    let given: Vec<Owner> = (0..8).map(|partition| consent(&giver, partition)).collect();
    let taken = join_all([&one, &two].map(|taker| calls(taker).take_given(taker.node, 7, &given, 0))).await;
    let mut taken: Vec<u16> = taken.into_iter().flat_map(Result::unwrap).map(|one| one.partition.index).collect();
    taken.sort_unstable();
    assert_eq!(taken, [0, 1, 2, 3, 4, 5, 6, 7]);
}

pub async fn partition_time_is_passed_on_with_consent<P: TestStore>() {
    let test_store = P::fresh();
    let mut giver = Engine::at(&test_store).await;
    giver.clock.advance(500);
    giver.created([2]).await;
    let written = giver.clock.now();
    // A partition's time is that of its last commit. It must not go back with the clock.
    giver.clock.step_wall(-5000);
    let taker = giver.neighbour(2, &[]).await;
    let taken = calls(&taker).take_given(taker.node, 7, &[consent(&giver, 2)], 0).await.unwrap();
    assert_eq!(taken[0].time, written);

    let third = giver.neighbour(3, &[]).await;
    let given = Owner { partition: Partition::flow(2), node: taker.node, epoch: taken[0].epoch };
    assert_eq!(calls(&third).take_given(third.node, 8, &[given], 0).await.unwrap()[0].time, written);
}

pub async fn owners_come_in_the_order_of_partitions_dead_or_alive<P: TestStore>() {
    let test_store = P::fresh();
    let first = Engine::with(&test_store, 1, &[200, 3]).await;
    let second = first.neighbour(2, &[10]).await;
    let last = PartitionConfig::default().all().max().unwrap();
    first.store.take_partitions(first.node, 7, &[last], 40).await.unwrap();
    first.store.bury_node(second.node, true).await.unwrap();
    let last = Owner { partition: last, node: first.node, epoch: 40 };
    let owners = [consent(&first, 3), consent(&second, 10), consent(&first, 200), last];
    assert_eq!(calls(&first).owners().await.unwrap(), owners);
}

pub async fn the_roster_holds_unburied_nodes_with_their_latest_cards<P: TestStore>() {
    let test_store = P::fresh();
    let first = Engine::at(&test_store).await;
    let (second, third) = (first.neighbour(2, &[]).await, first.neighbour(3, &[]).await);

    // The first node replaces its card, and the second publishes none. The third is buried, so it is not listed.
    let (store, binary) = (calls(&first), &b"\x00\xff 1"[..]);
    for (node, card) in [(first.node, &b"old"[..]), (first.node, binary), (third.node, b"third")] {
        store.publish_card(node, card).await.unwrap();
    }
    assert!(first.store.bury_node(third.node, true).await.unwrap());
    store.publish_card(third.node, b"buried").await.unwrap();

    // A card that is published before its node registers is ignored.
    store.publish_card(other_node(), b"unknown").await.unwrap();
    first.store.register_node(other_node(), 1).await.unwrap();

    // Of the settings, the roster includes only `Wishes`, the operators' placement overrides.
    store.swap_setting(Setting::Wishes, None, b"hold").await.unwrap();
    store.swap_setting(Setting::Secret, None, b"secret").await.unwrap();
    first.clock.advance(100);

    let now = first.clock.now();
    let mut members = vec![
        member(first.node, now.plus(TTL_MS), Some(binary)),
        member(second.node, START.plus(TTL_MS), None),
        member(other_node(), START.plus(1), None),
    ];
    members.sort_by_key(|member| member.row.node);
    let roster = Roster { now, members, wishes: Some(b"hold".to_vec()), has_inbox: false };
    assert_eq!(store.heartbeat_member(first.node, TTL_MS).await.unwrap().as_ref(), Some(&roster));
    assert_eq!(store.roster().await.unwrap(), roster);
}

pub async fn a_lapsed_buried_or_unknown_member_is_not_renewed<P: TestStore>() {
    let test_store = P::fresh();
    let lapsed = Engine::at(&test_store).await;
    lapsed.clock.advance(TTL_MS);
    let buried = lapsed.neighbour(2, &[]).await;
    assert!(buried.store.bury_node(buried.node, true).await.unwrap());
    for node in [lapsed.node, buried.node, other_node()] {
        assert_eq!(calls(&lapsed).heartbeat_member(node, TTL_MS).await.unwrap(), None);
    }
    assert_eq!(calls(&lapsed).roster().await.unwrap().members, [member(lapsed.node, START.plus(TTL_MS), None)]);
}

pub async fn a_tool_without_a_node_reads_the_roster_and_swaps_settings<P: TestStore>() {
    let test_store = P::fresh();
    let tool = test_store.open(&leasehold_backend::ManualClock::new(START).into()).await;
    tool.prepare(&PartitionConfig::default()).await.unwrap();
    let store = tool.membership().unwrap();
    assert_eq!(store.roster().await.unwrap(), Roster { now: START, ..Roster::default() });
    assert_eq!(store.owners().await.unwrap(), []);

    // Each case is a compare-and-set: the expected value, the new value, and the stored value afterwards.
    let (empty, one, two) = (&b""[..], &b"\x00one"[..], &b"two"[..]);
    for (expected, new, after) in [
        (Some(one), two, None),
        (Some(empty), two, None),
        (None, empty, Some(empty)),
        (None, two, Some(empty)),
        (Some(empty), one, Some(one)),
        (Some(two), two, Some(one)),
        (Some(one), two, Some(two)),
    ] {
        assert_eq!(store.swap_setting(Setting::Wishes, expected, new).await.unwrap().as_deref(), after);
        assert_eq!(store.read_setting(Setting::Wishes).await.unwrap().as_deref(), after);
        assert_eq!(store.roster().await.unwrap().wishes.as_deref(), after);
    }
    assert_eq!(store.read_setting(Setting::Secret).await.unwrap(), None);
}

pub async fn racing_swaps_all_see_the_one_winner<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    let stores = join_all((0..3).map(|_| test_store.open(&engine.clock))).await;
    let mut value: Option<Vec<u8>> = None;
    for round in 0..10 {
        let expected = value.as_deref();
        let swaps = stores.iter().zip(0..).map(|(store, number)| async move {
            store.membership().unwrap().swap_setting(Setting::Secret, expected, &[round, number]).await.unwrap()
        });
        let seen = join_all(swaps).await;
        value = calls(&engine).read_setting(Setting::Secret).await.unwrap();
        assert_eq!(value.as_ref().unwrap()[0], round);
        assert!(seen.iter().all(|one| *one == value), "{seen:?}");
    }
}

pub async fn heartbeats_may_come_from_runtimes_that_end_or_stall<P: TestStore>() {
    let test_store = P::fresh();
    let mut engine = Engine::at(&test_store).await;
    // Sends a heartbeat from a new runtime on another thread, and returns that runtime. The test's own runtime is
    // blocked meanwhile, so the heartbeat must not depend on it.
    let beat_apart = |engine: &Engine<P::Store>| {
        let (store, node) = (engine.store.clone(), engine.node);
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let roster = runtime.block_on(store.membership().unwrap().heartbeat_member(node, TTL_MS));
            assert!(roster.unwrap().is_some());
            runtime
        });
        thread.join().unwrap()
    };

    // Other calls must still work after the heartbeat's runtime has ended.
    beat_apart(&engine).shutdown_background();
    engine.take(&[1]).await;

    // They must also work while that runtime exists, but nothing runs it.
    let stalled = beat_apart(&engine);
    engine.take(&[1]).await;
    engine.created([1]).await;
    engine.store.close().await;
    stalled.shutdown_background();
}

/// Checks that a heartbeat with its roster takes one round trip, as `trips` counts them.
pub async fn assert_one_trip_per_heartbeat<B: Backend>(engine: &Engine<B>, trips: impl Fn(&B) -> u64) {
    engine.neighbour(2, &[]).await;
    // The first one connects.
    calls(engine).heartbeat_member(engine.node, TTL_MS).await.unwrap();
    let before = trips(&engine.store);
    for _ in 0..3 {
        assert_eq!(calls(engine).heartbeat_member(engine.node, TTL_MS).await.unwrap().unwrap().members.len(), 2);
    }
    assert_eq!(trips(&engine.store) - before, 3);
}
