//! Turns a cell into a scenario.
//!
//! The *subject* is the work under test. If it has a limit, *rivals* compete for that limit. All of them wait at gates
//! until the event is over, so a handler that starts too early is seen beside the one that it should have waited for.
//! A name begins with the execution's key, as in `a/subject`.

use super::cell::{Cell, Event, TaskOption, Work};
use super::exceptions::{self, Treatment};
use super::work::Job;
use crate::runner::Verdict;
use crate::runner::table::Scenario;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SUBJECT: &str = "a/subject";
const CANCELLED: &str = "a/cancelled";
const QUOTA: &str = "7a2c3d4e-5f6a-4b7c-8d9e-0f1a2b3c4d5e";
const QUOTA_TOTAL: usize = 2;
const GROUP: &str = "customer";
const MESSAGE: &str = "a value that version 1 cannot decode";

/// The timeout and the start deadline. Workers also measure them in real time, so they allow for a busy machine.
const LIMIT_MS: u64 = 60_000;

/// Longer than the limit, so that the limit passes while a dead worker still holds its lease.
const LEASE_MS: u64 = 70_000;

/// The lease in cells that wait for a worker's own renewal, which takes up to a third of it in real time.
const SHORT_LEASE_MS: u64 = 6_000;

/// A grace period that ends soon, but still lets a Rust handler react to its cancellation before it is dropped.
const SHORT_GRACE_MS: u64 = 500;

/// A grace period that no cell exceeds.
const LONG_GRACE_MS: u64 = 600_000;

/// A daily schedule, and the time from the start of a scenario to just after its first run.
const CRON: &str = "14 22 * * *";
const FIRST_RUN_MS: u64 = 40_100;

/// Generates the scenario. In a mixed one, the second driver supplies the replacement for a stopped or killed worker.
pub fn generate(cell: Cell, is_mixed: bool) -> Verdict<Scenario> {
    let subject = Job { name: SUBJECT, work: cell.work };
    let mut builder = Builder { cell, is_mixed, subject, rivals: rivals(cell), script: Vec::new() };
    builder.write_script();

    let throttler = match cell.event {
        Event::ThrottledByNode => Some("node"),
        Event::ThrottledByProxy => Some("proxy"),
        _ => None,
    };
    let scenario = json!({
        "name": cell.to_string(), "worker": worker(cell), "throttled_by": throttler, "script": builder.script,
        "until": {"all_ended": true}, "expect": builder.expected(),
    });
    let scenario = serde_json::from_value(scenario).map_err(|error| format!("{cell}: {error}"))?;
    Ok(Scenario { written: builder.script.into(), ..scenario })
}

/// Returns a rival for the subject's key. A quota also gets one that fills the total, and one that waits for the total.
fn rivals(cell: Cell) -> Vec<Job<'static>> {
    let plain = |name| Job { name, work: Work::Plain };
    let mut rivals = Vec::new();
    if cell.work == Work::Actor {
        rivals.push(Job { name: "a/next", work: Work::Actor });
    }
    match cell.option {
        TaskOption::Ordered => rivals.push(plain("a/next")),
        TaskOption::Quota => rivals.extend(["a/rival", "b/rival", "c/rival"].map(plain)),
        _ => {}
    }
    rivals
}

fn worker(cell: Cell) -> Value {
    let mut worker = match cell.event {
        Event::StopWithinGrace => json!({"lease_ms": LEASE_MS, "grace_ms": LONG_GRACE_MS}),
        Event::StopAfterGrace => json!({"lease_ms": LEASE_MS, "grace_ms": SHORT_GRACE_MS}),
        Event::CancelAndResubmit => json!({"lease_ms": SHORT_LEASE_MS, "grace_ms": LONG_GRACE_MS}),
        Event::NeighbourBlocks | Event::ThrottledByNode | Event::ThrottledByProxy => {
            json!({"lease_ms": SHORT_LEASE_MS})
        }
        _ => json!({"lease_ms": LEASE_MS}),
    };
    if cell.work == Work::Actor {
        worker["actors"] = true.into();
    }
    worker
}

/// Returns how often the event interrupts a running handler.
const fn interruptions(event: Event) -> usize {
    match event {
        Event::StopAfterGrace | Event::KillReplacedEarly | Event::KillReplacedLate => 1,
        Event::NeighbourCrashes => 2,
        _ => 0,
    }
}

struct Builder {
    cell: Cell,
    is_mixed: bool,
    subject: Job<'static>,
    rivals: Vec<Job<'static>>,
    script: Vec<Value>,
}

impl Builder {
    /// Appends one action, or a list of them.
    fn add(&mut self, actions: Value) {
        match actions {
            Value::Array(actions) => self.script.extend(actions),
            action => self.script.push(action),
        }
    }

    fn jobs(&self) -> Vec<Job<'static>> {
        [&[self.subject], &self.rivals[..]].concat()
    }

    fn write_script(&mut self) {
        if self.cell.option == TaskOption::Quota {
            let quota = json!({"quota_policy_id": QUOTA, "max_concurrent": 1, "total_max_concurrent": QUOTA_TOTAL});
            self.add(json!({"post": {"path": "/v1/quotas", "body": quota}}));
        }

        self.write_event();
        self.open_gates();
        self.add(json!({"turn_to": SUBJECT}));
    }

    fn write_event(&mut self) {
        match self.cell.event {
            Event::StopWithinGrace => {
                self.start_work();
                self.add(json!("begin_stop"));
                self.open_gates();
                self.add(json!("stop_worker"));
                self.start_replacement();
            }
            Event::StopAfterGrace => {
                self.start_work();
                self.add(json!("stop_worker"));
                self.start_replacement();
            }
            Event::KillReplacedEarly => {
                self.start_work();
                self.kill_and_replace();
            }
            Event::KillReplacedLate => {
                self.start_work();
                self.add(json!(["kill_worker", {"pass": LEASE_MS + 10_000}]));
                self.start_replacement();
            }
            Event::NeighbourCrashes => {
                // The worker dies whenever the neighbour runs, until the neighbour has used up its one reclaim.
                self.start_work();
                self.start_neighbour("gate");
                self.kill_and_replace();
                self.kill_and_replace();
            }
            Event::NeighbourBlocks => {
                self.start_work();
                self.start_neighbour("block");
                self.add(json!([{"pass_leases": 1}, {"open": "neighbour"}]));
            }
            Event::RolloutNewKind => self.roll_out("without_the_handler"),
            Event::RolloutNewPayload => self.roll_out("with_an_older_payload"),
            Event::RolloutNewMessage => {
                self.submit(self.subject);
                self.add(json!([{"send": {"topic": "news", "value": MESSAGE}}, {"pass": 1_500}, {"deploy": 2}]));
                self.submit_rivals();
                self.add(json!({"pass": 10_000}));
            }
            Event::ServerRestart => {
                self.start_work();
                self.add(json!(["restart_node", {"pass": 10_000}]));
            }
            Event::ServerOutage => {
                // The handler continues in time, but its next call gets through only after its limit and its lease.
                self.start_work();
                self.add(json!({"outage": {"ms": LEASE_MS + 10_000, "opens": SUBJECT}}));
            }
            Event::ThrottledByNode | Event::ThrottledByProxy => {
                self.start_work();
                self.add(json!("renewal"));
            }
            Event::CancelAndResubmit => self.cancel_and_resubmit(),
        }
    }

    fn start_work(&mut self) {
        self.submit(self.subject);
        self.add(json!({"reach": SUBJECT}));
        self.submit_rivals();
    }

    fn start_neighbour(&mut self, line: &str) {
        let payload = json!([{line: "neighbour"}]);
        let members =
            json!({"name": "neighbour", "kind": "plain", "payload": payload, "policy": {"max_reclaim_count": 1}});
        self.add(json!([{"submit_with": members}, {"reach": "neighbour"}]));
    }

    fn start_replacement(&mut self) {
        // A replacement that is killed in turn stays ours, because an older worker's timeout does not survive a crash.
        let is_older = self.is_mixed && self.cell.event != Event::NeighbourCrashes;
        self.add(if is_older { json!(["switch", "start_worker", "switch"]) } else { json!("start_worker") });
    }

    fn kill_and_replace(&mut self) {
        self.add(json!("kill_worker"));
        self.start_replacement();
        self.add(json!({"pass": LEASE_MS + 1_000}));
    }

    /// An old worker wins every claim at first, and the new one gets work only once the old one has stopped.
    fn roll_out(&mut self, old_handlers: &str) {
        self.add(json!(["pause_worker", {"start_stranger": old_handlers}]));
        self.submit(self.subject);
        self.submit_rivals();
        self.add(json!([{"pass": 1_500}, "stop_worker", "resume_worker", {"pass": 10_000}]));
    }

    /// The cancelled handler stays at its gate after its worker has learned of the cancel, unless it obeys.
    fn cancel_and_resubmit(&mut self) {
        let cancelled = Job { name: CANCELLED, ..self.subject };
        self.submit(cancelled);
        self.add(json!({"reach": CANCELLED}));
        self.add(match self.cell.option {
            TaskOption::Group => json!({"call": {"name": "cancel_all", "with": {"group": GROUP}}}),
            _ => json!("cancel"),
        });

        self.submit(self.subject);
        self.submit_rivals();
        self.add(json!("refused_renewal"));
        if cancelled.obeys_cancellation() {
            self.add(json!({"expect": {"counts": {cancelled.effect("noticed"): 1}}}));
        }
        self.add(json!([{"pass": 1_000}, {"open": CANCELLED}]));
    }

    fn open_gates(&mut self) {
        for job in self.jobs() {
            self.add(json!({"open": job.name}));
        }
    }

    fn submit_rivals(&mut self) {
        for rival in self.rivals.clone() {
            self.submit(rival);
        }
    }

    fn submit(&mut self, job: Job) {
        let mut members = self.submission(job);
        if job.work != Work::Scheduled {
            members["name"] = job.name.into();
            self.add(json!({"submit_with": members}));
            return;
        }

        members["name"] = "daily".into();
        members["cron"] = CRON.into();
        self.add(json!({"call": {"name": "put_schedule", "with": {"schedule": members}}}));
        if self.cell.event == Event::CancelAndResubmit && job.name == SUBJECT {
            self.add(json!({"call": {"name": "trigger_schedule", "with": {"name": "daily"}}}));
        } else {
            self.add(json!({"pass": FIRST_RUN_MS}));
        }
        self.add(json!({"name_run": job.name}));
    }

    fn submission(&self, job: Job) -> Value {
        let mut members = job.submission();
        let key = &job.name[..1];
        match self.cell.option {
            TaskOption::Timeout => members["policy"]["timeout_policy"]["attempt_timeout_ms"] = LIMIT_MS.into(),
            // A rival waits for the whole event, so it would rightly miss a start deadline.
            TaskOption::StartWithin if job.name == SUBJECT => members["start_within_ms"] = LIMIT_MS.into(),
            TaskOption::Quota => {
                members["quota"] = QUOTA.into();
                members["quota_key"] = key.into();
            }
            TaskOption::Ordered => members["ordered_by"] = key.into(),
            TaskOption::Group => members["group"] = GROUP.into(),
            TaskOption::AfterFailure => members["after_failure"] = "hook".into(),
            TaskOption::None | TaskOption::Retries | TaskOption::StartWithin => {}
        }
        if self.cell.option == TaskOption::Retries || exceptions::applies(Treatment::AddRetries, self.cell) {
            members["policy"]["max_retries"] = 3.into();
        }

        if job.name == SUBJECT {
            let receive = |as_number| json!([{"receive": "news", "topic": "news", "as_number": as_number}]);
            self.insert_message(&mut members["payload"], json!({"version": {"1": receive(true), "2": receive(false)}}));
        }
        members
    }

    /// If the event has a message, adds its line or its value before those of the last two steps.
    fn insert_message(&self, list: &mut Value, item: Value) {
        if self.cell.event == Event::RolloutNewMessage && self.subject.steps() > 0 {
            let list = list.as_array_mut().expect("a workflow has a list of lines, and returns their values");
            list.insert(list.len() - 2, item);
        }
    }

    fn expected(&self) -> Value {
        let Cell { event, work, option } = self.cell;
        let jobs = self.jobs();
        let mut states: BTreeMap<_, _> = jobs.iter().map(|job| (job.name, "completed")).collect();
        // An undo or a failure hook would record an effect that is not in this list.
        let mut effects: BTreeMap<_, _> = jobs.iter().flat_map(|job| job.effects(interruptions(event))).collect();
        let mut keys = self.subject.steps();
        let mut children = usize::from(work == Work::Workflow);
        match event {
            Event::NeighbourCrashes => _ = states.insert("neighbour", "failed"),
            Event::NeighbourBlocks => _ = states.insert("neighbour", "completed"),
            Event::CancelAndResubmit => {
                states.insert(CANCELLED, "cancelled");
                effects.extend(Job { name: CANCELLED, work }.effects_if_cancelled());
                // A cancelled workflow has run all steps but the last, and has a child and an undo.
                keys += self.subject.steps().saturating_sub(1);
                children *= 3;
            }
            _ => {}
        }

        let mut result = self.subject.result();
        self.insert_message(&mut result, MESSAGE.into());
        let mut expected = json!({
            "states": states, "result": result, "only": effects, "distinct_keys": keys,
            "executions": states.len() + children,
        });

        if !self.rivals.is_empty() {
            expected["most_at_gates"]["a/"] = 1.into();
        }
        if option == TaskOption::Quota {
            expected["most_at_gates"]["/"] = QUOTA_TOTAL.into();
        }
        if work == Work::Actor || option == TaskOption::Ordered {
            expected["order"] = json!([self.subject.effect("end"), self.rivals[0].effect("start")]);
        }
        if work == Work::Actor {
            expected["items"] = json!({"a": [SUBJECT, self.rivals[0].name]});
        }
        expected
    }
}
