//! Wallets, and two ways to transfer between them. Both keep the sum over crashes, bugs and cancels.

use leasehold::{DurableActor, HandlerError, Me, Method, Steps, WorkerBuilder};

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Wallet {
    pub cents: i64,
}

impl DurableActor for Wallet {
    const NAME: &str = "wallet";
}

pub const CREDIT: Method<Wallet, u32> = Method::new("credit");
pub const DEBIT: Method<Wallet, u32> = Method::new("debit");
pub const TRANSFER: Method<Wallet, (String, u32)> = Method::new("transfer");
pub const OFFER: Method<Wallet, (String, u32)> = Method::new("offer");
const ACCEPT: Method<Wallet, u32> = Method::new("accept");
const TAKE_BACK: Method<Wallet, u32> = Method::new("take_back");

/// The balance beyond which a wallet rejects offers.
const LIMIT: i64 = 10_000;

fn credit(me: &mut Me<Wallet>, cents: u32) -> Result<(), HandlerError> {
    me.cents += i64::from(cents);
    Ok(())
}

/// An undo must never be rejected, so this one may overdraw the wallet.
fn take_back(me: &mut Me<Wallet>, cents: u32) -> Result<(), HandlerError> {
    me.cents -= i64::from(cents);
    Ok(())
}

/// An error drops all changes of its message.
fn debit(me: &mut Me<Wallet>, cents: u32) -> Result<(), HandlerError> {
    take_back(me, cents)?;
    if me.cents < 0 { Err(HandlerError::permanent("too little money")) } else { Ok(()) }
}

fn accept(me: &mut Me<Wallet>, cents: u32) -> Result<(), HandlerError> {
    credit(me, cents)?;
    if me.cents > LIMIT { Err(HandlerError::permanent("the wallet is full")) } else { Ok(()) }
}

/// The debit and the tell are stored in one commit.
fn transfer(me: &mut Me<Wallet>, (to, cents): (String, u32)) -> Result<(), HandlerError> {
    debit(me, cents)?;
    me.tell(Wallet::at(to), CREDIT, cents);
    Ok(())
}

/// A credit that may be rejected needs an ask. Of two opposite offers, a told one yields and runs again.
/// An asked one may fail with `deadlock`.
async fn offer(me: &mut Me<Wallet>, (to, cents): (String, u32), steps: Steps) -> Result<(), HandlerError> {
    debit(me, cents)?;
    Ok(steps.ask("accept", Wallet::at(to), ACCEPT, cents).undo(TAKE_BACK).await?)
}

pub fn serve(worker: WorkerBuilder) -> WorkerBuilder {
    let worker = worker.pure_method(CREDIT, credit).pure_method(DEBIT, debit).pure_method(TRANSFER, transfer);
    worker.pure_method(ACCEPT, accept).pure_method(TAKE_BACK, take_back).method_with_steps(OFFER, offer)
}
