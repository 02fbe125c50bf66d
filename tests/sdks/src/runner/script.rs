//! Follows the script of a scenario.

use super::facts::{self, Executions, contains};
use super::process::{Answer, Driver, Pool};
use super::server::items;
use super::stage::Stage;
use super::table::{Action, Call, Expected, Members, Scenario};
use super::throttle::Throttle;
use super::world::Phase;
use super::{Options, Verdict, brief};
use crate::driver::KIND;
use futures::future::{BoxFuture, FutureExt};
use serde_json::{Value, json};

/// The time after the end in which nothing more may happen.
const AFTERMATH_MS: u64 = 10_000;

struct Play<'a> {
    scenario: &'a Scenario,
    stage: Stage<'a>,
    executions: Executions,
    version: u32,
    /// The call that has begun.
    pending: Option<(&'a Call, BoxFuture<'static, Verdict<Answer>>)>,
}

/// Plays a scenario. The fault is a whole report.
pub async fn play(scenario: &Scenario, drivers: &[Driver], pool: &Pool<'_>, options: &Options) -> Verdict {
    let stage = Stage::new(drivers, scenario.needs_a_file(), pool, options).await?;
    let mut play = Play { scenario, stage, executions: Executions::default(), version: 1, pending: None };
    if let Err(fault) = play.all().await {
        return Err(play.report(&fault).await);
    }
    play.stage.drivers.into_iter().for_each(|driver| pool.put(driver));
    Ok(())
}

/// Returns the members of an object, overridden by those of each layer in turn.
fn merged(object: Value, layers: &[&Members]) -> Members {
    let Value::Object(mut members) = object else { unreachable!("each caller writes an object") };
    members.extend(layers.iter().copied().flat_map(Members::clone));
    members
}

impl<'a> Play<'a> {
    async fn all(&mut self) -> Verdict {
        let scenario = self.scenario;
        self.stage.world.change(|state| state.throttle = scenario.throttled_by.map(Throttle::new));
        self.act(&Action::StartWorker).await?;
        self.stage.settle().await?;
        for (place, action) in scenario.script.iter().enumerate() {
            let at = |fault| format!("action {}, {}:\n{fault}", place + 1, brief(&scenario.written[place]));
            self.act(action).await.map_err(at)?;
            self.stage.settle().await.map_err(at)?;
        }
        let awaited = scenario.until.as_ref().unwrap_or(&scenario.expect);
        self.expect(true, awaited).await.map_err(|fault| format!("at the end: {fault}"))?;
        self.stage.pass(AFTERMATH_MS).await?;
        let after = facts::compare(&self.stage, &self.executions, &scenario.expect).await;
        after.map_err(|fault| format!("after the end: {fault}"))?;
        if let Some(fault) = self.stage.world.state.borrow().faults.first() {
            return Err(format!("no request met the fault {fault:?}"));
        }
        self.stage.clear().await
    }

    async fn act(&mut self, action: &'a Action) -> Verdict {
        let none = &Members::new();
        let vote = |step| merged(json!({"step": step, "by": "ann"}), &[]);
        match action {
            Action::Submit => self.submit(none).await?,
            Action::SubmitWith(members) => self.submit(members).await?,
            Action::Call(call) => {
                self.begin(call);
                self.finish().await?;
            }
            Action::Begin(call) => self.begin(call),
            Action::Finish => self.finish().await?,
            Action::Send(members) => _ = self.call("send", &merged(json!({"value": null}), &[members])).await?,
            Action::Approve(step) => _ = self.call("approve", &vote(step)).await?,
            Action::Reject(step) => _ = self.call("reject", &vote(step)).await?,
            Action::Cancel => _ = self.call("cancel", none).await?,
            Action::Promote => _ = self.call("promote", none).await?,
            Action::Replay => _ = self.call("replay", none).await?,
            Action::ReplayFrom(step) => _ = self.call("replay_from", &merged(json!({"step": step}), &[])).await?,
            Action::TurnTo(name) => self.executions.turn_to(name, &self.stage.server).await?,
            Action::NameRun(name) => self.executions.name_run(name, &self.stage.server).await?,
            Action::Post { path, body } => _ = self.stage.server.post(path, body).await?,
            Action::Edit { actor, state, schema } => self.stage.server.edit(actor, state, *schema).await?,
            Action::StartWorker => self.stage.start_worker(self.worker("all")).await?,
            Action::StartStranger(handlers) => self.stage.start_worker(self.worker(handlers)).await?,
            Action::BeginStop => self.stage.begin_stop().await?,
            Action::StopWorker => self.stop_worker().await?,
            Action::StartToFail(error) => {
                self.stage.start_worker(self.worker("all")).await?;
                let answer = self.stage.join_worker().await?;
                if !answer.as_ref().is_err_and(|found| contains(found, error)) {
                    return Err(format!("the worker ended with {answer:?}"));
                }
            }
            Action::KillWorker => self.stage.kill_worker().await?,
            Action::PauseWorker => self.stage.set_phase(Phase::Paused)?,
            Action::ResumeWorker => self.stage.set_phase(Phase::Working)?,
            Action::Deploy(version) => {
                while self.stage.has_worker() {
                    self.stop_worker().await?;
                }
                self.version = *version;
                self.stage.start_worker(self.worker("all")).await?;
            }
            Action::Switch => self.stage.driver = 1 - self.stage.driver,
            Action::RestartNode => {
                self.stage.kill_node().await?;
                self.stage.start_node(0).await?;
            }
            Action::Outage { ms, opens } => {
                self.stage.kill_node().await?;
                self.stage.open(opens).await?;
                self.stage.start_node(*ms).await?;
            }
            Action::Fault(fault) => self.stage.world.change(|state| state.faults.push(fault.clone())),
            Action::Reach(gate) => {
                let is_reached = |stage: &Stage| stage.world.state.borrow().reached.contains(gate);
                let check =
                    async |stage: &Stage| if is_reached(stage) { Ok(()) } else { Err("no handler came".into()) };
                self.stage.until(true, check).await?;
            }
            Action::Open(gate) => self.stage.open(gate).await?,
            Action::Pass(ms) => self.stage.pass(*ms).await?,
            Action::PassLeases(count) => {
                let lease_ms = self.worker("all")["lease_ms"].as_u64().unwrap_or_default();
                // The first renewal may have happened before the first third.
                for _ in 0..=3 * count {
                    self.stage.renewal().await?;
                    self.stage.pass(lease_ms / 3).await?;
                }
            }
            Action::Renewal => self.stage.renewal().await?,
            Action::RefusedRenewal => self.stage.refused_renewal().await?,
            Action::Expect(expected) => self.expect(false, expected).await?,
            Action::Until(expected) => self.expect(true, expected).await?,
        }
        Ok(())
    }

    async fn expect(&mut self, may_move: bool, expected: &Expected) -> Verdict {
        self.stage.until(may_move, async |stage| facts::compare(stage, &self.executions, expected).await).await
    }

    fn worker(&self, handlers: &str) -> Members {
        let usual =
            json!({"version": self.version, "handlers": handlers, "slots": 8, "lease_ms": 30_000, "grace_ms": 0});
        merged(usual, &[&self.scenario.worker])
    }

    async fn stop_worker(&mut self) -> Verdict {
        self.stage.begin_stop().await?;
        self.stage.join_worker().await?.map(drop).map_err(|error| format!("the worker ended with {error}"))
    }

    /// Returns the members of a call: the usual ones, and those of the script.
    fn members(&self, name: &str, given: &Members) -> Members {
        if name != "submit" {
            return merged(json!({"execution": self.executions.current}), &[given]);
        }
        let usual = json!({"kind": KIND, "payload": self.scenario.handler});
        let mut members = merged(usual, &[&self.scenario.submission, given]);
        members.remove("name");
        if members.contains_key("bytes") {
            members.remove("payload");
        }
        members
    }

    /// Makes a call that must succeed.
    async fn call(&self, name: &str, given: &Members) -> Verdict<Value> {
        let answer = self.stage.wait(name, self.stage.call(name, self.members(name, given))).await?;
        answer.map_err(|error| format!("the call failed: {error}"))
    }

    async fn submit(&mut self, given: &Members) -> Verdict {
        let id = self.call("submit", given).await?;
        self.executions.add(given.get("name").and_then(Value::as_str).unwrap_or_default(), &id);
        Ok(())
    }

    fn begin(&mut self, call: &'a Call) {
        self.pending = Some((call, self.stage.call(&call.name, self.members(&call.name, &call.with)).boxed()));
    }

    /// Waits for the answer to the call that has begun, and compares it.
    async fn finish(&mut self) -> Verdict {
        let (call, answer) = self.pending.take().ok_or("no call has begun")?;
        let answer = self.stage.wait(&call.name, answer).await?;
        let fits = match &answer {
            Ok(value) => (call.errors.is_empty() || call.or_ok) && call.ok.as_ref().is_none_or(|ok| ok == value),
            Err(found) => call.errors.iter().any(|error| contains(found, error)),
        };
        if !fits {
            return Err(format!("the answer is {}", brief(json!(answer))));
        }
        match (call.name.as_str(), answer) {
            ("submit", Ok(id)) => self.executions.add("", &id),
            ("submit_many", Ok(ids)) => {
                items(&ids).iter().enumerate().for_each(|(place, id)| self.executions.add(&place.to_string(), id));
            }
            ("flow", Ok(ids)) => {
                let names = items(&call.with["members"]).iter().filter_map(|member| member["name"].as_str());
                names.for_each(|name| self.executions.add(name, &ids[name]));
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds all that may explain a fault.
    async fn report(&self, fault: &str) -> String {
        let (stage, id) = (&self.stage, &self.executions.current);
        let mut parts = vec![("effects", brief(json!(stage.world.state.borrow().effects)))];
        for (title, route, list) in
            [("explain", "/explain", "blockers"), ("attempts", "/attempts", "attempts"), ("journal", "/steps", "items")]
        {
            let lines = |answer: Value| items(&answer[list]).iter().take(30).map(brief).collect::<Vec<_>>().join("\n");
            parts.extend(stage.server.about(id, route).await.map(|answer| (title, lines(answer))));
        }
        parts.extend([("requests", stage.world.traffic.take()), ("server", stage.server.log.take())]);
        parts.extend(stage.drivers.iter().map(|process| (process.driver.language.name(), process.log.take())));
        let parts = parts.into_iter().filter(|(_, text)| !text.is_empty());
        parts.fold(fault.to_owned(), |report, (title, text)| format!("{report}\n-- {title}\n{text}"))
    }
}
