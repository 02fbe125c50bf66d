//! All that outlives workers and servers: effects, gates, and what the proxy has seen.

use super::Verdict;
use super::process::{Log, Outside};
use super::table::Fault;
use super::throttle::Throttle;
use futures::future::{BoxFuture, FutureExt, ready};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::sync::watch;

/// The count that a killed worker gets for an effect. It fails no line.
pub const UNRECORDED: u32 = u32::MAX;

pub struct World {
    pub state: watch::Sender<State>,
    /// One line for each request.
    pub traffic: Log,
    folder: TempDir,
}

#[derive(Default)]
pub struct State {
    pub effects: Vec<String>,
    pub counts: HashMap<String, usize>,
    /// The key of each call of a body.
    pub keys: Vec<String>,
    pub reached: BTreeSet<String>,
    pub open: BTreeSet<String>,
    /// For each arrival at a gate, the gates of all handlers that were waiting then, including the new one.
    pub overlaps: Vec<Vec<String>>,
    pub throttle: Option<Throttle>,
    pub workers: BTreeMap<String, Worker>,
    /// The address of the server.
    pub server: String,
    /// The faults that have not happened yet.
    pub faults: Vec<Fault>,
    /// The requests that the proxy has broken by chance, and all of them.
    pub broken: (usize, usize),
    /// Each open poll asks the server once in each round.
    pub round: u64,
    /// The number of tasks that polls have returned.
    pub claims: u64,
    /// True once a step has failed, after which a run may wait out a backoff.
    pub has_errors: bool,
    /// The leases in answers that were lost.
    pub unknown_leases: BTreeSet<String>,
    /// The leases of tasks that may be poison. A worker does not poll while it holds one.
    pub suspect_leases: BTreeSet<String>,
}

#[derive(Default)]
pub struct Worker {
    pub phase: Phase,
    /// The last round in which its open poll found no work, for tasks and for the messages of actors.
    pub idle_in: [u64; 2],
    /// The number of its renewals. Each item of a batch counts.
    pub renewals: usize,
    pub has_refused_renewal: bool,
    /// The gate of each execution whose handler has done nothing else since it arrived there.
    waiting: BTreeMap<String, String>,
    /// The executions of its handlers that have come to a gate, each with that gate.
    pub gates: BTreeSet<(String, String)>,
    /// The name under which a handler blocks it.
    pub block: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Working,
    /// Its polls stay open and get no work.
    Paused,
    /// Its polls are answered at once, without work.
    Stopping,
    /// Nothing that it does reaches the server or the world.
    Killed,
}

impl State {
    pub fn worker(&mut self, name: &str) -> &mut Worker {
        self.workers.get_mut(name).expect("the script has started it")
    }

    /// Returns true if a handler waits at a closed gate.
    pub fn is_at_a_gate(&self, worker: &Worker, execution: &str) -> bool {
        worker.gates.iter().any(|(waiting, gate)| waiting == execution && !self.open.contains(gate))
    }

    fn arrive(&mut self, worker: &str, execution: String, gate: &str) {
        let live = self.workers.values().filter(|worker| worker.phase != Phase::Killed);
        let others = live.flat_map(|worker| worker.waiting.values()).filter(|gate| !self.open.contains(*gate));
        self.overlaps.push(others.cloned().chain([gate.to_owned()]).collect());

        self.reached.insert(gate.to_owned());
        self.worker(worker).waiting.insert(execution.clone(), gate.to_owned());
        self.worker(worker).gates.insert((execution, gate.to_owned()));
    }

    fn is_dead(&self, worker: &str) -> bool {
        self.workers.get(worker).is_none_or(|worker| worker.phase == Phase::Killed)
    }
}

impl World {
    pub fn new() -> Verdict<Arc<Self>> {
        let folder = tempfile::tempdir().map_err(|error| format!("no temporary folder: {error}"))?;
        Ok(Arc::new(Self { state: watch::Sender::default(), traffic: Log::default(), folder }))
    }

    /// Returns a path in a folder that ends with the world.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Changes the state, and wakes all that watch it.
    pub fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut value = None;
        self.state.send_modify(|state| value = Some(change(state)));
        value.expect("it was called")
    }

    /// Waits until a condition holds.
    pub fn when<F: FnMut(&State) -> bool + Send>(&self, condition: F) -> impl Future<Output = ()> + Send + use<F> {
        let mut states = self.state.subscribe();
        // The end of the world ends all waits.
        async move { _ = states.wait_for(condition).await }
    }

    /// Opens a gate permanently, or ends a block.
    pub async fn open(&self, name: &str) -> Verdict {
        let is_block = self.change(|state| {
            state.open.insert(name.to_owned());
            state.workers.values_mut().any(|worker| worker.block.take_if(|block| block == name).is_some())
        });
        if is_block {
            let path = self.path(name);
            let opened = tokio::task::spawn_blocking(|| File::options().write(true).open(path));
            opened.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn pipe(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        // rustix cannot make a named pipe on macOS.
        let made = Command::new("mkfifo").arg(&path).output();
        if !made.as_ref().is_ok_and(|output| output.status.success()) {
            self.traffic.push(format!("the pipe {name} was not made: {made:?}"));
        }
        path
    }
}

impl Outside for World {
    fn answer(&self, question: &Value) -> BoxFuture<'static, Value> {
        let text = |name| question[name].as_str().map(str::to_owned);
        let (worker, execution) = (text("worker").unwrap_or_default(), text("execution").unwrap_or_default());
        if self.state.borrow().is_dead(&worker) {
            return ready(if text("block").is_some() { json!("/dev/null") } else { json!(UNRECORDED) }).boxed();
        }
        if let Some(gate) = text("gate") {
            self.change(|state| state.arrive(&worker, execution, &gate));
            return self
                .when(move |state| state.open.contains(&gate) || state.is_dead(&worker))
                .map(Into::into)
                .boxed();
        }
        let value = self.change(|state| {
            state.worker(&worker).waiting.remove(&execution);
            if let Some(name) = text("block") {
                state.reached.insert(name.clone());
                state.worker(&worker).block = Some(name.clone());
                return json!(self.pipe(&name));
            }
            let effect = text("effect").unwrap_or_else(|| format!("a question outside the contract: {question}"));
            state.keys.extend(text("key"));
            state.effects.push(effect.clone());
            json!(state.counts.entry(effect).and_modify(|count| *count += 1).or_insert(1))
        });
        ready(value).boxed()
    }

    fn abandon(&self, question: &Value) {
        let text = |name| question[name].as_str().unwrap_or_default();
        self.change(|state| state.workers.get_mut(text("worker"))?.waiting.remove(text("execution")));
    }
}
