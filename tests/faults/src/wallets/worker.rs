//! The worker process of `proofs wallets`, in two versions of its code.
//!
//! The first counts cents and the second mills, so a state that is migrated twice or never has a wrong balance.

use crate::Fallible;
use crate::rig::time;
use leasehold::{DurableActor, HandlerError, Me, Method, RemoteWorker, Steps};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub(super) const LEASE: Duration = Duration::from_secs(3);

/// The category of a transfer that rejects itself after its credit.
pub(super) const REGRETTED: &str = "regretted";

type Done = Result<(), HandlerError>;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Transfer {
    /// Its place among all transfers, from 1. It moves as many cents.
    pub number: u32,
    pub from: u32,
    pub to: u32,
    /// True if nobody waits for it.
    pub is_told: bool,
}

impl Transfer {
    /// Returns the method of the paying wallet.
    pub const fn method(self) -> &'static str {
        match self.number % 8 {
            _ if self.is_told => "ask",
            0 => "regret",
            1 => "ask",
            2 | 3 => "tell_slowly",
            _ => "tell",
        }
    }
}

/// A wallet begins empty, and may be overdrawn.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Wallet<const SCHEMA: u32> {
    pub balance: i64,
    /// The number of the last message of each sender. The client sends under the wallet's own number.
    last: BTreeMap<u32, u32>,
    /// The messages that came twice, or after a later one of their sender.
    pub disorder: Vec<Transfer>,
}

impl<const SCHEMA: u32> DurableActor for Wallet<SCHEMA> {
    const NAME: &'static str = "wallet";
    const SCHEMA: u32 = SCHEMA;

    fn migrate(_: u32, mut state: Value) -> Result<Value, HandlerError> {
        state["balance"] = json!(state["balance"].as_i64().map(|cents| cents * Self::CENT));
        Ok(state)
    }
}

impl<const SCHEMA: u32> Wallet<SCHEMA> {
    pub const CENT: i64 = if SCHEMA == 1 { 1 } else { 10 };
    const CREDIT: Method<Self, Transfer> = Method::new("credit");
    const UNDO: Method<Self, Transfer> = Method::new("undo");

    fn book(&mut self, transfer: Transfer, sign: i64) {
        self.balance += sign * Self::CENT * i64::from(transfer.number);
        if self.last.insert(transfer.from, transfer.number) >= Some(transfer.number) {
            self.disorder.push(transfer);
        }
    }

    fn credit(me: &mut Me<Self>, transfer: Transfer) -> Done {
        me.book(transfer, 1);
        Ok(())
    }

    fn undo(me: &mut Me<Self>, transfer: Transfer) -> Done {
        me.balance -= Self::CENT * i64::from(transfer.number);
        Ok(())
    }

    fn tell(me: &mut Me<Self>, transfer: Transfer) -> Done {
        me.book(transfer, -1);
        me.tell(Self::at(transfer.to.to_string()), Self::CREDIT, transfer);
        Ok(())
    }

    /// Takes its time, so that faults meet methods as well as commits.
    async fn tell_slowly(me: &mut Me<Self>, transfer: Transfer) -> Done {
        Self::tell(me, transfer)?;
        time::pause(Duration::from_millis(300)).await;
        Ok(())
    }

    async fn ask(me: &mut Me<Self>, transfer: Transfer, steps: Steps) -> Done {
        me.book(transfer, -1);
        Ok(steps.ask("credit", Self::at(transfer.to.to_string()), Self::CREDIT, transfer).undo(Self::UNDO).await?)
    }

    async fn regret(me: &mut Me<Self>, transfer: Transfer, steps: Steps) -> Done {
        Self::ask(me, transfer, steps).await?;
        Err(HandlerError::permanent("as planned").with_category(REGRETTED))
    }

    fn serve(worker: RemoteWorker) -> RemoteWorker {
        worker
            .pure_method(Self::CREDIT, Self::credit)
            .pure_method(Self::UNDO, Self::undo)
            .pure_method(Method::new("tell"), Self::tell)
            .method(Method::new("tell_slowly"), Self::tell_slowly)
            .method_with_steps(Method::new("ask"), Self::ask)
            .method_with_steps(Method::new("regret"), Self::regret)
    }
}

/// Works until the process is killed.
pub(crate) async fn run(is_new: bool, urls: &[String]) -> Fallible {
    let worker = urls[1..].iter().try_fold(RemoteWorker::new(&urls[0], None)?, |worker, url| worker.or(url))?;
    let serve = if is_new { Wallet::<2>::serve } else { Wallet::<1>::serve };
    Ok(serve(worker.slots(16).lease_ttl(LEASE)).run(CancellationToken::new()).await?)
}
