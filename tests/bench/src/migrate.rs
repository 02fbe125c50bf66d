//! `bench migrate`: the time and the memory of `leasehold migrate --to`, for a store and for one ten times as large.
//!
//! Each store moves from SQLite to PostgreSQL, to Valkey and back to SQLite. The times include the verification.

use super::options::BackendName;
use super::{BenchResult, fill};
use crate::report::Report;
use leasehold_backend::{SystemClock, SystemEntropy};
use leasehold_faults::rig::site::{Site, Store};
use leasehold_faults::rig::{nodes, time};
use leasehold_sqlite::{SqliteBackend, SqliteOptions, Synchronous};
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

/// Holds the pages of a whole commit of the filler, so that none is written twice.
const FILL_CACHE_KIB: u32 = 64 << 10;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Executions in the larger store. Four of five have ended, and the others are delayed.
    #[arg(long, default_value_t = 1_000_000)]
    executions: usize,
    /// Stop after so many moves. The first is from SQLite to PostgreSQL.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=3))]
    moves: u8,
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
    let route = &ROUTE[..=args.moves.into()];
    let small = Stores::fill(route, args.executions / 10).await?;
    let large = Stores::fill(route, args.executions).await?;

    let mut report = Report::on("migrate", "all", args.json);
    for (step, [from, to]) in route.array_windows().enumerate() {
        let small = measure(&program, &small, step).await?;
        let large = measure(&program, &large, step).await?;
        report.note(&format!(
            "to {}: {:.1} s, then {:.1} s in {:.0} MiB",
            to.as_str(),
            small.seconds,
            large.seconds,
            large.peak_mib
        ));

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

/// The places that one store moves through.
struct Stores {
    sites: Vec<Site>,
    executions: usize,
}

impl Stores {
    /// Starts the servers, and fills the first store.
    async fn fill(route: &[BackendName], executions: usize) -> BenchResult<Self> {
        let sites = route.iter().copied().map(Site::for_one_node).collect::<BenchResult<_>>()?;
        let stores = Self { sites, executions };
        let Store::Sqlite(path) = stores.at(0) else { return Err("the first store must be SQLite".into()) };

        // Filling is not measured, so its commits need not wait for the disk.
        let options = SqliteOptions {
            synchronous: Synchronous::Normal,
            writer_cache_kib: FILL_CACHE_KIB,
            ..SqliteOptions::new(path)
        };
        let clock = Arc::new(SystemClock::default());
        let first = Arc::new(SqliteBackend::open(options, clock.clone()).await?);
        let delayed = executions / 5;
        fill::fill(first, clock, Arc::new(SystemEntropy::default()), executions - delayed, delayed).await?;
        Ok(stores)
    }

    fn at(&self, step: usize) -> Store {
        self.sites[step].store("moved")
    }
}

async fn measure(program: &Path, stores: &Stores, step: usize) -> BenchResult<Measured> {
    let executions = stores.executions;
    let source = stores.at(step);
    let target = stores.at(step + 1);
    let url = match &target {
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
