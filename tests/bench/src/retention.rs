//! `bench retention`: does a store stay level under steady load, and does removal slow a drain?
//!
//! The steady run submits and drains in waves, under a limit by count for executions and log entries alike.
//! The removal run takes turns between drains that keep a backlog of ended executions and drains that remove it.

use super::options::Common;
use super::report::Report;
use super::rig::{KIND, Rig, payload, rate, submit_all};
use super::stores::{self, Place};
use super::summary::median;
use super::{BenchResult, machine};
use leasehold_contract::{Executions as _, Retention as _, SetRetention, TrimRetention};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_tests::checker::check_store;
use leasehold_tests::harness::act::cancellation;
use serde_json::json;
use std::num::NonZeroUsize;
use std::time::Duration;

const WAVES: usize = 100;
const OLD_LANE: &str = "old";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Executions of the steady run; 0 leaves it out. The first size is taken after a fifth.
    #[arg(long, default_value_t = 200_000)]
    executions: usize,
    /// Executions and log entries that the steady run keeps.
    #[arg(long, default_value_t = 10_000)]
    keep: u64,
    /// Ended executions that the removal run deletes; 0 leaves it out.
    #[arg(long, default_value_t = 100_000)]
    ended: usize,
    /// Executions per drain of the removal run.
    #[arg(long, default_value = "40000")]
    drain: NonZeroUsize,
    /// Pairs of such drains.
    #[arg(long, default_value = "5")]
    rounds: NonZeroUsize,
    /// Slots of the worker.
    #[arg(long, default_value_t = 256)]
    workers: u32,
}

pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("retention");
    report.note(&format!("{}\nload {}", place.settings().await?, machine::load()));
    if args.executions > 0 {
        steady(&*place, args, &mut report).await?;
    }
    if args.ended > 0 {
        removal(&*place, args, &mut report).await?;
    }
    report.print();
    Ok(())
}

async fn steady(place: &dyn Place, args: &Args, report: &mut Report) -> BenchResult<()> {
    let rig = Rig::fresh(place).await?;
    for events in [false, true] {
        let rule = SetRetention { events, max_count: Some(args.keep), ..SetRetention::default() };
        rig.node.engine().set_retention(rule).await?;
    }
    let (wave, mut halves) = (args.executions.div_ceil(WAVES), [Duration::ZERO; 2]);
    let mut sizes = vec![rig.store.live_bytes().await?];
    for number in 0..WAVES {
        let began = rig.elapsed();
        rig.submit_in_bulk(wave).await?;
        rig.drain(wave, args.workers).await?;
        halves[2 * number / WAVES] += rig.elapsed().saturating_sub(began);
        if (number + 1).is_multiple_of(WAVES / 5) {
            sizes.push(rig.store.live_bytes().await?);
        }
    }
    report.note(&format!("bytes by fifths {sizes:.0?}"));
    let stored = ended(&rig).await?;
    if stored < (wave * WAVES).min(args.keep as usize) {
        return Err(format!("only {stored} executions were kept").into());
    }
    let parameters = [("executions", json!(wave * WAVES)), ("keep", json!(args.keep))];
    let [first, second] = halves.map(|took| rate(wave * WAVES / 2, took));
    report.add("stored_at_end", stored as f64, "executions", &parameters);
    report.add("bytes_end_by_fifth", sizes[5] / sizes[1], "ratio", &parameters);
    report.add("first_half_per_s", first, "1/s", &parameters);
    report.add("second_by_first", second / first, "ratio", &parameters);
    rig.remove().await
}

/// Counts the ended executions.
async fn ended(rig: &Rig) -> BenchResult<usize> {
    let (mut count, mut after) = (0, None);
    loop {
        let page = rig.backend.list_ended(after, 1000).await?;
        let Some(last) = page.last() else { return Ok(count) };
        (count, after) = (count + page.len(), Some(*last));
    }
}

async fn removal(place: &dyn Place, args: &Args, report: &mut Report) -> BenchResult<()> {
    let rig = Rig::fresh(place).await?;
    let (engine, client, drain) = (rig.node.engine().clone(), rig.node.client(), args.drain.get());
    for from in (0..args.ended).step_by(500) {
        let old = (from..args.ended).take(500).map(|_| client.submit(KIND, payload(&*rig.entropy)).lane(OLD_LANE));
        submit_all(&client, old.collect()).await?;
    }
    let lane = LaneId::new(OLD_LANE);
    for partition in (0..rig.partitions()).map(Partition::flow) {
        while let ids @ [_, ..] = &*rig.backend.scan_eligible(partition, &lane, 500).await? {
            futures::future::try_join_all(ids.iter().map(|id| engine.cancel_execution(cancellation(*id)))).await?;
        }
    }
    let rule = |removes: bool| {
        let (lane_id, max_age_ms) = (Some(lane.clone()), removes.then_some(1000));
        engine.set_retention(SetRetention { lane_id, max_age_ms, forever: !removes, ..SetRetention::default() })
    };
    let (mut ratios, mut removals, mut drained, mut left) = (Vec::new(), Vec::new(), 0, args.ended);
    for round in 0..args.rounds.get() {
        let mut rates = [0.0; 2];
        for removes in [round % 2 == 1, round % 2 == 0] {
            rig.submit_in_bulk(drain).await?;
            rule(removes).await?;
            rates[usize::from(removes)] = rig.drain(drain, args.workers).await?;
            rule(false).await?;
            drained += drain;
        }
        let removed = std::mem::replace(&mut left, ended(&rig).await? - drained) - left;
        report.note(&format!("round {round}: keeping and removing {rates:.0?}/s, {removed} removed"));
        // A drain counts only if removal went on throughout.
        if removed > 0 && left > 0 {
            ratios.push(rates[1] / rates[0]);
            removals.push(removed as f64 * rates[1] / drain as f64);
        }
    }
    rule(true).await?;
    let began = rig.elapsed();
    while engine.trim_retention(TrimRetention::default()).await?.has_more {}
    let alone = rate(left, rig.elapsed().saturating_sub(began));
    let found = check_store(&*rig.backend, rig.partitions()).await;
    if found.executions != drained || !found.violations.is_empty() {
        return Err(format!("{} executions for {drained}; {:?}", found.executions, found.violations.first()).into());
    }
    if ratios.is_empty() {
        return Err("no drain ran beside removal throughout; raise --ended".into());
    }
    let parameters = [("ended", json!(args.ended)), ("drain", json!(drain)), ("rounds", json!(ratios.len()))];
    report.add("removing_by_keeping", median(&ratios), "ratio", &parameters);
    report.add("removed_in_drain_per_s", median(&removals), "1/s", &parameters);
    report.add("removed_alone_per_s", alone, "1/s", &parameters);
    rig.remove().await
}
