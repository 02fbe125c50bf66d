//! Plays the outside world for one program: answers its calls, keeps its ledger, and strikes with its faults.

use super::operator::{Operator, text};
use super::site::{Question, Site};
use crate::proof::ledger::{Call, End};
use crate::proof::program::{Body, CODE, Cue, Fault, Line, Program, SUCCESSOR, UNDONE, body, handler, is_send};
use crate::proof::{Findings, Ledger, is_park_for_abandoned_step, judge};
use crate::runner::server::items;
use crate::runner::{Language, Verdict, brief};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

/// The time for which a body goes on after a fault, so that an undo or another run could overtake it.
pub const AFTER_FAULT_MS: u64 = 400;

/// The least quiet time before the trial looks for the end.
pub const QUIET: Duration = Duration::from_millis(250);

/// A program with more questions runs in a circle.
pub const QUESTIONS_MAX: u64 = 1_000;

/// Something that the outside does later.
enum Due {
    /// Answers the question with this number.
    Answer(u64, oneshot::Sender<u64>, u64),
    /// Sends the message at this place.
    Message(usize),
}

pub struct Trial<'a> {
    pub findings: Findings,
    site: &'a Site,
    operator: Operator<'a>,
    program: &'a Program,
    /// Begins each of its effects.
    number: u64,
    ledger: Ledger,
    tick: u64,
    questions: mpsc::UnboundedReceiver<Question>,
    counts: HashMap<String, u64>,
    /// The place in the ledger of each call that is under way, by the number of its question.
    open: HashMap<u64, usize>,
    agenda: Vec<(Instant, Due)>,
    /// The messages that are sent again after a replay.
    refused: BTreeSet<usize>,
    successor: Option<String>,
    /// The execution whose next answer is lost.
    target: Option<String>,
    is_deployed: bool,
}

/// Returns the part of an id that all its spellings share.
pub fn uuid(id: &str) -> &str {
    id.rsplit(':').next().unwrap_or_default()
}

impl<'a> Trial<'a> {
    pub fn new(site: &'a Site, program: &'a Program, number: u64) -> Self {
        Self {
            findings: Findings::default(),
            site,
            operator: Operator(&site.nodes[number as usize % site.nodes.len()]),
            program,
            number,
            ledger: Ledger::default(),
            tick: 0,
            questions: site.router.open(number),
            counts: HashMap::new(),
            open: HashMap::new(),
            agenda: Vec::new(),
            refused: BTreeSet::new(),
            successor: None,
            target: None,
            is_deployed: false,
        }
    }

    /// Runs the program and its replays, and has each end judged.
    pub async fn run(&mut self, patience: Duration) -> Verdict {
        let key = self.program.has(Fault::Replacement).then_some(self.number);
        let root = self.operator.submit(self.program.payload(self.number), key).await?;
        self.ledger.root.clone_from(&root);
        for (place, (cue, _)) in self.program.messages.iter().enumerate() {
            if let Cue::Time(ms) = cue {
                self.plan(*ms, Due::Message(place));
            }
        }
        self.settle(Vec::new(), patience).await?;
        for _ in 0..self.program.replays {
            if self.ledger.ends[&root].is_completed() || self.successor.is_some() {
                break;
            }
            let undos = self.operator.replay_undos(&self.ledger.ends[&root]).await?;
            if !undos.is_empty() {
                self.findings.seen.insert("replay of an undo");
                self.settle(undos, patience).await?;
            }
            let at = self.now();
            let replay = self.operator.replay(&root, &self.ledger.ends[&root], at).await?;
            self.findings.seen.insert(if replay.repeats.is_empty() { "replay" } else { "replay from a step" });
            self.ledger.replays.push(replay);
            self.ledger.is_cancelled = false;
            for place in std::mem::take(&mut self.refused) {
                self.send(place).await?;
            }
            self.settle(Vec::new(), patience).await?;
        }
        if self.target.as_ref().is_some_and(|target| !self.site.targets.lock().unwrap().remove(target)) {
            self.findings.seen.insert("lost answer");
        }
        Ok(())
    }

    const fn now(&mut self) -> u64 {
        self.tick += 1;
        self.tick
    }

    fn plan(&mut self, ms: u64, due: Due) {
        self.agenda.push((Instant::now() + Duration::from_millis(ms), due));
        self.agenda.sort_by_key(|(time, _)| *time);
    }

    fn roots(&self) -> Vec<String> {
        [self.ledger.root.clone()].into_iter().chain(self.successor.clone()).collect()
    }

    /// Serves the program until all its executions and these undos have settled, and then has it judged.
    async fn settle(&mut self, undos: Vec<String>, patience: Duration) -> Verdict {
        let mut active = Instant::now();
        while self.counts.values().sum::<u64>() < QUESTIONS_MAX {
            let look = Instant::now() + QUIET + active.elapsed() / 2;
            let next = self.agenda.first().map_or(look, |(time, _)| *time);
            if let Ok(question) = timeout_at(next, self.questions.recv()).await {
                self.hear(question.expect("the router outlives the trial")).await?;
                active = Instant::now();
            } else if !self.agenda.is_empty() {
                match self.agenda.remove(0).1 {
                    Due::Answer(ask, waiter, count) => {
                        self.end_call(ask);
                        waiter.send(count).map_err(|_| "the driver has ended")?;
                    }
                    Due::Message(place) => self.send(place).await?,
                }
            } else if let Some(ends) = self.operator.ends([self.roots(), undos.clone()].concat(), false).await?
                && self.questions.is_empty()
            {
                self.ledger.ends = ends;
                return self.judge().await;
            } else if self.cancel_if_parked().await? {
                active = Instant::now();
            } else if active.elapsed() > patience && self.questions.is_empty() {
                return Err(format!("nothing has happened for {patience:?}"));
            }
        }
        Err("it runs in a circle".to_owned())
    }

    /// Cancels a program that has parked for an abandoned step, as its error advises. Returns true if it has.
    async fn cancel_if_parked(&mut self) -> Verdict<bool> {
        let ends = self.operator.ends(self.roots(), true).await?.unwrap_or_default();
        let is_parked = |end: &End| {
            let waits = items(&end.explain["blockers"]).iter().any(|blocker| blocker["cause"] == "step_misused");
            waits && end.journal.iter().any(|entry| is_park_for_abandoned_step(&self.program.lines, entry))
        };
        let Some((parked, _)) = ends.iter().find(|(_, end)| is_parked(end)) else { return Ok(false) };

        for id in [&self.ledger.root, parked] {
            self.operator.try_to(id, "cancel", json!({})).await?;
        }
        self.ledger.is_cancelled = true;
        self.findings.seen.insert("abandoned step");
        Ok(true)
    }

    async fn judge(&mut self) -> Verdict {
        let (ledger, driver) = (&mut self.ledger, &self.site.driver);
        if ledger.ends[&ledger.root].is_completed() {
            ledger.result = self.operator.0.about(&ledger.root, "/result").await?;
        }
        if ledger.ends[&ledger.root].journal.iter().any(|entry| is_send(&text(&entry["name"]))) {
            ledger.items = items(&self.operator.0.items_of(&self.number.to_string()).await?).iter().map(text).collect();
        }
        if driver.driver.language == Language::Rust {
            let drops = driver.log.lines_with("dropped");
            for call in &mut ledger.calls {
                let names = |line: &String| line.split([' ', '"', '=', '`', '\\']).any(|word| word == call.step);
                call.is_dropped = drops.iter().any(|line| line.contains(uuid(&call.execution)) && names(line));
            }
        }
        if let Some(end) = self.successor.as_ref().map(|id| &ledger.ends[id]).filter(|end| !end.is_completed()) {
            self.findings.add("end without a cause", &end.explain);
        }
        judge(&self.program.lines, ledger, &mut self.findings);
        Ok(())
    }

    fn end_call(&mut self, ask: u64) {
        if let Some(place) = self.open.remove(&ask) {
            self.ledger.calls[place].end = self.now();
        }
    }

    /// Enters a call into the ledger, and plans its answer.
    async fn hear(&mut self, (question, waiter): Question) -> Verdict {
        let (ask, effect) = (question["ask"].as_u64().unwrap_or_default(), text(&question["effect"]));
        if question["abandoned"] == true {
            self.end_call(ask);
            return Ok(());
        }
        let mut count = *self.counts.entry(effect.clone()).and_modify(|count| *count += 1).or_insert(1);
        let name = effect.split([':', '#']).nth(1).unwrap_or_default();
        let body = body(&self.program.lines, name).cloned().unwrap_or_default();
        let mut takes_ms = body.takes_ms;
        if name == CODE {
            self.ledger.has_new_code = self.is_deployed;
            self.findings.seen.extend(self.is_deployed.then_some("new code"));
            count = 1 + u64::from(self.is_deployed);
        } else if let Some(key) = question["key"].as_str() {
            let undoes = effect.strip_suffix(UNDONE).map(str::to_owned);
            let failures = undoes.as_ref().and(body.undo).unwrap_or(body.refuses.max(body.fails));
            let call = Call {
                step: text(&question["step"]),
                key: key.to_owned(),
                receipt: format!("{effect}#{count}"),
                undoes,
                execution: text(&question["execution"]),
                attempt: question["attempt"].as_u64().ok_or("a body names no attempt")?,
                start: self.now(),
                has_failed: count <= failures,
                ..Call::default()
            };
            takes_ms = takes_ms.max(self.react(&call).await?);
            self.open.insert(ask, self.ledger.calls.len());
            self.ledger.calls.push(call);
        }
        self.plan(takes_ms, Due::Answer(ask, waiter, count));
        Ok(())
    }

    /// Sends the messages and strikes with the faults that wait for a call. Returns the time that the call still takes.
    async fn react(&mut self, call: &Call) -> Verdict<u64> {
        let (program, number, mut takes_ms) = (self.program, self.ledger.calls.len() + 1, 0);
        let cues = [Cue::Number(number), Cue::Body(call.step.clone())];
        for (place, _) in program.messages.iter().enumerate().filter(|(_, (cue, _))| cues.contains(cue)) {
            self.send(place).await?;
        }
        for (_, fault) in program.faults.iter().filter(|(at, _)| *at == number) {
            if let Some(name) = self.strike(*fault, &call.execution).await? {
                self.findings.seen.insert(name);
                takes_ms = AFTER_FAULT_MS;
            }
        }
        Ok(takes_ms)
    }

    /// Returns the name of the fault if it has taken effect at once.
    async fn strike(&mut self, fault: Fault, execution: &str) -> Verdict<Option<&'static str>> {
        Ok(match fault {
            Fault::LostLease => self.operator.revoke(execution).await?.map(|attempt| {
                self.ledger.lost.push((execution.to_owned(), attempt));
                "lost lease"
            }),
            Fault::Cancel => self.operator.try_to(&self.ledger.root, "cancel", json!({})).await?.map(|_| {
                self.ledger.is_cancelled = true;
                "cancel"
            }),
            Fault::Replacement => {
                let lines = [Line::Run(Body { name: SUCCESSOR.to_owned(), ..Body::default() })];
                self.successor = Some(self.operator.submit(handler(&lines, self.number), Some(self.number)).await?);
                self.ledger.is_cancelled = true;
                Some("replacement")
            }
            Fault::LostAnswer => {
                self.target = Some(uuid(execution).to_owned());
                self.site.targets.lock().unwrap().extend(self.target.clone());
                None
            }
            Fault::NewCode => {
                self.is_deployed = true;
                None
            }
        })
    }

    async fn send(&mut self, place: usize) -> Verdict {
        let message = (self.program.messages[place].1.clone(), format!("message {place}"));
        if !self.ledger.messages.contains(&message) {
            let body = json!({"topic": message.0, "value": message.1});
            match self.operator.try_to(&self.ledger.root, "messages", body).await? {
                Some(_) => self.ledger.messages.push(message),
                None => _ = self.refused.insert(place),
            }
        }
        Ok(())
    }

    /// Returns the violations with all that may explain them.
    pub async fn report(&self) -> String {
        let (program, ledger) = (self.program, &self.ledger);
        let mut lines: Vec<_> = self.findings.violations.iter().map(|(kind, why)| format!("{kind}: {why}")).collect();
        lines.push(format!("-- program, with the faults {:?} and the messages {:?}", program.faults, program.messages));
        lines.extend(program.payload(self.number).iter().map(Value::to_string));
        lines.push(format!("-- ledger, with the lost leases {:?} and the result {}", ledger.lost, ledger.result));
        lines.extend(ledger.calls.iter().map(Call::to_string));
        lines.extend(ledger.replays.iter().map(|replay| format!("{replay:?}")));
        let ends = self.operator.ends(self.roots(), true).await.inspect_err(|fault| lines.push(fault.clone()));
        for (id, end) in ends.into_iter().flatten().flatten() {
            lines.push(format!("-- journal and log of {}", end.explain));
            lines.extend(end.journal.iter().map(outline));
            lines.extend(self.site.driver.log.lines_with(uuid(&id)));
        }
        lines.join("\n")
    }
}

/// Returns an entry in one short line.
pub fn outline(entry: &Value) -> String {
    let members = entry.as_object().into_iter().flatten();
    let shown = members.filter(|(name, _)| !["seq", "kind", "at", "undo", "took_ms"].contains(&name.as_str()));
    let shown: Vec<_> = shown.map(|(name, value)| format!("{name}={value}")).collect();
    brief(format!("{} {} {}", entry["seq"], text(&entry["kind"]), shown.join(" ")))
}
