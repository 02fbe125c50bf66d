//! Measures the resident memory of an idle node on a SQLite file.
//!
//! The node runs in a new process, because the process that filled the file may not have returned its memory.

use super::options::Common;
use super::rig::{self, KIND};
use super::{BenchResult, machine};
use leasehold::Node;
use leasehold::worker::PayloadBytes;
use leasehold_backend::{Clock, SystemClock};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Time for background work to finish after the node has opened.
const SETTLE: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// The database.
    #[arg(long)]
    file: PathBuf,
}

/// Starts the child process, and returns the MiB that it reports.
pub(super) fn measure(file: &Path) -> BenchResult<f64> {
    let output = Command::new(std::env::current_exe()?).args(["idle-memory", "--json", "--file"]).arg(file).output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned().into());
    }

    let line: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    Ok(line["value"].as_f64().ok_or("a process without a figure")?)
}

/// Runs in the child process: opens a node with a worker, and prints its memory once it is idle.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let node = Node::builder().sqlite(&args.file).open().await?;
    let handler = |payload: PayloadBytes| std::future::ready(rig::check(&payload.0));
    let worker = node.worker("bench").slots(256).on(KIND, handler).start().await?;

    // tidy: sleep because the node does not signal the end of its background work
    SystemClock::default().sleep(SETTLE).await;
    let mib = machine::resident_mib()?;
    worker.drain(Duration::from_secs(1)).await;
    node.shutdown().await;

    let mut report = args.common.report("idle-memory");
    report.add("rss_mib", mib, "MiB", &[]);
    report.print();
    Ok(())
}
