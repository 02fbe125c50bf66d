//! Keys that move to a node with older code.

#![expect(deprecated, reason = "released programs use keyed actors")]

use crate::nodes::lifecycle::Message::{Push, Relay};
use crate::nodes::lifecycle::{Database, SECOND, list, push, shut_down, up_to};
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_sdk::{ActorContext, ActorMessage, Actors, KeyedActor};
use serde::{Deserialize, Serialize};

#[tokio::test(start_paused = true)]
async fn accepted_tells_run_on_the_stopping_node_if_the_next_owner_lacks_their_kind() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes[1..]);
    let key = rig.nodes[1].key();
    push(&rig.nodes[1], &key, 0..22).await;
    shut_down(&rig.nodes[1]).await;
    assert_eq!(database.row(&key), up_to(22));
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
