//! `bench embedded`: a drain and asks of live actors, in a node that is opened as an application opens it.
//!
//! The engine then has its own threads, so each task crosses to the application's runtime and back.

mod loads;

use super::options::Common;
use super::rig::Rig;
use super::{BenchResult, stores};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Tasks of the drain. 0 skips it.
    #[arg(long, default_value_t = 16_000)]
    executions: usize,
    /// Asks of live actors, from one caller and then from 16. 0 skips them.
    #[arg(long, default_value_t = 300_000)]
    asks: usize,
}

pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("embedded");
    report.note(&place.settings().await?);

    let rig = Rig::embedded(place.fresh().await?).await?;
    for (name, rate) in loads::measure(&rig.node, args.executions, args.asks).await? {
        report.add(name, rate, "1/s", &[]);
    }
    rig.remove().await?;
    report.print();
    Ok(())
}
