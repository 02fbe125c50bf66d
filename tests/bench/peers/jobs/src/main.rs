//! Measures an embedded Leasehold node: drains, bulk submissions and single submissions.
//!
//! Its payload, handler, allocator and profile are those of apalis's program. The address is the URL of a server, or
//! the folder for a SQLite file.

#[expect(dead_code, reason = "only apalis has the setting `locking`")]
#[path = "../../rust/src/measure.rs"]
mod measure;

use leasehold::contract::{ReadStats, Stats};
use leasehold::{HandlerError, Node, PostgresOptions, RedisOptions, TaskDef};
use measure::{Args, Figure, Outcome, Payload, expect, warm_calls};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const JOB: TaskDef<Payload, ()> = TaskDef::new("job");
const WITH_RETRIES: TaskDef<Payload, ()> = JOB.retries(5).timeout(Duration::from_secs(60));

/// The jobs whose handler has not run. It wraps around if one runs twice.
static LEFT: AtomicUsize = AtomicUsize::new(0);
static ALL_RAN: Notify = Notify::const_new();

async fn job(payload: Payload) -> Result<(), HandlerError> {
    if LEFT.fetch_sub(1, Ordering::AcqRel) == 1 {
        ALL_RAN.notify_one();
    }
    payload.check().map_err(|error| HandlerError::permanent(error.to_string()))
}

async fn open(args: &Args) -> Outcome<Node> {
    let builder = match args.address.split_once("://") {
        Some(("redis", _)) => Node::builder().redis(RedisOptions::new(&args.address)),
        Some(_) => Node::builder().postgres(PostgresOptions::new(&args.address)),
        None => Node::builder().sqlite(Path::new(&args.address).join("leasehold.db")),
    };
    Ok(builder.open().await?)
}

/// Returns a new node on the same store, which has nothing in its cache.
async fn restart(node: Node, args: &Args) -> Outcome<Node> {
    node.shutdown().await;
    drop(node);
    open(args).await
}

async fn bulk(node: &Node, task: TaskDef<Payload, ()>, count: usize) -> Outcome<Figure> {
    let client = node.client();
    measure::bulk(count, move |payloads| {
        let client = client.clone();
        async move {
            let submissions: Vec<_> = payloads.iter().map(|one| client.submit_task(task, one).untyped()).collect();
            Ok(client.submit_many(submissions).await.into_iter().try_for_each(|reply| reply.map(drop))?)
        }
    })
    .await
}

/// Measures from the start of a worker until its last result is stored.
async fn drain(node: &Node, args: &Args, count: usize) -> Outcome<Figure> {
    LEFT.store(count, Ordering::Release);
    let began = Instant::now();
    let worker = node.worker("bench");
    let worker = if args.fastest { worker.slots(256).prefetch(500) } else { worker };
    let worker = worker.task(JOB, job).start().await?;
    ALL_RAN.notified().await;
    worker.drain(Duration::from_secs(60)).await;
    let figure = Figure::since(began, count);

    expect("jobs that have not run exactly once", LEFT.load(Ordering::Acquire), 0)?;
    Ok(figure)
}

/// Fails unless a new node finds so many jobs in the store.
async fn check_stored(node: Node, args: &Args, completed: usize, all: usize) -> Outcome<Node> {
    let node = restart(node, args).await?;
    let stats = node.engine().read_stats(ReadStats { wait_ms: Some(20_000), ..ReadStats::default() }).await?;
    let states = stats.total.states;
    expect("stored jobs", states.values().sum::<u64>().try_into()?, all)?;
    let found = states.iter().find(|(state, _)| state.as_str() == "completed");
    expect("completed jobs", found.map_or(0, |(_, count)| *count).try_into()?, completed)?;
    Ok(node)
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let args = Args::read()?;
    // The first node of a store saves reads, because it knows that the store was empty.
    let mut node = restart(open(&args).await?, &args).await?;
    let (mut completed, mut all) = (0, 0);

    for name in ["drain", "restarted"].into_iter().filter(|name| args.wants(name)) {
        bulk(&node, JOB, args.warm_up()).await?;
        drain(&node, &args, args.warm_up()).await?;
        bulk(&node, JOB, args.count).await?;
        if name == "restarted" {
            node = restart(node, &args).await?;
        }
        let figure = drain(&node, &args, args.count).await?;

        completed += args.warm_up() + args.count;
        all = completed;
        node = check_stored(node, &args, completed, all).await?;
        figure.print(name);
    }
    for (name, task) in [("bulk", JOB), ("retries", WITH_RETRIES)].into_iter().filter(|(name, _)| args.wants(name)) {
        bulk(&node, task, args.warm_up()).await?;
        let figure = bulk(&node, task, args.count).await?;

        all += args.warm_up() + args.count;
        node = check_stored(node, &args, completed, all).await?;
        figure.print(name);
    }
    if args.wants("submit") {
        let client = node.client();
        let (figure, calls) = warm_calls(&args, async |one| Ok(client.submit_task(JOB, one).await.map(drop)?)).await?;
        node = check_stored(node, &args, completed, all + calls).await?;
        figure.print("submit");
    }
    node.shutdown().await;
    Ok(())
}
