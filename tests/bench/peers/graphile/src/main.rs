//! Measures graphile_worker: a bulk submission, and the drain of its jobs.
//!
//! Arguments and output are those of the scripts, which `measure.js` describes.

use futures::future::try_join_all;
use graphile_worker::{
    DbExecutor, DbParams, IntoTaskHandlerResult, JobSpec, LocalQueueConfig, TaskHandler, Worker, WorkerContext,
    WorkerOptions,
};
use rand::distr::{Alphanumeric, SampleString};
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const PAYLOAD_BYTES: usize = 1024;
const BULK: usize = 500;
const BULK_CALLERS: usize = 4;
const WARM_UP: usize = 5000;
const CUT_OFF: Duration = Duration::from_secs(3);

/// The jobs whose handler has not run. It wraps around if one runs twice.
static LEFT: AtomicUsize = AtomicUsize::new(0);
static ALL_RAN: Notify = Notify::const_new();

#[derive(Clone, Deserialize, Serialize)]
struct Job {
    text: String,
}

impl TaskHandler for Job {
    const IDENTIFIER: &'static str = "job";

    async fn run(self, _: WorkerContext) -> impl IntoTaskHandlerResult {
        if LEFT.fetch_sub(1, Ordering::AcqRel) == 1 {
            ALL_RAN.notify_one();
        }
        if self.text.len() == PAYLOAD_BYTES { Ok(()) } else { Err("a payload of another size".to_owned()) }
    }
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let [setting, count, _figures, url] = args.as_slice() else {
        return Err("usage: graphile default|fastest COUNT FIGURES URL".into());
    };
    let (fastest, count) = (setting == "fastest", count.parse()?);
    // By default the worker pauses for a second after each job, so it needs no warm connections.
    if fastest {
        measure(url, WARM_UP.min(count), fastest).await?;
    }
    println!("{}", measure(url, count, fastest).await?);
    Ok(())
}

/// Returns the lines of both figures.
async fn measure(url: &str, count: usize, fastest: bool) -> Outcome<String> {
    let mut options = WorkerOptions::default().database_url(url).define_job::<Job>().listen_os_shutdown_signals(false);
    if fastest {
        let ahead = LocalQueueConfig::builder().size(500).build();
        options = options.concurrency(16).local_queue(ahead).complete_job_batch_delay(Duration::ZERO);
    }
    let worker = options.init().await?;
    let submitted = submit(&worker, count).await?;
    let mut running = std::pin::pin!(worker.run());
    let drained = tokio::select! {
        ended = &mut running => return Err(format!("the worker has ended early: {ended:?}").into()),
        drained = drain(&worker, count, fastest) => drained?,
    };
    worker.request_shutdown();
    running.await?;
    Ok(format!("{submitted}\n{drained}"))
}

/// Returns the number of stored jobs. A finished job is deleted.
async fn stored(worker: &Worker) -> Outcome<usize> {
    let sql = "SELECT count(*) AS jobs FROM graphile_worker._private_jobs";
    let row = DbExecutor::fetch_one(worker.database(), sql, DbParams::from(Vec::new())).await?;
    Ok(row.try_get::<i64>("jobs")?.try_into()?)
}

async fn submit(worker: &Worker, count: usize) -> Outcome<String> {
    let (utils, spec) = (&worker.create_utils(), JobSpec::default());
    let job = |_| (Job { text: Alphanumeric.sample_string(&mut rand::rng(), PAYLOAD_BYTES) }, &spec);
    let jobs: Vec<_> = (0..count).map(job).collect();
    let calls: Vec<_> = jobs.chunks(BULK).collect();
    // Opens a connection for each caller.
    try_join_all((0..BULK_CALLERS).map(|_| stored(worker))).await?;
    let began = Instant::now();
    try_join_all(calls.chunks(calls.len().div_ceil(BULK_CALLERS)).map(|calls| async move {
        for call in calls {
            utils.add_jobs(call).await?;
        }
        Outcome::Ok(())
    }))
    .await?;
    let seconds = began.elapsed().as_secs_f64();
    if stored(worker).await? != count {
        return Err("the store holds another number of jobs than were submitted".into());
    }
    LEFT.store(count, Ordering::Release);
    Ok(format!("figure bulk {count} {seconds} whole"))
}

async fn drain(worker: &Worker, count: usize, fastest: bool) -> Outcome<String> {
    let began = Instant::now();
    let cut = tokio::select! {
        () = ALL_RAN.notified() => false,
        // tidy: sleep because it bounds a slow drain
        () = tokio::time::sleep(CUT_OFF), if !fastest => true,
    };
    let mut left = stored(worker).await?;
    while !cut && left > 0 {
        // tidy: sleep because the store does not signal its last deletion
        tokio::time::sleep(Duration::from_millis(2)).await;
        left = stored(worker).await?;
    }
    let seconds = began.elapsed().as_secs_f64();
    if LEFT.load(Ordering::Acquire) > count {
        return Err("a job has run twice".into());
    }
    Ok(format!("figure drain {} {seconds} {}", count - left, if cut { "cut" } else { "whole" }))
}
