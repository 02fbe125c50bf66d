//! Keys that move to a node with older code.

use crate::nodes::lifecycle::Message::{Push, Relay};
use crate::nodes::lifecycle::{Database, HANDLE, SECOND, list, push, push_large, shut_down, up_to};
use crate::nodes::rig::{PATIENCE, Rig, pass, until};
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext};
use leasehold_sdk::{HookError, Method};
use serde::{Deserialize, Serialize};
use std::future::{Ready, ready};
use std::sync::Arc;

#[tokio::test(start_paused = true)]
async fn accepted_tells_run_on_the_stopping_node_if_the_next_owner_lacks_their_kind() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes[1..]);
    let key = rig.nodes[1].live_key("list", "key");
    push(&rig.nodes[1], &key, 0..22).await;
    shut_down(&rig.nodes[1]).await;
    assert_eq!(database.row(&key), up_to(22));
}

#[derive(Serialize, Deserialize)]
enum OlderMessage {
    Push(u32),
}

struct OlderList(Vec<u32>);

impl LiveActor for OlderList {
    const NAME: &str = "list";

    fn start(context: &mut LiveContext<Self>) -> impl Future<Output = Result<Self, HookError>> {
        ready(Ok(Self(context.data::<Arc<Database>>().unwrap().row(context.key()))))
    }
}

fn older_push(me: &mut Live<OlderList>, OlderMessage::Push(item): OlderMessage) -> Ready<Result<Vec<u32>, HookError>> {
    me.0.push(item);
    ready(Ok(me.0.clone()))
}

#[tokio::test(start_paused = true)]
async fn a_tell_that_the_next_owner_cannot_decode_runs_in_its_order_before_the_next_actor_starts() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes[1..]);
    let older = LiveActorBuilder::new(rig.nodes[0].engine.clone()).data(database);
    older.method(Method::<_, _, Vec<u32>>::new("handle"), older_push).start().unwrap();
    let key = rig.nodes[1].live_key("list", "key");
    let address = list(&rig.nodes[1], &key);
    push(&rig.nodes[1], &key, 0..3).await;
    address.tell(HANDLE, Relay(6, key.clone())).await.unwrap();
    push(&rig.nodes[1], &key, 3..5).await;

    rig.leave(1).await;
    assert_eq!(address.ask(HANDLE, Push(5)).timeout(PATIENCE).await.unwrap(), up_to(6));
    assert_eq!(address.ask(HANDLE, Push(7)).timeout(PATIENCE).await.unwrap(), up_to(8));
}

#[tokio::test(start_paused = true)]
async fn a_key_does_not_move_on_to_a_node_without_its_kind_while_its_tells_are_being_forwarded() {
    let mut rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[0].live_key("list", "key");
    push_large(&rig.nodes[0], &key, 0..30).await;
    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 200);
    rig.leave(0).await;

    rig.add_node(true).await;
    pass(SECOND).await;
    rig.leave(1).await;
    assert_eq!(rig.runner("list", &key), 2);
    until("all have run", || database.row(&key) == up_to(30)).await;
}
