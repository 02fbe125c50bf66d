//! Starts, signals and replaces the `leasehold serve` processes of one cluster.
//!
//! A *seat* is the place of one process. It keeps its HTTP port and its label over restarts.

use super::options::Shape;
use super::owners::Owners;
use super::site::Store;
use super::time::Patience;
use crate::BenchResult;
use leasehold_backend::Backend;
use leasehold_client::{Client, HttpEngine, Request};
use leasehold_core::partition::PartitionConfig;
use leasehold_services::{Program, free_port};
use rustix::process::Signal;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The time that one address has to answer a call.
const DEADLINE: Duration = Duration::from_secs(5);

/// Adds the length of each move, and the admitted bytes of large bodies, to the usual log.
const LOG_FILTER: &str = "info,leasehold_actors::cluster::moves=debug,leasehold_http::bound=debug";

/// Shortens the waits of the product, so that a restarted node soon owns partitions again.
pub(super) const BRISK: &[(&str, &str)] = &[("CLUSTER__SETTLE_MS", "500"), ("CLUSTER__LINGER_MS", "500")];

/// One `leasehold serve` process, over all its restarts.
pub(super) struct Seat {
    program: PathBuf,
    port: u16,
    variables: Vec<(String, String)>,
    process: Option<Program>,
    /// The logs of the processes that have ended.
    past_log: String,
}

impl Seat {
    /// Describes a process without starting it. Keys are spelled as in variables, without `LEASEHOLD_`.
    pub fn new(program: &Path, config: PartitionConfig, settings: Vec<(&str, String)>) -> Self {
        let port = free_port();
        let own = [
            ("HTTP__LISTEN", format!("127.0.0.1:{port}")),
            ("PARTITIONS__FLOW", config.num_flow_partitions.to_string()),
            ("PARTITIONS__BUDGET", config.num_budget_partitions.to_string()),
            ("PARTITIONS__QUOTA", config.num_quota_partitions.to_string()),
            ("LOG__FILTER", LOG_FILTER.to_owned()),
        ];
        let variables = settings.into_iter().chain(own).map(|(key, value)| (format!("LEASEHOLD_{key}"), value));
        Self { program: program.into(), port, variables: variables.collect(), process: None, past_log: String::new() }
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns an engine that knows only this address.
    pub fn engine(&self) -> BenchResult<HttpEngine> {
        Ok(HttpEngine::new(Client::new(&self.url(), None)?).deadline(DEADLINE))
    }

    /// Starts the process, and waits until `/readyz` agrees.
    pub async fn start(&mut self) -> BenchResult<()> {
        self.process = Some(Program::start(&self.program, &["serve"], &self.variables)?);
        let (client, patience) = (Client::new(&self.url(), None)?, Patience::new());
        let ready = || client.send(Request::get("/readyz").deadline(DEADLINE));
        // The port is this process's only once it has announced that.
        let listens = || self.process.as_ref().is_some_and(|process| process.log().contains("listening on"));
        while !(listens() && ready().await.is_ok_and(|answer| answer.status.is_success())) {
            self.running()?;
            patience.wait_for("a node to be ready").await?;
        }
        Ok(())
    }

    /// Starts another command of a program, with the settings of this seat.
    pub fn beside(&self, program: &Path, command: &str) -> BenchResult<Program> {
        // The seat's own process holds its port.
        let free = |(key, value): &(String, String)| {
            (key.clone(), if key.ends_with("HTTP__LISTEN") { "127.0.0.1:0".to_owned() } else { value.clone() })
        };
        Ok(Program::start(program, &[command], &self.variables.iter().map(free).collect::<Vec<_>>())?)
    }

    /// Returns the process. Fails if it has ended by itself.
    pub fn running(&self) -> BenchResult<&Program> {
        self.process.as_ref().filter(|process| process.is_alive()).ok_or_else(|| {
            let log = self.log();
            format!("the node at {} has ended: {}", self.url(), log.lines().last().unwrap_or_default()).into()
        })
    }

    /// Waits for the end of the process. Fails if it has logged a panic or a failed exit.
    pub async fn ended(&mut self) -> BenchResult<()> {
        let patience = Patience::new();
        while self.running().is_ok() {
            patience.wait_for("a node to end").await?;
        }
        let log = self.process.take().map(|process| process.log()).unwrap_or_default();
        self.past_log.push_str(&log);
        let failure = log.lines().find(|line| line.starts_with("error: ") || line.contains("panicked at"));
        failure.map_or(Ok(()), |line| Err(format!("the node at {} logged: {line}", self.url()).into()))
    }

    /// Sends a signal that ends the process, and waits for the end.
    pub async fn end(&mut self, signal: Signal) -> BenchResult<()> {
        self.running()?.signal(signal)?;
        self.ended().await
    }

    /// Chooses the program of the next start.
    pub fn install(&mut self, program: &Path) {
        self.program = program.into();
    }

    pub fn log(&self) -> String {
        self.past_log.clone() + &self.process.as_ref().map(Program::log).unwrap_or_default()
    }
}

/// The processes of a cluster. Dropping it kills them.
pub(super) struct Nodes {
    pub seats: Vec<Seat>,
    pub config: PartitionConfig,
    /// The test's own connection to the store.
    pub store: Arc<dyn Backend>,
}

impl Nodes {
    /// Starts the processes on a new store, and waits until each has its share.
    pub async fn start(store: &Store, shape: &Shape, program: &Path, more: &[(&str, &str)]) -> BenchResult<Self> {
        let config = shape.config();
        let mut seats = Vec::new();
        for number in 0..shape.nodes {
            let mut settings = vec![
                ("CLUSTER__LISTEN", "127.0.0.1:0".to_owned()),
                ("CLUSTER__LABEL", format!("seat-{number}")),
                ("NODE__LEASE_MS", shape.lease_ms.to_string()),
                ("NODE__HEARTBEAT_MS", (shape.lease_ms / 3).to_string()),
            ];
            settings.extend(store.settings());
            settings.extend(more.iter().map(|(key, value)| (*key, (*value).to_owned())));
            let mut seat = Seat::new(program, config, settings);
            seat.start().await?;
            seats.push(seat);
        }
        // The first node has set the store up, which matters if it is an older program.
        let store = store.open().await?;
        store.prepare(&config).await?;
        let nodes = Self { seats, config, store };
        nodes.explain(nodes.balanced().await)?;
        Ok(nodes)
    }

    /// Waits until the store shows one live node for each seat, and equal shares.
    pub async fn balanced(&self) -> BenchResult<Owners> {
        let patience = Patience::new();
        loop {
            self.seats.iter().try_for_each(|seat| seat.running().map(drop))?;
            let owners = Owners::read(&*self.store).await?;
            if owners.is_balanced(self.seats.len(), self.config) {
                return Ok(owners);
            }
            patience.wait_for("equal shares").await?;
        }
    }

    /// Returns the addresses of all seats, beginning with this one.
    pub fn urls_from(&self, seat: usize) -> Vec<String> {
        self.seats.iter().cycle().skip(seat).take(self.seats.len()).map(Seat::url).collect()
    }

    /// Returns an engine that knows all addresses and tries this seat first.
    pub fn engine_from(&self, seat: usize) -> BenchResult<HttpEngine> {
        let mut others = self.urls_from(seat).into_iter().skip(1);
        others.try_fold(self.seats[seat].engine()?, |engine, url| Ok(engine.or(Client::new(&url, None)?)))
    }

    /// Ends all processes with SIGTERM.
    pub async fn stop(&mut self) -> BenchResult<()> {
        for seat in &self.seats {
            seat.running()?.signal(Signal::TERM)?;
        }
        for seat in &mut self.seats {
            seat.ended().await?;
        }
        Ok(())
    }

    /// Keeps the nodes' logs in a file after a failure, and adds its name to the error.
    pub fn explain<T>(&self, result: BenchResult<T>) -> BenchResult<T> {
        explain(&self.seats, result)
    }
}

/// Keeps the logs of these seats in a file after a failure, and adds its name to the error.
pub(super) fn explain<T>(seats: &[Seat], result: BenchResult<T>) -> BenchResult<T> {
    result.or_else(|error| {
        let (mut file, path) = tempfile::Builder::new().prefix("leasehold-cluster-").tempfile()?.keep()?;
        for (number, seat) in seats.iter().enumerate() {
            writeln!(file, "== seat {number}, {}\n{}", seat.url(), seat.log())?;
        }
        Err(format!("{error}\nthe logs of the nodes are in {}", path.display()).into())
    })
}

/// Returns the absolute path of a `leasehold` program: the named one, or else the one beside this program.
pub(super) fn program(named: Option<&Path>) -> BenchResult<PathBuf> {
    let path = match named {
        Some(path) => path.to_owned(),
        None => std::env::current_exe()?.with_file_name("leasehold"),
    };
    Ok(path.canonicalize().map_err(|error| format!("the program {}: {error}", path.display()))?)
}
