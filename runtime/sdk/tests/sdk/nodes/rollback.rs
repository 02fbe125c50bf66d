//! Keys that move to a node with older code.

use crate::nodes::lifecycle::Message::{self, Push, Relay};
use crate::nodes::lifecycle::{Database, SECOND, list, push, shut_down, up_to};
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_sdk::{ActorAddress, ActorContext, ActorMessage, Actors, HookError, KeyedActor};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// Starts two nodes. Node 1 takes node 0 for a 0.4.0 node.
async fn mixed_cluster() -> Rig {
    let mut rig = Rig::start(0).await;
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

/// Passes its messages on to a list when it stops.
struct Buffer {
    list: ActorAddress<Message>,
    messages: Vec<Message>,
}

impl KeyedActor for Buffer {
    type Message = Message;

    async fn handle(&mut self, message: Message) -> Vec<u32> {
        self.messages.push(message);
        Vec::new()
    }

    async fn on_stop(&mut self) -> Result<(), HookError> {
        for message in self.messages.drain(..) {
            self.list.tell(message).await?;
        }
        self.list.ask(Message::Read, 10 * SECOND).await?;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_can_ask_an_actor_of_its_partition_before_a_move_to_an_older_node() {
    let rig = mixed_cluster().await;
    let database = Database::serve(&rig.nodes);
    let node = &rig.nodes[1];
    let key = node.key();
    let client = node.client.clone();
    let buffer =
        move |context: ActorContext| Buffer { list: client.actor("list", context.key()), messages: Vec::new() };
    Actors::new(node.engine.clone()).on("buffer", buffer).unwrap();
    list(node, &key).ask(Push(0), PATIENCE).await.unwrap();
    node.client.actor("buffer", &key).ask(Push(1), PATIENCE).await.unwrap();

    let began = Instant::now();
    let moved = async {
        until("the key moves", || rig.nodes[0].owns(&key)).await;
        assert_eq!(database.row(&key), up_to(2));
        assert!(began.elapsed() < 10 * SECOND);
    };
    tokio::join!(moved, rig.leave(1));
}
