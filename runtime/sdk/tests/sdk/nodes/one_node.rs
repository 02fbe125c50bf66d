//! Live actors on a node without a cluster.

use crate::nodes::cart::CartMsg::{Add, Local, Panic};
use crate::nodes::cart::{Cart, HANDLE, Shop, ask, cart};
use crate::nodes::rig::{Cause, Rig, pass, until};
use leasehold_actors::apps::live::partition_of;
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_contract::{DescribeSupervision, Stats};
use leasehold_sdk::live::LiveActorBuilder;
use leasehold_sdk::{ActorOptions, Method};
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
    let row = tree.items.into_iter().find(|row| row.kind == "partition/worker/live_actor").unwrap();
    assert_eq!((row.running, row.restarts), (1, 1));
    assert!(row.last_failure.unwrap().contains(&partition_of(&node.engine, "cart", "a").to_string()));
    assert!(ask(node, "bad", Add(3)).failed().await.contains("it panicked"));
}

#[tokio::test(start_paused = true)]
async fn an_ask_that_times_out_in_the_mailbox_never_starts() {
    let rig = Rig::start(1).await;
    let (shop, node) = (Shop::open(&rig, ActorOptions::default()), &rig.nodes[0]);
    shop.hold(node, "a").await;
    let late = cart(node, "a").ask(HANDLE, Add(1)).timeout(Duration::from_secs(1)).await;
    assert_eq!(late.unwrap_err().cause().code(), "timeout");
    shop.gate.cancel();
    assert_eq!(ask(node, "a", Add(2)).seen().await.items, [2]);
}

#[tokio::test(start_paused = true)]
async fn each_bound_has_its_refusal_and_frees_its_room_again() {
    let (rig, mut options) = (Rig::start(1).await, ActorOptions::default());
    (options.mailbox, options.messages_max, options.actors_max) = (1, 4, 2);
    let (shop, node) = (Shop::open(&rig, options), &rig.nodes[0]);
    let tell = async |key, item| cart(node, key).tell(HANDLE, Add(item)).await;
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
        node.engine.router().routes().get(partition_of(&node.engine, "cart", "a")).unwrap().send(message).unwrap();
        pass(Duration::from_millis(1)).await;
        let after = ask(node, "a", Add(item)).seen().await;
        assert_eq!((after.items, after.fence, shop.living()), ((0..=item).collect(), before.fence, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn mistakes_are_refused_by_name() {
    const MISTYPED: Method<Cart, bool> = Method::new("handle");
    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    let register = |options| LiveActorBuilder::<Cart>::new(node.engine.clone()).options(options).start().unwrap_err();
    let mut options = ActorOptions::default();
    options.mailbox = 0;
    assert!(register(options).to_string().contains("mailbox: must be from 1"));
    let shop = Shop::open(&rig, ActorOptions::default());
    assert!(register(ActorOptions::default()).to_string().contains("already registered"));

    let long = "k".repeat(257);
    for (key, text) in [
        ("", "key: must be 1 to 256 bytes long, but has 0 bytes"),
        (&long, "but has 257 bytes"),
        ("a", "cannot decode"),
    ] {
        let error = cart(node, key).ask(MISTYPED, true).await.unwrap_err();
        assert!(error.cause().code() == "invalid_input" && error.to_string().contains(text), "{error}");
    }
    assert_eq!(shop.living(), 0);
    cart(node, "a").ask(HANDLE, Add(1)).timeout(Duration::MAX).await.unwrap();
}
