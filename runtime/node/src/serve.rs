//! `leasehold serve`: reads the configuration, opens the store, starts the engine and serves HTTP until a signal.
//!
//! At startup, the server retries opening the store for up to `store.wait_ms` in these cases:
//!
//! * The host name is unknown, or the host refuses the connection or does not respond.
//! * The database is starting, loading or out of connections.
//! * Only standbys or replicas respond.
//! * Redis has no memory to load the Lua function library.
//!
//! It exits immediately in these cases:
//!
//! * It cannot read the URL, the password file or a certificate.
//! * The login or a certificate is rejected.
//! * The database or the Sentinel name does not exist.
//! * The database is too old, has unsuitable settings, or has someone else's data where Leasehold's should be.
//!
//! If the store has a newer format or different partition counts, it exits with code 1 and changes nothing.
//!
//! After a crash on PostgreSQL or Redis, a restarted server waits for the crashed process's node lease to expire. On
//! SQLite it serves immediately, a leftover `.lock` file is harmless, and a second server on the same file refuses to
//! start.
//!
//! `SIGTERM` and `SIGINT` start a graceful shutdown with exit code 0, in which polling workers get an empty response.
//! So does `SIGHUP` on Linux, unless the server runs under `nohup`. It does not reload the settings. A second signal,
//! more than a second after the first, exits immediately with code 1.

mod cluster;
mod keys;
pub(crate) mod process;

use crate::config::{Config, StoreKind};
use crate::options::{self, ms};
use leasehold::embed::http_defaults;
use leasehold::{Node, NodeBuilder};
use leasehold_backend::{Clock, SystemClock};
use leasehold_cli::{ServeArgs, output};
use leasehold_contract::{EngineError, Maintenance};
use leasehold_core::error::BackendErrorKind;
use leasehold_http::{router, serve_on};
use process::Stop;
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::oneshot;

/// The pause between two tries to open a store that is not ready.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The time that opening the store may still take after a signal to stop.
const OPENING_GRACE: Duration = Duration::from_secs(2);

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 1024;

/// Returns the text of an error for an operator. A store's message is shown without the backend and the error kind.
pub(crate) fn plain_message(error: &EngineError) -> String {
    match error {
        EngineError::Transport { message, .. } => message.clone(),
        other => other.to_string(),
    }
}

/// Serves until told to stop.
pub async fn run(args: ServeArgs) -> ExitCode {
    match serve(&args).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::note(&format!("error: {error}"));
            ExitCode::FAILURE
        }
    }
}

async fn serve(args: &ServeArgs) -> Result<(), String> {
    let config = Config::load(args.config.as_deref(), std::env::vars_os()).map_err(|error| error.to_string())?;
    let edge = options::check(&config)?;
    crate::log::init(&config.log)?;

    let file_handles = process::raise_handle_limit();
    // Install the handlers now, so that a signal during the opening of the store is not lost.
    let mut stop = Stop::new().map_err(|error| format!("cannot install signal handlers: {error}"))?;
    let is_restored = config.store.kind == StoreKind::Sqlite && leasehold_sqlite::is_backup(&config.store.path);
    let Some((listener, node)) = open(&config, &mut stop).await? else { return Ok(()) };
    keys::review(node.engine(), &config.access, is_restored).await;
    let address = listener.local_addr().map_err(|error| format!("http.listen: {}: {error}", config.http.listen))?;
    node.engine().label_namespaces(config.metrics.namespaces.clone());

    let mut http = http_defaults(&node);
    http.token.clone_from(&edge.token);
    http.cors = edge.cors.clone();
    http.limits = options::limits(&config.http);
    http.hmac_grace_ms = config.http.hmac_grace_ms;
    edge.complete(&mut http);
    http.body_timeout = ms(config.http.body_timeout_ms);
    http.in_flight_bytes = options::in_flight_bytes(&config.http);
    let router = router(Arc::new(node.engine().clone()), http);

    log_start(&config, address, node.cluster_address(), file_handles);
    let url = config.http.url(address);
    print_addresses(args, &url, edge.dashboard(&url), node.cluster_address());

    // The first signal drops `running`, which starts the graceful shutdown.
    let (running, stopped) = oneshot::channel::<()>();
    let signals = async {
        let signal = stop.next().await;
        tracing::info!(signal, "stopping");
        drop(running);
        stop.repeated().await;
    };
    let work = async {
        let stopped = async move { drop(stopped.await) };
        let mut limits = options::connection_limits(&config.http);
        limits.max_age = node.cluster_address().map(|_| cluster::CONNECTION_AGE);
        let linger = node.cluster_address().map(|_| cluster::leave(&node, &config.cluster));
        let served = serve_on(listener, edge.tls, router, limits, stopped, linger).await;
        end(&node, ms(config.node.shutdown_ms)).await;
        served
    };
    tokio::select! {
        served = work => served.map_err(|error| format!("the HTTP server stopped: {error}")),
        // Exiting now is no worse than a crash, which loses no acknowledged work.
        () = signals => {
            Err("received a second stop signal, and exited before the graceful shutdown had finished".to_owned())
        }
    }
}

/// Binds the port and opens the store, and waits for a store that may still
/// come up. Returns none when a signal ends the wait.
async fn open(config: &Config, stop: &mut Stop) -> Result<Option<(TcpListener, Node)>, String> {
    let clock = SystemClock::default();
    let listen = config.http.listen;
    let wait_ms = config.store.wait_ms;
    let until = clock.monotonic() + Duration::from_millis(wait_ms.into());
    let mut logged = String::new();

    let cannot_listen = |error: io::Error| format!("http.listen: {listen}: {error}");
    let socket = reserve(listen).map_err(cannot_listen)?;
    let http = socket.local_addr().map_err(cannot_listen)?;
    let cluster = cluster::listen(&config.cluster, config.http.url(http)).await?;

    loop {
        let builder = options::builder(config).map_err(|error| error.to_string())?;
        let builder = cluster.clone().into_iter().fold(builder, NodeBuilder::cluster);
        let mut opening = Box::pin(builder.open());
        let opened = tokio::select! {
            opened = &mut opening => opened,
            signal = stop.next() => {
                tracing::info!(signal, "stopped before the store was ready");
                // Shut a node down gracefully if it opens in time. An interrupted upgrade resumes at the next start.
                if let Ok(Ok(node)) = tokio::time::timeout(OPENING_GRACE, opening).await {
                    end(&node, ms(config.node.shutdown_ms)).await;
                }
                return Ok(None);
            }
        };

        let cause = match opened {
            Ok(node) => {
                let is_welcome = cluster::refuse_outsider(&node).await;
                return match is_welcome.and_then(|()| socket.listen(BACKLOG).map_err(cannot_listen)) {
                    Ok(listener) => Ok(Some((listener, node))),
                    Err(error) => {
                        node.shutdown().await;
                        Err(error)
                    }
                };
            }
            Err(EngineError::Transport { kind: BackendErrorKind::Timeout, message, .. }) if wait_ms > 0 => message,
            Err(error) => return Err(plain_message(&error)),
        };

        if clock.monotonic() >= until {
            return Err(format!("the store was not ready within {wait_ms} ms (store.wait_ms): {cause}"));
        }
        if cause != logged {
            tracing::warn!(cause, wait_ms, "waiting for the store");
            logged = cause;
        }
        if let Ok(signal) = tokio::time::timeout(RETRY_AFTER, stop.next()).await {
            tracing::info!(signal, "stopped before the store was ready");
            return Ok(None);
        }
    }
}

/// Binds the port without listening, so that callers are refused instead of hanging while the store opens.
fn reserve(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

fn log_start(config: &Config, listen: SocketAddr, cluster: Option<&str>, file_handles: Option<u64>) {
    let store = &config.store;
    // A URL may hold a password.
    let store = match store.kind {
        StoreKind::Sqlite => format!("sqlite, {}", store.path.canonicalize().as_ref().unwrap_or(&store.path).display()),
        StoreKind::Postgres => format!("postgres, schema {}", store.postgres.schema),
        StoreKind::Redis => format!("redis, prefix {}", store.redis.prefix),
        StoreKind::Memory => "memory".to_owned(),
    };
    let (version, pid, token_required) =
        (env!("CARGO_PKG_VERSION"), std::process::id(), !config.http.token.0.is_empty());
    tracing::info!(version, pid, store, %listen, cluster, token_required, file_handles, "started");
    if let Some(warning) = crate::log::UNOPTIMISED {
        tracing::warn!("{warning}");
    }
    if !token_required && !listen.ip().to_canonical().is_loopback() {
        tracing::warn!(
            %listen,
            "other machines can reach this server and no token is set; set LEASEHOLD_HTTP__TOKEN to require \
             authentication"
        );
    }
    if !token_required && std::env::var_os("LEASEHOLD_TOKEN").is_some_and(|token| !token.is_empty()) {
        tracing::warn!(
            "no token is required, because LEASEHOLD_TOKEN applies only to clients; set LEASEHOLD_HTTP__TOKEN to \
             protect the server"
        );
    }
}

/// Says where the server listens, which a program that started it with port 0
/// cannot know.
fn print_addresses(args: &ServeArgs, url: &str, dashboard: Option<String>, cluster: Option<&str>) {
    if args.json {
        let mut told = serde_json::json!({ "url": url });
        if let Some(cluster) = cluster {
            told["cluster"] = cluster.into();
        }
        if let Some(dashboard) = dashboard {
            told["dashboard"] = dashboard.into();
        }
        output::json(&told);
    } else {
        output::data(&format!("listening on {url}"));
        if let Some(dashboard) = dashboard {
            // Programs read the address from the last line of the output.
            output::note(&format!("dashboard at {dashboard}"));
        }
    }
}

/// Gives the calls in progress `grace` to finish, and then stops the node.
async fn end(node: &Node, grace: Duration) {
    if let Err(error) = node.engine().shutdown_prepare(grace).await {
        tracing::warn!(
            %error,
            "the graceful shutdown did not finish all work in progress; stopping anyway, so calls in progress may \
             fail"
        );
    }
    node.shutdown().await;
    tracing::info!("stopped");
}
