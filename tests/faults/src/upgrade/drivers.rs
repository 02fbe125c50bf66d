//! Runs the older release's SDK drivers as workers and clients, and records the effects of their handlers.
//!
//! Each driver has two workers on lanes of their own: one with a short lease, and one with a long lease.

use super::work::{CHILD_STEP, LONG_LEASE, Pause, SHORT_LEASE, TOPIC, Work};
use crate::Fallible;
use crate::options::Upgrade;
use crate::report::line;
use crate::rig::contents;
use crate::rig::nodes::{Nodes, Seat};
use crate::rig::time::{self, Patience};
use futures::future::{BoxFuture, FutureExt, pending, ready, try_join_all};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_scenarios::runner::process::{Driver, Language, Outside, Process};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const LANGUAGES: [Language; 4] = [Language::Rust, Language::Python, Language::Asyncio, Language::Typescript];

/// The longest wait for a driver's response. A client's own retries end sooner.
const CALL_MAX: Duration = Duration::from_mins(3);

/// The effects of each execution, in order.
pub(super) type Effects = BTreeMap<ExecutionId, Vec<String>>;

/// The driver processes. Dropping it kills them.
pub(super) struct Drivers {
    processes: Vec<Process>,
    /// The addresses of all nodes.
    urls: String,
    world: Arc<World>,
    submitted: Mutex<BTreeMap<ExecutionId, Work>>,
}

impl Drivers {
    pub async fn start(args: &Upgrade, nodes: &Nodes) -> Fallible<Self> {
        let world = Arc::new(World::default());
        let mut processes = Vec::new();
        for driver in LANGUAGES.map(Driver::older) {
            let mut command = driver.command(&args.older_tree, Path::new("python3"))?;
            command.env("PATH", &args.search_path);
            processes.push(Process::spawn(driver, command, world.clone())?);
        }
        let urls = nodes.seats.iter().map(Seat::url).collect::<Vec<_>>().join(",");
        let drivers = Self { processes, urls, world, submitted: Mutex::default() };

        for process in &drivers.processes {
            let [short, long] = workers(process);
            // Transactional submits use the default lane.
            let plans = [(&short, json!([short, "default"]), SHORT_LEASE), (&long, json!([long]), LONG_LEASE)];
            for (worker, lanes, lease) in plans {
                let fields = json!({
                    "worker": worker, "lanes": lanes, "lease_ms": lease.as_millis(),
                    "version": 1, "handlers": "all", "slots": 16, "grace_ms": 0,
                });
                drivers.call(process, "start_worker", fields).await?;
            }
        }
        Ok(drivers)
    }

    /// Submits jobs and workflows in turn through every driver, each at a tenth of the rate.
    pub async fn submit_until(&self, stop: &CancellationToken, rate: NonZeroU32) -> Fallible {
        let submit = async |process: &Process| -> Fallible {
            for number in (0..u32::MAX).take_while(|_| !stop.is_cancelled()) {
                self.submit(process, &number.to_string(), number % 2 == 0, None).await?;
                time::pause(Duration::from_secs(10) / rate.get()).await;
            }
            Ok(())
        };
        try_join_all(self.processes.iter().map(submit)).await.map(drop)
    }

    /// Submits work with each pause through every driver, and waits until all of it has paused.
    pub async fn reach_pauses(&self) -> Fallible {
        let patience = Patience::default();
        for process in &self.processes {
            for (pause, is_workflow) in Pause::LEASED.into_iter().flat_map(|pause| [(pause, false), (pause, true)]) {
                let id = self.submit(process, &format!("{pause:?} {is_workflow}"), is_workflow, Some(pause)).await?;
                while !self.world.at_gates.lock().contains(&id) {
                    patience.wait_for(&format!("{id} to reach its gate")).await?;
                }
            }

            let id = self.submit(process, "message", true, Some(Pause::ForMessage)).await?;
            while self.call(process, "status", json!({"execution": id})).await? != "delayed" {
                patience.wait_for(&format!("{id} to wait for its message")).await?;
            }
        }
        Ok(())
    }

    /// Checks that the store has a lease for each paused handler, and ends [`Pause::UntilStop`].
    pub async fn nodes_have_stopped(&self, nodes: &Nodes) -> Fallible {
        let stored = contents::executions(&*nodes.store, nodes.config.num_flow_partitions).await?;
        let active = stored.iter().filter(|one| one.vector().public_state() == PublicState::Active);
        let leased: BTreeSet<_> = active.map(|one| one.id).collect();
        let paused = self.world.at_gates.lock().clone();
        if let Some(id) = paused.difference(&leased).next() {
            return Err(format!("{id} has lost its lease before the nodes stopped").into());
        }

        line(&format!("  leases when the nodes stop: {}, of them paused on purpose: {}", leased.len(), paused.len()));
        self.world.stopped.cancel();
        Ok(())
    }

    /// Ends [`Pause::UntilStart`] and [`Pause::ForMessage`].
    pub async fn nodes_have_started(&self) -> Fallible {
        self.world.started.cancel();
        let waiting = self.submitted().into_iter().filter(|(_, work)| work.pause == Some(Pause::ForMessage));
        for ((id, _), process) in waiting.zip(&self.processes) {
            let message = json!({"execution": id, "topic": TOPIC, "value": "hello", "key": "once"});
            self.call_until_accepted(process, "send", message).await?;
        }
        Ok(())
    }

    /// Returns the acknowledged submissions.
    pub fn submitted(&self) -> BTreeMap<ExecutionId, Work> {
        self.submitted.lock().clone()
    }

    /// Stops the workers, and returns all effects. Fails if an error has ended a worker earlier.
    pub async fn stop(&self) -> Fallible<Effects> {
        for process in &self.processes {
            for worker in workers(process) {
                self.call(process, "stop_worker", json!({"worker": worker})).await?;
                self.call(process, "join_worker", json!({"worker": worker})).await?;
            }
        }
        Ok(self.world.effects.lock().clone())
    }

    /// Returns the end of each driver's log, without the planned failures.
    pub fn logs(&self) -> String {
        let log = |process: &Process| format!("== {}\n{}", process.driver, process.log.take());
        let (all, planned) = (self.processes.iter().map(log).collect::<Vec<_>>(), format!("{CHILD_STEP}#1 fails"));
        all.iter().flat_map(|log| log.lines()).filter(|line| !line.contains(&planned)).collect::<Vec<_>>().join("\n")
    }

    async fn submit(
        &self,
        process: &Process,
        key: &str,
        is_workflow: bool,
        pause: Option<Pause>,
    ) -> Fallible<ExecutionId> {
        let work = Work { source: process.driver.language.name(), is_workflow, pause };
        let [short, long] = workers(process);
        let lane = if pause.is_some_and(Pause::has_long_lease) { long } else { short };
        let key = format!("{} {key}", work.source);
        let fields = json!({"kind": work.kind(), "payload": work.payload(), "lane": lane, "idempotency_key": key});

        let id = serde_json::from_value(self.call_until_accepted(process, "submit", fields).await?)?;
        self.submitted.lock().insert(id, work);
        Ok(id)
    }

    /// Repeats an idempotent call through an outage, as an application would.
    async fn call_until_accepted(&self, process: &Process, name: &str, fields: Value) -> Fallible<Value> {
        let patience = Patience::default();
        loop {
            match self.call(process, name, fields.clone()).await {
                Ok(value) => return Ok(value),
                Err(error) => patience.wait_for(&format!("a call to succeed: {error}")).await?,
            }
        }
    }

    async fn call(&self, process: &Process, name: &str, mut fields: Value) -> Fallible<Value> {
        fields["url"] = self.urls.as_str().into();
        let fault = match tokio::time::timeout(time::stretched(CALL_MAX), process.call(name, fields)).await {
            Ok(Ok(Ok(value))) => return Ok(value),
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(ended)) => format!("{ended}: {}", process.log.take()),
            Err(elapsed) => elapsed.to_string(),
        };
        Err(format!("`{name}` of the {} driver has failed: {fault}", process.driver).into())
    }
}

/// Returns the names of a driver's workers, which are also their lanes. The first one has the short lease.
fn workers(process: &Process) -> [String; 2] {
    ["short", "long"].map(|lease| format!("{}-{lease}", process.driver.language.name()))
}

/// Answers the handlers' questions.
#[derive(Default)]
struct World {
    effects: Mutex<Effects>,
    /// The executions that have reached their gate.
    at_gates: Mutex<BTreeSet<ExecutionId>>,
    /// Signals that the old nodes have stopped.
    stopped: CancellationToken,
    /// Signals that the new nodes have started.
    started: CancellationToken,
}

impl Outside for World {
    fn answer(&self, question: &Value) -> BoxFuture<'static, Value> {
        let id = serde_json::from_value(question["execution"].clone()).expect("a question names its execution");
        if let Some(effect) = question["effect"].as_str() {
            let mut effects = self.effects.lock();
            let own = effects.entry(id).or_default();
            own.push(effect.to_owned());
            return ready(own.iter().filter(|earlier| *earlier == effect).count().into()).boxed();
        }

        self.at_gates.lock().insert(id);
        let opened = match Pause::LEASED.into_iter().find(|pause| pause.gate().as_deref() == question["gate"].as_str())
        {
            Some(Pause::UntilStop) => self.stopped.clone().cancelled_owned().boxed(),
            Some(Pause::UntilStart) => self.started.clone().cancelled_owned().boxed(),
            Some(Pause::UntilExpiry) if self.stopped.is_cancelled() => ready(()).boxed(),
            _ => pending().boxed(),
        };
        opened.map(|()| Value::Null).boxed()
    }
}
