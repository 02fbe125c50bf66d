//! Live actors whose keys move between nodes.

use crate::nodes::cart::CartMsg::{self, Add, Local, Panic};
use crate::nodes::cart::{HANDLE, Shop, ask, cart};
use crate::nodes::rig::{Cause, LEASE, Rig, pass, until};
use leasehold_sdk::ActorOptions;
use std::time::Duration;
use tokio::time::Instant;

#[tokio::test(start_paused = true)]
async fn all_nodes_reach_the_one_actor_at_the_owner() {
    let rig = Rig::start(3).await;
    let (shop, key) = (Shop::open(&rig, ActorOptions::default()), rig.nodes[1].live_key("cart", "key"));
    for (item, node) in (0..).zip(&rig.nodes) {
        ask(node, &key, Add(item)).seen().await;
    }
    let seen = ask(&rig.nodes[1], &key, Local).seen().await;
    assert_eq!((seen.items, seen.node, shop.living()), (vec![0, 1, 2], 1, 1));
    assert!(ask(&rig.nodes[0], &key, Local).failed().await.contains("cannot be sent to another node"));
    assert!(ask(&rig.nodes[0], &key, Panic).failed().await.contains("panicked"));
}

#[tokio::test(start_paused = true)]
async fn waiting_messages_follow_a_move_once_and_the_running_one_ends_under_its_old_fence() {
    let rig = Rig::start(3).await;
    let (shop, key) = (Shop::open(&rig, ActorOptions::default()), rig.nodes[1].live_key("cart", "key"));
    let running = shop.hold(&rig.nodes[0], &key).await;
    for item in 1..=3 {
        cart(&rig.nodes[0], &key).tell(HANDLE, Add(item)).await.unwrap();
    }
    let asks = [ask(&rig.nodes[0], &key, Add(4)), ask(&rig.nodes[1], &key, Add(5))];
    pass(Duration::from_millis(10)).await;
    rig.leave(1).await;
    pass(Duration::from_secs(1)).await;
    assert!(shop.added().is_empty(), "the next actor waits for the running message");
    shop.gate.cancel();
    let mut fence = 0;
    for asked in asks {
        let seen = asked.seen().await;
        assert_eq!(seen.node, rig.runner("cart", &key));
        fence = seen.fence;
    }
    until("all have arrived", || shop.added().len() >= 5).await;
    let old = running.seen().await;
    assert!(old.node == 1 && old.fence < fence, "{old:?}");
    until("the old actor stops", || shop.living() == 1).await;
    let added = shop.added();
    assert_eq!((added.len(), added[..3].to_vec()), (5, vec![1, 2, 3]));
}

#[tokio::test(start_paused = true)]
async fn a_running_message_is_cancelled_five_seconds_after_its_node_has_lost_the_lease() {
    let rig = Rig::start(2).await;
    let shop = Shop::open(&rig, ActorOptions::default());
    let key = rig.nodes[1].live_key("cart", "key");
    let running = shop.hold(&rig.nodes[1], &key).await;
    rig.freeze(1);
    until("it is taken over", || rig.nodes[0].runs("cart", &key)).await;
    rig.thaw(1);

    let thawed = Instant::now();
    assert!(running.failed().await.starts_with("outcome_unknown"));
    assert!(thawed.elapsed().as_secs() <= 5, "{:?}", thawed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_graceful_move_never_cancels_a_running_message_and_the_next_actor_waits_for_it() {
    let rig = Rig::start(2).await;
    let shop = Shop::open(&rig, ActorOptions::default());
    let cart = cart(&rig.nodes[1], &rig.nodes[1].live_key("cart", "key"));
    let moving = async {
        until("it runs", || shop.holds() == 1).await;
        rig.leave(1).await;
        cart.tell(HANDLE, Add(1)).await.unwrap();
        pass(Duration::from_secs(100)).await;
        assert!(shop.added().is_empty());
        shop.gate.cancel();
    };

    let (reply, ()) = tokio::join!(cart.ask(HANDLE, CartMsg::Hold).timeout(Duration::from_secs(200)), moving);
    assert_eq!(reply.unwrap().node, 1);
    until("the next actor runs", || shop.added() == [1]).await;
}

#[tokio::test(start_paused = true)]
async fn a_message_is_not_repeated_after_a_crash_or_a_broken_connection() {
    let rig = Rig::start(3).await;
    let (shop, key) = (Shop::open(&rig, ActorOptions::default()), rig.nodes[1].live_key("cart", "key"));
    let running = shop.hold(&rig.nodes[0], &key).await;
    rig.pipes.sever(&rig.nodes[0].address, &rig.nodes[1].address);
    assert!(running.failed().await.starts_with("outcome_unknown"));
    shop.gate.cancel();
    let before = ask(&rig.nodes[0], &key, Add(1)).seen().await;

    rig.pipes.cut(&rig.nodes[1].address, &rig.nodes[0].address);
    let unanswered = ask(&rig.nodes[0], &key, Add(2));
    until("it has run", || shop.added() == [1, 2]).await;
    rig.crash(1).await;
    assert!(unanswered.failed().await.starts_with("outcome_unknown"));
    pass(Duration::from_millis(10)).await;
    let after = ask(&rig.nodes[0], &key, Add(4)).seen().await;
    assert!(after.items == [4] && after.fence > before.fence, "{before:?}, {after:?}");
    assert_eq!((shop.added(), shop.holds(), shop.living()), (vec![1, 2, 4], 1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_frozen_node_starts_no_message_and_its_fence_is_lower() {
    let rig = Rig::start(2).await;
    let (shop, key) = (Shop::open(&rig, ActorOptions::default()), rig.nodes[1].live_key("cart", "key"));
    let running = shop.hold(&rig.nodes[1], &key).await;
    let waiting = ask(&rig.nodes[1], &key, Add(1));
    rig.freeze(1);
    until("it is taken over", || rig.nodes[0].runs("cart", &key)).await;
    let new = ask(&rig.nodes[0], &key, Add(2)).seen().await;
    shop.gate.cancel();
    let old = running.seen().await;
    assert!(old.fence < new.fence, "{old:?}, {new:?}");
    let unowned = cart(&rig.nodes[1], &key).ask(HANDLE, Add(3)).timeout(Duration::from_secs(5)).await;
    assert_eq!(unowned.unwrap_err().cause().code(), "partition_unavailable");
    pass(LEASE).await;
    assert_eq!(shop.added(), [2]);

    rig.thaw(1);
    let followed = waiting.seen().await;
    assert!(followed.fence >= new.fence, "{followed:?}");
    assert_eq!(shop.added(), [2, 1]);
}
