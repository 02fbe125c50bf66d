//! The actor of the tests, and the record of all that it does.

#![expect(deprecated, reason = "released programs use keyed actors")]

use crate::nodes::rig::{Node, PATIENCE, Rig, until};
use leasehold_contract::EngineResult;
use leasehold_sdk::{ActorContext, ActorMessage, ActorOptions, Actors, KeyedActor};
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
    pub is_current: bool,
}

impl ActorMessage for CartMsg {
    type Reply = Seen;
}

#[derive(Default)]
pub struct Shop {
    pub gate: CancellationToken,
    holds: AtomicUsize,
    living: AtomicUsize,
    added: Mutex<Vec<u32>>,
}

impl Shop {
    /// Registers the kind `cart` on all nodes. The constructor panics for the key `bad`.
    pub fn open(rig: &Rig, options: ActorOptions) -> Arc<Self> {
        let shop = Arc::new(Self::default());
        for (node, Node { engine, .. }) in rig.nodes.iter().enumerate() {
            let shop = shop.clone();
            let start = move |context: ActorContext| {
                assert_ne!(context.key(), "bad");
                shop.living.fetch_add(1, Ordering::SeqCst);
                Cart { shop: shop.clone(), context, node, items: Vec::new() }
            };
            Actors::new(engine.clone()).on_with("cart", options, start).unwrap();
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
pub struct Asked(JoinHandle<EngineResult<Seen>>);

impl Asked {
    pub async fn seen(self) -> Seen {
        self.0.await.unwrap().unwrap()
    }

    /// Returns the text of its error.
    pub async fn failed(self) -> String {
        self.0.await.unwrap().unwrap_err().to_string()
    }
}

pub fn ask(node: &Node, key: &str, message: CartMsg) -> Asked {
    let cart = node.client.actor::<CartMsg>("cart", key);
    Asked(tokio::spawn(async move { cart.ask(message, PATIENCE).await }))
}

struct Cart {
    shop: Arc<Shop>,
    context: ActorContext,
    node: usize,
    items: Vec<u32>,
}

impl KeyedActor for Cart {
    type Message = CartMsg;

    async fn handle(&mut self, message: CartMsg) -> Seen {
        match message {
            CartMsg::Add(item) => {
                self.items.push(item);
                self.shop.added.lock().unwrap().push(item);
            }
            CartMsg::Hold => {
                self.shop.holds.fetch_add(1, Ordering::SeqCst);
                self.shop.gate.cancelled().await;
            }
            CartMsg::Panic => panic!("asked to"),
            CartMsg::Local => {}
        }
        let (fence, is_current) = (self.context.fence(), self.context.is_current());
        Seen { items: self.items.clone(), node: self.node, fence, is_current }
    }
}

impl Drop for Cart {
    fn drop(&mut self) {
        self.shop.living.fetch_sub(1, Ordering::SeqCst);
    }
}
