//! Benches: what the engine does per second, beside what the disk or the
//! server does in the same run.
//!
//! A figure of one machine says little about another, so every bench measures
//! its raw counterpart next to itself and the ratio is what counts. No bench
//! is a test: a slow machine fails nothing. What fails a bench is a store that
//! does not show what the bench believes to have done, or a count beyond its bound.

mod actors;
mod admission;
mod children;
mod cluster;
mod crew;
mod embedded;
mod fair;
mod fill;
mod flow;
mod idle;
mod idle_memory;
mod journal;
mod keys;
mod lanes;
mod latency;
mod machine;
mod migrate;
mod options;
mod peers;
mod reads;
mod remote;
mod requests;
mod retention;
mod rig;
mod schedules;
mod search;
mod shape;
mod shards;
mod spread;
mod steady;
mod steps;
mod stores;
mod streams;
mod subscribe;
mod summary;
mod suspend;
mod throughput;
mod verify;

use clap::Parser;
use leasehold_faults::report;
use options::{Command, Options};
use std::process::ExitCode;

/// An error that prevents a bench from producing figures.
type BenchError = Box<dyn std::error::Error + Send + Sync>;

/// A bench's part, or why there is none.
type BenchResult<T> = Result<T, BenchError>;

/// The one of the product's binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[expect(clippy::print_stderr, reason = "a program says why it failed")]
fn main() -> ExitCode {
    let options = Options::parse();
    let runtime = match leasehold::embed::runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("bench: no threads can be started: {error}");
            return ExitCode::FAILURE;
        }
    };
    // On a thread of the runtime, like the engine: the thread of `main` is
    // woken more slowly, which would make the raw figures worse than they are.
    match runtime.block_on(async { tokio::spawn(run(options)).await }) {
        Ok(Ok(())) => return ExitCode::SUCCESS,
        Ok(Err(error)) => eprintln!("bench: {error}"),
        Err(error) => eprintln!("bench: {error}"),
    }
    ExitCode::FAILURE
}

/// Runs the bench that was asked for.
///
/// # Errors
///
/// A folder that is no disk, a store that refuses, or a store that does not
/// show every execution ended exactly once.
async fn run(options: Options) -> BenchResult<()> {
    match &options.command {
        Command::Throughput(args) => throughput::run(args).await,
        Command::Embedded(args) => Box::pin(embedded::run(args)).await,
        Command::Remote(args) => remote::run(args).await,
        Command::Peers(args) => Box::pin(peers::run(args)).await,
        Command::Requests(args) => Box::pin(requests::run(args)).await,
        Command::Latency(args) => latency::run(args).await,
        Command::Lanes(args) => lanes::run(args).await,
        Command::Subscribe(args) => subscribe::run(args).await,
        Command::Idle(args) => idle::run(args).await,
        Command::Migrate(args) => Box::pin(migrate::run(args)).await,
        Command::Retention(args) => retention::run(args).await,
        Command::Steady(args) => Box::pin(steady::run(args)).await,
        Command::Reads(args) => Box::pin(reads::run(args)).await,
        Command::Shards(args) => Box::pin(shards::run(args)).await,
        Command::Search(args) => search::run(args).await,
        Command::Flow(args) => flow::run(args).await,
        Command::Streams(args) => streams::run(args).await,
        Command::Admission(args) => admission::run(args).await,
        Command::Steps(args) => steps::run(args).await,
        Command::Journal(args) => journal::run(args).await,
        Command::Children(args) => children::run(args).await,
        Command::Schedules(args) => schedules::run(args).await,
        Command::Keys(args) => keys::run(args).await,
        Command::Actors(args) => Box::pin(actors::run(args)).await,
        Command::IdleActors(args) => Box::pin(actors::idle::run(args)).await,
        Command::Stored(args) => Box::pin(actors::stored::run(args)).await,
        Command::Spread(args) => Box::pin(spread::run(args)).await,
        Command::Fair(args) => Box::pin(fair::run(args)).await,
        Command::Suspend(args) => suspend::run(args).await,
        Command::Cluster(command) => Box::pin(cluster::run(command)).await,
        Command::IdleMemory(args) => idle_memory::run(args).await,
    }
}
