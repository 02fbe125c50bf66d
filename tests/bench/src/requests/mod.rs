//! `bench requests`: the requests, commits and rows that each SDK causes with its defaults.
//!
//! Each SDK has a restarted node of its own. A count covers everything that the server gets during a load.
//! That of a drain includes the start and the stop of its worker, so a small run may miss the bounds.

mod credits;
mod driver;
mod in_rust;
mod loads;

use super::options::Common;
use super::{BenchResult, machine, stores};
use driver::Sdk;
use loads::Loads;
use std::time::Duration;

/// The longest time for the loads of one SDK, for each 10,000 tasks.
const PATIENCE: Duration = Duration::from_mins(10);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// The SDKs.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "node,python,rust")]
    only: Vec<Sdk>,
    /// The tasks of the default drain. The other loads are a part of that. The bounds are meant for the default.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1000..))]
    executions: u32,
}

/// Runs the bench. Fails on a count beyond its bound, or unless the store shows each load as done.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("requests");
    report.note(&place.settings().await?);
    let patience = PATIENCE * args.executions.div_ceil(10_000);
    for &sdk in &args.only {
        let loads = Loads::open(&*place, sdk, &mut report).await?;
        let outcome = tokio::time::timeout(patience, Box::pin(loads.run(args.executions as usize))).await;
        outcome.map_err(|_| format!("{}: the loads have not ended in {patience:?}", sdk.name()))??;
        report.note(&format!("{}: load {}", sdk.name(), machine::load()));
    }
    report.verdict()
}
