//! The actor of the act. Each method notes its order in the state, so the state shows what has run, and when.

use super::Ledger;
use leasehold_sdk::{
    Address, Child, Data, DurableActor, HandlerError, Me, Method, Payload, Remind, Steps, WorkerBuilder,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The number of wallets.
pub const KEYS: u64 = 3;

/// The policy under which a first failure is poison.
pub const NO_RETRIES: &str = r#"{"retry_policy":{"max_retries":0}}"#;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wallet {
    pub balance: i64,
    /// The numbers of the orders of its messages.
    pub log: Vec<u64>,
    /// The numbers of an operator's edits.
    pub edits: Vec<u64>,
}

impl DurableActor for Wallet {
    const NAME: &str = "wallet";
}

/// The end of a method, after it has made all its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    Completes,
    Rejects,
    FailsOnce,
    /// It rejects, and the undo of its ask fails once.
    UndoFails,
}

/// The argument of every method.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// It grows with each call of one client.
    pub number: u64,
    pub client: u64,
    /// The wallet that the client has called.
    pub from: u64,
    pub to: u64,
    pub amount: i64,
    /// The time of a reminder, or 0 to forget it.
    pub after_ms: u64,
    pub fate: Fate,
}

impl Order {
    /// Returns the two tells of a `send`.
    pub const fn halves(self) -> [Self; 2] {
        [Self { amount: 1, ..self }, Self { amount: self.amount - 1, ..self }]
    }
}

type Call = Method<Wallet, Order>;

const ADD: Call = Method::new("add");
const TAKE: Call = Call::new("take").options(|undo| undo.policy_json(NO_RETRIES));
const SEND: Call = Method::new("send");
const PAY: Call = Method::new("pay");
const VISIT: Call = Method::new("visit");
const PLAN: Call = Method::new("plan");
const RING: Call = Method::new("ring");

impl Wallet {
    /// Makes the change of a method.
    pub fn book(&mut self, method: &str, order: &Order) {
        self.log.push(order.number);
        match method {
            "add" => self.balance += order.amount,
            "take" | "send" | "pay" => self.balance -= order.amount,
            _ => {}
        }
    }
}

fn at(key: u64) -> Address<Wallet> {
    Wallet::at(key.to_string())
}

/// Adds the methods.
pub fn handle(worker: WorkerBuilder) -> WorkerBuilder {
    let books = |method| {
        move |me: &mut Me<Wallet>, order: Order| {
            me.book(method, &order);
            Ok(())
        }
    };
    let pure = worker.pure_method(ADD, books("add")).pure_method(RING, books("ring"));
    let pure = pure.pure_method(SEND, send).pure_method(PLAN, plan);
    pure.method(TAKE, take).method_with_steps(PAY, pay).method_with_steps(VISIT, visit).on("relay", relay)
}

fn verdict(order: &Order) -> Result<(), HandlerError> {
    if matches!(order.fate, Fate::Rejects | Fate::UndoFails) {
        Err(HandlerError::permanent("as planned"))
    } else {
        Ok(())
    }
}

/// Takes some time, and fails the first time for an order of this fate.
async fn work(Data(ledger): Data<Arc<Ledger>>, order: Order, fate: Fate) -> Result<(), HandlerError> {
    ledger.work(500).await;
    let fails = order.fate == fate && ledger.seen().failed.insert(order.number);
    if fails { Err(HandlerError::transient("once")) } else { Ok(()) }
}

fn send(me: &mut Me<Wallet>, order: Order) -> Result<(), HandlerError> {
    me.book("send", &order);
    for half in order.halves() {
        me.tell(at(order.to), ADD, half);
    }
    verdict(&order)
}

fn plan(me: &mut Me<Wallet>, order: Order) -> Result<(), HandlerError> {
    me.book("plan", &order);
    match order.after_ms {
        0 => me.forget("bell"),
        ms => me.remind("bell", Remind::After(Duration::from_millis(ms)), RING, order),
    }
    verdict(&order)
}

async fn take(me: &mut Me<Wallet>, order: Order) -> Result<(), HandlerError> {
    me.book("take", &order);
    work(me.ctx()?, order, Fate::UndoFails).await
}

async fn pay(me: &mut Me<Wallet>, order: Order, steps: Steps) -> Result<(), HandlerError> {
    me.book("pay", &order);
    steps.ask("add", at(order.to), ADD, order).undo(TAKE).await?;
    work(me.ctx()?, order, Fate::FailsOnce).await?;
    verdict(&order)
}

/// Waits for another wallet through a task in any partition.
async fn visit(me: &mut Me<Wallet>, order: Order, steps: Steps) -> Result<(), HandlerError> {
    me.book("visit", &order);
    Ok(steps.call("relay", Child::json("relay", &order).spread()).await?)
}

async fn relay(Payload(order): Payload<Order>, steps: Steps) -> Result<(), HandlerError> {
    Ok(steps.ask("add", at(order.to), ADD, Order { amount: 0, ..order }).no_undo().await?)
}
