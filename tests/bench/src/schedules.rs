//! `bench schedules`: very many schedules at rest, and then all due at the same instant.
//!
//! A second node on an empty store runs beside the first. It gives the idle requests of the same seconds, and
//! afterwards the rate of single submissions. The rate of fires runs from the due time to the last run's creation.

use super::options::Common;
use super::rig::{KIND, PAYLOAD_BYTES, Rig, rate};
use super::{BenchResult, idle, machine, stores, verify};
use futures::future::try_join_all;
use leasehold::Schedule;
use leasehold_contract::{SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG};
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde_json::json;
use std::collections::BTreeSet;
use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

const CALLERS: usize = 256;

const DAY: Duration = Duration::from_hours(24);

/// The time after the last write from which a node counts as idle.
const SETTLE: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// The number of schedules.
    #[arg(long, default_value = "100000")]
    schedules: NonZeroUsize,
    /// The time for which idle requests are counted.
    #[arg(long, default_value = "60")]
    seconds: NonZeroU32,
}

/// Runs the bench. Fails if schedules at rest cost requests, or unless each fires once and not early.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("schedules");
    report.note(&place.settings().await?);
    let (rig, empty, count) = (Rig::fresh(&*place).await?, Rig::fresh(&*place).await?, args.schedules.get());
    let took = put_all(&rig, count, rig.clock.now().plus(DAY.as_millis() as u64)).await?;
    report.add("puts_per_s", rate(count, took), "1/s", &[("schedules", json!(count))]);

    rig.pause(SETTLE).await;
    idle::compare(&rig, &empty, args.seconds, &mut report).await?;
    let submissions = empty.submit_singly(count).await?;
    empty.remove().await?;

    let due = rig.clock.now().plus((took * 2 + SETTLE).as_millis() as u64);
    put_all(&rig, count, due).await?;
    let ahead = u64::try_from(due.0 - rig.clock.now().0).map_err(|_| "the schedules were due before all were put")?;
    rig.pause(Duration::from_millis(ahead)).await;
    let (meter, mut commits) = (rig.store.meter()?, None);
    while commits.replace(meter().commits) != commits {
        rig.pause(SETTLE).await;
    }
    let runs = verify::executions(&*rig.backend, rig.partitions()).await?;
    rig.remove().await?;

    let time = Rfc3339(due).to_string();
    let on_time =
        runs.iter().filter(|run| run.spec.created_at >= due && run.tags.get(SCHEDULE_TIME_TAG) == Some(&time));
    let names: BTreeSet<_> = on_time.filter_map(|run| run.tags.get(SCHEDULE_NAME_TAG)).collect();
    let all = count as f64..=count as f64;
    report.must("runs", runs.len() as f64, "runs", all.clone());
    report.must("schedules_fired", names.len() as f64, "schedules", all);
    let last = runs.iter().map(|run| run.spec.created_at).max().unwrap_or(due);
    let fires = rate(count, Duration::from_millis(last.since(due).max(1)));
    report.add("submissions_per_s", submissions, "1/s", &[]);
    report.add("fires_per_s", fires, "1/s", &[]);
    report.add("fires_by_submissions", fires / submissions, "ratio", &[("aim", json!(0.3))]);
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

/// Gives every schedule this first time. Returns the time that it took.
async fn put_all(rig: &Rig, count: usize, first: TimestampMs) -> BenchResult<Duration> {
    let began = rig.elapsed();
    let callers = (0..CALLERS).map(|caller| {
        let (client, payload) = (rig.node.client(), "x".repeat(PAYLOAD_BYTES));
        tokio::spawn(async move {
            for number in (caller..count).step_by(CALLERS) {
                let daily = Schedule::every(format!("daily-{number}"), DAY).starts_at(first);
                client.put_schedule(daily.submit(KIND, &payload)).await?;
            }
            BenchResult::Ok(())
        })
    });
    try_join_all(callers).await?.into_iter().collect::<BenchResult<()>>()?;
    Ok(rig.elapsed().saturating_sub(began))
}
