//! Starts, signals and ends the node processes, and collects their events.

use super::events::{self, Entry, Event};
use super::node::STORE;
use crate::Fallible;
use crate::rig::owners::Owners;
use crate::rig::site::{Site, Store};
use crate::rig::time::Patience;
use leasehold_core::partition::{PartitionConfig, PartitionFamily};
use leasehold_services::Program;
use rustix::process::Signal;
use std::io::Write;
use std::time::Duration;

/// The pause between two readings of the output, which grows to megabytes.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// All processes that have run on one store. A process's number is its position. Dropping this kills them.
pub struct Processes {
    pub url: String,
    store: Store,
    all: Vec<Process>,
    /// The numbers of the processes that have not been ended, oldest first.
    pub running: Vec<usize>,
    /// The events so far. Those of each process are in order.
    pub entries: Vec<Entry>,
}

struct Process {
    program: Program,
    read_bytes: usize,
}

impl Processes {
    pub fn new(site: &Site) -> Fallible<Self> {
        let url = match site {
            Site::Postgres(server) => server.url(),
            Site::Valkey(server) => server.url(),
            _ => return Err("this proof runs on PostgreSQL or on one Valkey server".into()),
        };
        Ok(Self { url, store: site.store(STORE), all: Vec::new(), running: Vec::new(), entries: Vec::new() })
    }

    /// Returns the number of the next process. The proof's own node can use a higher one.
    pub const fn next_number(&self) -> usize {
        self.all.len()
    }

    /// Starts a node with this role, and waits until it is ready.
    pub async fn start(&mut self, role: &[&str]) -> Fallible {
        let number = self.next_number();
        let number_text = number.to_string();
        let arguments = [&["player-node", self.url.as_str(), number_text.as_str()], role].concat();
        let program = Program::start(&std::env::current_exe()?, &arguments, &[])?;
        self.all.push(Process { program, read_bytes: 0 });
        self.running.push(number);

        let is_ready = |entry: &Entry| entry.node == number && matches!(entry.event, Event::Ready);
        self.wait_for("a node to be ready", |entries| entries.iter().any(is_ready)).await
    }

    pub fn signal(&self, number: usize, signal: Signal) -> Fallible {
        Ok(self.all[number].program.signal(signal)?)
    }

    /// Ends a process. Fails if SIGTERM does not lead to a clean shutdown.
    pub async fn end(&mut self, number: usize, signal: Signal) -> Fallible {
        self.signal(number, signal)?;
        self.running.retain(|other| *other != number);
        let patience = Patience::default();
        while self.all[number].program.is_alive() {
            patience.wait_for("a node to end").await?;
        }
        if signal != Signal::TERM {
            return Ok(());
        }

        self.read()?;
        let has_stopped = |entry: &Entry| entry.node == number && matches!(entry.event, Event::Stopped);
        if self.entries.iter().any(has_stopped) { Ok(()) } else { Err(self.last_words(number).into()) }
    }

    /// Waits until the events meet a condition.
    pub async fn wait_for(&mut self, what: &str, condition: impl Fn(&[Entry]) -> bool) -> Fallible {
        let patience = Patience::every(LOOK_EVERY);
        loop {
            self.read()?;
            if condition(&self.entries) {
                return Ok(());
            }
            patience.wait_for(what).await?;
        }
    }

    /// Waits until these nodes own equal shares of the partitions, for as long as partitions keep moving.
    pub async fn wait_for_equal_shares(&mut self, nodes: &[usize]) -> Fallible {
        let config = PartitionConfig::default();
        let store = self.store.prepared(config).await?;
        let mut patience = Patience::every(LOOK_EVERY);
        let mut before = Vec::new();
        loop {
            self.read()?;
            let owners = Owners::read(&*store).await?;
            let share = |node: &usize| owners.of_seat(*node).filter(|at| at.family == PartitionFamily::Flow).count();
            let shares: Vec<_> = nodes.iter().map(share).collect();
            let is_even = shares.iter().all(|one| shares.iter().all(|other| one.abs_diff(*other) <= 1));
            if is_even && shares.iter().sum::<usize>() == usize::from(config.num_flow_partitions) {
                return Ok(());
            }

            if shares != before {
                patience = Patience::every(LOOK_EVERY);
            }
            before = shares;
            patience.wait_for("equal shares").await?;
        }
    }

    /// Collects the new events. Fails if a process has panicked, or has ended by itself.
    pub fn read(&mut self) -> Fallible {
        for (number, process) in self.all.iter_mut().enumerate() {
            let log = process.program.log();
            let complete = log.rfind('\n').map_or(0, |last| last + 1);
            let lines = &log[process.read_bytes..complete];
            process.read_bytes = complete;
            if lines.contains("panicked at") {
                return Err(format!("node {number} has panicked").into());
            }
            for entry in events::parse(number, lines) {
                self.entries.push(entry?);
            }
        }
        match self.running.iter().find(|number| !self.all[**number].program.is_alive()) {
            Some(number) => Err(self.last_words(*number).into()),
            None => Ok(()),
        }
    }

    fn last_words(&self, number: usize) -> String {
        let log = self.all[number].program.log();
        format!("node {number} has ended with: {}", log.lines().last().unwrap_or_default())
    }

    /// Keeps the output of all processes in a file after a failure, and adds its name to the error.
    pub fn explain(&self, result: Fallible) -> Fallible {
        let Err(error) = result else { return Ok(()) };
        let (mut file, path) = tempfile::Builder::new().prefix("leasehold-players-").tempfile()?.keep()?;
        for (number, process) in self.all.iter().enumerate() {
            writeln!(file, "== node {number}\n{}", process.program.log())?;
        }
        Err(format!("{error}\nthe logs of the nodes are in {}", path.display()).into())
    }
}
