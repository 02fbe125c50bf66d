//! A chat on axum and WebSockets, whose rooms are live actors. `README.md` shows how to run one copy or a cluster.

mod room;
mod session;

use anyhow::Context;
use axum::Router;
use axum::response::Html;
use axum::routing::get;
use leasehold::{Node, PostgresOptions, cluster};
use std::io::{IsTerminal, stderr};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(stderr).with_ansi(stderr().is_terminal()).init();
    let node = open_node().await.context("cannot open the Leasehold node")?;
    let served = serve(&node).await;

    // The rooms move to the other copies. This copy's sessions then end, and their browsers reconnect.
    let report = node.shutdown_gracefully(Duration::from_secs(15)).await;
    tracing::info!(?report, "shutdown complete");
    served
}

/// Opens a single node on SQLite, or joins the cluster of all copies that use the same PostgreSQL database.
async fn open_node() -> anyhow::Result<Node> {
    let builder = match std::env::var("DATABASE_URL").ok() {
        None => Node::builder().sqlite("rooms.db"),
        Some(url) => {
            let address = setting("CLUSTER_LISTEN", "127.0.0.1:0").parse().context("CLUSTER_LISTEN")?;
            Node::builder().postgres(PostgresOptions::new(url)).cluster(cluster::listen(address, None).await?)
        }
    };
    Ok(builder.open().await?)
}

/// Registers the rooms, and serves HTTP until SIGTERM or Ctrl-C.
async fn serve(node: &Node) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    room::register(node)?;

    let app = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/socket", get(session::connect))
        .with_state(node.client());
    let listener = TcpListener::bind(setting("LISTEN", "127.0.0.1:3000")).await.context("cannot listen for HTTP")?;
    tracing::info!("listening on http://{}", listener.local_addr()?);

    tokio::select! {
        served = axum::serve(listener, app) => Ok(served?),
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
        _ = terminate.recv() => Ok(()),
    }
}

fn setting(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}
