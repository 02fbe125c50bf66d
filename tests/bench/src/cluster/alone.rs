//! `bench alone`: the measurements of `throughput` and `latency` on one node, with the cluster on and off.
//!
//! Drains alternate, and each has a new store. For the latency both nodes run at once and take turns.
//! Every ratio is above one where the cluster is faster.
//! `from` and `to` bound those of submissions and drains with a confidence of 95 %.

use super::figures::{figure, spread};
use super::options::Alone;
use crate::latency::Timer;
use crate::options::BackendName;
use crate::report::Report;
use crate::rig::Rig;
use crate::stores::{self, Place};
use crate::summary::{median, median_range};
use crate::{BenchResult, machine, verify};

const SIDES: [&str; 2] = ["off", "on"];

const LEAST: &[(&str, f64)] = &[("at_least", 0.97)];

/// Executions of each side before the clock counts.
const WARM_UP: usize = 50;

pub(super) async fn run(args: &Alone) -> BenchResult<()> {
    if args.common.backend == BackendName::Sqlite {
        return Err("a cluster needs --backend postgres or redis".into());
    }
    let (place, mut report) = (stores::open(&args.common)?, args.common.report("alone"));
    report.note(&place.settings().await?);
    throughput(args, &*place, &mut report).await?;
    latency(args, &*place, &mut report).await?;
    report.print();
    Ok(())
}

async fn open(place: &dyn Place, side: usize) -> BenchResult<Rig> {
    let cluster = if side == 1 { Some(super::listening().await?) } else { None };
    Rig::open_as(place.fresh().await?, cluster).await
}

async fn throughput(args: &Alone, place: &dyn Place, report: &mut Report) -> BenchResult<()> {
    let executions = args.executions.get();
    let (mut submits, mut drains) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for round in 0..args.rounds.get() as usize {
        for side in [round % 2, 1 - round % 2] {
            let rig = open(place, side).await?;
            submits[side].push(rig.submit_singly(executions).await?);
            drains[side].push(rig.drain(executions, args.workers.get()).await?);
            verify::all_ended_once(&*rig.backend, rig.partitions(), executions, 0).await?;
            rig.remove().await?;
        }
        let (off, on) = (drains[0][round], drains[1][round]);
        report.note(&format!("round {}: drain off {off:.0}/s, on {on:.0}/s, load {}", round + 1, machine::load()));
    }
    for (name, rates) in [("submit", submits), ("drain", drains)] {
        for (side, rates) in SIDES.into_iter().zip(&rates) {
            figure(report, &format!("{name}_{side}_per_s"), median(rates), "1/s", &[]);
        }
        let ratios: Vec<_> = rates[0].iter().zip(&rates[1]).map(|(off, on)| on / off).collect();
        let [from, to] = median_range(&ratios).map(|end| (end * 1000.0).round() / 1000.0);
        figure(report, &format!("{name}_on_by_off"), median(&ratios), "ratio", &[LEAST[0], ("from", from), ("to", to)]);
    }
    Ok(())
}

async fn latency(args: &Alone, place: &dyn Place, report: &mut Report) -> BenchResult<()> {
    let rigs = [open(place, 0).await?, open(place, 1).await?];
    let mut timers = [Timer::start(&rigs[0]).await?, Timer::start(&rigs[1]).await?];
    let (mut starts, mut results) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for number in 0..WARM_UP + args.samples.get() {
        for side in [number % 2, 1 - number % 2] {
            let (start, result) = timers[side].time(&rigs[side]).await?;
            if number >= WARM_UP {
                starts[side].push(start);
                results[side].push(result);
            }
        }
    }
    for (timer, rig) in timers.into_iter().zip(rigs) {
        timer.stop().await;
        rig.remove().await?;
    }
    for (name, times) in [("start", starts), ("result", results)] {
        for (side, times) in SIDES.into_iter().zip(&times) {
            spread(report, &format!("{name}_{side}"), times, [&[]; 3]);
        }
        figure(report, &format!("{name}_p50_off_by_on"), median(&times[0]) / median(&times[1]), "ratio", LEAST);
    }
    Ok(())
}
