//! `proofs deploys`: rolling deploys and worker kills under a load of sagas with timeouts.
//!
//! The server runs on PostgreSQL, and everything has its default settings. No order may fail or be refunded.

pub(super) mod worker;

use crate::Fallible;
use crate::options::Deploys;
use crate::report::line;
use crate::rig::nodes::{self, Seat};
use crate::rig::options::BackendName;
use crate::rig::site::Site;
use crate::rig::time::{self, Patience};
use leasehold::RemoteClient;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_services::Program;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use worker::{ORDER, READY, REFUND, TIMEOUT};

const WORKERS: usize = 3;
const ORDER_EVERY: Duration = Duration::from_millis(200);

/// The time for which a new worker runs beside the one that it replaces.
const OVERLAP: Duration = Duration::from_secs(2);

/// The longest wait for one order. Each kill may delay it by a lease.
const WAIT_MAX: Duration = Duration::from_mins(5);

pub(super) async fn run(args: &Deploys) -> Fallible {
    let site = Site::for_one_node(BackendName::Postgres)?;
    let store = site.store("deploys");
    let mut node = Seat::new(&nodes::program(args.program.as_deref())?, PartitionConfig::default(), store.settings());
    node.start().await?;
    let result = Box::pin(deploy_under_load(args, node.url())).await;
    nodes::explain(std::slice::from_ref(&node), result)
}

async fn deploy_under_load(args: &Deploys, url: String) -> Fallible {
    let client = RemoteClient::new(&url, None)?;
    let mut workers = Workers { url, running: Vec::new(), stopped_output: String::new(), killed_output: String::new() };
    for _ in 0..WORKERS {
        workers.start(0).await?;
    }

    let deployed = CancellationToken::new();
    let deploys = async {
        let _end_load = deployed.drop_guard_ref();
        workers.deploy(args.deploys.get()).await
    };
    let (orders, ()) = futures::future::try_join(submit_orders(&client, &deployed), deploys).await?;

    let mut problems = Vec::new();
    for (number, id) in (0_u32..).zip(&orders) {
        let outcome = client.wait(*id, WAIT_MAX).await?;
        if !outcome.is_success() || outcome.json::<u32>()? != number {
            problems.push(format!("order {number} ({id}) has ended as {outcome:?}"));
        }
    }
    while !workers.running.is_empty() {
        workers.stop_oldest().await?;
    }

    let deploys = args.deploys.get();
    let failed = problems.len();
    line(&format!("{deploys} deploys, {} kills: {} orders, {failed} failed", deploys.div_ceil(2), orders.len()));
    problems.extend(audit(orders.len(), &workers));
    crate::rig::verdict(&problems)
}

async fn submit_orders(client: &RemoteClient, until: &CancellationToken) -> Fallible<Vec<ExecutionId>> {
    let mut orders = Vec::new();
    while !until.is_cancelled() {
        let submitted = client.submit_json(ORDER, &orders.len()).timeout(TIMEOUT).await?;
        orders.push(submitted.execution_id);
        time::pause(ORDER_EVERY).await;
    }
    Ok(orders)
}

/// The worker processes, oldest first, and the output of those that have exited.
struct Workers {
    url: String,
    running: Vec<Program>,
    stopped_output: String,
    killed_output: String,
}

impl Workers {
    /// Replaces all workers for each release, and kills one after every second release.
    async fn deploy(&mut self, releases: u32) -> Fallible {
        for release in 1..=releases {
            for _ in 0..WORKERS {
                self.start(release).await?;
                time::pause(OVERLAP).await;
                self.stop_oldest().await?;
            }
            if release % 2 == 1 {
                self.kill_busy_worker().await?;
                self.start(release).await?;
            }
        }
        Ok(())
    }

    async fn start(&mut self, release: u32) -> Fallible {
        let arguments = ["deploy-worker", &self.url, &release.to_string()];
        let worker = Program::start(&std::env::current_exe()?, &arguments, &[])?;
        let patience = Patience::default();
        while !worker.log().starts_with(READY) {
            patience.wait_for("a worker to start").await?;
        }
        self.running.push(worker);
        Ok(())
    }

    async fn stop_oldest(&mut self) -> Fallible {
        self.stopped_output += &end(self.running.remove(0), Signal::TERM).await?;
        Ok(())
    }

    async fn kill_busy_worker(&mut self) -> Fallible {
        let patience = Patience::default();
        loop {
            if let Some(index) = self.running.iter().position(|worker| unfinished(&worker.log()) > 0) {
                self.killed_output += &end(self.running.remove(index), Signal::KILL).await?;
                return Ok(());
            }
            patience.wait_for("a worker to be busy").await?;
        }
    }
}

/// Ends a worker, and returns its output.
async fn end(worker: Program, signal: Signal) -> Fallible<String> {
    if !worker.is_alive() {
        return Err(format!("a worker has exited by itself: {}", worker.log()).into());
    }
    worker.signal(signal)?;
    let patience = Patience::default();
    while worker.is_alive() {
        patience.wait_for("a worker to exit").await?;
    }
    Ok(worker.log())
}

/// Returns the effect, such as `7 charge`, and the key of each line with this prefix.
fn effects<'a>(output: &'a str, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    output.lines().filter_map(move |line| line.strip_prefix(prefix)?.rsplit_once(' '))
}

fn unfinished(output: &str) -> usize {
    effects(output, "start ").count() - effects(output, "end ").count()
}

/// Checks that each effect has happened under one key, and that only a kill has made one repeat.
fn audit(orders: usize, workers: &Workers) -> Vec<String> {
    let output = format!("{}\n{}", workers.stopped_output, workers.killed_output);
    let mut problems = Vec::new();

    let mut keys = BTreeMap::new();
    for (effect, key) in effects(&output, "start ") {
        if keys.insert(effect, key).is_some_and(|earlier| earlier != key) {
            problems.push(format!("{effect} has run under two keys"));
        }
    }

    // Every effect is much shorter than the default grace period.
    let cut_short = unfinished(&workers.stopped_output);
    if cut_short > 0 {
        problems.push(format!("graceful shutdowns have interrupted {cut_short} effects"));
    }

    let mut finished = BTreeSet::new();
    for (effect, _) in effects(&workers.stopped_output, "end ") {
        if !finished.insert(effect) {
            problems.push(format!("{effect} has finished twice without a kill"));
        }
    }
    finished.extend(effects(&workers.killed_output, "end ").map(|(effect, _)| effect));
    let expected = (0..orders).flat_map(|number| ["charge", "pack", "ship"].map(|name| format!("{number} {name}")));
    let missing = expected.filter(|effect| !finished.contains(effect.as_str()));
    problems.extend(missing.map(|effect| format!("{effect} has never finished")));

    let refunds = keys.keys().filter(|effect| effect.ends_with(REFUND)).count();
    let interrupted = unfinished(&workers.killed_output);
    line(&format!("{refunds} refunds, {interrupted} effects interrupted by kills"));
    if refunds > 0 {
        problems.push(format!("{refunds} orders were refunded"));
    }
    if interrupted == 0 {
        problems.push("no kill has interrupted an effect; raise --deploys".to_owned());
    }
    problems
}
