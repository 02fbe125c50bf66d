//! The actors of the example `shop`, while their node and its worker crash, and on the test kit.

#[path = "../../examples/shop/cart.rs"]
mod cart;
#[path = "../../examples/shop/wallet.rs"]
mod wallet;

use cart::{ADD, Cart, PAY};
use futures::FutureExt;
use futures::future::try_join_all;
use leasehold::contract::{ListActors, PauseMailbox, Reads, Streams};
use leasehold::embed::MemoryStore;
use leasehold::testing::TestNode;
use leasehold::{AskError, DurableActor, HandlerError, Node};
use leasehold_backend::{Clock, SystemClock};
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use wallet::{CREDIT, OFFER, TRANSFER, Wallet};

async fn open(store: &MemoryStore) -> TestNode {
    TestNode::open(Node::builder().memory_store(store.clone()), SystemClock::default().now(), true).await.unwrap()
}

async fn serve(node: &Node) {
    cart::serve(wallet::serve(node.worker("shop"))).start().await.unwrap();
}

async fn cents(node: &Node, key: &str) -> i64 {
    node.client().durable(Wallet::at(key)).state().await.unwrap().cents
}

/// Crashes the node ever later after its start, until no message is left. `between` runs before each start of a worker.
async fn crash_until_done(mut node: TestNode, store: &MemoryStore, between: impl AsyncFn(&Node)) -> TestNode {
    for crashes in 0..200 {
        between(&node).await;
        let mailboxes = node.engine().list_actors(ListActors::default()).await.unwrap().items;
        serve(&node).await;
        if mailboxes.iter().all(|mailbox| mailbox.count == 0) {
            assert!(crashes >= 5, "only {crashes} crashes have met work");
            node.settle().await;
            return node;
        }
        for _ in 0..crashes {
            tokio::task::yield_now().await;
        }
        node.engine().crash().await;
        node = open(store).await;
    }
    panic!("the messages do not end");
}

#[tokio::test]
async fn each_add_and_each_payment_counts_once_over_crashes() {
    let store = MemoryStore::new();
    let node = open(&store).await;
    node.set_state(Wallet::at("ann"), &Wallet { cents: 2500 }).await;
    let cart = node.client().durable(Cart::at("ann"));
    for round in 0..6 {
        try_join_all((0..5).map(|item| cart.tell(ADD, format!("{round}{item}")))).await.unwrap();
        cart.tell(PAY, ()).await.unwrap();
    }
    let node = crash_until_done(node, &store, async |_| {}).await;
    let cart = node.client().durable(Cart::at("ann"));
    assert_eq!(cart.state().await.unwrap().items, ["50", "51", "52", "53", "54"], "the last payment lacks money");
    assert_eq!(cents(&node, "ann").await, 0);
    node.advance(Duration::from_hours(25)).await;
    assert!(cart.state().await.unwrap().items.is_empty());
}

#[tokio::test]
async fn a_payment_that_is_cancelled_after_its_debit_is_refunded_before_the_next() {
    let node = TestNode::start().await;
    node.set_state(Wallet::at("ann"), &Wallet { cents: 100 }).await;
    node.set_state(Cart::at("ann"), &Cart { items: vec!["tea".into()] }).await;
    let (cart, carts) = (node.client().durable(Cart::at("ann")), cart::serve(node.worker("carts")).start().await);
    let (first, second) = (cart.submit(PAY, ()).await.unwrap(), cart.submit(PAY, ()).await.unwrap());
    node.settle().await;
    carts.unwrap().drain(Duration::ZERO).await;
    wallet::serve(node.worker("wallets")).start().await.unwrap();
    node.settle().await;
    assert_eq!(cents(&node, "ann").await, 0);
    node.client().cancel(first.id(), "a mistake").await.unwrap();
    serve(&node).await;
    node.result::<()>(second.id()).await;
    assert!(matches!(first.result(Duration::MAX).await, Err(AskError::Failed { reason, .. }) if reason == "a mistake"));
}

#[tokio::test]
async fn transfers_keep_their_sum_over_crashes_cancels_and_deadlocks() {
    let (store, keys, mut sent) = (MemoryStore::new(), ["ann", "ben", "full"], Vec::new());
    let (node, mut due) = (open(&store).await, [1000, 1000, 20_000]);
    for (key, cents) in keys.into_iter().zip(due) {
        node.set_state(Wallet::at(key), &Wallet { cents }).await;
    }
    for number in 0..24 {
        let (from, to) = [(0, 1), (1, 0), (0, 2), (2, 1)][number as usize % 4];
        let (wallet, method) =
            (node.client().durable(Wallet::at(keys[from])), if number % 3 == 2 { TRANSFER } else { OFFER });
        sent.push((wallet.tell(method, (keys[to].into(), number)).await.unwrap(), from, to, i64::from(number)));
    }
    // Only a cancel ends this one.
    node.engine().pause_mailbox(PauseMailbox::new("wallet", "away")).await.unwrap();
    sent.push((node.client().durable(Wallet::at("ann")).tell(OFFER, ("away".into(), 50)).await.unwrap(), 0, 0, 0));
    let cancel_begun = async |node: &Node| {
        for (id, ..) in &sent[12..] {
            if !node.client().steps(*id).await.unwrap().is_empty() {
                let refusal = node.client().cancel(*id, "a mistake").await.err();
                assert!(refusal.is_none_or(|refusal| refusal.code() == "execution_not_active"));
            }
        }
    };
    let (node, mut ends) = (crash_until_done(node, &store, cancel_begun).await, std::collections::BTreeSet::new());
    for &(id, from, to, cents) in &sent {
        let outcome = node.outcome(id).await;
        let mut attempts = node.engine().list_attempts(id, None, 100).await.unwrap().attempts;
        assert_ne!(attempts.pop().unwrap().failure_category.as_deref(), Some("deadlock"), "{id} is dropped");
        let errors = attempts.into_iter().filter_map(|attempt| attempt.failure_category);
        ends.extend(errors.chain([outcome.public_state.to_string()]));
        if outcome.is_success() {
            (due[from], due[to]) = (due[from] - cents, due[to] + cents);
        }
    }
    assert_eq!(futures::future::join_all(keys.map(|key| cents(&node, key))).await, due);
    assert!(["completed", "cancelled", "deadlock"].into_iter().all(|end| ends.contains(end)), "{ends:?}");
}

#[tokio::test]
async fn a_tell_that_fails_for_good_fails_the_test_unless_that_is_expected() {
    let node = TestNode::start().await;
    let stubbed = wallet::serve(node.worker("shop")).pure_method(CREDIT, |_, _| Err(HandlerError::transient("a bug")));
    stubbed.start().await.unwrap();
    let credit = node.client().durable(Wallet::at("ann")).tell(CREDIT, 1);
    credit.options(|message| message.policy_json(r#"{"max_retries": 0}"#)).await.unwrap();
    let told: String = *AssertUnwindSafe(node.settle()).catch_unwind().await.unwrap_err().downcast().unwrap();
    assert!(told.contains("paused wallet/ann") && told.contains("a bug"), "{told}");
    node.allow_poison().settle().await;
}
