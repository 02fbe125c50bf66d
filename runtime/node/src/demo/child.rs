//! `leasehold demo-worker`: what runs inside the demo's child processes.
//!
//! The server is started here instead of by `leasehold serve`, so that it ends with the demo and ignores the user's
//! settings, which may name a real store.

use super::shop::{self, Carrier};
use super::{Fallible, exit_code};
use crate::config::Config;
use crate::dev::{end_of_input, serve_during};
use crate::options::edge;
use crate::serve::process::Stop;
use leasehold::{Node, RemoteWorker};
use leasehold_cli::{DemoWorkerArgs, output};
use std::process::ExitCode;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// The leases are short, so that the orders of a killed worker resume soon.
const LEASE_TTL: Duration = Duration::from_secs(3);

/// Runs a child process until its input closes or it gets a signal.
pub async fn worker(args: DemoWorkerArgs) -> ExitCode {
    exit_code(Box::pin(run(&args)).await.map(|()| ExitCode::SUCCESS))
}

async fn run(args: &DemoWorkerArgs) -> Fallible {
    let (mut signals, stop) = (Stop::new()?, CancellationToken::new());
    let guard = stop.clone().drop_guard();
    tokio::spawn(async move {
        tokio::select! {
            _ = signals.next() => {}
            _ = end_of_input() => {}
        }
        drop(guard);
    });

    // The arguments are `server FILE` or `WORKER_NAME [ORDER]`. For that order, the simulated parcel service never
    // answers, so that the demo can kill the worker in the middle of a step.
    match args.rest.as_slice() {
        [role, file] if role == "server" => serve(args, file, stop).await,
        [name, order] => work(args, name, Carrier { hangs_on: Some(order.parse()?) }, stop).await,
        [name] => work(args, name, Carrier { hangs_on: None }, stop).await,
        _ => Err("expected `server FILE`, or the name of a worker".into()),
    }
}

/// Serves the API and the dashboard at `--url`, and prints the address once it listens.
async fn serve(args: &DemoWorkerArgs, file: &str, stop: CancellationToken) -> Fallible {
    let mut config = Config::default();
    config.http.token.0 = args.token.clone().unwrap_or_default();
    // These are the settings of the HTTP server.
    let edge = edge(&config)?;

    let listen = args.url.trim_start_matches("http://");
    let listener = TcpListener::bind(listen).await.map_err(|error| format!("--listen {listen}: {error}"))?;
    let node = Node::builder().sqlite(file).open().await?;
    output::data(&listener.local_addr()?.to_string());

    Ok(serve_during(&node, None, (listener, edge), stop.cancelled()).await?)
}

async fn work(args: &DemoWorkerArgs, name: &str, carrier: Carrier, stop: CancellationToken) -> Fallible {
    let worker = RemoteWorker::new(&args.url, args.token.as_deref())?;
    let worker = args.ca_file.iter().try_fold(worker, RemoteWorker::ca_file)?;
    let worker = worker.worker_id("shop").worker_instance_id(name).slots(32).lease_ttl(LEASE_TTL).grace(LEASE_TTL);
    Ok(shop::register(worker, carrier).run(stop).await?)
}
