//! `leasehold demo`: a node, fleets, and a remote worker that is killed, all
//! at work on thousands of executions, and an account of every one of them.
//!
//! The node is embedded and keeps one SQLite file. Most executions are done by
//! fleets of this process; those of the lane `render` by a process of its own
//! that reaches the node over HTTP and is killed while it holds leases. One of
//! them is that of an order with steps, and one that of a transfer between two
//! durable actors. At the end the store is read from end to
//! end, and what it says of each execution is compared with what should have
//! become of it. With `--via`, submissions and fleets use HTTP too.
//! With `--open`, the node then goes on as the store of a busy shop.

mod audit;
mod check;
mod child;
mod endpoint;
mod fleets;
mod live;
mod open;
mod order;
mod remote;
mod report;
mod shop;
mod stage;
mod wallets;
mod workload;

pub use remote::worker;

use leasehold::{Node, SqliteOptions};
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_cli::{DemoArgs, output};
use leasehold_contract::{FoundExecution, SearchExecutions};
use leasehold_core::explain::quoted;
use leasehold_core::ids::ExecutionId;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The time limit for the node's shutdown.
const GRACE: Duration = Duration::from_secs(5);

/// The exit code that a shell expects after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// Runs the demo: success when every execution is accounted for.
pub async fn run(args: DemoArgs) -> ExitCode {
    Box::pin(perform(&args)).await.unwrap_or_else(|error| failure(&*error))
}

/// Runs the demo, and then serves its store with the dashboard until it is told to stop.
pub async fn open(args: DemoArgs) -> ExitCode {
    Box::pin(open::perform(&args)).await.unwrap_or_else(|error| failure(&*error))
}

fn failure(error: &dyn Error) -> ExitCode {
    output::note(&format!("error: {error}"));
    ExitCode::FAILURE
}

async fn perform(args: &DemoArgs) -> Result<ExitCode, Box<dyn Error>> {
    let file = fresh_file(args)?;
    fleets::hush_expected_panics();
    let node = Node::builder().sqlite_with(SqliteOptions::new(&file)).open().await?;
    output::note(&format!("The store is {}", file.display()));

    let mut ended = tokio::select! {
        ended = stage::play(&node, args) => Some(ended),
        stopped = tokio::signal::ctrl_c() => {
            stopped?;
            None
        }
    };
    let failed = SearchExecutions { state: Some("failed".to_owned()), ..SearchExecutions::default() };
    let failed = node.client().search(failed).await;
    if let Err(error) = node.drain(GRACE).await {
        output::note(&format!("the node did not shut down gracefully: {error}"));
    }
    node.shutdown().await;

    let Some(played) = ended.take().transpose()? else {
        output::note(&format!("\nstopped; the unfinished work is stored in {}", file.display()));
        return Ok(ExitCode::from(INTERRUPTED));
    };
    let acknowledged = played.acknowledged;
    if args.json {
        output::data(&report::json(&played.audit, &file, acknowledged, played.elapsed)?);
    } else {
        output::data(&format!("\n{}", report::table(&played.audit, acknowledged)));
        let next_steps = next_steps(&file, failed?.items.first(), played.order)?;
        output::data(&format!("It took {:.1} s. {next_steps}", played.elapsed.as_secs_f64()));
    }
    Ok(if played.audit.problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the given file, or one in the system's directory for temporary files. It is left there, to be looked at.
fn fresh_file(args: &DemoArgs) -> Result<PathBuf, String> {
    let name = || format!("leasehold-demo-{:08x}.db", SystemEntropy::default().next_u64() >> 32);
    let file = args.path.clone().unwrap_or_else(|| std::env::temp_dir().join(name()));
    if file.exists() {
        return Err(format!("{} already exists; the demo needs a new file", file.display()));
    }
    Ok(file)
}

/// Returns the commands that show what the demo has left in its store. They work from any folder.
fn next_steps(file: &Path, failed: Option<&FoundExecution>, order: ExecutionId) -> std::io::Result<String> {
    let file = quoted(&std::path::absolute(file)?.to_string_lossy());
    let program = PathBuf::from(std::env::args_os().next().unwrap_or_else(|| "leasehold".into()));
    // A bare name was found through `PATH`.
    let program = if program.components().count() > 1 { std::path::absolute(program)? } else { program };
    let program = quoted(&program.to_string_lossy());
    let explain = failed.map(|failed| format!("\n  {program} explain {}", failed.id)).unwrap_or_default();
    let order = order.plain();
    Ok(format!(
        "To look further, serve the file:\n  \
         LEASEHOLD_STORE__KIND=sqlite LEASEHOLD_STORE__PATH={file} {program} serve\n\
         Then, in a second terminal:\n  \
         {program} stats\n  \
         {program} search --state failed --limit 5{explain}\n  \
         {program} steps {order}"
    ))
}
