//! Plays the client, the outside world and the operator for the errands of one program.
//!
//! Nothing shows a message on its way to another partition. So errands have ended once their mailboxes are empty and
//! the judge has no objection, and an objection stands only after the patience.

use super::operator::{Operator, text};
use super::site::{Question, Site};
use super::trial::{AFTER_FAULT_MS, QUESTIONS_MAX, QUIET, outline, uuid};
use crate::driver::KIND;
use crate::proof::Findings;
use crate::proof::errands::{END, Errand, Evidence, Mishap, Report, START, TIMEOUT_MS, Visit, Way, all, judge};
use crate::proof::program::retries;
use crate::runner::server::{Server, items};
use crate::runner::{Verdict, brief};
use leasehold_client::encoded;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

pub struct Courier<'a> {
    site: &'a Site,
    node: &'a Server,
    errands: &'a [Errand],
    /// Begins each of its effects and keys.
    prefix: String,
    evidence: Evidence,
    seen: BTreeSet<&'static str>,
    tick: u64,
    questions: mpsc::UnboundedReceiver<Question>,
    counts: HashMap<String, u64>,
    /// The place among the visits of each call that is under way, by the number of its question.
    open: HashMap<u64, usize>,
    /// The answers by their time and the number of their question.
    agenda: BTreeMap<(Instant, u64), (oneshot::Sender<u64>, u64)>,
    /// The errands that have met their mishap.
    struck: BTreeSet<&'a str>,
}

impl<'a> Courier<'a> {
    pub fn new(site: &'a Site, errands: &'a [Errand], number: u64) -> Self {
        let prefix = format!("{number}e");
        Self {
            site,
            node: &site.nodes[number as usize % site.nodes.len()],
            errands,
            evidence: Evidence::default(),
            seen: BTreeSet::new(),
            tick: 0,
            questions: site.router.open(&prefix),
            prefix,
            counts: HashMap::new(),
            open: HashMap::new(),
            agenda: BTreeMap::new(),
            struck: BTreeSet::new(),
        }
    }

    /// Runs the errands, and returns the verdict.
    pub async fn run(&mut self, patience: Duration) -> Findings {
        let ended = self.serve(patience).await;
        let mut findings = self.verdict();
        if let Err(fault) = ended {
            findings.add("no end", fault);
        }
        findings
    }

    fn verdict(&self) -> Findings {
        let mut findings = Findings { seen: self.seen.clone(), ..Findings::default() };
        judge(self.errands, &self.evidence, &mut findings);
        findings
    }

    async fn serve(&mut self, patience: Duration) -> Verdict {
        if self.errands.is_empty() {
            return Ok(());
        }
        // No call is answered before all are sent, so that their asks meet.
        for errand in self.errands {
            self.send(errand).await?;
        }
        let mut active = Instant::now();
        let mut busy = Vec::new();
        while (self.evidence.visits.len() as u64) < QUESTIONS_MAX {
            let look = Instant::now() + QUIET + active.elapsed() / 2;
            let next = self.agenda.keys().next().map_or(look, |(time, _)| *time);
            if let Ok(question) = timeout_at(next, self.questions.recv()).await {
                self.hear(question.expect("the router outlives the courier")).await?;
                active = Instant::now();
            } else if let Some(((_, ask), (waiter, count))) = self.agenda.pop_first() {
                self.end_call(ask);
                waiter.send(count).map_err(|_| "the driver has ended")?;
            } else {
                let before = std::mem::replace(&mut busy, self.look().await?);
                if busy != before || !self.questions.is_empty() {
                    active = Instant::now();
                }
                let is_over = active.elapsed() > patience;
                if !busy.is_empty() && is_over {
                    return Err(format!("nothing has happened for {patience:?} in {}", brief(json!(busy))));
                }
                if busy.is_empty() && self.questions.is_empty() && (is_over || self.verdict().violations.is_empty()) {
                    return self.note_events().await;
                }
            }
        }
        Err("its errands run in a circle".to_owned())
    }

    async fn send(&self, errand: &Errand) -> Verdict {
        let (payload, mut policy) = (errand.lines(&self.prefix), json!({"retry_policy": retries(20)}));
        if errand.mishap == Some(Mishap::Outlasts) {
            policy["timeout_policy"] = json!({"attempt_timeout_ms": TIMEOUT_MS});
        }
        if errand.way == Way::Ordered {
            policy["mailbox"] = json!({"key": self.key(errand)});
        }
        let answer = if errand.way.is_task() {
            let create = json!({"execution_kind": KIND, "payload": payload, "policy": policy});
            self.node.post("/v1/executions", &create).await?
        } else {
            let send = json!({"items": [{"method": errand.method(), "payload": payload, "policy": policy}]});
            self.node.post(&self.path(errand, "messages"), &send).await?
        };
        let is_accepted = answer.get("Created").is_some() || answer["items"][0]["execution_id"].is_string();
        if is_accepted { Ok(()) } else { Err(format!("{} was not accepted: {answer}", errand.name)) }
    }

    fn key(&self, errand: &Errand) -> String {
        format!("{}:{}", self.prefix, errand.key)
    }

    /// Returns a route of an errand's mailbox.
    fn path(&self, errand: &Errand, route: &str) -> String {
        let name = if errand.way.is_task() { "ordered" } else { "list" };
        format!("/v1/actors/{name}/{route}?key={}", encoded(&self.key(errand)))
    }

    const fn now(&mut self) -> u64 {
        self.tick += 1;
        self.tick
    }

    fn end_call(&mut self, ask: u64) {
        if let Some(place) = self.open.remove(&ask) {
            self.evidence.visits[place].end = self.now();
        }
    }

    /// Notes a call, and plans its answer.
    async fn hear(&mut self, (question, waiter): Question) -> Verdict {
        let (ask, effect) = (question["ask"].as_u64().unwrap_or_default(), text(&question["effect"]));
        if question["abandoned"] == true {
            self.end_call(ask);
            return Ok(());
        }
        let [_, errand, call] = effect.split(':').collect::<Vec<_>>()[..] else {
            return Err(format!("{effect} names no errand"));
        };
        let visit = Visit {
            errand: errand.to_owned(),
            call: call.to_owned(),
            execution: text(&question["execution"]),
            attempt: question["attempt"].as_u64().ok_or("a call names no attempt")?,
            now: question["now"].as_i64(),
            start: self.now(),
            end: u64::MAX,
        };
        let due = Instant::now() + Duration::from_millis(self.strike(&visit).await?);
        let count = *self.counts.entry(effect).and_modify(|count| *count += 1).or_insert(1);
        self.agenda.insert((due, ask), (waiter, count));
        self.open.insert(ask, self.evidence.visits.len());
        self.evidence.visits.push(visit);
        Ok(())
    }

    /// Lets an errand meet its mishap in its first call after the start. Returns the time that the call still takes.
    async fn strike(&mut self, visit: &Visit) -> Verdict<u64> {
        let errand = all(self.errands).into_iter().find(|errand| errand.name == visit.errand);
        let errand = errand.ok_or_else(|| format!("{visit} belongs to no errand"))?;
        if [START, END].contains(&visit.call.as_str()) || !self.struck.insert(&errand.name) {
            return Ok(0);
        }
        Ok(match errand.mishap {
            Some(Mishap::Outlasts) => TIMEOUT_MS + 2 * AFTER_FAULT_MS,
            Some(Mishap::LosesLease) => {
                let attempt = Operator(self.node).revoke(&visit.execution).await?;
                self.seen.extend(attempt.map(|_| "message without its lease"));
                self.evidence.lost.extend(attempt.map(|attempt| (visit.execution.clone(), attempt)));
                AFTER_FAULT_MS
            }
            Some(Mishap::Fails) | None => 0,
        })
    }

    /// Returns one errand of each mailbox.
    fn mailboxes(&self) -> Vec<&'a Errand> {
        let keyed = all(self.errands).into_iter().filter(|errand| !errand.key.is_empty());
        keyed.map(|errand| (&errand.key, errand)).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    /// Acts on the findings, and returns the mailboxes that still have work. Without one it reads the states.
    async fn look(&mut self) -> Verdict<Vec<Value>> {
        let mut busy = Vec::new();
        for errand in self.mailboxes() {
            let mailbox = self.node.get(&self.path(errand, "mailbox")).await?;
            if let Some(poison) = mailbox["paused"]["poison"].as_str() {
                self.skip(errand, poison).await?;
            }
            if mailbox["count"] != 0 || !mailbox["paused"].is_null() || !items(&mailbox["reminders"]).is_empty() {
                busy.push(mailbox);
            }
        }
        if busy.is_empty() {
            self.evidence.items.clear();
            for errand in self.mailboxes().into_iter().filter(|errand| !errand.way.is_task()) {
                self.evidence.items.extend(items(&self.node.items_of(&self.key(errand)).await?).iter().map(text));
            }
            self.find_refusals().await?;
        }
        Ok(busy)
    }

    async fn findings(&self, code: &str) -> Verdict<Vec<Value>> {
        let page = self.node.get("/v1/findings").await?;
        Ok(items(&page["items"]).iter().filter(|found| found["code"] == code).cloned().collect())
    }

    /// Skips a message that has paused its mailbox, once it is in the findings.
    async fn skip(&mut self, errand: &Errand, poison: &str) -> Verdict {
        // A finding of several mailboxes names only the oldest.
        let covers = |found: &Value| {
            found["execution_id"] == poison || (found["count"].as_u64() > Some(1) && found["kind"] == "list.stepped")
        };
        if self.findings("mailbox_paused").await?.iter().any(covers) {
            let explain = self.node.about(poison, "/explain").await?.to_string();
            self.evidence.reports.push(Report { execution: poison.to_owned(), explain });
            self.node.post(&self.path(errand, "resume"), &json!({"poison": "skip"})).await?;
        }
        Ok(())
    }

    /// Notes each task whose last caller shows a refusal in `explain`. The finding is one for the whole kind.
    async fn find_refusals(&mut self) -> Verdict {
        for errand in self.errands.iter().filter(|errand| errand.way == Way::Task) {
            let own = self.evidence.visits.iter().filter(|visit| visit.errand == errand.name);
            // The callers above the deepest page only return to their calls.
            let Some(last) = own.rev().find(|visit| self.is_first_of_its_execution(visit)) else { continue };
            let execution = last.execution.clone();
            if self.evidence.reports.iter().any(|report| report.execution == execution) {
                continue;
            }
            let explain = self.node.about(&execution, "/explain").await?;
            for (list, cause) in [("warnings", "step_refused"), ("blockers", "step_unstored")] {
                let is_shown = items(&explain[list]).iter().any(|one| one["cause"] == cause);
                if is_shown && self.findings(cause).await?.iter().any(|found| found["kind"] == KIND) {
                    self.evidence.reports.push(Report { execution: execution.clone(), explain: explain.to_string() });
                }
            }
        }
        Ok(())
    }

    fn is_first_of_its_execution(&self, visit: &Visit) -> bool {
        self.evidence.visits.iter().all(|other| other.execution != visit.execution || other.start >= visit.start)
    }

    /// Notes the deadlocks and the timeouts that have really occurred.
    async fn note_events(&mut self) -> Verdict {
        for errand in self.errands {
            let Some(visit) = self.evidence.visits.iter().find(|visit| visit.errand == errand.name) else { continue };
            if errand.asks() {
                let journal = self.node.about(&visit.execution, "/steps?limit=1000").await?;
                let is_broken = items(&journal["items"]).iter().any(|entry| entry["category"] == "deadlock");
                self.seen.extend(is_broken.then_some("deadlock"));
            }
            if errand.mishap == Some(Mishap::Outlasts) {
                let attempts = self.node.about(&visit.execution, "/attempts").await?;
                self.seen.extend(attempts.to_string().contains("attempt_timeout").then_some("outlasted timeout"));
            }
        }
        Ok(())
    }

    /// Returns the violations with all that may explain them.
    pub async fn report(&self, findings: &Findings) -> String {
        let Evidence { visits, lost, items: stored, reports } = &self.evidence;
        let mut lines: Vec<_> = findings.violations.iter().map(|(kind, why)| format!("{kind}: {why}")).collect();
        lines.push("-- errands".to_owned());
        lines.extend(all(self.errands).into_iter().take(20).map(|errand| {
            let Errand { name, way, key, mishap, .. } = errand;
            format!("{name}: {way:?} to {key:?} with {mishap:?}, {}", brief(json!(errand.lines(&self.prefix))))
        }));
        lines.push(format!("-- calls, with the lost leases {lost:?} and the items {}", brief(stored.join(", "))));
        lines.extend(visits.iter().take(200).map(Visit::to_string));
        lines.extend(reports.iter().map(|report| format!("-- in the findings: {}", report.explain)));
        let mut shown = BTreeSet::new();
        for id in visits.iter().rev().map(|visit| &visit.execution).filter(|id| shown.insert(*id)).take(12) {
            lines.push(self.history(id).await.unwrap_or_else(|fault| fault));
        }
        lines.join("\n")
    }

    async fn history(&self, id: &str) -> Verdict<String> {
        let mut lines = vec![format!("-- journal and log of {}", self.node.about(id, "/explain").await?)];
        lines.extend(items(&self.node.about(id, "/steps?limit=60").await?["items"]).iter().map(outline));
        lines.extend(self.site.driver.log.lines_with(uuid(id)));
        Ok(lines.join("\n"))
    }
}
