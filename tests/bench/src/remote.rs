//! `bench remote`: a worker over HTTP, beside a fleet in the node.
//!
//! Each round drains a new store with either worker and checks it. A drain runs from the worker's start until its
//! last completion is durable. The remote worker has a runtime of its own and connects over the loopback interface.

use super::crew::{Crew, Door};
use super::options::Remote;
use super::rig::{KIND, Rig, counting_handler, plain_drain_with, rate};
use super::stores::{self, Place};
use super::summary::median;
use super::{BenchResult, machine, verify};
use leasehold::RemoteWorker;
use leasehold_contract::{ReadStats, Stats};
use serde_json::json;
use std::time::Duration;

/// Runs the bench. Fails unless every execution has ended exactly once.
pub(super) async fn run(args: &Remote) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("remote");
    report.note(&place.settings().await?);
    let (mut locals, mut remotes, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
    for number in 1..=args.rounds.max(1) {
        let local = plain_drain_with(&*place, args.executions.get(), args.workers, args.prefetch).await?;
        let remote = drain_over_http(&*place, args).await?;
        report.note(&format!("round {number}: local {local:.0}/s, remote {remote:.0}/s, load {}", machine::load()));
        locals.push(local);
        remotes.push(remote);
        ratios.push(remote / local);
    }
    let parameters =
        [("workers", json!(args.workers)), ("executions", json!(args.executions)), ("rounds", json!(ratios.len()))];
    report.add("local_per_s", median(&locals), "1/s", &parameters);
    report.add("remote_per_s", median(&remotes), "1/s", &parameters);
    report.add("remote_by_local", median(&ratios), "ratio", &parameters);
    report.print();
    Ok(())
}

async fn drain_over_http(place: &dyn Place, args: &Remote) -> BenchResult<f64> {
    let (rig, count) = (Rig::fresh(place).await?, args.executions.get());
    rig.submit_in_bulk(count).await?;
    let (door, (handler, all_started)) = (Door::open(&rig).await?, counting_handler(count));
    let worker = RemoteWorker::new(&door.url(), None)?.slots(args.workers).prefetch(args.prefetch).on(KIND, handler);
    let began = rig.elapsed();
    // The clock stops before the worker does, which may wait two seconds for its last poll.
    let drained = async {
        all_started.notified().await;
        while rig.node.engine().read_stats(ReadStats::default()).await?.total.last_hour.ended < count as u64 {
            rig.pause(Duration::from_millis(1)).await;
        }
        Ok(rate(count, rig.elapsed().saturating_sub(began)))
    };
    let rate = Crew::remote(worker)?.during(drained).await?;
    drop(door);
    verify::all_ended_once(&*rig.backend, rig.partitions(), count, 0).await?;
    rig.remove().await?;
    Ok(rate)
}
