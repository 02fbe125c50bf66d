//! `bench migrate`: the time and the memory of `leasehold migrate --to`, for a store and for one ten times as large.
//!
//! Each store moves from SQLite to PostgreSQL, to Valkey and back to SQLite. The times include the verification.

use super::options::BackendName;
use super::{BenchResult, fill};
use crate::report::Report;
use leasehold_backend::{SystemClock, SystemEntropy};
use leasehold_proofs::rig::site::{Site, Store};
use leasehold_proofs::rig::{nodes, time};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

const ROUTE: [BackendName; 4] = [BackendName::Sqlite, BackendName::Postgres, BackendName::Redis, BackendName::Sqlite];

/// The bounds on the larger move: its time as a multiple of the smaller one's, and its memory.
const GROWTH_MAX: f64 = 12.0;
const PEAK_MIB_MAX: f64 = 256.0;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Executions in the larger store. Four of five have ended, and the others are delayed.
    #[arg(long, default_value_t = 1_000_000)]
    executions: usize,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    program: Option<PathBuf>,
    /// Print JSON for programs.
    #[arg(long)]
    json: bool,
}

struct Measured {
    seconds: f64,
    peak_mib: f64,
}

pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let program = nodes::program(args.program.as_deref())?;
    let small = round_trip(&program, args.executions / 10).await?;
    let large = round_trip(&program, args.executions).await?;

    let mut report = Report::on("migrate", "all", args.json);
    for (([from, to], small), large) in ROUTE.array_windows().zip(small).zip(large) {
        let name = |metric: &str| format!("{}_to_{}_{metric}", from.as_str(), to.as_str());
        for (executions, one) in [(args.executions / 10, &small), (args.executions, &large)] {
            report.add(&name("time"), one.seconds, "s", &[("executions", json!(executions))]);
            report.must(&name("peak"), one.peak_mib, "MiB", 1.0..=PEAK_MIB_MAX);
        }
        report.add(&name("rate"), args.executions as f64 / large.seconds, "1/s", &[]);
        report.must(&name("growth"), large.seconds / small.seconds, "x", ..=GROWTH_MAX);
    }
    report.verdict()
}

async fn round_trip(program: &Path, executions: usize) -> BenchResult<Vec<Measured>> {
    let sites = ROUTE.into_iter().map(Site::for_one_node).collect::<BenchResult<Vec<_>>>()?;
    let stores: Vec<_> = sites.iter().map(|site| site.store("moved")).collect();
    let clock = Arc::new(SystemClock::default());
    let delayed = executions / 5;
    fill::fill(stores[0].open().await?, clock, Arc::new(SystemEntropy::default()), executions - delayed, delayed)
        .await?;

    let mut all = Vec::new();
    for [source, target] in stores.array_windows() {
        all.push(measure(program, source, target, executions).await?);
    }
    Ok(all)
}

async fn measure(program: &Path, source: &Store, target: &Store, executions: usize) -> BenchResult<Measured> {
    let url = match target {
        Store::Sqlite(path) => format!("sqlite:{}", path.display()),
        Store::Postgres { url, .. } => url.clone(),
        Store::Redis { urls, .. } => urls.join(","),
    };
    // The configuration supplies the target's schema or prefix.
    let settings = target.settings().into_iter().filter(|(key, _)| *key != "STORE__KIND").chain(source.settings());
    let mut command = tokio::process::Command::new(program);
    command.args(["migrate", "--json", "--to", &url]).env_clear().current_dir("/");
    command.envs(settings.map(|(key, value)| (format!("LEASEHOLD_{key}"), value)));

    let began = time::now();
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let pid = child.id().ok_or("the command has no process id")?;
    let mut ending = pin!(child.wait_with_output());
    let mut peak_mib = 0.0;
    let output = loop {
        tokio::select! {
            output = &mut ending => break output?,
            // A process that has just ended shows no peak.
            () = time::pause(Duration::from_millis(20)) => peak_mib = nodes::peak_mib(pid).unwrap_or(peak_mib),
        }
    };
    let seconds = time::since(began).as_secs_f64();

    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    let result: Value = serde_json::from_slice(&output.stdout)?;
    if result["moved"]["executions"] != executions {
        return Err(format!("the store had {executions} executions, but the command printed {result}").into());
    }
    Ok(Measured { seconds, peak_mib })
}
