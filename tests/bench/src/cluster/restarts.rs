//! `bench moves` and `bench rolling`: node processes end with SIGTERM and start again, in turn and under load.
//!
//! `moves` takes each pause from the giver's log. It runs from the giver's last decision until the receiver has loaded
//! all partitions of the move, of which it counts up to 250 ms.
//! `rolling` keeps the product's times for settling and lingering.

use super::figures::{self, Bounds, figure, spread};
use super::options::{Moves, Rolling};
use crate::BenchResult;
use crate::report::Report;
use leasehold_faults::rig::load::{Calls, Load};
use leasehold_faults::rig::nodes::{self, BRISK, Nodes, READY_FOR};
use leasehold_faults::rig::site::Site;
use leasehold_faults::rig::time;

pub(super) async fn moves(args: &Moves) -> BenchResult<()> {
    let (shape, mut report) = (&args.bench.shape, figures::report("moves", &args.bench));
    let site = Site::start(args.bench.backend, shape.nodes)?;
    let program = nodes::program(shape.program.as_deref())?;
    let mut nodes = Nodes::start(&site.store("moves"), shape, &program, BRISK).await?;
    let result = measure_moves(args, &mut nodes, &mut report).await;
    report.print();
    nodes.explain(result)
}

async fn measure_moves(args: &Moves, nodes: &mut Nodes, report: &mut Report) -> BenchResult<()> {
    // The moves of the start had no load.
    let starts: Vec<_> = nodes.seats.iter().map(|seat| seat.log().len()).collect();
    let load = Load::start(nodes, args.bench.shape.lease(), args.rate)?;
    let (mut log, mut pauses) = (String::new(), Vec::new());
    for seat in (0..nodes.seats.len()).cycle() {
        nodes.seats[seat].restart().await?;
        nodes.balanced().await?;
        log = nodes.seats.iter().zip(&starts).map(|(seat, start)| seat.log().split_off(*start)).collect();
        let before = pauses.len();
        pauses = values(&log, "pause_us=").map(|us| us / 1000.0).collect();
        if pauses.len() == before {
            return Err("a restart has logged no move".into());
        }
        if pauses.len() >= args.samples.get() {
            break;
        }
    }
    let (audit, calls) = load.finish(nodes).await?;
    spread(report, "pause", &pauses, [&[("aim", 25.0)], &[("aim", 250.0)], &[("at_most", 1000.0)]]);
    figure(report, "moves_failed", log.matches("could not move partitions").count() as f64, "moves", &[]);
    spread(report, "call", &calls.times, [&[]; 3]);
    add_failures(report, &calls, &[]);
    report.note(&audit.to_string());
    audit.verdict()
}

pub(super) async fn rolling(args: &Rolling) -> BenchResult<()> {
    let (shape, mut report) = (&args.bench.shape, figures::report("rolling", &args.bench));
    let site = Site::start(args.bench.backend, shape.nodes)?;
    let program = nodes::program(shape.program.as_deref())?;
    let mut nodes = Nodes::start(&site.store("rolling"), shape, &program, &[]).await?;
    let result = measure_rolling(args, &mut nodes, &mut report).await;
    report.print();
    nodes.explain(result)
}

async fn measure_rolling(args: &Rolling, nodes: &mut Nodes, report: &mut Report) -> BenchResult<()> {
    let load = Load::start(nodes, args.bench.shape.lease(), args.rate)?;
    for _ in 0..args.rounds.get() {
        for seat in &mut nodes.seats {
            time::pause(READY_FOR).await;
            seat.restart().await?;
        }
    }
    let (audit, calls) = load.finish(nodes).await?;
    spread(report, "call", &calls.times, [&[], &[("at_most", 1000.0), ("aim", 300.0)], &[]]);
    add_failures(report, &calls, &[("at_most", 0.0)]);
    report.note(&audit.to_string());
    audit.verdict()?;
    calls.verdict()
}

fn add_failures(report: &mut Report, calls: &Calls, bounds: Bounds<'_>) {
    let failed = calls.failed.values().sum::<usize>() as f64;
    figure(report, "calls", calls.count as f64, "calls", &[]);
    figure(report, "calls_failed", failed, "calls", bounds);
    if failed > 0.0 {
        report.note(&format!("failed calls: {:?}", calls.failed));
    }
}

/// Returns the numbers that follow a field's name in a log.
pub(super) fn values<'a>(log: &'a str, field: &'a str) -> impl Iterator<Item = f64> + 'a {
    log.split_whitespace().filter_map(move |word| word.strip_prefix(field)?.parse().ok())
}
