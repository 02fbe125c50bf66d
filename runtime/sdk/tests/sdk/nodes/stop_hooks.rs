//! Stop hooks that need another live actor.

use crate::nodes::lifecycle::Message::{self, Push, Read};
use crate::nodes::lifecycle::{Database, HANDLE, List, SECOND, list, shut_down, up_to};
use crate::nodes::rig::{Node, PATIENCE, Rig, pass};
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, LiveHandle};
use leasehold_sdk::{HookError, Method};
use std::future::{Ready, ready};

#[derive(Clone, Copy, Debug)]
enum Call {
    Tell,
    Ask,
    SpawnedAsk,
}

/// Passes its messages on to a list when it stops.
struct Buffer {
    list: LiveHandle<List>,
    call: Call,
    messages: Vec<Message>,
}

const KEEP: Method<Buffer, Message> = Method::new("keep");

fn keep(me: &mut Live<Buffer>, message: Message) -> Ready<Result<(), HookError>> {
    me.messages.push(message);
    ready(Ok(()))
}

impl LiveActor for Buffer {
    const NAME: &str = "buffer";

    fn start(context: &mut LiveContext<Self>) -> impl Future<Output = Result<Self, HookError>> {
        let (list, call) = (*context.data::<(LiveHandle<List>, Call)>().unwrap()).clone();
        ready(Ok(Self { list, call, messages: Vec::new() }))
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        pass(SECOND).await;
        for message in std::mem::take(&mut me.messages) {
            let list = me.list.clone();
            match me.call {
                Call::Tell => list.tell(HANDLE, message).await?,
                Call::Ask => drop(list.ask(HANDLE, message).timeout(10 * SECOND).await?),
                Call::SpawnedAsk => {
                    drop(tokio::spawn(async move { list.ask(HANDLE, message).timeout(10 * SECOND).await }).await??);
                }
            }
        }
        Ok(())
    }
}

/// Pushes 0 to the list, and leaves 1 in a buffer on `node`.
async fn fill_buffer(node: &Node, list: LiveHandle<List>, call: Call) {
    list.ask(HANDLE, Push(0)).timeout(PATIENCE).await.unwrap();
    LiveActorBuilder::new(node.engine.clone()).data((list, call)).method(KEEP, keep).start().unwrap();
    node.client.live(Buffer::at(node.live_key("buffer", "key"))).ask(KEEP, Push(1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_reaches_an_actor_of_its_partition_after_a_move() {
    for (call, through) in [(Call::Tell, 1), (Call::Ask, 1), (Call::SpawnedAsk, 1), (Call::Ask, 0), (Call::Tell, 0)] {
        let rig = Rig::start(2).await;
        Database::serve(&rig.nodes);
        let key = rig.nodes[1].live_key("buffer", "key");
        fill_buffer(&rig.nodes[1], list(&rig.nodes[through], &key), call).await;

        rig.leave(1).await;
        pass(10 * SECOND).await;
        let items = list(&rig.nodes[0], &key).ask(HANDLE, Read).timeout(PATIENCE).await.unwrap();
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
    let key = rig.nodes[0].live_key("buffer", "key");
    fill_buffer(&rig.nodes[1], list(&rig.nodes[1], &key), Call::Tell).await;

    rig.leave(1).await;
    tokio::join!(shut_down(&rig.nodes[0]), shut_down(&rig.nodes[1]));
    assert_eq!(database.row(&key), up_to(2));
}
