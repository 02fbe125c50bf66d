//! Offers 1, 2, 5 and 10 times the store's capacity in submits and reads, and measures what gets done.
//!
//! The capacity follows from the store's costs, so a node that gets less done is not offered less. The control is half
//! of it.
//!
//! A load of 1 means just enough submits to keep one connection busy, and just enough reads for three more. The node
//! also commits and reads through those three, so completions keep rising above a load of 1, and a few client reads are
//! rejected below it. To run only this case:
//!
//! ```sh
//! cargo xtask faults --overload --only curve --debug --program target/dist/leasehold
//! ```

use super::callers::{self, Call, Callers};
use super::stand::Stand;
use super::worker::{SLOTS, Worker};
use super::{Trial, api};
use crate::Fallible;
use crate::rig::time;
use leasehold_client::StatusCode;
use std::time::Duration;

const LOADS: [f64; 5] = [0.5, 1.0, 2.0, 5.0, 10.0];

/// The store's distance, and its time for each change of an execution.
const TRIP: Duration = Duration::from_millis(100);
const ROW: Duration = Duration::from_millis(25);

/// The capacity: one connection creates, claims and completes each task, while three read.
const TASKS_PER_SECOND: f64 = 1.0 / (3.0 * ROW.as_secs_f64());
const READS_PER_SECOND: f64 = 3.0 / TRIP.as_secs_f64();

/// The callers' timeout. The warm-up is longer, so that the number of waiting callers has settled.
const TIMEOUT: Duration = Duration::from_secs(10);
const WARM_UP: Duration = Duration::from_secs(15);
const WINDOW: Duration = Duration::from_secs(30);

const SHARE_OF_PEAK_MIN: f64 = 0.7;
const MEMORY_MAX_MIB: f64 = 512.0;

/// The factor by which the memory may grow within the window of the highest load.
const GROWTH_MAX: f64 = 1.25;

const HEADINGS: &str = "\
| Load | Submits offered | Accepted | Completed | Reads offered | Answered | Refused with 429 | Failed otherwise | Peak memory |
|---|---|---|---|---|---|---|---|---|";

/// The outcome of one load.
struct Point {
    completed_per_second: f64,
    memory_growth: f64,
    row: String,
}

pub async fn run(trial: &mut Trial) -> Fallible {
    let mut stand = Stand::start(trial, 1).await?;
    let path = stand.api.submit(&api::unserved()).await?;
    let _worker = Worker::start(trial, "drainer", stand.port(), SLOTS, &["default"])?;
    stand.slow_rows(ROW)?;
    stand.link()?.set_trip(TRIP);
    let mut points = Vec::new();
    for load in LOADS {
        points.push(offer(trial, &stand, &path, load).await?);
    }
    let report = &mut trial.report;
    // A load cannot complete more than it offers, so the higher loads do not count towards its peak.
    let mut peak = LOADS[0] * TASKS_PER_SECOND;
    for (load, point) in LOADS.iter().zip(&points) {
        peak = peak.max(point.completed_per_second);
        let share = point.completed_per_second / peak;
        report.must(&format!("load_{load}_completed"), share, "of the peak", SHARE_OF_PEAK_MIN..);
    }
    report.must("memory", stand.seats[0].peak_mib()?, "MiB", ..=MEMORY_MAX_MIB);
    report.must("memory_growth", points[LOADS.len() - 1].memory_growth, "", ..=GROWTH_MAX);
    let rows: Vec<_> = points.into_iter().map(|point| point.row).collect();
    report.note(&format!("{HEADINGS}\n{}\n", rows.join("\n")));
    Ok(())
}

async fn offer(trial: &mut Trial, stand: &Stand, path: &str, load: f64) -> Fallible<Point> {
    let submits = Callers::submit(&stand.api, &api::empty(), load * TASKS_PER_SECOND, TIMEOUT);
    let reads = Callers::read(&stand.api, path, load * READS_PER_SECOND, TIMEOUT);
    // The gauge of completed executions misses the partitions that are loading.
    let ended = || stand.metric("leasehold_executions_ended_total", r#"outcome="success""#);
    time::pause(WARM_UP).await;
    let ended_before = ended().await?;
    let memory_before = stand.seats[0].peak_mib()?;
    let began = time::now();
    time::pause(WINDOW).await;
    let completed = ended().await? - ended_before;
    let memory = stand.seats[0].peak_mib()?;
    let window = began..time::now();
    let seconds = time::since(began).as_secs_f64();
    let (submits, reads) = tokio::try_join!(submits.stop(), reads.stop())?;
    callers::report(&mut trial.report, &format!("load_{load}_submits"), &submits);
    callers::report(&mut trial.report, &format!("load_{load}_reads"), &reads);

    let rate = |calls: &[Call], is_counted: fn(&Call) -> bool| {
        calls.iter().filter(|call| window.contains(&call.sent) && is_counted(call)).count() as f64 / seconds
    };
    let all = [submits.as_slice(), &reads].concat();
    let refused = rate(&all, |call| call.status == Some(StatusCode::TOO_MANY_REQUESTS));
    let cells = [
        rate(&submits, |_| true),
        rate(&submits, Call::is_served),
        completed / seconds,
        rate(&reads, |_| true),
        rate(&reads, Call::is_served),
        refused,
        rate(&all, |call| !call.is_served()) - refused,
    ];
    let row = format!("| {load} | {} | {memory:.0} MiB |", cells.map(|rate| format!("{rate:.1}/s")).join(" | "));
    Ok(Point { completed_per_second: completed / seconds, memory_growth: memory / memory_before, row })
}
