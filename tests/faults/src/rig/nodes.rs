//! Starts, signals and replaces `leasehold serve` processes, alone or as a cluster.
//!
//! A *seat* is the place of one process. It keeps its HTTP port and its label over restarts.

use super::options::Shape;
use super::owners::Owners;
use super::site::Store;
use super::time::{self, Patience};
use crate::Fallible;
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
pub const BRISK: &[(&str, &str)] = &[("CLUSTER__SETTLE_MS", "500"), ("CLUSTER__LINGER_MS", "500")];

/// The time from a node's readiness to the next node's end in a rolling restart, as `minReadySeconds` of a Deployment.
pub const READY_FOR: Duration = Duration::from_secs(1);

/// A client, and the addresses of a worker.
pub(crate) type Route = (HttpEngine, Vec<String>);

/// One `leasehold serve` process, over all its restarts.
pub struct Seat {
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
        let variables = settings.into_iter().chain(own).map(variable);
        Self { program: program.into(), port, variables: variables.collect(), process: None, past_log: String::new() }
    }

    /// Returns the address of its HTTP listener.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub(crate) const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the most memory that its process has had resident, in MiB.
    pub fn peak_mib(&self) -> Fallible<f64> {
        peak_mib(self.running()?.pid())
    }

    /// Returns an engine that knows only this address.
    pub fn engine(&self) -> Fallible<HttpEngine> {
        Ok(HttpEngine::new(Client::new(&self.url(), None)?).deadline(DEADLINE))
    }

    /// Starts the process without waiting.
    pub(crate) fn launch(&mut self) -> Fallible {
        self.process = Some(Program::start(&self.program, &["serve"], &self.variables)?);
        Ok(())
    }

    /// Starts the process, and waits until it has announced that the port is its own. Returns the time that took.
    pub(crate) async fn listen(&mut self) -> Fallible<Duration> {
        self.launch()?;
        let (began, patience) = (time::now(), Patience::every(Duration::from_millis(5)));
        while !self.running()?.log().contains("listening on") {
            patience.wait_for("a node to listen").await?;
        }
        Ok(time::since(began))
    }

    /// Starts the process, and waits until `/readyz` agrees.
    pub async fn start(&mut self) -> Fallible {
        self.listen().await?;
        let (client, patience) = (Client::new(&self.url(), None)?, Patience::default());
        let ready = || client.send(Request::get("/readyz").deadline(DEADLINE));
        while !ready().await.is_ok_and(|answer| answer.status.is_success()) {
            self.running()?;
            patience.wait_for("a node to be ready").await?;
        }
        Ok(())
    }

    /// Starts another command of a program, with the settings of this seat. Spaces separate its arguments.
    pub fn beside(&self, program: &Path, command: &str) -> Fallible<Program> {
        // The seat's own process holds its port.
        let free = |(key, value): &(String, String)| {
            (key.clone(), if key.ends_with("HTTP__LISTEN") { "127.0.0.1:0".to_owned() } else { value.clone() })
        };
        let arguments: Vec<_> = command.split(' ').collect();
        Ok(Program::start(program, &arguments, &self.variables.iter().map(free).collect::<Vec<_>>())?)
    }

    /// Returns true from a start until [`Self::end`].
    pub(crate) fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the process. Fails if it has ended by itself.
    pub fn running(&self) -> Fallible<&Program> {
        self.process.as_ref().filter(|process| process.is_alive()).ok_or_else(|| {
            let log = self.log();
            format!("the node at {} has ended: {}", self.url(), log.lines().last().unwrap_or_default()).into()
        })
    }

    /// Waits for the end of the process. Fails if it has logged a panic or a failed exit, or no orderly end.
    async fn ended(&mut self, signal: Signal) -> Fallible {
        let patience = Patience::default();
        while self.running().is_ok() {
            patience.wait_for("a node to end").await?;
        }
        let log = self.process.take().map_or_default(|process| process.log());
        self.past_log.push_str(&log);
        let failure = log.lines().find(|line| line.starts_with("error: ") || line.contains("panicked at"));
        let is_cut_short = signal == Signal::TERM && !log.lines().any(|line| line.ends_with(" stopped"));
        let failure = failure.or(is_cut_short.then_some("no end of its shutdown"));
        failure.map_or(Ok(()), |line| Err(format!("the node at {} logged: {line}", self.url()).into()))
    }

    /// Sends a signal that ends the process, and waits for the end.
    pub async fn end(&mut self, signal: Signal) -> Fallible {
        self.running()?.signal(signal)?;
        self.ended(signal).await
    }

    /// Ends the process in order, and starts it again.
    pub async fn restart(&mut self) -> Fallible {
        self.end(Signal::TERM).await?;
        self.start().await
    }

    /// Chooses the store of the next start. The last value of a variable counts.
    pub(crate) fn point_to(&mut self, store: &Store) {
        self.variables.extend(store.settings().into_iter().map(variable));
    }

    /// Chooses the program of the next start.
    pub fn install(&mut self, program: &Path) {
        self.program = program.into();
    }

    /// Returns the output of all its processes.
    pub fn log(&self) -> String {
        self.past_log.clone() + &self.process.as_ref().map_or_default(Program::log)
    }
}

/// The processes of a cluster. Dropping it kills them.
pub struct Nodes {
    /// The processes.
    pub seats: Vec<Seat>,
    /// The partitions of the store.
    pub config: PartitionConfig,
    /// The test's own connection to the store.
    pub store: Arc<dyn Backend>,
}

impl Nodes {
    /// Starts the processes on a new store, and waits until each has its share.
    pub async fn start(store: &Store, shape: &Shape, program: &Path, more: &[(&str, &str)]) -> Fallible<Self> {
        let config = shape.config();
        let mut seats = Vec::new();
        for number in 0..shape.nodes {
            let mut settings =
                vec![("CLUSTER__LISTEN", "127.0.0.1:0".to_owned()), ("CLUSTER__LABEL", format!("seat-{number}"))];
            settings.extend(lease_settings(shape.lease()));
            settings.extend(store.settings());
            settings.extend(more.iter().map(|(key, value)| (*key, (*value).to_owned())));
            let mut seat = Seat::new(program, config, settings);
            seat.start().await?;
            seats.push(seat);
        }
        // The first node has set the store up, which matters if it is an older program.
        let nodes = Self { seats, config, store: store.prepared(config).await? };
        nodes.explain(nodes.balanced().await)?;
        Ok(nodes)
    }

    /// Waits until the store shows one live node for each seat, and equal shares.
    pub async fn balanced(&self) -> Fallible<Owners> {
        let patience = Patience::default();
        loop {
            self.seats.iter().try_for_each(|seat| seat.running().map(drop))?;
            let owners = Owners::read(&*self.store).await?;
            if owners.is_balanced(self.seats.len(), self.config) {
                return Ok(owners);
            }
            patience.wait_for("equal shares").await?;
        }
    }

    /// Ends all processes with SIGTERM.
    pub async fn stop(&mut self) -> Fallible {
        for seat in &self.seats {
            seat.running()?.signal(Signal::TERM)?;
        }
        for seat in &mut self.seats {
            seat.ended(Signal::TERM).await?;
        }
        Ok(())
    }

    /// Keeps the nodes' logs in a file after a failure, and adds its name to the error.
    pub fn explain<T>(&self, result: Fallible<T>) -> Fallible<T> {
        explain(&self.seats, result)
    }
}

/// Returns the most memory that a running process has had resident, in MiB.
pub fn peak_mib(pid: u32) -> Fallible<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
    Ok(kib.ok_or("the status of a process has no peak")?.parse::<f64>()? / 1024.0)
}

fn variable((key, value): (&str, String)) -> (String, String) {
    (format!("LEASEHOLD_{key}"), value)
}

/// Returns the settings of a node that sends three heartbeats within this lease.
pub(crate) fn lease_settings(lease: Duration) -> [(&'static str, String); 2] {
    [("NODE__LEASE_MS", lease), ("NODE__HEARTBEAT_MS", lease / 3)]
        .map(|(key, time)| (key, time.as_millis().to_string()))
}

/// Returns a route that knows all seats and tries this one first.
pub(crate) fn route(seats: &[Seat], first: usize) -> Fallible<Route> {
    let urls: Vec<_> = seats.iter().cycle().skip(first).take(seats.len()).map(Seat::url).collect();
    let mut engine = seats[first].engine()?;
    for url in &urls[1..] {
        engine = engine.or(Client::new(url, None)?);
    }
    Ok((engine, urls))
}

/// Returns a route for each seat, which tries that seat first.
pub(crate) fn routes(seats: &[Seat]) -> Fallible<Vec<Route>> {
    (0..seats.len()).map(|first| route(seats, first)).collect()
}

/// Returns a route whose client tries each seat only once, so that the ledger has the time of each try.
pub(crate) fn bare_route(seats: &[Seat]) -> Fallible<Route> {
    // With a single seat there is no other to try, so the client waits for the node's own verdict.
    let deadline = if seats.len() == 1 { DEADLINE * 6 } else { DEADLINE };
    route(seats, 0).map(|(engine, urls)| (engine.deadline(deadline).patience(Duration::ZERO), urls))
}

pub(crate) fn logs(seats: &[Seat]) -> String {
    let log = |(number, seat): (usize, &Seat)| format!("== seat {number}, {}\n{}", seat.url(), seat.log());
    seats.iter().enumerate().map(log).collect::<Vec<_>>().join("\n")
}

/// Keeps the logs of these seats in a file after a failure, and adds its name to the error.
pub fn explain<T>(seats: &[Seat], result: Fallible<T>) -> Fallible<T> {
    result.or_else(|error| {
        let (mut file, path) = tempfile::Builder::new().prefix("leasehold-cluster-").tempfile()?.keep()?;
        file.write_all(logs(seats).as_bytes())?;
        Err(format!("{error}\nthe logs of the nodes are in {}", path.display()).into())
    })
}

/// Returns the absolute path of a `leasehold` program: the named one, or else the one beside this program.
pub fn program(named: Option<&Path>) -> Fallible<PathBuf> {
    let path = match named {
        Some(path) => path.to_owned(),
        None => std::env::current_exe()?.with_file_name("leasehold"),
    };
    Ok(path.canonicalize().map_err(|error| format!("the program {}: {error}", path.display()))?)
}
