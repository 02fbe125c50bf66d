//! Stop hooks that need another keyed actor.

#![expect(deprecated, reason = "released programs use keyed actors")]

use crate::nodes::lifecycle::Message::{self, Push, Read};
use crate::nodes::lifecycle::{Database, SECOND, list, shut_down, up_to};
use crate::nodes::rig::{Node, PATIENCE, Rig, pass};
use leasehold_sdk::{ActorAddress, Actors, HookError, KeyedActor};

#[derive(Clone, Copy, Debug)]
enum Call {
    Tell,
    Ask,
    SpawnedAsk,
}

/// Passes its messages on to a list when it stops.
struct Buffer {
    list: ActorAddress<Message>,
    call: Call,
    messages: Vec<Message>,
}

impl KeyedActor for Buffer {
    type Message = Message;

    async fn handle(&mut self, message: Message) -> Vec<u32> {
        self.messages.push(message);
        Vec::new()
    }

    async fn on_stop(&mut self) -> Result<(), HookError> {
        pass(SECOND).await;
        for message in self.messages.drain(..) {
            let list = self.list.clone();
            match self.call {
                Call::Tell => list.tell(message).await?,
                Call::Ask => drop(list.ask(message, 10 * SECOND).await?),
                Call::SpawnedAsk => drop(tokio::spawn(async move { list.ask(message, 10 * SECOND).await }).await??),
            }
        }
        Ok(())
    }
}

/// Pushes 0 to the list, and leaves 1 in a buffer on `node`.
async fn fill_buffer(node: &Node, list: ActorAddress<Message>, call: Call) {
    list.ask(Push(0), PATIENCE).await.unwrap();
    let buffer = move |_| Buffer { list: list.clone(), call, messages: Vec::new() };
    Actors::new(node.engine.clone()).on("buffer", buffer).unwrap();
    node.client.actor("buffer", &node.key()).ask(Push(1), PATIENCE).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_reaches_an_actor_of_its_partition_after_a_move() {
    for (call, through) in [(Call::Tell, 1), (Call::Ask, 1), (Call::SpawnedAsk, 1), (Call::Ask, 0), (Call::Tell, 0)] {
        let rig = Rig::start(2).await;
        Database::serve(&rig.nodes);
        let key = rig.nodes[1].key();
        fill_buffer(&rig.nodes[1], list(&rig.nodes[through], &key), call).await;

        rig.leave(1).await;
        pass(10 * SECOND).await;
        let items = list(&rig.nodes[0], &key).ask(Read, PATIENCE).await.unwrap();
        assert_eq!(items, up_to(2), "{call:?} through {through}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_on_the_last_node_can_ask_from_a_spawned_task() {
    let rig = Rig::start(1).await;
    let database = Database::serve(&rig.nodes);
    let node = &rig.nodes[0];
    fill_buffer(node, list(node, "a"), Call::SpawnedAsk).await;
    shut_down(node).await;
    assert_eq!(database.row("a"), up_to(2));
}

#[tokio::test(start_paused = true)]
async fn the_last_node_serves_the_stop_hooks_of_a_node_that_has_just_left() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[0].key();
    fill_buffer(&rig.nodes[1], list(&rig.nodes[1], &key), Call::Tell).await;

    rig.leave(1).await;
    tokio::join!(shut_down(&rig.nodes[0]), shut_down(&rig.nodes[1]));
    assert_eq!(database.row(&key), up_to(2));
}
