//! `bench scale`: the drain of three nodes in one process, against that of one node without a cluster.
//!
//! Each node has a fleet of the same size, and submits an equal part of the executions beforehand. A drain runs from
//! the start of the fleets until the last completion is durable. The processor time is that of this process.

use super::figures::figure;
use super::options::Scale;
use crate::report::Report;
use crate::rig::{self, KIND, counting_handler, rate, submit_all};
use crate::summary::median;
use crate::{BenchResult, machine, verify};
use leasehold::Node;
use leasehold_backend::{Backend, Clock, SystemClock, SystemEntropy};
use leasehold_core::partition::PartitionConfig;
use leasehold_faults::rig::options::Server;
use leasehold_faults::rig::site::{Site, Store};
use leasehold_faults::rig::time::{self, Patience};
use leasehold_memory::{CommitFault, FaultPlan, MemoryBackend, MemoryStore};
use std::num::{NonZeroU32, NonZeroUsize};
use std::sync::Arc;
use std::time::Duration;

const NODES: usize = 3;

const COMMIT_MS: u64 = 20;

/// Far more than a drain takes.
const MOST: Duration = Duration::from_mins(5);

/// The store of one drain.
enum Data {
    Memory(MemoryStore),
    Server(Store),
}

impl Data {
    async fn open(&self, clock: Arc<dyn Clock>) -> BenchResult<Arc<dyn Backend>> {
        match self {
            Self::Server(store) => store.open().await,
            Self::Memory(store) => {
                let faults = FaultPlan::new();
                // A node commits one batch at a time, so these last for twice the longest drain.
                let commits = 2 * MOST.as_millis() as u64 / COMMIT_MS;
                (0..commits).for_each(|_| faults.next_commit(CommitFault::DelayBefore(COMMIT_MS)));
                Ok(Arc::new(MemoryBackend::with_faults(store.clone(), clock, faults)))
            }
        }
    }
}

struct Drain {
    per_s: f64,
    cpu_us_each: f64,
    cores: f64,
}

pub(super) async fn run(args: &Scale) -> BenchResult<()> {
    let mut report = Report::on("scale", args.backend.map_or("memory", Server::as_str), args.json);
    let site = args.backend.map(|server| Site::start(server, NODES as u8)).transpose()?;
    let (executions, slots, least) = if site.is_some() { (30_000, 256, 0.8) } else { (6000, 64, 2.2) };
    let executions = args.executions.map_or(executions, NonZeroUsize::get).next_multiple_of(NODES);
    let slots = args.workers.map_or(slots, NonZeroU32::get);
    let (mut ones, mut threes) = (Vec::new(), Vec::new());
    for round in 1..=args.rounds.get() {
        for (count, drains) in [(1, &mut ones), (NODES, &mut threes)] {
            let on = |site: &Site| Data::Server(site.store(&format!("scale_{round}_{count}")));
            let data = site.as_ref().map_or_else(|| Data::Memory(MemoryStore::new()), on);
            let drain = drain(&data, count, executions, slots).await?;
            report.note(&format!("round {round}, nodes {count}: {:.0}/s, load {}", drain.per_s, machine::load()));
            drains.push(drain);
        }
    }
    let sizes = [("executions", executions as f64), ("slots_each", f64::from(slots))];
    for (name, drains) in [("one", &ones), ("three", &threes)] {
        let middle = |of: fn(&Drain) -> f64| median(&drains.iter().map(of).collect::<Vec<_>>());
        figure(&mut report, &format!("{name}_per_s"), middle(|drain| drain.per_s), "1/s", &sizes);
        figure(&mut report, &format!("{name}_cpu_us_per_execution"), middle(|drain| drain.cpu_us_each), "us", &[]);
        figure(&mut report, &format!("{name}_cores_busy"), middle(|drain| drain.cores), "cores", &[]);
    }
    let ratios: Vec<_> = ones.iter().zip(&threes).map(|(one, three)| three.per_s / one.per_s).collect();
    figure(&mut report, "three_by_one", median(&ratios), "ratio", &[("at_least", least)]);
    report.print();
    Ok(())
}

/// Opens a cluster of three on a store in memory, whose commits take 20 ms.
pub(crate) async fn three_in_memory() -> BenchResult<Vec<Node>> {
    open(&Data::Memory(MemoryStore::new()), NODES).await
}

/// Opens nodes, and waits until each serves its share.
async fn open(data: &Data, count: usize) -> BenchResult<Vec<Node>> {
    let mut nodes = Vec::new();
    for _ in 0..count {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let builder = Node::builder().backend(data.open(clock.clone()).await?).clock(clock);
        let builder = if count > 1 { builder.cluster(super::listening().await?) } else { builder };
        nodes.push(builder.open().await?);
    }
    let has_share = |node: &Node| {
        node.engine().cluster_report().is_none_or(|report| {
            let peers = report.links.iter().filter(|link| link.is_up).count();
            report.is_balanced && peers == count - 1 && report.served > 0 && report.moving_in + report.moving_out == 0
        })
    };
    let patience = Patience::default();
    while !nodes.iter().all(has_share) {
        patience.wait_for("equal shares").await?;
    }
    Ok(nodes)
}

async fn drain(data: &Data, count: usize, executions: usize, slots: u32) -> BenchResult<Drain> {
    let (nodes, entropy) = (open(data, count).await?, SystemEntropy::default());
    for client in nodes.iter().map(Node::client).collect::<Vec<_>>() {
        let submissions = (0..executions / count).map(|_| client.submit(KIND, rig::payload(&entropy))).collect();
        submit_all(&client, submissions).await?;
    }
    let (handler, all_started) = counting_handler(executions);
    let (began, cpu, mut workers) = (time::now(), machine::cpu_seconds()?, Vec::new());
    for node in &nodes {
        let worker = node.worker("bench").slots(slots);
        // Prefetching would hide the slow commits, and make the shared cores the bottleneck again.
        let worker = if matches!(data, Data::Memory(_)) { worker.prefetch(0) } else { worker };
        workers.push(worker.on(KIND, handler.clone()).start().await?);
    }
    tokio::time::timeout(MOST, all_started.notified()).await?;
    futures::future::join_all(workers.iter().map(|worker| worker.drain(MOST))).await;
    let (elapsed, cpu) = (time::since(began), machine::cpu_seconds()? - cpu);
    let partitions = PartitionConfig::default().num_flow_partitions;
    verify::all_ended_once(&*nodes[0].engine().env().backend, partitions, executions, 0).await?;
    for node in &nodes {
        node.shutdown().await;
    }
    Ok(Drain {
        per_s: rate(executions, elapsed),
        cpu_us_each: cpu * 1e6 / executions as f64,
        cores: cpu / elapsed.as_secs_f64(),
    })
}
