//! `bench fair`: small keys beside a flood, backlogs with weights, and the cost of the turns.
//!
//! Turns are judged by the order in which handlers start. The three nodes share this process and a store in memory,
//! whose commits take 20 ms. Each has a worker.

use super::crew::{Crew, Door};
use super::options::Common;
use super::report::Report;
use super::rig::{self, GRACE, KIND, PATIENCE, Rig, submit_each};
use super::stores::{self, Place};
use super::{BenchResult, cluster, machine, verify};
use leasehold::worker::{IntoHandler, Payload};
use leasehold::{HandlerError, Node, RemoteWorker};
use leasehold_contract::{Controls, SetLaneShares};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_sdk::DEFAULT_LANE;
use leasehold_sdk::worker::KindHandler;
use serde_json::json;
use std::num::NonZeroUsize;
use std::sync::Arc;
use tokio::sync::watch;

const SLOTS: u32 = 16;

const SMALL_KEYS: usize = 100;

/// All small keys start within so many starts after their submission.
const WITHIN: usize = 250;

/// Each weight is also the name and the payload of its key.
const WEIGHTS: [u32; 3] = [1, 2, 5];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// The executions of the flood.
    #[arg(long, default_value = "100000")]
    flood: NonZeroUsize,
    /// The claims that are divided by the weights.
    #[arg(long, default_value = "8000")]
    claims: NonZeroUsize,
    /// The executions of each drain.
    #[arg(long, default_value = "20000")]
    executions: NonZeroUsize,
}

/// The payloads of the handlers that have started, in order.
#[derive(Default)]
struct Starts(watch::Sender<Vec<u32>>);

impl Starts {
    fn handler(&self) -> Arc<dyn KindHandler> {
        let starts = self.0.clone();
        let handler = move |Payload(mark): Payload<u32>| {
            starts.send_modify(|starts| starts.push(mark));
            std::future::ready(Ok::<(), HandlerError>(()))
        };
        handler.into_handler()
    }

    async fn until(&self, is_met: impl Fn(&Vec<u32>) -> bool) -> BenchResult<Vec<u32>> {
        Ok(tokio::time::timeout(PATIENCE, self.0.subscribe().wait_for(is_met)).await??.clone())
    }
}

fn count_of(starts: &[u32], mark: u32) -> usize {
    starts.iter().filter(|start| **start == mark).count()
}

/// Runs the bench. Fails if a small key waits too long, if a weight is missed, or if turns cost a row.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("fair");
    report.note(&place.settings().await?);
    Box::pin(flood(&*place, args.flood.get(), &mut report)).await?;

    let (rig, claims) = (Rig::fresh(&*place).await?, args.claims.get());
    report.must("weights_error", weights(std::slice::from_ref(&rig.node), claims, true).await?, "%", ..=2.0);
    rig.remove().await?;
    for (name, is_lopsided) in [("three_even_error", false), ("three_lopsided_error", true)] {
        let nodes = cluster::three_in_memory().await?;
        report.add(name, weights(&nodes, claims, is_lopsided).await?, "%", &[("aim", json!(10))]);
        for node in &nodes {
            node.shutdown().await;
        }
    }

    let count = args.executions.get();
    let (plain, plain_rows) = drain(&*place, count, 0).await?;
    report.add("plain_per_s", plain, "1/s", &[("executions", json!(count)), ("workers", json!(SLOTS))]);
    for (name, keys, aim) in [("one_key", 1, 0.9), ("many_keys", SMALL_KEYS, 0.5)] {
        let (per_s, rows) = drain(&*place, count, keys).await?;
        report.must(&format!("{name}_rows"), rows, "rows", 1.0..=plain_rows);
        report.add(&format!("{name}_by_plain"), per_s / plain, "ratio", &[("aim", json!(aim))]);
    }
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

async fn flood(place: &dyn Place, count: usize, report: &mut Report) -> BenchResult<()> {
    let rig = Rig::fresh(place).await?;
    let (client, door, mut left) = (rig.node.client(), Door::open(&rig).await?, count);
    submit_each(&client, count, |_| client.submit_json(KIND, &0).fair_key("flood")).await?;
    for (side, prefetch) in [("local", 0), ("local", 500), ("remote", 0), ("remote", 500)] {
        let starts = Starts::default();
        let measure = async {
            starts.until(|starts| starts.len() >= left.min(SLOTS as usize)).await?;
            submit_each(&client, SMALL_KEYS, |key| client.submit_json(KIND, &1).fair_key(key.to_string())).await?;
            let before = starts.0.borrow().len();
            if before + 2 * WITHIN > left {
                return Err("the flood has run out; raise --flood".into());
            }
            let all = starts.until(|starts| count_of(starts, 1) == SMALL_KEYS).await?;
            BenchResult::Ok(all[before..].iter().rposition(|mark| *mark == 1).map_or(0, |last| last + 1))
        };
        let within = if side == "local" {
            let worker = rig.worker(SLOTS).prefetch(prefetch).on(KIND, starts.handler()).start().await?;
            let within = measure.await?;
            worker.drain(GRACE).await;
            within
        } else {
            let worker = RemoteWorker::new(&door.url(), None)?.slots(SLOTS).prefetch(prefetch);
            Crew::remote(worker.on(KIND, starts.handler()))?.during(measure).await?
        };
        left -= count_of(&starts.0.borrow(), 0);
        report.must(&format!("{side}_prefetch_{prefetch}_within"), within as f64, "starts", ..=WITHIN as f64);
    }
    drop(door);
    rig.remove().await
}

/// Returns the largest error of a key, in percent of the claims that it is owed.
///
/// Each node submits an equal part of each backlog. If `is_lopsided`, all work of the weight 2 lies in one partition.
async fn weights(nodes: &[Node], claims: usize, is_lopsided: bool) -> BenchResult<f64> {
    let mut shares = SetLaneShares::new(LaneId::new(DEFAULT_LANE));
    shares.weights.extend(WEIGHTS.map(|weight| (weight.to_string(), weight)));
    nodes[0].engine().set_lane_shares(shares).await?;
    for node in nodes {
        let (client, entropy) = (node.client(), &node.engine().env().entropy);
        for weight in WEIGHTS {
            let one = |_| {
                let submission = client.submit_json(KIND, &weight).fair_key(weight.to_string());
                if is_lopsided && weight == 2 {
                    submission.execution_id(ExecutionId::from_parts(0, entropy.uuid()))
                } else {
                    submission
                }
            };
            submit_each(&client, claims.div_ceil(nodes.len()), one).await?;
        }
    }
    let (starts, mut workers) = (Starts::default(), Vec::new());
    for node in nodes {
        workers.push(node.worker("bench").slots(SLOTS).on(KIND, starts.handler()).start().await?);
    }
    let all = starts.until(|starts| starts.len() >= claims).await?;
    for worker in workers {
        worker.drain(GRACE).await;
    }
    let error = |weight: u32| {
        let owed = claims as f64 * f64::from(weight) / f64::from(WEIGHTS.iter().sum::<u32>());
        100.0 * (count_of(&all[..claims], weight) as f64 / owed - 1.0).abs()
    };
    Ok(WEIGHTS.map(error).into_iter().fold(0.0, f64::max))
}

/// Returns the rate of a drain and the rows of each execution. One key after another submits its backlog.
async fn drain(place: &dyn Place, count: usize, keys: usize) -> BenchResult<(f64, f64)> {
    let (rig, counter) = Rig::counted(place.fresh().await?).await?;
    let mut shares = SetLaneShares::new(LaneId::new(DEFAULT_LANE));
    shares.off = keys == 0;
    rig.node.engine().set_lane_shares(shares).await?;
    counter.take();
    let (client, payload) = (rig.node.client(), rig::payload(&*rig.entropy));
    let one = |number: usize| {
        let submission = client.submit(KIND, payload.clone());
        if keys == 0 { submission } else { submission.fair_key((number * keys / count).to_string()) }
    };
    submit_each(&client, count, one).await?;
    let per_s = rig.drain(count, SLOTS).await?;
    // The node's duties write a row now and then.
    let rows = (counter.take().rows as f64 / count as f64).round();
    verify::all_ended_once(&*rig.backend, rig.partitions(), count, 0).await?;
    rig.remove().await?;
    Ok((per_s, rows))
}
