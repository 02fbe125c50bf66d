//! `proofs wallets`: transfers between durable actors, while their workers and nodes are killed and frozen.
//!
//! Half of a round's transfers are sent before its fault, and the others during it. In the middle round two of three
//! workers get code with a new schema, and the third follows a round later.
//! With `--told` each transfer is a tell that asks, so that its deadlocks have nobody to report to.

mod audit;
pub(super) mod worker;

use crate::Fallible;
use crate::cluster::Fault;
use crate::options::Wallets;
use crate::report::line;
use crate::rig::contents;
use crate::rig::nodes::{self, BRISK, Nodes, Seat};
use crate::rig::options::{BackendName, Server};
use crate::rig::site::{Site, Store};
use crate::rig::time::{self, Patience};
use audit::Account;
use clap::ValueEnum;
use futures::future::{FutureExt, TryFutureExt, join_all, try_join_all};
use leasehold::client::Asked;
use leasehold::{DurableActor, Method, RemoteClient};
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_contract::{ActorSnapshot, DescribeMailbox, ReadActor};
use leasehold_services::Program;
use leasehold_tests::checker;
use rustix::process::Signal;
use std::time::Duration;
use worker::{Transfer, Wallet};

const WORKERS: usize = 3;

/// The longest time after the last fault in which no wallet changes.
const END_MAX: Duration = Duration::from_secs(90);

/// A told transfer has no answer.
type Sent = Vec<(Transfer, Option<Asked<()>>)>;

pub(super) async fn run(args: &Wallets) -> Fallible {
    let program = nodes::program(args.shape.program.as_deref())?;
    for name in &args.backend {
        let server = Server::from_str(name, false).ok();
        let site = match server {
            Some(server) => Site::start(server, args.shape.nodes)?,
            None => Site::for_one_node(BackendName::Sqlite)?,
        };
        let store = site.store("wallets");
        let mut seats = if server.is_some() {
            Nodes::start(&store, &args.shape, &program, BRISK).await?.seats
        } else {
            let mut seat = Seat::new(&program, args.shape.config(), store.settings());
            seat.start().await?;
            vec![seat]
        };
        let urls: Vec<_> = seats.iter().map(Seat::url).collect();
        let client = urls[1..].iter().try_fold(RemoteClient::new(&urls[0], None)?, |client, url| client.or(url))?;
        line(&format!("{name}: {} transfers, {} wallets, nodes: {}", args.transfers, args.wallets, seats.len()));
        let result = Box::pin(Bank { args, urls, client }.trade(&mut seats, &store)).await;
        nodes::explain(&seats, result).map_err(|error| format!("{name}: {error}"))?;
    }
    Ok(())
}

struct Bank<'a> {
    args: &'a Wallets,
    urls: Vec<String>,
    client: RemoteClient,
}

impl Bank<'_> {
    async fn trade(&self, seats: &mut [Seat], store: &Store) -> Fallible {
        let (began, faults, lease) = (time::now(), self.args.faults, self.args.shape.lease());
        let mut workers = (0..WORKERS).map(|seat| self.worker(seat, false)).collect::<Fallible<Vec<_>>>()?;
        let (mut sent, mut hits, mut old_states) = (Sent::new(), 0, 0);
        for round in 0..faults {
            sent.extend(self.send(2 * round).await?);
            hits += u32::from(self.busy_mailbox().await.is_ok_and(|busy| busy.is_some()));
            if round == faults / 2 {
                let patience = Patience::default();
                while old_states == 0 {
                    patience.wait_for("a state of the old code").await?;
                    old_states = self.count_old_states().await?;
                }
                (workers[0], workers[1]) = (self.worker(0, true)?, self.worker(1, true)?);
            } else if round == faults / 2 + 1 {
                workers[2] = self.worker(2, true)?;
            }
            let turn = round as usize;
            let (worker, seat) = (&mut workers[turn % WORKERS], &mut seats[turn / 4 % self.urls.len()]);
            let fault = async {
                match round % 8 {
                    0 | 4 => {
                        worker.signal(Signal::KILL)?;
                        *worker = self.worker(turn % WORKERS, round >= faults / 2)?;
                        Ok(())
                    }
                    1 | 5 => Fault::Kill.strike(seat, lease).await,
                    2 | 6 => {
                        worker.signal(Signal::STOP)?;
                        time::pause(worker::LEASE + Duration::from_millis(500)).await;
                        Ok(worker.signal(Signal::CONT)?)
                    }
                    3 => Fault::ShortFreeze.strike(seat, lease).await,
                    _ => Fault::LongFreeze.strike(seat, lease).await,
                }
            };
            sent.extend(tokio::try_join!(self.send(2 * round + 1), fault)?.0);
            if let Some(ended) = workers.iter().find(|worker| !worker.is_alive()) {
                return Err(format!("a worker has ended by itself: {}", ended.log()).into());
            }
        }
        self.settle(sent).await?;
        let migrated = old_states.saturating_sub(self.count_old_states().await?);
        drop(workers);
        try_join_all(seats.iter_mut().map(|seat| seat.end(Signal::TERM))).await?;

        let config = self.args.shape.config();
        let store = store.prepared(config).await?;
        let messages = contents::executions(&*store, config.num_flow_partitions).await?;
        let checked = checker::check_store(&*store, config.num_flow_partitions).await;
        store.close().await;
        let cut_off = messages.iter().filter(|message| message.total_attempt_count > 1).count();
        line(&format!(
            "  faults: {faults}, with open messages: {hits}; messages: {}, cut off: {cut_off}; migrated states: {migrated}\n  \
             store checker: {} violations; {} s",
            messages.len(),
            checked.violations.len(),
            time::since(began).as_secs()
        ));
        let mut problems: Vec<_> = checked.violations.iter().map(ToString::to_string).collect();
        let open = messages.iter().filter(|message| !message.vector().is_terminal());
        problems.extend(open.map(|message| format!("{} has not ended", message.id)));
        if self.args.told {
            problems.extend(audit::told(&messages, self.args.transfers.get()));
        }
        if 2 * hits < faults || cut_off == 0 || migrated == 0 {
            problems.push("the faults or the new code have met too little work; raise --transfers".to_owned());
        }
        crate::rig::verdict(&problems)
    }

    /// Starts a worker that prefers a node of its own. Dropping it kills it.
    fn worker(&self, seat: usize, is_new: bool) -> Fallible<Program> {
        let urls = self.urls.iter().cycle().skip(seat).take(self.urls.len()).map(String::as_str);
        let arguments: Vec<_> = ["wallet-worker"].into_iter().chain(is_new.then_some("--new")).chain(urls).collect();
        Ok(Program::start(&std::env::current_exe()?, &arguments, &[])?)
    }

    /// Sends the transfers of half a round at once. Only the client keeps their order.
    async fn send(&self, half: u32) -> Fallible<Sent> {
        let (&Wallets { wallets, transfers, faults, told: is_told, .. }, entropy) =
            (self.args, SystemEntropy::default());
        let before = |half: u32| (u64::from(transfers.get()) * u64::from(half) / (2 * u64::from(faults))) as u32;
        let draw = |number| {
            let from = entropy.next_u64() as u32 % wallets;
            let asks = !Transfer { number, from, to: from, is_told }.method().starts_with("tell");
            let among = if asks { self.args.circle.min(wallets) } else { wallets };
            let first = (from / among * among).min(wallets - among);
            let to = first + (from - first + 1 + entropy.next_u64() as u32 % (among - 1)) % among;
            Transfer { number, from, to, is_told }
        };
        let transfers: Vec<_> = (before(half) + 1..=before(half + 1)).map(draw).collect();
        let submit = |transfer: &Transfer| {
            let wallet = self.client.durable(Wallet::<2>::at(transfer.from.to_string()));
            let (method, key) = (Method::new(transfer.method()), transfer.number.to_string());
            if is_told {
                wallet.tell(method, *transfer).idempotency_key(key).map_ok(|_| None).left_future()
            } else {
                wallet.submit(method, *transfer).idempotency_key(key).map_ok(Some).right_future()
            }
        };
        let patience = Patience::default();
        loop {
            match join_all(transfers.iter().map(submit)).await.into_iter().collect::<Result<Vec<_>, _>>() {
                Ok(asked) => return Ok(transfers.into_iter().zip(asked).collect()),
                Err(error) if error.is_retryable() => patience.wait_for(&format!("a transfer: {error}")).await?,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits until all transfers have ended, each wallet has its balance, and no mailbox is held up.
    async fn settle(&self, sent: Sent) -> Fallible {
        let mut account = Account::new(self.args.wallets);
        if self.args.told {
            self.drain().await?;
        }
        for (transfer, asked) in sent {
            let Some(asked) = asked else {
                account.enter(transfer, Ok(()));
                continue;
            };
            let mut seen = Vec::new();
            let end = loop {
                match asked.result(END_MAX).await {
                    Err(stuck @ leasehold::AskError::Timeout { .. }) => {
                        let versions: Vec<_> = self.states().await?.iter().map(|stored| stored.version).collect();
                        if versions == seen {
                            return Err(stuck.into());
                        }
                        line(&format!("  transfer {} still waits", transfer.number));
                        seen = versions;
                    }
                    end => break end,
                }
            };
            account.enter(transfer, end);
        }
        let look = async || -> Fallible<i64> {
            let (mut problems, mut wallets) = (Vec::from_iter(self.busy_mailbox().await?), Vec::new());
            for key in self.keys() {
                wallets.push(self.client.durable(Wallet::at(key)).state().await?);
            }
            problems.extend(account.problems(&wallets));
            crate::rig::verdict(&problems).map(|()| wallets.iter().map(|wallet| wallet.balance).sum())
        };
        let (sum, Account { completed, undone, deadlocks, .. }) = (insist("the last credits", look).await?, &account);
        line(&format!(
            "  completed: {completed}, undone: {undone}, deadlocks: {deadlocks}; the sum is {sum}, as before"
        ));
        Ok(())
    }

    /// Waits until all mailboxes are empty, for as long as the wallets change.
    async fn drain(&self) -> Fallible {
        let (mut seen, mut patience) = (Vec::new(), Patience::default());
        while let Some(busy) = insist("the mailboxes", async || self.busy_mailbox().await).await? {
            let versions: Vec<_> = self.states().await?.iter().map(|stored| stored.version).collect();
            if versions != seen {
                seen = versions;
                patience = Patience::every(Duration::from_secs(1));
            }
            patience.wait_for(&format!("a change of any wallet, beside {busy}")).await?;
        }
        Ok(())
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        (0..self.args.wallets).map(|number| number.to_string())
    }

    /// Describes the first mailbox that has messages or is stuck.
    async fn busy_mailbox(&self) -> Fallible<Option<String>> {
        for key in self.keys() {
            let mailbox = self.client.engine().describe_mailbox(DescribeMailbox::new(Wallet::<2>::NAME, key)).await?;
            if mailbox.count > 0 || mailbox.stuck_since.is_some() {
                return Ok(Some(format!("{mailbox:?}")));
            }
        }
        Ok(None)
    }

    async fn states(&self) -> Fallible<Vec<ActorSnapshot>> {
        let read = |key| self.client.engine().read_actor(ReadActor::new(Wallet::<1>::NAME, key));
        insist("the states", async || Ok(try_join_all(self.keys().map(read)).await?)).await
    }

    async fn count_old_states(&self) -> Fallible<usize> {
        Ok(self.states().await?.iter().filter(|stored| stored.schema == Some(1)).count())
    }
}

/// Repeats a call until it succeeds, or the patience is over.
pub(super) async fn insist<T>(awaited: &str, call: impl AsyncFn() -> Fallible<T>) -> Fallible<T> {
    let patience = Patience::default();
    loop {
        match call().await {
            Ok(value) => return Ok(value),
            Err(error) => patience.wait_for(&format!("{awaited}: {error}")).await?,
        }
    }
}
