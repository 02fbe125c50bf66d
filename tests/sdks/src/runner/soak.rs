//! Runs many executions in real time while connections break, workers are killed and the server restarts.
//!
//! A body returns its effect and the count of that effect. So a stored step has run again exactly if the count in the
//! execution's result is lower than the count at the end.

use super::facts::same;
use super::process::{Language, Process};
use super::proxy::{Faults, Proxy};
use super::server::{Server, items};
use super::world::{Worker, World};
use super::{Options, Verdict, within};
use crate::driver::KIND;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The steps of an execution, in their order. A child runs the third.
const STEPS: [&str; 4] = ["a", "b", "c", "d"];

const WORKERS: usize = 2;
const LEASE_MS: u64 = 5_000;

/// The submissions of one call.
const BATCH: usize = 100;

/// A worker is killed whenever this share of all steps has run: one tenth.
const KILLS: usize = 10;

/// The server is killed too at every such kill.
const RESTART_EVERY: usize = 3;

/// The time after which the soak reads an open execution again.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Runs the soak with each driver in turn.
pub async fn soak(options: Options, executions: usize) -> Verdict {
    for &language in &options.driver {
        let world = World::new()?;
        let server = start_server(&options, &world).await?;
        let mut soak = Soak { options: &options, language, world, server, workers: VecDeque::new(), started: 0 };
        if let Err(fault) = soak.run(executions).await {
            let logs: Vec<_> = soak.workers.iter().map(|(process, _)| process.log.take()).collect();
            let (name, server) = (language.name(), soak.server.log.take());
            return Err(format!("{name}: {fault}\n-- server\n{server}\n-- workers\n{}", logs.join("\n--\n")));
        }
    }
    Ok(())
}

async fn start_server(options: &Options, world: &World) -> Verdict<Server> {
    let server = Server::start(options, Some(&world.path("store.db")), None).await?;
    world.change(|state| state.server = server.url());
    Ok(server)
}

fn submission(number: usize) -> Value {
    let [a, b, c, d] = STEPS.map(|step| json!({"run": step, "effect": format!("{step}{number}")}));
    let payload = json!([{"parallel": [[a], [b]]}, {"sleep": "nap", "ms": 50}, {"call": "child", "child": [c]}, d]);
    json!({"kind": KIND, "payload": payload, "idempotency_key": number.to_string()})
}

struct Soak<'a> {
    options: &'a Options,
    language: Language,
    world: Arc<World>,
    server: Server,
    workers: VecDeque<(Process, Proxy)>,
    started: u64,
}

impl Soak<'_> {
    async fn run(&mut self, executions: usize) -> Verdict {
        let begun = Instant::now();
        let ids = self.submit(executions).await?;
        for _ in 0..WORKERS {
            self.start_worker().await?;
        }
        let steps = executions * STEPS.len();
        for kill in 1..KILLS {
            self.progress_to(steps * kill / KILLS).await?;
            self.workers.pop_front().expect("some run").0.kill().await?;
            if kill % RESTART_EVERY == 0 {
                self.world.change(|state| state.server.clear());
                self.server.kill().await?;
                self.server = start_server(self.options, &self.world).await?;
            }
            self.start_worker().await?;
        }
        self.progress_to(steps).await?;
        let mut reclaims = 0;
        for (number, id) in ids.iter().enumerate() {
            reclaims += self.check_end(id).await.map_err(|fault| format!("execution {number}, {id}: {fault}"))?;
        }
        for (number, id) in ids.iter().enumerate() {
            self.check_steps(number, id).await?;
        }
        same("executions with their children", 2 * executions, self.server.executions().await?)?;
        let state = self.world.state.borrow();
        println!(
            "{}: {executions} executions ended once each, and none of {steps} stored steps ran again, in {:.0?}\n  \
             {} of {} requests broken, {} workers and {} servers killed, {reclaims} reclaims, {} unstored bodies repeated",
            self.language.name(),
            begun.elapsed(),
            state.broken.0,
            state.broken.1,
            KILLS - 1,
            (KILLS - 1) / RESTART_EVERY,
            state.effects.len() - steps,
        );
        Ok(())
    }

    /// Submits through a proxy with faults. A caller may repeat a submission that has a key.
    async fn submit(&self, executions: usize) -> Verdict<Vec<String>> {
        let client = Process::start(self.language, self.options, self.world.clone())?;
        let proxy = Proxy::start(&self.world, None, Faults::by_chance(0)).await?;
        let (all, mut ids): (Vec<_>, _) = ((0..executions).map(submission).collect(), Vec::new());
        for batch in all.chunks(BATCH) {
            let accepted = async {
                loop {
                    match client.call("submit_many", json!({"url": proxy.url, "submissions": batch})).await? {
                        Ok(ids) => return Ok(ids),
                        Err(error) if error["kind"] == "unreachable" || error["kind"] == "outcome_unknown" => {}
                        Err(error) => return Err(format!("submit_many: {error}")),
                    }
                }
            };
            let accepted = within(self.options.patience(), "submit_many", accepted).await??;
            ids.extend(items(&accepted).iter().filter_map(Value::as_str).map(str::to_owned));
        }
        same("ids", executions, ids.len()).map(|()| ids)
    }

    async fn start_worker(&mut self) -> Verdict {
        self.started += 1;
        let name = format!("w{}", self.started);
        self.world.change(|state| state.workers.insert(name.clone(), Worker::default()));
        let process = Process::start(self.language, self.options, self.world.clone())?;
        let proxy = Proxy::start(&self.world, Some(&name), Faults::by_chance(self.started)).await?;
        let members = json!({
            "worker": name, "url": proxy.url, "version": 1, "handlers": "all",
            "slots": 32, "lease_ms": LEASE_MS, "grace_ms": 0,
        });
        let started = process.call("start_worker", members);
        self.workers.push_back((process, proxy));
        within(self.options.patience(), "start_worker", started).await??.map(drop).map_err(|error| error.to_string())
    }

    /// Waits until so many different steps have run. Each next one must come within the patience.
    async fn progress_to(&self, steps: usize) -> Verdict {
        loop {
            let done = self.world.state.borrow().counts.len();
            if done >= steps {
                return Ok(());
            }
            let next = self.world.when(|state| state.counts.len() > done);
            within(self.options.patience(), &format!("the step after {done}"), next).await?;
        }
    }

    /// Waits until an execution has completed in exactly one attempt. Returns the number of its other attempts.
    async fn check_end(&self, id: &str) -> Verdict<usize> {
        let ended = async {
            while self.server.about(id, "").await?["completed_at_ms"].is_null() {
                _ = timeout(LOOK_AGAIN, std::future::pending::<()>()).await;
            }
            self.server.about(id, "/attempts").await
        };
        let answer = within(self.options.patience(), "its end", ended).await??;
        let attempts = items(&answer["attempts"]);
        let successes = attempts.iter().filter(|attempt| attempt["lifecycle"] == "ended_success").count();
        same(&format!("successes in {answer}"), 1, successes).map(|()| attempts.len() - 1)
    }

    async fn check_steps(&self, number: usize, id: &str) -> Verdict {
        let last = |step| {
            let effect = format!("{step}{number}");
            format!("{effect}#{}", self.world.state.borrow().counts[&effect])
        };
        let [a, b, c, d] = STEPS.map(last);
        same(&format!("the result of {id}"), json!([[[a], [b]], [c], d]), self.server.about(id, "/result").await?)
    }
}
