//! `bench idle`: a node with all its partitions, a worker that waits for work,
//! and nothing to do. Statements are those of all connections, as a server
//! counts them; of Valkey the commands that functions call are among them.

use super::options::Idle;
use super::report::Report;
use super::rig::{self, KIND, Rig};
use super::{BenchResult, machine, stores};
use leasehold::worker::PayloadBytes;
use serde_json::json;
use std::num::NonZeroU32;
use std::time::Duration;

/// Time for startup work to finish and to appear in the server's statistics.
pub(super) const SETTLE: Duration = Duration::from_secs(12);

/// The requests of a heartbeat or a duty that may fall into the measurement on one node only.
const EDGE: f64 = 6.0;

/// Requires that a node at rest sends no more requests than one on an empty store, in the same seconds.
pub(super) async fn compare(rig: &Rig, empty: &Rig, seconds: NonZeroU32, report: &mut Report) -> BenchResult<()> {
    let meters = [rig.store.meter()?, empty.store.meter()?];
    let look = || meters.each_ref().map(|meter| meter().requests as f64);
    let before = look();
    rig.pause(Duration::from_secs(seconds.get().into())).await;
    let after = look();
    let (with, without) = (after[0] - before[0], after[1] - before[1]);
    report.add("idle_requests_without", without, "requests", &[("seconds", json!(seconds))]);
    report.must("idle_requests", with, "requests", ..=without + EDGE);
    Ok(())
}

/// Runs the bench.
///
/// # Errors
///
/// Fails on a store error.
pub(super) async fn run(args: &Idle) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("idle");
    report.note(&place.settings().await?);
    report.note(&format!("load {}", machine::load()));
    let rig = Rig::fresh(&*place).await?;
    let handler = |payload: PayloadBytes| std::future::ready(rig::check(&payload.0));
    let worker = rig.worker(256).on(KIND, handler).start().await?;
    // tidy: sleep because the start's work ends without a signal
    rig.clock.sleep(SETTLE).await;
    let (cpu, server, began) = (machine::cpu_seconds()?, rig.store.server_cpu_us()?, rig.elapsed());
    let before = rig.store.asked().await?;
    // tidy: sleep because the time is what is measured over
    rig.clock.sleep(Duration::from_secs(args.seconds)).await;
    let asked = rig.store.asked().await? - before;
    let seconds = rig.elapsed().saturating_sub(began).as_secs_f64();
    let cpu = machine::cpu_seconds()? - cpu;
    let server = rig.store.server_cpu_us()?.zip(server).map(|(after, before)| after - before);
    worker.drain(Duration::from_secs(1)).await;
    let partitions = rig.partitions();
    rig.remove().await?;
    let parameters = [("seconds", json!(args.seconds)), ("partitions", json!(partitions)), ("workers", json!(256))];
    report.add("statements_per_s", asked / seconds, "1/s", &parameters);
    report.add("cpu_s", cpu, "s", &parameters);
    if let Some(microseconds) = server {
        report.add("server_cpu_s", microseconds / 1e6, "s", &parameters);
    }
    report.print();
    Ok(())
}
