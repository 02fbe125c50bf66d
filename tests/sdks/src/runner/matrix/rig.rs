//! A server whose clock runs, a client process and a worker process. They connect directly unless a case adds a proxy.

use crate::runner::facts::{compare_effects, contains, same};
use crate::runner::process::{Language, Process};
use crate::runner::proxy::{Faults, Proxy};
use crate::runner::server::Server;
use crate::runner::table::Expected;
use crate::runner::world::{Worker, World};
use crate::runner::{Options, Verdict, within};
use leasehold_client::encoded;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::interval;

/// The time between two reads of an execution that has not ended.
const LOOK_AGAIN: Duration = Duration::from_millis(250);

pub struct Rig<'a> {
    world: Arc<World>,
    options: &'a Options,
    server: Server,
    /// Has its own process, so that it can submit while the worker is blocked or dead.
    client: Process,
    /// Only the last one is alive.
    workers: Vec<Process>,
}

impl<'a> Rig<'a> {
    pub async fn new(language: Language, options: &'a Options) -> Verdict<Self> {
        let world = World::new()?;
        let client = Process::start(language, options, world.clone())?;
        let server = Server::start(options, None, None).await?;
        Ok(Self { world, options, server, client, workers: Vec::new() })
    }

    pub async fn start_proxy(&self, faults: Faults) -> Verdict<Proxy> {
        self.world.change(|state| state.server = self.server.url());
        Proxy::start(&self.world, None, faults).await
    }

    pub fn start_worker(&mut self, lease_ms: u64) -> Verdict {
        self.start_worker_with(&json!({"lease_ms": lease_ms}))
    }

    /// Starts a worker process. It does not wait for the response, because the first task may end or block the process.
    pub fn start_worker_with(&mut self, settings: &Value) -> Verdict {
        let name = format!("w{}", self.workers.len());
        self.world.change(|state| state.workers.insert(name.clone(), Worker::default()));

        let process = Process::start(self.client.driver, self.options, self.world.clone())?;
        let mut members = json!({
            "worker": name, "url": self.server.url(), "version": 1, "handlers": "all",
            "slots": 64, "grace_ms": 30_000,
        });
        for (setting, value) in settings.as_object().ok_or("the settings must be an object")? {
            members[setting] = value.clone();
        }

        let started = process.call("start_worker", members);
        let log = process.log.clone();
        tokio::spawn(async move { log.push(format!("start_worker: {:?}", started.await)) });
        self.workers.push(process);
        Ok(())
    }

    pub async fn kill_worker(&mut self) -> Verdict {
        self.workers.last_mut().ok_or("no worker runs")?.kill().await
    }

    /// Stops the worker as systemd does by default, and waits until it has exited.
    pub async fn stop_process_group(&mut self) -> Verdict {
        let worker = self.workers.last_mut().ok_or("no worker runs")?;
        worker.terminate_group()?;
        within(self.options.patience(), "the shutdown", worker.exit()).await?
    }

    /// Makes a dead worker's task ready immediately. This uses a reclaim, as an expired lease does.
    pub async fn revoke_lease(&self, id: &str) -> Verdict {
        self.server.post(&format!("/v1/executions/{}/revoke-lease", encoded(id)), &json!({})).await.map(drop)
    }

    /// Waits until the worker process has died.
    pub async fn crash(&mut self) -> Verdict {
        let worker = self.workers.last_mut().ok_or("no worker runs")?;
        within(self.options.patience(), "the crash", worker.exit()).await?
    }

    /// Submits, and returns the id.
    pub async fn submit(&self, mut members: Value) -> Verdict<String> {
        members["url"] = self.server.url().into();
        match within(self.options.patience(), "submit", self.client.call("submit", members)).await?? {
            Ok(Value::String(id)) => Ok(id),
            other => Err(format!("submit: {other:?}")),
        }
    }

    pub async fn reach(&self, gate: &str) -> Verdict {
        let reached = self.world.when(|state| state.reached.contains(gate));
        within(self.options.patience(), &format!("reaching {gate:?}"), reached).await
    }

    pub async fn open(&self, gate: &str) -> Verdict {
        within(self.options.patience(), &format!("opening {gate:?}"), self.world.open(gate)).await?
    }

    /// Waits for the end of an execution, and compares its state and a part of its failure reason.
    pub async fn expect_end(&self, id: &str, state: &str, reason: Option<&str>) -> Verdict {
        let ended = async {
            let mut looks = interval(LOOK_AGAIN);
            loop {
                looks.tick().await;
                let execution = self.server.about(id, "").await?;
                if !execution["completed_at_ms"].is_null() {
                    return Verdict::Ok(execution);
                }
            }
        };
        let execution = within(self.options.patience(), &format!("the end of {id}"), ended).await??;

        let found = &execution["failure_reason"];
        if execution["public_state"] == state && reason.is_none_or(|part| contains(found, &format!("~{part}").into())) {
            return Ok(());
        }
        let attempts = self.server.about(id, "/attempts").await?;
        Err(format!("{id}: expected {state}, found {} with the reason {found}\n{attempts}", execution["public_state"]))
    }

    pub async fn expect_result(&self, id: &str, result: &Value) -> Verdict {
        self.expect_end(id, "completed", None).await?;
        same("result", result, self.server.about(id, "/result").await?)
    }

    /// Checks that only these effects have happened, and that the steps have used this many keys.
    pub fn expect_effects(&self, effects: Vec<(String, [usize; 2])>, keys: usize) -> Verdict {
        let expected =
            Expected { only: Some(effects.into_iter().collect()), distinct_keys: Some(keys), ..Expected::default() };
        compare_effects(&self.world.state.borrow(), &expected)
    }

    /// Adds the effects and the logs to a failure.
    pub fn report(&self, failure: &str) -> String {
        let effects = json!(self.world.state.borrow().effects);
        let workers: Vec<_> = self.workers.iter().map(|worker| worker.log.take()).collect();
        let server = self.server.log.take();
        let requests = self.world.traffic.take();
        let workers = workers.join("\n--\n");
        format!("{failure}\n-- effects\n{effects}\n-- requests\n{requests}\n-- server\n{server}\n-- workers\n{workers}")
    }
}
