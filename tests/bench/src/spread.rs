//! `bench spread`: a parent of very many children that spread over the partitions.
//!
//! A rate runs from the parent's submission to its end. The three nodes share this process and a store in memory,
//! whose commits take 20 ms. Each has a worker.

use super::options::Common;
use super::rig::{self, GRACE, KIND, PATIENCE, Rig, completed, rate};
use super::{BenchResult, cluster, machine, stores, verify};
use bytes::Bytes;
use leasehold::worker::PayloadBytes;
use leasehold::{Child, Data, HandlerError, Node, Steps};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Children of one parent. Of fewer than 4,000, a partition may get over 1 % by chance.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(4000..))]
    children: u32,
}

struct Family {
    count: usize,
    spreads: bool,
    payload: Bytes,
    /// The runs of the parent.
    runs: AtomicU32,
}

/// Runs the bench. Fails if the parent wakes twice, or if a partition has over 1 % of the children.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let (place, count) = (stores::open(&args.common)?, args.children as usize);
    let mut report = args.common.report("spread");
    report.note(&place.settings().await?);
    let rig = Rig::fresh(&*place).await?;
    let (per_s, wakes) = fan_out(std::slice::from_ref(&rig.node), count, true).await?;
    let mut shares = vec![0.0; rig.partitions().into()];
    for execution in verify::executions(&*rig.backend, rig.partitions()).await? {
        shares[usize::from(execution.id.partition())] += 100.0 / count as f64;
    }
    rig.remove().await?;
    report.must("all_wakes", wakes, "wakes", ..=1.0);
    report.must("fullest_partition", shares.into_iter().fold(0.0, f64::max), "%", ..=1.0);
    report.add("spread_per_s", per_s, "1/s", &[("children", json!(count))]);
    let mut rates = Vec::new();
    for (name, spreads) in [("three_spread", true), ("three_unspread", false)] {
        let nodes = cluster::three_in_memory().await?;
        let (per_s, wakes) = fan_out(&nodes, count, spreads).await?;
        for node in &nodes {
            node.shutdown().await;
        }
        report.must(&format!("{name}_wakes"), wakes, "wakes", ..=1.0);
        report.add(&format!("{name}_per_s"), per_s, "1/s", &[]);
        rates.push(per_s);
    }
    report.add("spread_by_unspread", rates[0] / rates[1], "ratio", &[("aim", json!(2))]);
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

/// Returns the children per second, and the runs of their parent after its first.
async fn fan_out(nodes: &[Node], count: usize, spreads: bool) -> BenchResult<(f64, f64)> {
    let (env, client, mut workers) = (nodes[0].engine().env(), nodes[0].client(), Vec::new());
    let family = Arc::new(Family { count, spreads, payload: rig::payload(&*env.entropy), runs: AtomicU32::new(0) });
    for node in nodes {
        let child = |payload: PayloadBytes| std::future::ready(rig::check(&payload.0).map(drop));
        workers.push(
            node.worker("bench").slots(256).data(family.clone()).on("parent", parent).on(KIND, child).start().await?,
        );
    }
    let began = env.clock.monotonic();
    completed(client.wait(client.submit("parent", "").await?.execution_id, PATIENCE).await?)?;
    let per_s = rate(count, env.clock.monotonic().saturating_sub(began));
    for worker in workers {
        worker.drain(GRACE).await;
    }
    verify::all_ended_once(&*env.backend, env.options.partitions.num_flow_partitions, count + 1, 0).await?;
    Ok((per_s, f64::from(family.runs.load(Ordering::Relaxed)) - 1.0))
}

async fn parent(steps: Steps, family: Data<Arc<Family>>) -> Result<(), HandlerError> {
    family.runs.fetch_add(1, Ordering::Relaxed);
    let spawn = |number| {
        let child = Child::new(KIND, family.payload.clone());
        steps.spawn(("child", number), if family.spreads { child.spread() } else { child })
    };
    steps.all::<()>((0..family.count).map(spawn)).await?;
    Ok(())
}
