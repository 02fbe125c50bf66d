//! Offers 1, 2, 5 and 10 times the store's capacity in submits and reads, and measures what gets done.
//!
//! The control finds the capacity with callers who wait for each result, and so cannot overload the node.

use super::callers::{self, Call, Callers};
use super::stand::Stand;
use super::worker::{SLOTS, Worker};
use super::{Trial, api};
use crate::Fallible;
use crate::rig::time;
use futures::future::{join, join_all};
use leasehold_client::{Request, StatusCode};
use leasehold_contract::Work;
use std::cell::Cell;
use std::time::Duration;

const LOADS: [f64; 4] = [1.0, 2.0, 5.0, 10.0];

/// The store's distance, and its time for each change of an execution.
const TRIP: Duration = Duration::from_millis(100);
const ROW: Duration = Duration::from_millis(25);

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

/// Calls a second.
#[derive(Clone, Copy)]
struct Rates {
    submits: f64,
    reads: f64,
}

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
    let capacity = capacity(&stand, &path).await?;
    trial.report.add("control_completed", capacity.submits, "tasks/s", &[]);
    trial.report.add("control_reads", capacity.reads, "reads/s", &[]);

    let mut points = Vec::new();
    for load in LOADS {
        points.push(offer(trial, &stand, &path, capacity, load).await?);
    }
    let report = &mut trial.report;
    let peak = points.iter().map(|point| point.completed_per_second).fold(0.0, f64::max);
    for (load, point) in LOADS.iter().zip(&points) {
        let share = point.completed_per_second / peak;
        report.must(&format!("load_{load}_completed"), share, "of the peak", SHARE_OF_PEAK_MIN..);
    }
    report.must("peak", peak / capacity.submits, "of control", SHARE_OF_PEAK_MIN..);
    report.must("memory", stand.seats[0].peak_mib()?, "MiB", ..=MEMORY_MAX_MIB);
    report.must("memory_growth", points[LOADS.len() - 1].memory_growth, "", ..=GROWTH_MAX);
    let rows: Vec<_> = points.into_iter().map(|point| point.row).collect();
    report.note(&format!("{HEADINGS}\n{}\n", rows.join("\n")));
    Ok(())
}

/// Runs a caller for each slot, who submits and waits for the end, beside two readers.
async fn capacity(stand: &Stand, path: &str) -> Fallible<Rates> {
    let engine = stand.seats[0].engine()?;
    let task = async || -> Fallible<bool> {
        let mut created = stand.api.post("/v1/executions", &api::empty()).await?;
        let id = serde_json::from_value(created["Created"]["execution_id"].take())?;
        Ok(engine.wait_terminal(id, WINDOW).await?.is_some())
    };
    let read = async || Ok(stand.api.0.send(Request::get(path)).await?.status.is_success());
    let (submits, reads) = join(closed_loop(SLOTS, task), closed_loop(2, read)).await;
    if submits.min(reads) > 0.0 { Ok(Rates { submits, reads }) } else { Err("the control was not served".into()) }
}

/// Returns the successes a second of callers who each make one call after the other.
async fn closed_loop(callers: u32, call: impl AsyncFn() -> Fallible<bool>) -> f64 {
    let begin = time::now() + WARM_UP;
    let window = begin..begin + WINDOW;
    let served = Cell::new(0);
    let caller = async |_| {
        while time::now() < window.end {
            match call().await {
                Ok(true) => served.set(served.get() + u32::from(window.contains(&time::now()))),
                _ => time::pause(TRIP).await,
            }
        }
    };
    join_all((0..callers).map(caller)).await;
    f64::from(served.get()) / WINDOW.as_secs_f64()
}

async fn offer(trial: &mut Trial, stand: &Stand, path: &str, capacity: Rates, load: f64) -> Fallible<Point> {
    let submits = Callers::submit(&stand.api, &api::empty(), load * capacity.submits, TIMEOUT);
    let reads = Callers::read(&stand.api, path, load * capacity.reads, TIMEOUT);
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
