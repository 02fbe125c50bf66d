//! Keyed actors on a node without a cluster.

#![expect(deprecated, reason = "released programs use keyed actors")]

use crate::nodes::cart::CartMsg::{self, Add, Local, Panic};
use crate::nodes::cart::{Shop, ask};
use crate::nodes::rig::{PATIENCE, Rig, partition_of, pass, until};
use leasehold_actors::partition::PartitionMsg;
use leasehold_contract::{DescribeSupervision, Stats};
use leasehold_sdk::{ActorMessage, ActorOptions, Actors, KeyedActor};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn each_key_keeps_its_state_until_it_is_idle_for_two_minutes() {
    let rig = Rig::start(1).await;
    let (shop, node) = (Shop::open(&rig, ActorOptions::default()), &rig.nodes[0]);
    ask(node, "a", Add(1)).seen().await;
    assert_eq!(ask(node, "b", Add(2)).seen().await.items, [2]);
    pass(Duration::from_secs(119)).await;
    assert_eq!(ask(node, "a", Local).seen().await.items, [1]);
    pass(Duration::from_secs(2)).await;
    assert_eq!(shop.living(), 1);
    assert_eq!(ask(node, "b", Add(3)).seen().await.items, [3]);
    node.engine.shutdown().await;
    until("the actors end with their node", || shop.living() == 0).await;
    assert!(ask(node, "a", Add(4)).failed().await.starts_with("partition_unavailable"));
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_its_message_and_those_behind_it_get_a_new_actor() {
    let rig = Rig::start(1).await;
    let (shop, node) = (Shop::open(&rig, ActorOptions::default()), &rig.nodes[0]);
    let [before, panic, behind] = [Add(1), Panic, Add(2)].map(|message| ask(node, "a", message));
    assert_eq!(before.seen().await.items, [1]);
    assert!(panic.failed().await.contains(r#""cart" with the key "a" panicked"#));
    assert_eq!((behind.seen().await.items, shop.living()), (vec![2], 1));
    let tree = node.engine.describe_supervision(DescribeSupervision::default()).await.unwrap();
    let row = tree.items.into_iter().find(|row| row.kind == "partition/worker/keyed_actor").unwrap();
    assert_eq!((row.running, row.restarts), (1, 1));
    assert!(row.last_failure.unwrap().contains(&partition_of("a").to_string()));
    assert!(ask(node, "bad", Add(3)).failed().await.starts_with("panic"));
}

#[tokio::test(start_paused = true)]
async fn an_ask_that_times_out_in_the_mailbox_never_starts() {
    let rig = Rig::start(1).await;
    let (shop, node) = (Shop::open(&rig, ActorOptions::default()), &rig.nodes[0]);
    shop.hold(node, "a").await;
    let late = node.client.actor::<CartMsg>("cart", "a").ask(Add(1), Duration::from_secs(1)).await;
    assert_eq!(late.unwrap_err().code(), "timeout");
    shop.gate.cancel();
    assert_eq!(ask(node, "a", Add(2)).seen().await.items, [2]);
}

#[tokio::test(start_paused = true)]
async fn each_bound_has_its_refusal_and_frees_its_room_again() {
    let (rig, mut options) = (Rig::start(1).await, ActorOptions::default());
    (options.mailbox, options.messages_max, options.actors_max) = (1, 4, 2);
    let (shop, node) = (Shop::open(&rig, options), &rig.nodes[0]);
    let tell = async |key, item| node.client.actor::<CartMsg>("cart", key).tell(Add(item)).await;
    shop.hold(node, "a").await;
    shop.hold(node, "b").await;
    tell("a", 1).await.unwrap();
    assert!(tell("a", 7).await.unwrap_err().to_string().contains("actor_mailbox is full, its limit is 1"));
    assert!(tell("c", 8).await.unwrap_err().to_string().contains("actors is full, its limit is 2"));
    tell("b", 1).await.unwrap();
    assert!(tell("b", 9).await.unwrap_err().to_string().contains("actor_messages is full, its limit is 4"));
    shop.gate.cancel();
    pass(options.idle + Duration::from_secs(1)).await;
    ask(node, "c", Add(2)).seen().await;
    assert_eq!(shop.added(), [1, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_new_epoch_on_the_same_node_keeps_the_actor_and_its_fence() {
    let rig = Rig::start(1).await;
    let (shop, node) = (Shop::open(&rig, ActorOptions::default()), &rig.nodes[0]);
    let before = ask(node, "a", Add(0)).seen().await;
    for (item, message) in [(1, PartitionMsg::Panic), (2, PartitionMsg::Reload)] {
        node.engine.router().routes().get(partition_of("a")).unwrap().send(message).unwrap();
        pass(Duration::from_millis(1)).await;
        let after = ask(node, "a", Add(item)).seen().await;
        assert_eq!((after.items, after.fence, shop.living()), ((0..=item).collect(), before.fence, 1));
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Ping;

impl ActorMessage for Ping {
    type Reply = ();
}

struct Pong;

impl KeyedActor for Pong {
    type Message = Ping;

    async fn handle(&mut self, _: Ping) {}
}

#[tokio::test(start_paused = true)]
async fn mistakes_are_refused_by_name() {
    let (rig, mut options) = (Rig::start(1).await, ActorOptions::default());
    let (shop, node) = (Shop::open(&rig, options), &rig.nodes[0]);
    let long = "k".repeat(257);
    for (kind, key, text) in [
        ("cart", "", "key: must be 1 to 256 bytes long, but has 0 bytes"),
        ("cart", &long, "but has 257 bytes"),
        ("cart", "a", "cannot decode"),
    ] {
        let error = node.client.actor::<Ping>(kind, key).ask(Ping, PATIENCE).await.unwrap_err();
        assert!(error.code() == "invalid_input" && error.to_string().contains(text), "{error}");
    }
    assert_eq!(shop.living(), 0);
    let actors = Actors::new(node.engine.clone());
    assert!(actors.on("cart", |_| Pong).unwrap_err().to_string().contains("already registered"));
    options.mailbox = 0;
    assert!(actors.on_with("pong", options, |_| Pong).unwrap_err().to_string().contains("mailbox: must be from 1"));
    actors.on("pong", |_| Pong).unwrap();
    node.client.actor::<Ping>("pong", "a").ask(Ping, Duration::MAX).await.unwrap();
}
