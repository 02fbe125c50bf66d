//! The actor of the tests, and the record of all that it does.

use crate::nodes::rig::{Cause, Node, PATIENCE, Rig, until};
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, LiveError, LiveHandle};
use leasehold_sdk::{ActorOptions, HookError, Method};
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum CartMsg {
    Add(u32),
    /// Waits until the test opens the gate.
    Hold,
    Panic,
    /// Cannot be encoded.
    #[serde(skip)]
    Local,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Seen {
    pub items: Vec<u32>,
    pub node: usize,
    pub fence: u64,
}

pub const HANDLE: Method<Cart, CartMsg, Seen> = Method::new("handle");

#[derive(Default)]
pub struct Shop {
    pub gate: CancellationToken,
    holds: AtomicUsize,
    living: AtomicUsize,
    added: Mutex<Vec<u32>>,
}

impl Shop {
    /// Registers the kind `cart` on all nodes. Its start hook panics for the key `bad`.
    pub fn open(rig: &Rig, options: ActorOptions) -> Arc<Self> {
        let shop = Arc::new(Self::default());
        for (node, Node { engine, .. }) in rig.nodes.iter().enumerate() {
            let builder = LiveActorBuilder::new(engine.clone()).options(options).data((shop.clone(), node));
            builder.method(HANDLE, handle).start().unwrap();
        }
        shop
    }

    pub fn living(&self) -> usize {
        self.living.load(Ordering::SeqCst)
    }

    pub fn holds(&self) -> usize {
        self.holds.load(Ordering::SeqCst)
    }

    /// Returns the items that any actor has added, in order.
    pub fn added(&self) -> Vec<u32> {
        self.added.lock().unwrap().clone()
    }

    /// Returns once an actor is busy with [`CartMsg::Hold`].
    pub async fn hold(&self, node: &Node, key: &str) -> Asked {
        let before = self.holds();
        let asked = ask(node, key, CartMsg::Hold);
        until("the actor holds", || self.holds() > before).await;
        asked
    }
}

/// An ask under way.
pub struct Asked(JoinHandle<Result<Seen, LiveError>>);

impl Asked {
    pub async fn seen(self) -> Seen {
        self.0.await.unwrap().unwrap()
    }

    /// Returns the text of its error.
    pub async fn failed(self) -> String {
        match self.0.await.unwrap().unwrap_err() {
            LiveError::Panicked(text) => text,
            error => error.cause().to_string(),
        }
    }
}

pub fn ask(node: &Node, key: &str, message: CartMsg) -> Asked {
    let cart = cart(node, key);
    Asked(tokio::spawn(async move { cart.ask(HANDLE, message).timeout(PATIENCE).await }))
}

pub fn cart(node: &Node, key: &str) -> LiveHandle<Cart> {
    node.client.live(Cart::at(key))
}

pub struct Cart {
    shop: Arc<Shop>,
    node: usize,
    items: Vec<u32>,
}

impl LiveActor for Cart {
    const NAME: &str = "cart";

    fn start(context: &mut LiveContext<Self>) -> impl Future<Output = Result<Self, HookError>> {
        assert_ne!(context.key(), "bad");
        let (shop, node) = (*context.data::<(Arc<Shop>, usize)>().unwrap()).clone();
        shop.living.fetch_add(1, Ordering::SeqCst);
        std::future::ready(Ok(Self { shop, node, items: Vec::new() }))
    }
}

async fn handle(me: &mut Live<Cart>, message: CartMsg) -> Result<Seen, HookError> {
    match message {
        CartMsg::Add(item) => {
            me.items.push(item);
            me.shop.added.lock().unwrap().push(item);
        }
        CartMsg::Hold => {
            me.shop.holds.fetch_add(1, Ordering::SeqCst);
            me.shop.gate.clone().cancelled().await;
        }
        CartMsg::Panic => panic!("asked to"),
        CartMsg::Local => {}
    }
    Ok(Seen { items: me.items.clone(), node: me.node, fence: me.fence() })
}

impl Drop for Cart {
    fn drop(&mut self) {
        self.shop.living.fetch_sub(1, Ordering::SeqCst);
    }
}
