//! A cart for each customer. It empties itself after a day without a new item.

use super::wallet::{CREDIT, DEBIT, Wallet};
use leasehold::{DurableActor, HandlerError, Me, Method, Remind, Steps, WorkerBuilder};
use std::time::Duration;

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Cart {
    pub items: Vec<String>,
}

impl DurableActor for Cart {
    const NAME: &str = "cart";
}

pub const ADD: Method<Cart, String, usize> = Method::new("add");
pub const PAY: Method<Cart> = Method::new("pay");
const CLEAR: Method<Cart> = Method::new("clear");

fn add(me: &mut Me<Cart>, item: String) -> Result<usize, HandlerError> {
    me.items.push(item);
    me.remind("idle", Remind::After(Duration::from_hours(24)), CLEAR, ());
    Ok(me.items.len())
}

/// A payment that fails or is cancelled is refunded before the next message runs.
async fn pay(me: &mut Me<Cart>, (): (), steps: Steps) -> Result<(), HandlerError> {
    steps.ask("debit", Wallet::at(me.key()), DEBIT, 100 * me.items.len() as u32).undo(CREDIT).await?;
    clear(me, ())
}

fn clear(me: &mut Me<Cart>, (): ()) -> Result<(), HandlerError> {
    me.delete();
    Ok(())
}

pub fn serve(worker: WorkerBuilder) -> WorkerBuilder {
    worker.pure_method(ADD, add).method_with_steps(PAY, pay).pure_method(CLEAR, clear)
}
