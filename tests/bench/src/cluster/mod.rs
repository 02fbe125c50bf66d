//! Tests and measures node processes, most of them several on one store.
//!
//! `cluster`, `upgrade`, `proxies`, `orders`, `fires` and `older` are tests.
//! The other modes are benches that print each figure beside its bound.
//! All but `scale` and `alone` start the `leasehold` program that lies beside this one.
//! Nodes reach each other by TCP on 127.0.0.1.

mod account;
mod alone;
mod faults;
mod figures;
mod fires;
mod flood;
mod footprint;
mod hops;
mod idle;
mod load;
mod nodes;
mod older;
mod options;
mod orders;
mod owners;
mod probes;
mod programs;
mod proxies;
mod restarts;
mod scale;
mod site;
mod switch;
mod time;
mod upgrade;
mod work;

pub(super) use options::Command;

use super::BenchResult;
use super::rig::lock;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_link::Tcp;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

/// Runs one mode.
pub(super) async fn run(command: &Command) -> BenchResult<()> {
    // Each call that waits for a node holds a connection.
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    match command {
        Command::Cluster(args) => faults::run(args).await,
        Command::Upgrade(args) => upgrade::run(args).await,
        Command::Proxies(args) => proxies::run(args).await,
        Command::Orders(args) => orders::run(args).await,
        Command::OrderWorker(args) => orders::worker::run(args).await,
        Command::Fires(args) => fires::run(args).await,
        Command::Older(args) => older::run(args).await,
        Command::Footprint(args) => footprint::run(args).await,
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

/// Fails with the first ten problems, if there is one.
fn verdict(problems: &[String]) -> BenchResult<()> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!("{} problems, first:\n{}", problems.len(), problems[..problems.len().min(10)].join("\n")).into())
}
