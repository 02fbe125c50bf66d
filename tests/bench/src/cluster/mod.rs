//! Measures node processes, most of them several on one store. Each bench prints its figures beside their bounds.
//!
//! All but `scale` and `alone` start the `leasehold` program that lies beside this one.
//! Nodes reach each other by TCP on 127.0.0.1.

mod alone;
mod figures;
mod flood;
mod hops;
mod idle;
mod options;
mod restarts;
mod scale;

pub(super) use options::Command;
pub(super) use scale::three_in_memory;

use super::BenchResult;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_link::Tcp;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

/// Runs one mode.
pub(super) async fn run(command: &Command) -> BenchResult<()> {
    leasehold_faults::rig::raise_handle_limit()?;
    match command {
        Command::Flood(args) => flood::run(args).await,
        Command::Moves(args) => restarts::moves(args).await,
        Command::Rolling(args) => restarts::rolling(args).await,
        Command::Forward(args) => hops::forward(args).await,
        Command::Elsewhere(args) => hops::elsewhere(args).await,
        Command::Scale(args) => scale::run(args).await,
        Command::Alone(args) => alone::run(args).await,
        Command::IdleCluster(args) => idle::run(args).await,
    }
}

/// Returns the settings of a node in this process, with a listener on a free port.
async fn listening() -> BenchResult<ClusterOptions> {
    let network = Tcp::bind((Ipv4Addr::LOCALHOST, 0).into(), None).await?;
    let address = network.local_addr()?.to_string();
    let mut options = ClusterOptions::new(Arc::new(network), address);
    options.settle = Duration::from_millis(200);
    Ok(options)
}
