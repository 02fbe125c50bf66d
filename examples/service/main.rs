//! A web shop on axum, with a Leasehold node inside it. `README.md` shows how to run one copy or a cluster.

mod config;
mod database;
mod orders;
mod routes;
mod views;

use anyhow::Context;
use config::Config;
use database::Database;
use leasehold::{HttpApi, Node, PostgresOptions, cluster};
use std::io::{IsTerminal, stderr};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Limits the wait for open requests, so that one slow client cannot hold up the shutdown.
const HTTP_GRACE: Duration = Duration::from_secs(5);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(stderr).with_ansi(stderr().is_terminal()).init();
    let config = Config::from_env()?;
    let stop_signal = stop_signal()?;

    let database = Database::connect(config.database_url.as_deref()).await.context("cannot open the database")?;
    let node = open_node(&config).await.context("cannot open the Leasehold node")?;
    let served = serve(&config, &node, database, stop_signal).await;

    // This also runs after an error, because other copies may already have sent messages to this node.
    tracing::info!("shutting down the node");
    let report = node.shutdown_gracefully(config.grace).await;
    tracing::info!(?report, "shutdown complete");
    served
}

/// Opens a single node on SQLite, or joins the cluster of all copies that use the same PostgreSQL database.
async fn open_node(config: &Config) -> anyhow::Result<Node> {
    let builder = match &config.database_url {
        None => Node::builder().sqlite("jobs.db"),
        Some(url) => {
            let cluster = cluster::listen(config.cluster_listen, None).await?;
            Node::builder().postgres(PostgresOptions::new(url)).cluster(cluster)
        }
    };
    Ok(builder.open().await?)
}

/// Starts the actors and the fleet, and serves HTTP until the signal arrives.
async fn serve(config: &Config, node: &Node, database: Database, stop_signal: impl Future) -> anyhow::Result<()> {
    views::register(node, database.clone())?;

    node.worker("shop")
        .slots(16)
        .data(database)
        .task(orders::CHECKOUT, orders::checkout)
        .task(orders::SHIP, orders::ship)
        .task(orders::REFUND, orders::refund)
        .start()
        .await?;

    let stop = CancellationToken::new();
    let jobs = HttpApi::new(node, &config.token)?.router(stop.clone().cancelled_owned());
    let app = routes::router(node.client()).nest("/jobs", jobs);

    let listener = TcpListener::bind(config.listen).await.context("cannot listen for HTTP")?;
    tracing::info!("listening on http://{}", listener.local_addr()?);
    let server = axum::serve(listener, app).with_graceful_shutdown(stop.clone().cancelled_owned());
    let server = tokio::spawn(server.into_future());

    stop_signal.await;
    stop.cancel();
    match tokio::time::timeout(HTTP_GRACE, server).await {
        Ok(joined) => joined??,
        Err(_) => tracing::warn!("some HTTP requests are still open"),
    }
    Ok(())
}

/// Catches SIGTERM and Ctrl-C from now on, and returns a future that waits for either.
fn stop_signal() -> std::io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;

    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}
