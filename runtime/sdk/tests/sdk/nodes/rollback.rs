//! Keys that move to a node with older code.

use crate::nodes::lifecycle::Message::{Push, Relay};
use crate::nodes::lifecycle::{Database, SECOND, list, push, shut_down, up_to};
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_core::partition::PartitionFamily;
use leasehold_sdk::{ActorContext, ActorMessage, Actors, KeyedActor};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// Starts two nodes. Node 1 takes node 0 for a 0.4.0 node.
pub async fn mixed_cluster() -> Rig {
    add_mixed_nodes(Rig::start(0).await).await
}

async fn add_mixed_nodes(mut rig: Rig) -> Rig {
    rig.add_node(true).await;
    pass(SECOND).await;
    rig.nodes[0].publish_older_card().await;
    rig.add_node(true).await;
    pass(10 * SECOND).await;
    rig
}

#[tokio::test(start_paused = true)]
async fn accepted_tells_run_on_the_stopping_node_if_the_next_owner_lacks_their_kind() {
    for rig in [Rig::start(2).await, mixed_cluster().await] {
        let database = Database::serve(&rig.nodes[1..]);
        let key = rig.nodes[1].key();
        push(&rig.nodes[1], &key, 0..22).await;
        shut_down(&rig.nodes[1]).await;
        assert_eq!(database.row(&key), up_to(22));
    }
}

#[derive(Serialize, Deserialize)]
enum OlderMessage {
    Push(u32),
}

impl ActorMessage for OlderMessage {
    type Reply = Vec<u32>;
}

struct OlderList(Vec<u32>);

impl KeyedActor for OlderList {
    type Message = OlderMessage;

    async fn handle(&mut self, OlderMessage::Push(item): OlderMessage) -> Vec<u32> {
        self.0.push(item);
        self.0.clone()
    }
}

#[tokio::test(start_paused = true)]
async fn a_tell_that_the_next_owner_cannot_decode_runs_in_its_order_before_the_next_actor_starts() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes[1..]);
    let load = move |context: ActorContext| OlderList(database.row(context.key()));
    Actors::new(rig.nodes[0].engine.clone()).on("list", load).unwrap();
    let key = rig.nodes[1].key();
    let address = list(&rig.nodes[1], &key);
    push(&rig.nodes[1], &key, 0..3).await;
    address.tell(Relay(6, key.clone())).await.unwrap();
    push(&rig.nodes[1], &key, 3..5).await;

    rig.leave(1).await;
    assert_eq!(address.ask(Push(5), PATIENCE).await.unwrap(), up_to(6));
    assert_eq!(address.ask(Push(7), PATIENCE).await.unwrap(), up_to(8));
}

#[tokio::test(start_paused = true)]
async fn a_key_does_not_move_on_to_a_node_without_its_kind_while_its_tells_are_being_forwarded() {
    let mut rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[0].key();
    push(&rig.nodes[0], &key, 0..30).await;
    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 200);
    rig.leave(0).await;

    rig.add_node(true).await;
    pass(SECOND).await;
    rig.leave(1).await;
    assert_eq!(rig.owner(&key), 2);
    until("all have run", || database.row(&key) == up_to(30)).await;
}

#[tokio::test(start_paused = true)]
async fn a_key_moves_to_an_older_node_only_after_its_message_and_its_stop_hook() {
    let rig = mixed_cluster().await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[1].key();
    let address = list(&rig.nodes[1], &key);
    address.ask(Push(0), PATIENCE).await.unwrap();

    let moved = async {
        until("the key moves", || rig.nodes[0].owns(&key)).await;
        database.row(&key)
    };
    let (reply, saved, ()) = tokio::join!(address.ask(Relay(20, rig.nodes[0].key()), PATIENCE), moved, rig.leave(1));
    assert_eq!((reply.unwrap(), saved), (vec![0], vec![0]));
}

#[tokio::test(start_paused = true)]
async fn a_message_that_outlasts_the_wait_overlaps_an_older_node_for_five_seconds() {
    let rig = mixed_cluster().await;
    Database::serve(&rig.nodes);
    let key = rig.nodes[1].key();
    let cancelled = async {
        let error = list(&rig.nodes[1], &key).ask(Relay(1000, key.clone()), PATIENCE).await.unwrap_err();
        assert_eq!(error.code(), "outcome_unknown");
        Instant::now()
    };
    let moved = async {
        until("the key moves", || rig.nodes[0].owns(&key)).await;
        Instant::now()
    };
    let stopped = async {
        pass(SECOND).await;
        rig.nodes[1].engine.shutdown_gracefully(PATIENCE).await
    };

    let (cancelled, moved, report) = tokio::join!(cancelled, moved, stopped);
    assert_eq!(report.dropped_messages, 1);
    assert!((4 * SECOND..=5 * SECOND).contains(&(cancelled - moved)), "{:?}", cancelled - moved);
}

/// Starts a mixed cluster whose node 0 cannot decode `Relay`.
async fn cluster_with_older_list() -> (Rig, Arc<Database>) {
    let rig = mixed_cluster().await;
    let database = Database::serve(&rig.nodes[1..]);
    let rows = database.clone();
    let load = move |context: ActorContext| OlderList(rows.row(context.key()));
    Actors::new(rig.nodes[0].engine.clone()).on("list", load).unwrap();
    (rig, database)
}

#[tokio::test(start_paused = true)]
async fn a_tell_that_an_older_node_cannot_decode_runs_before_the_move_or_is_reported_as_dropped() {
    // The longest mailbox outlasts the wait before the move.
    for (backlog, outage, runs) in [(12, 0, true), (0, 12, true), (25, 0, false)] {
        let (rig, database) = cluster_with_older_list().await;
        let key = rig.nodes[1].key();
        let witness = rig.nodes[0].key();
        database.is_down.store(outage > 0, Ordering::SeqCst);
        push(&rig.nodes[1], &key, 0..backlog).await;
        list(&rig.nodes[1], &key).tell(Relay(1, witness.clone())).await.unwrap();
        push(&rig.nodes[1], &key, backlog..backlog + 1).await;

        let moved = async {
            pass(outage * SECOND).await;
            database.is_down.store(false, Ordering::SeqCst);
            until("the key moves", || rig.nodes[0].owns(&key)).await;
            database.row(&key)
        };
        let (saved, report) = tokio::join!(moved, rig.nodes[1].engine.shutdown_gracefully(30 * SECOND));

        assert_eq!(database.row(&key), saved, "the old owner saved after the move");
        assert_eq!(report.dropped_messages, u64::from(!runs));
        assert_eq!(list(&rig.nodes[0], &key).ask(Push(backlog + 1), PATIENCE).await.unwrap(), up_to(backlog + 2));
        let relayed = list(&rig.nodes[0], &witness).ask(Push(2), PATIENCE).await.unwrap();
        assert_eq!(relayed, if runs { vec![1, 2] } else { vec![2] });
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_tell_waits_for_a_later_owner_and_lets_readable_tells_pass() {
    let (mut rig, _) = cluster_with_older_list().await;
    let key = rig.nodes[1].key();
    let address = list(&rig.nodes[1], &key);
    push(&rig.nodes[1], &key, 0..40).await;
    address.tell(Relay(1, key.clone())).await.unwrap();
    push(&rig.nodes[1], &key, 40..41).await;
    rig.leave(1).await;
    pass(20 * SECOND).await;
    assert_eq!(address.ask(Push(41), PATIENCE).await.unwrap(), up_to(42));

    rig.add_node(true).await;
    Database::serve(&rig.nodes[2..]);
    pass(SECOND).await;
    rig.leave(0).await;
    pass(20 * SECOND).await;
    assert_eq!(list(&rig.nodes[2], &key).ask(Push(2), PATIENCE).await.unwrap(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn the_old_owner_starts_no_actor_after_an_older_node_has_registered_the_kind() {
    let rig = mixed_cluster().await;
    let database = Database::serve(&rig.nodes[1..]);
    let key = rig.nodes[1].key();
    database.is_down.store(true, Ordering::SeqCst);
    push(&rig.nodes[1], &key, 0..3).await;
    rig.leave(1).await;
    pass(2 * SECOND).await;

    Database::serve(&rig.nodes[..1]);
    pass(2 * SECOND).await;
    database.is_down.store(false, Ordering::SeqCst);
    pass(20 * SECOND).await;
    assert_eq!(list(&rig.nodes[0], &key).ask(Push(3), PATIENCE).await.unwrap(), up_to(4));
}

#[tokio::test(start_paused = true)]
async fn a_key_under_steady_tells_moves_to_an_older_node_with_an_empty_mailbox() {
    let rig = mixed_cluster().await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[1].key();
    let send = async {
        for item in 0..200 {
            push(&rig.nodes[0], &key, item..item + 1).await;
            if rig.nodes[0].owns(&key) {
                return assert_eq!(database.row(&key), up_to(item));
            }
            pass(SECOND / 2).await;
        }
        panic!("the key has not moved");
    };
    let leave = async {
        pass(2 * SECOND).await;
        rig.leave(1).await;
    };
    tokio::join!(send, leave);
}

#[tokio::test(start_paused = true)]
async fn tells_of_an_actor_that_cannot_start_move_to_an_older_node() {
    let rig = mixed_cluster().await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[1].key();
    database.is_down.store(true, Ordering::SeqCst);
    push(&rig.nodes[1], &key, 0..3).await;
    shut_down(&rig.nodes[1]).await;

    database.is_down.store(false, Ordering::SeqCst);
    assert_eq!(list(&rig.nodes[0], &key).ask(Push(3), PATIENCE).await.unwrap(), up_to(4));
}

#[tokio::test(start_paused = true)]
async fn the_stop_hooks_of_many_partitions_all_finish_before_their_moves_to_an_older_node() {
    let mut rig = Rig::start(0).await;
    rig.partitions.num_flow_partitions = 96;
    let rig = add_mixed_nodes(rig).await;
    let database = Database::serve(&rig.nodes);
    let node = &rig.nodes[1];
    let is_here = |key: &String| {
        node.engine.router().routes().get(rig.partitions.partition_of(PartitionFamily::Flow, key.as_bytes())).is_some()
    };
    let keys: Vec<_> = (0..300).map(|key| key.to_string()).filter(is_here).collect();
    assert!(keys.len() > 100);
    for key in &keys {
        push(node, key, 0..1).await;
    }

    let moved = until("all keys move", || {
        assert!(keys.iter().all(|key| is_here(key) || database.row(key) == [0]));
        !keys.iter().any(is_here)
    });
    tokio::join!(moved, node.engine.leave_cluster(10 * SECOND)).1.unwrap();
}
