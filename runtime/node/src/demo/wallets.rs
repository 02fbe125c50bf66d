//! The demo's wallets. They are durable actors, and their first worker is killed in the middle of a transfer.

use super::live::Progress;
use super::workload::{self, FIRST_WORKER, TRANSFERS};
use leasehold::{Child, Client, DurableActor, HandlerError, Me, Method, RemoteWorker, TaskInfo};
use leasehold_contract::SearchExecutions;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::time::Duration;

const OWNERS: [&str; 4] = ["ann", "ben", "cleo", "dan"];

/// The cents of each wallet at the start.
const FIRST_BALANCE: u32 = 250;

/// The cents of all wallets.
pub(super) const SUM: u32 = FIRST_BALANCE * OWNERS.len() as u32;

/// The transfer that the kill interrupts. Each moves as many cents as its number, from 1.
const INTERRUPTED: u32 = 5;

const POLL_EVERY: Duration = Duration::from_millis(50);

/// A wait for the wallets gives up after this many polls, which take at least 90 s.
const POLLS_MAX: u32 = 1800;

#[derive(Serialize, Deserialize)]
struct Wallet {
    cents: u32,
}

impl Default for Wallet {
    fn default() -> Self {
        Self { cents: FIRST_BALANCE }
    }
}

impl DurableActor for Wallet {
    const NAME: &str = "wallet";

    fn options(message: Child) -> Child {
        message.lane(workload::SEND.lane)
    }
}

const SEND: Method<Wallet, (String, u32), u32> = Method::new("send");
const CREDIT: Method<Wallet, u32, u32> = Method::new("credit");

async fn send(me: &mut Me<Wallet>, (to, cents): (String, u32)) -> Result<u32, HandlerError> {
    me.cents -= cents;
    me.tell(Wallet::at(to), CREDIT, cents);
    if cents == INTERRUPTED && me.ctx::<TaskInfo>()?.claimed.worker_instance_id.as_str().starts_with(FIRST_WORKER) {
        std::future::pending::<()>().await;
    }
    Ok(me.cents)
}

pub(super) fn serve(worker: RemoteWorker) -> RemoteWorker {
    worker.method(SEND, send).pure_method(CREDIT, |me, cents| {
        me.cents += cents;
        Ok(me.cents)
    })
}

/// The stored transfers.
pub(super) struct Transfers<'a> {
    ids: Vec<ExecutionId>,
    /// The balances that they lead to.
    due: [u32; OWNERS.len()],
    client: &'a Client,
    progress: &'a Progress,
}

impl<'a> Transfers<'a> {
    /// Lets each wallet pay the next, in turns.
    pub async fn submit(client: &'a Client, progress: &'a Progress) -> Result<Self, Box<dyn Error>> {
        let (mut ids, mut due) = (Vec::new(), OWNERS.map(|_| FIRST_BALANCE));
        for cents in 1..=TRANSFERS {
            let [from, to] = [cents - 1, cents].map(|turn| turn as usize % OWNERS.len());
            ids.push(client.durable(Wallet::at(OWNERS[from])).tell(SEND, (OWNERS[to].to_owned(), cents)).await?);
            (due[from], due[to]) = (due[from] - cents, due[to] + cents);
        }
        progress.submitted(2 * u64::from(TRANSFERS));
        Ok(Self { ids, due, client, progress })
    }

    /// Waits until the first worker is inside the transfer that it never ends.
    pub async fn under_way(&self) -> Result<(), Box<dyn Error>> {
        let id = self.ids[INTERRUPTED as usize - 1];
        for _ in 0..POLLS_MAX {
            if self.client.inspect(id).await?.is_some_and(|now| now.public_state == PublicState::Active) {
                self.progress.say(&format!("the wallets began with {SUM} cents, and one is inside a transfer"));
                return Ok(());
            }
            self.progress.pause(POLL_EVERY).await;
        }
        Err(format!("the transfer {id} has not begun").into())
    }

    /// Waits until each transfer has its credit, and returns all messages with their kinds.
    pub async fn messages(&self) -> Result<Vec<(ExecutionId, &'static str)>, Box<dyn Error>> {
        for _ in 0..POLLS_MAX {
            // A search reads every partition, so it comes last.
            if self.balances().await? == self.due {
                let credits =
                    self.credits().await?.into_iter().take(self.ids.len()).map(|id| (id, workload::CREDIT.name));
                return Ok(self.ids.iter().map(|id| (*id, workload::SEND.name)).chain(credits).collect());
            }
            self.progress.pause(POLL_EVERY).await;
        }
        Err(format!("the wallets hold {:?} cents, expected {:?}", self.balances().await?, self.due).into())
    }

    async fn credits(&self) -> Result<Vec<ExecutionId>, Box<dyn Error>> {
        let (kind, mut ids) = (Some(workload::CREDIT.name.to_owned()), Vec::new());
        let mut search = SearchExecutions { kind, ..SearchExecutions::default() };
        loop {
            let page = self.client.search(search.clone()).await?;
            ids.extend(page.items.iter().map(|credit| credit.execution_id));
            search.cursor = page.next;
            if search.cursor.is_none() {
                return Ok(ids);
            }
        }
    }

    /// Reads the stored balances.
    pub async fn balances(&self) -> Result<Vec<u32>, Box<dyn Error>> {
        let mut balances = Vec::new();
        for owner in OWNERS {
            balances.push(self.client.durable(Wallet::at(owner)).state().await?.cents);
        }
        Ok(balances)
    }
}
