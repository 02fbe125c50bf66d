//! `proofs failovers`: orders and wallets, while the store is replaced by a backup or by a replica that lags.
//!
//! The copy gets all orders and some transfers before their work starts. Then it falls behind while the workers run,
//! so they must do that work again. Further transfers arrive all the time, and the store may lose those.

mod bank;
mod servers;

use crate::Fallible;
use crate::options::{Failover, Failovers};
use crate::orders::settled;
use crate::orders::worker::{CHILD, NUMBER_TAG, ORDER, UNDO};
use crate::report::line;
use crate::rig::nodes::{self, BRISK, Nodes, Seat};
use crate::rig::site::Store;
use crate::rig::{contents, time, verdict};
use crate::wallets::insist;
use crate::wallets::worker::{Transfer, Wallet};
use bank::Bank;
use futures::future::try_join_all;
use leasehold::{DurableActor, Method, RemoteClient};
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_contract::{ListFindings, ReadStats};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_services::Program;
use leasehold_tests::checker;
use rustix::process::Signal;
use servers::{SHARDS, Servers, until};
use std::path::Path;
use std::time::Duration;

const WALLETS: u32 = 12;

const TRANSFER_EVERY: Duration = Duration::from_millis(200);

/// The findings that a failover can cause.
const CODES: [&str; 3] = ["commits_lost", "replica_lagging", "work_stranded"];

pub(super) async fn run(args: &Failovers) -> Fallible {
    let mut failures = Vec::new();
    for &failover in &args.only {
        if let Err(error) = Box::pin(run_one(args, failover)).await {
            failures.push(format!("{failover:?}: {error}"));
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

async fn run_one(args: &Failovers, failover: Failover) -> Fallible {
    let program = nodes::program(args.shape.program.as_deref())?;
    let mut servers = Servers::start(failover, SystemEntropy::default().next_u64() as usize % SHARDS).await?;
    let store = servers.store();
    let seats = if args.alone || failover == Failover::Restore {
        let mut seat = Seat::new(&program, args.shape.config(), store.settings());
        seat.start().await?;
        vec![seat]
    } else {
        Nodes::start(&store, &args.shape, &program, BRISK).await?.seats
    };

    line(&format!("{failover:?}: {} orders, nodes: {}", args.orders, seats.len()));
    let client = RemoteClient::new(&seats[0].url(), None)?;
    let mut shop = Shop { args, failover, seats, client, transfers: 0 };
    let result = shop.trade(&program, &mut servers).await;
    nodes::explain(&shop.seats, result)
}

struct Shop<'a> {
    args: &'a Failovers,
    failover: Failover,
    seats: Vec<Seat>,
    client: RemoteClient,
    transfers: u32,
}

impl Shop<'_> {
    async fn trade(&mut self, program: &Path, servers: &mut Servers) -> Fallible {
        let orders = self.submit().await?;
        if !self.is_lossless() {
            servers.stop_replication(program, &self.seats[0]).await?;
        }

        let url = self.seats[0].url();
        let start =
            |arguments: &[&str]| -> Fallible<_> { Ok(Program::start(&std::env::current_exe()?, arguments, &[])?) };
        let order_worker = start(&["order-worker", "--url", &url, "--code-version", "1", "--pays"])?;
        let _wallet_worker = start(&["wallet-worker", &url])?;
        self.work_ahead(&order_worker).await?;

        let store = self.replace_store(program, servers).await?;
        self.transfer().await?;
        let ended = insist("all work to end", async || self.check_ended(&orders).await).await;
        let reported = insist("the findings", async || self.check_findings().await).await;

        let bank = Bank::read(&order_worker.log())?;
        let [charges, of_children, refunds] = [ORDER, CHILD, UNDO].map(|kind| bank.count(kind));
        line(&format!(
            "  charges: {charges}, by children: {of_children}; refunds: {refunds}; repeats ignored: {}; transfers: {}",
            bank.ignored, self.transfers
        ));
        let mut problems: Vec<_> =
            [ended, reported].into_iter().filter_map(Result::err).map(|error| error.to_string()).collect();
        problems.extend(bank.problems(self.args.orders.get()));
        if bank.ignored == 0 && self.loses_all_partitions() {
            problems.push("no payment was requested again, so the store has lost nothing".to_owned());
        }
        problems.extend(self.stop_and_audit(&store).await.unwrap_or_else(|error| vec![error.to_string()]));
        verdict(&problems)
    }

    fn is_lossless(&self) -> bool {
        self.args.lag_ms == 0 && !matches!(self.failover, Failover::Restore | Failover::StalledReplica)
    }

    fn loses_all_partitions(&self) -> bool {
        !self.is_lossless() && !matches!(self.failover, Failover::ValkeyCluster | Failover::StalledReplica)
    }

    async fn submit(&mut self) -> Fallible<Vec<ExecutionId>> {
        let mut orders = Vec::new();
        for number in (0..self.args.orders.get()).map(|number| number.to_string()) {
            let order = || self.client.submit(ORDER, number.clone()).tag(NUMBER_TAG, &number).idempotency_key(&*number);
            orders.push(insist("an order", async || Ok(order().await?.execution_id)).await?);
            self.transfer().await?;
        }
        Ok(orders)
    }

    /// Sends money to a wallet with a higher number, so that no asks form a cycle.
    async fn transfer(&mut self) -> Fallible {
        self.transfers += 1;
        let number = self.transfers;
        let from = number % (WALLETS - 1);
        let transfer = Transfer { number, from, to: from + 1 + number % (WALLETS - 1 - from), is_told: false };

        let wallet = self.client.durable(Wallet::<1>::at(from.to_string()));
        let method = || Method::<Wallet<1>, Transfer>::new(transfer.method());
        let submit = || wallet.submit(method(), transfer).idempotency_key(number.to_string());
        insist("a transfer", async || Ok(submit().await.map(drop)?)).await
    }

    /// Lets the workers run for the time of the lag, and until there are payments to repeat.
    async fn work_ahead(&mut self, order_worker: &Program) -> Fallible {
        let began = time::now();
        // In a Cluster, the lag may hold back every child.
        let payer = if self.loses_all_partitions() { UNDO } else { ORDER };
        until("a payment", || Ok(Bank::read(&order_worker.log())?.count(payer) > 0)).await?;

        while time::since(began) < Duration::from_millis(self.args.lag_ms) {
            time::pause(TRANSFER_EVERY).await;
            self.transfer().await?;
        }
        Ok(())
    }

    async fn replace_store(&mut self, program: &Path, servers: &mut Servers) -> Fallible<Store> {
        if self.failover == Failover::StalledReplica {
            return Ok(servers.store());
        }
        if !self.is_lossless() {
            return servers.fail_over(&mut self.seats[0]).await;
        }

        // Frozen nodes send no commits. The pause lets the store finish those that it has received.
        self.signal_nodes(Signal::STOP)?;
        time::pause(Duration::from_secs(2)).await;
        servers.stop_replication(program, &self.seats[0]).await?;
        let store = servers.fail_over(&mut self.seats[0]).await?;
        self.signal_nodes(Signal::CONT)?;
        Ok(store)
    }

    fn signal_nodes(&self, signal: Signal) -> Fallible {
        self.seats.iter().try_for_each(|seat| Ok(seat.running()?.signal(signal)?))
    }

    /// Fails while any work is open, or while the wallets' total differs from the 0 with which they began.
    async fn check_ended(&self, orders: &[ExecutionId]) -> Fallible {
        let mut total = 0;
        for key in 0..WALLETS {
            total += self.client.durable(Wallet::<1>::at(key.to_string())).state().await?.balance;
        }

        let stats = self.client.engine().read_stats(ReadStats::default()).await?;
        let states = stats.items.iter().flat_map(|lane| &lane.states);
        let open: u64 = states
            .filter(|(state, _)| !matches!(state, PublicState::Completed | PublicState::Failed))
            .map(|(_, count)| count)
            .sum();
        if !stats.exact || open > 0 || total != 0 {
            return Err(format!("{open} executions are open, and the wallets hold {total} cents").into());
        }
        try_join_all((0..).zip(orders).map(|(number, id)| settled(&self.client, number, *id))).await.map(drop)
    }

    async fn check_findings(&self) -> Fallible {
        let expected = match self.failover {
            // No node runs through the restore of a file.
            Failover::Restore => None,
            Failover::StalledReplica => Some("replica_lagging"),
            _ => (!self.is_lossless()).then_some("commits_lost"),
        };

        let mut page = self.client.engine().list_findings(ListFindings::default()).await?;
        page.items.retain(|found| CODES.contains(&found.code.as_str()));
        let codes: Vec<_> = page.items.iter().map(|found| found.code.as_str()).collect();
        if codes != expected.as_slice() || !page.unchecked.is_empty() {
            return Err(format!("found {codes:?} instead of {expected:?}; unchecked: {:?}", page.unchecked).into());
        }
        line(&format!("  finding: {}", page.items.first().map_or("none", |found| &found.summary)));
        Ok(())
    }

    async fn stop_and_audit(&mut self, store: &Store) -> Fallible<Vec<String>> {
        try_join_all(self.seats.iter_mut().map(|seat| seat.end(Signal::TERM))).await?;
        let config = self.args.shape.config();
        let store = store.prepared(config).await?;
        let executions = contents::executions(&*store, config.num_flow_partitions).await?;
        let checked = checker::check_store(&*store, config.num_flow_partitions).await;
        store.close().await;

        let mut problems: Vec<_> = checked.violations.iter().map(ToString::to_string).collect();
        let stuck = executions.iter().filter(|execution| execution.is_settled() != Ok(true));
        problems.extend(stuck.map(|execution| format!("{} {} has not ended", execution.spec.kind, execution.id)));
        let children = executions.iter().filter(|execution| &*execution.spec.kind == CHILD).count();
        if children != self.args.orders.get() as usize {
            problems.push(format!("{} orders have {children} children", self.args.orders));
        }
        Ok(problems)
    }
}
