//! `leasehold dev`: runs a server on loopback without configuration, and optionally the user's own command, such as a
//! worker, against that server.
//!
//! With `--watch`, the command is restarted whenever a source file changes. Before each start, all leases are revoked,
//! so that interrupted tasks run again immediately.
//!
//! `leasehold dev` runs your command in its own process group, led by a shell that kills the group when its input
//! closes. That leaves no orphans even after `SIGKILL`. The kernel's parent-death signal needs unsafe code, exists only
//! on Linux, and reaches only one child.
//!
//! `--watch` polls directory listings, because file events do not cross many shared mounts. A restart revokes all
//! leases, including those of workers that you started separately, because a lease does not name its process.

mod group;
mod ignore;
mod test;
mod watch;

pub(crate) use test::end_of_input;

use crate::config::{Config, Log};
use crate::options::{Edge, edge};
use crate::serve::plain_message;
use crate::serve::process::{Stop, raise_handle_limit};
use group::Group;
use leasehold::embed::http_defaults;
use leasehold::testing::skip::{Held, held_leases};
use leasehold::{Node, NodeBuilder};
use leasehold_cli::{DevArgs, output};
use leasehold_contract::{EngineError, Leases};
use leasehold_core::command::RevokeLease;
use leasehold_http::{ConnectionLimits, TestClock, router, serve_on};
use rustix::process::Signal;
use std::future::{Pending, pending};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout};
use watch::Watch;

/// The port that clients use by default.
const PORT: u16 = 7420;

const FOLDER: &str = ".leasehold";

/// The time that the command has to end before a restart.
const RESTART_GRACE: Duration = Duration::from_secs(2);

/// The time that the command has to end when `leasehold dev` is stopped. A worker drains for 25 seconds.
const STOP_GRACE: Duration = Duration::from_secs(30);

/// The longest wait for a moment at which no partition is busy, so that all leases can be listed.
const IDLE_WAIT: Duration = Duration::from_secs(2);

const POLL_EVERY: Duration = Duration::from_millis(5);

/// The longest wait for the partitions to load. `IDLE_WAIT` starts only afterwards.
const LOAD_WAIT: Duration = Duration::from_secs(30);

pub async fn run(args: DevArgs) -> ExitCode {
    Box::pin(start(&args)).await.unwrap_or_else(|error| {
        output::note(&format!("error: {error}"));
        ExitCode::FAILURE
    })
}

async fn start(args: &DevArgs) -> Result<ExitCode, String> {
    crate::log::init(&Log { filter: "warn".to_owned(), ..Log::default() })?;
    raise_handle_limit();
    let mut stop = Stop::new().map_err(|error| format!("cannot install signal handlers: {error}"))?;
    let watch = Watch::begin(args.watch.clone(), &args.ignore).await?;

    let config = config(args);
    let edge = edge(&config)?;
    let (listener, address) = listen(args.port.unwrap_or(if args.test { 0 } else { PORT })).await?;
    let url = config.http.url(address);
    let (builder, store) = store(args)?;
    if args.test {
        return Box::pin(test::serve(args, builder, (listener, edge), &url, stop)).await.map(|()| ExitCode::SUCCESS);
    }

    let node = builder.open().await.map_err(|error| plain_message(&error))?;
    output::note(&format!("leasehold: listening on {url}, with the store in {store}"));
    if let Some(dashboard) = edge.dashboard(&url) {
        output::note(&format!("leasehold: dashboard at {dashboard}"));
        if args.open {
            leasehold_cli::open_browser(&dashboard);
        }
    }
    if let Some(warning) = crate::log::UNOPTIMISED {
        output::note(&format!("leasehold: {warning}"));
    }

    let work = async {
        if args.command.is_empty() {
            stop.next().await;
            return Ok(ExitCode::SUCCESS);
        }
        supervise(args, &node, &url, watch, &mut stop).await
    };
    serve_during(&node, None, (listener, edge), work).await?
}

/// Returns the defaults of a server, with the token and the certificate of a test.
fn config(args: &DevArgs) -> Config {
    let text = |path: &Option<PathBuf>| path.iter().map(|path| path.to_string_lossy()).collect();
    let mut config = Config::default();
    config.http.token.0 = args.token.clone().unwrap_or_default();
    (config.http.tls_cert, config.http.tls_key) = (text(&args.tls_cert), text(&args.tls_key));
    config
}

/// Listens on loopback.
pub(crate) async fn listen(port: u16) -> Result<(TcpListener, SocketAddr), String> {
    let refused = |error: std::io::Error| match error.kind() {
        ErrorKind::AddrInUse => {
            format!("port {port} is in use; stop the server that uses it, or choose another port with --port")
        }
        _ => format!("port {port} cannot be used: {error}; choose another port with --port"),
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(refused)?;
    let address = listener.local_addr().map_err(refused)?;
    Ok((listener, address))
}

/// Returns a builder on the chosen store, and the store's name.
fn store(args: &DevArgs) -> Result<(NodeBuilder, String), String> {
    let path = match &args.db {
        Some(path) => path.clone(),
        None if args.memory || args.test => return Ok((Node::builder().memory(), "memory".to_owned())),
        None => {
            let folder = Path::new(FOLDER);
            if !folder.is_dir() {
                std::fs::create_dir(folder).and_then(|()| std::fs::write(folder.join(".gitignore"), "*\n")).map_err(
                    |error| format!("the folder {FOLDER} cannot be created: {error}; use --db FILE or --memory"),
                )?;
            }
            folder.join("dev.db")
        }
    };
    let mut options = leasehold::SqliteOptions::new(&path);
    if args.test {
        // A test's store must survive a killed process, but not a loss of power.
        (options.synchronous, options.wal_reserve_bytes) = (leasehold::embed::Synchronous::Normal, 0);
    }
    Ok((Node::builder().on_current_runtime().sqlite_with(options), path.display().to_string()))
}

/// Answers requests until `work` has ended, then ends the node.
pub(crate) async fn serve_during<T>(
    node: &Node,
    test_clock: Option<TestClock>,
    (listener, edge): (TcpListener, Edge),
    work: impl Future<Output = T>,
) -> Result<T, String> {
    let engine = node.engine();
    let mut options = http_defaults(node);
    options.token.clone_from(&edge.token);
    options.test_clock = test_clock;
    edge.complete(&mut options);
    let tls = edge.tls.map(|tls| tls.clock(engine.env().clock.clone()));
    let (limits, no_linger) = (ConnectionLimits::default(), None::<Pending<()>>);
    let router = router(Arc::new(engine.clone()), options);
    // The workers have ended by then, so open requests are not waited for.
    let ended = tokio::select! {
        Err(error) = serve_on(listener, tls, router, limits, pending(), no_linger) => {
            Err(format!("the HTTP server stopped: {error}"))
        }
        ended = work => Ok(ended),
    };
    node.shutdown().await;
    ended
}

/// Runs the command, and restarts it after each change. Without `--watch`, it returns when the command exits.
async fn supervise(
    args: &DevArgs,
    node: &Node,
    url: &str,
    mut watch: Watch,
    stop: &mut Stop,
) -> Result<ExitCode, String> {
    let mut is_first = true;
    loop {
        // Before the first run, the leases are those of an earlier `dev`.
        revoke_leases(node).await;
        let mut group = match Group::start(&args.command, url) {
            Ok(group) => Some(group),
            Err(error) if is_first => return Err(error),
            // A build may be replacing the program.
            Err(error) => {
                output::note(&format!("leasehold: {error}"));
                None
            }
        };
        is_first = false;

        // Wait for a change, a signal or the command's exit.
        let changed = loop {
            tokio::select! {
                name = stop.next() => {
                    if let Some(group) = &mut group {
                        tokio::select! {
                            () = group.stop(signal_of(name), STOP_GRACE) => {}
                            () = stop.repeated() => {}
                        }
                    }
                    return Ok(ExitCode::SUCCESS);
                }
                Some(status) = async { Some(group.as_mut()?.wait().await) } => {
                    let status = status.map_err(|error| format!("cannot wait for the command to exit: {error}"))?;
                    if args.watch.is_empty() {
                        return Ok(exit_code(status));
                    }
                    group = None;
                    output::note(&format!("leasehold: the command exited ({status}); waiting for a change"));
                }
                changed = watch.changed() => break changed?,
            }
        };

        output::note(&output::printable(&format!("leasehold: {} has changed; restarting", changed[0].display())));
        // List the leases before stopping the worker, which gives them back. If the server is too busy to list them,
        // assume that the restart interrupts work.
        let interrupts_work = leases(node).await.is_none_or(|leases| !leases.is_empty());
        if let Some(note) = watch.outputs.restarted(&changed, interrupts_work) {
            output::note(&output::printable(&format!("leasehold: {note}")));
        }
        if let Some(mut group) = group {
            group.stop(Signal::TERM, RESTART_GRACE).await;
        }
    }
}

fn signal_of(name: &str) -> Signal {
    match name {
        "SIGINT" => Signal::INT,
        "SIGHUP" => Signal::HUP,
        _ => Signal::TERM,
    }
}

/// Returns the code that a shell would show.
fn exit_code(status: ExitStatus) -> ExitCode {
    ExitCode::from(status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1) as u8)
}

/// Returns all leases, or `None` if the server stays busy.
async fn leases(node: &Node) -> Option<Vec<Held>> {
    let loaded_by = Instant::now() + LOAD_WAIT;
    while node.engine().loading_partitions() > 0 && Instant::now() < loaded_by {
        tokio::time::sleep_until(Instant::now() + POLL_EVERY).await;
    }
    let idle = async {
        loop {
            if let Some(leases) = held_leases(node.engine()).await {
                return leases;
            }
            tokio::time::sleep_until(Instant::now() + POLL_EVERY).await;
        }
    };
    timeout(IDLE_WAIT, idle).await.ok()
}

/// Revokes all leases, so that the next run need not wait for them. A lease does not name its process.
async fn revoke_leases(node: &Node) {
    let Some(leases) = leases(node).await else {
        return tracing::warn!(
            "the server was too busy to revoke the leases of the stopped worker process; the interrupted tasks will \
             run again when their leases expire"
        );
    };
    let revoked = leases.into_iter().map(|held| {
        node.engine().revoke_lease(RevokeLease {
            execution_id: held.execution_id,
            expected_lease_id: Some(held.lease.lease_id),
            worker_instance_id: None,
            reason: "leasehold dev has restarted its command".to_owned(),
        })
    });
    for error in futures::future::join_all(revoked).await.into_iter().filter_map(Result::err) {
        // These two errors mean that the lease has ended since it was listed.
        if !matches!(error, EngineError::State { .. } | EngineError::Contention { .. }) {
            tracing::warn!(
                %error,
                "could not revoke a lease of the stopped worker process; the interrupted task will run again when \
                 the lease expires"
            );
        }
    }
}
