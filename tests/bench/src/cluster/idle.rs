//! `bench idle-cluster`: the requests that idle node processes send to their store, as the server records them.
//!
//! PostgreSQL logs every statement. Valkey shows every command to `MONITOR`; those inside functions are left out.
//! The number of heartbeats is the one that is due in the measured time.

use super::figures::{self, figure};
use super::options::Idle;
use crate::BenchResult;
use leasehold_faults::rig::nodes::{self, BRISK, Nodes};
use leasehold_faults::rig::site::Site;
use leasehold_faults::rig::time;
use leasehold_services::{Postgres, Redis};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Time for the work of the start to finish. Retention reads inherited partitions once, a minute after the start.
const SETTLE: Duration = Duration::from_secs(75);

/// The characters of a statement that name its kind.
const KIND_CHARS: usize = 100;

pub(super) async fn run(args: &Idle) -> BenchResult<()> {
    let (shape, mut report) = (&args.bench.shape, figures::report("idle-cluster", &args.bench));
    let site = Site::start(args.bench.backend, shape.nodes)?;
    if let Site::Postgres(server) = &site {
        server.configure(&[("log_statement", "all")])?;
        server.reload()?;
    }
    let program = nodes::program(shape.program.as_deref())?;
    let mut nodes = Nodes::start(&site.store("idle"), shape, &program, BRISK).await?;
    nodes.store.close().await;
    time::pause(SETTLE).await;
    let length = Duration::from_secs(args.seconds.get().into());
    let requests = match &site {
        Site::Folder(_) => return Err("SQLite serves no cluster".into()),
        Site::Postgres(server) => statements(server, length).await,
        Site::Valkey(server) => commands(server, length).await?,
        Site::ValkeyCluster(servers) => {
            let primaries = servers.primaries().into_iter().map(|index| commands(&servers.nodes()[index], length));
            futures::future::try_join_all(primaries).await?.concat()
        }
    };
    nodes.stop().await?;
    if requests.is_empty() {
        return Err("the server has recorded no request, not even a heartbeat".into());
    }
    let heartbeats = f64::from(shape.nodes) * length.div_duration_f64(shape.lease() / 3);
    let bounds = [("at_most", 1.0), ("heartbeats", heartbeats)];
    figure(&mut report, "requests_per_heartbeat", requests.len() as f64 / heartbeats, "requests", &bounds);
    let mut kinds = BTreeMap::<String, f64>::new();
    for kind in requests {
        *kinds.entry(kind).or_default() += 1.0;
    }
    for (kind, count) in kinds {
        report.add("of_one_kind", count / heartbeats, "requests", &[("count", json!(count)), ("kind", json!(kind))]);
    }
    report.print();
    Ok(())
}

/// Returns the beginning of each statement that the server runs in this time.
async fn statements(server: &Postgres, length: Duration) -> Vec<String> {
    let before = server.log().len();
    time::pause(length).await;
    // A tab opens the further lines of a statement.
    let log = server.log().split_off(before).replace("\n\t", " ");
    let statement = |line: &str| {
        let (_, entry) = line.split_once("LOG:  ")?;
        let (_, text) = entry.split_once(": ").filter(|(how, _)| *how == "statement" || how.starts_with("execute"))?;
        Some(text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(KIND_CHARS).collect())
    };
    log.lines().filter_map(statement).collect()
}

/// Returns the name of each command that the server receives in this time. A call has the name of its function.
async fn commands(server: &Redis, length: Duration) -> BenchResult<Vec<String>> {
    let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, server.port())).await?;
    socket.write_all(b"MONITOR\r\n").await?;
    let (mut lines, mut names, mut over) = (BufReader::new(socket).lines(), Vec::new(), Box::pin(time::pause(length)));
    loop {
        let line = tokio::select! {
            () = &mut over => return Ok(names),
            line = lines.next_line() => line?.ok_or("the server has closed the connection")?,
        };
        let Some((_, command)) = line.split_once("] ").filter(|(from, _)| !from.ends_with(" lua")) else { continue };
        let command = command.replace('"', "").to_lowercase();
        let words = if command.starts_with("fcall") { 2 } else { 1 };
        names.push(command.split(' ').take(words).collect::<Vec<_>>().join(" "));
    }
}
