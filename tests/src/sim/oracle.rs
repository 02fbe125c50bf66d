//! Checks that every acknowledged change is in the store and that every guarantee was kept.

mod calls;
mod flows;
mod journals;
mod streams;
mod waits;

use super::judge::{self, Judged, Setting};
use super::kept;
use super::world::PARTITIONS;
use flows::FlowsOracle;
use leasehold_backend::{Backend, LoggedEvent, PAGE_MAX};
use leasehold_contract::{CreateExecution, FenceTriple};
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::{ExecutionId, LeaseId, SuspensionId};
use leasehold_core::log::Notice;
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_core::state::TerminalOutcome;
use leasehold_core::time::TimestampMs;
use leasehold_generators::{KnownWaitpoint, arguments::LASTING_KEY};
use std::collections::{BTreeMap, BTreeSet};
use waits::WaitsOracle;

/// Everything that was acknowledged.
#[derive(Debug, Default)]
pub struct Oracle {
    created: BTreeSet<ExecutionId>,
    left: BTreeMap<ExecutionId, String>,
    by_key: BTreeMap<String, BTreeSet<ExecutionId>>,
    claimed: BTreeMap<LeaseId, (ExecutionId, FenceTriple)>,
    promised: BTreeMap<LeaseId, TimestampMs>,
    released: BTreeMap<LeaseId, &'static str>,
    cancelled: BTreeSet<ExecutionId>,
    /// The groups for which a cancel was sent. It may have taken effect even if its response was lost.
    cancelled_groups: BTreeSet<String>,
    replayed: BTreeMap<ExecutionId, u32>,
    tokens: Vec<KnownWaitpoint>,
    /// Suspensions for which an idempotency key stands.
    keyed: BTreeSet<SuspensionId>,
    stepped_back: bool,
    /// Of waitpoints and signals.
    waits: WaitsOracle,
    /// Of flows.
    flows: FlowsOracle,
    streams: streams::StreamsOracle,
    journals: journals::JournalsOracle,
}

impl Oracle {
    /// Notes a step back of the clock. Rules that compare dates are not judged then.
    pub fn step_back(&mut self) {
        (self.stepped_back, self.waits.stepped_back) = (true, true);
    }

    /// A create was acknowledged.
    fn created(&mut self, id: ExecutionId, args: &CreateExecution) {
        self.created.insert(id);
        if let Some(key) = lasting_key(args) {
            self.by_key.entry(format!("{key} of {}", args.execution_kind)).or_default().insert(id);
            self.by_key.entry(key).or_default().insert(id);
        }
    }

    /// An outside writer left a create in the inbox. It is as good as an
    /// acknowledged one, except that its key may stand for another execution,
    /// of which nobody may have heard. If that is of another kind, both are stored.
    pub fn left(&mut self, id: ExecutionId, args: &CreateExecution) {
        match lasting_key(args) {
            None => self.created(id, args),
            Some(key) => drop(self.left.insert(id, format!("{key} of {}", args.execution_kind))),
        }
    }

    /// Compares what was acknowledged with the store, in which every execution
    /// has ended.
    pub async fn judge(&self, backend: &dyn Backend, cascades_fit: bool, judged: &mut Judged) -> Vec<String> {
        let log = read_log(backend, PARTITIONS).await;
        let mut found = self.judge_executions(backend, &log).await;
        let executions = kept::executions(backend, PARTITIONS).await;
        found.extend(self.waits.judge(backend, &log, &executions, judged).await);
        found.extend(self.streams.judge(backend).await);
        found.extend(self.journals.judge(backend, &executions).await);
        let flows = kept::flows(backend, PARTITIONS).await;
        found.extend(self.flows.judge(&flows));
        for flow in &flows {
            // The interpreter needs the date of the seal.
            let cascades_fit = cascades_fit && !self.stepped_back;
            let interfered = self.flows.was_interfered_with(flow.flow.flow_id);
            found.extend(judge::judge(flow, &executions, &log, Setting { cascades_fit, interfered }, judged));
        }
        found
    }

    async fn judge_executions(&self, backend: &dyn Backend, log: &[LoggedEvent]) -> Vec<String> {
        let mut found = Vec::new();
        let stored: BTreeSet<_> = final_states(backend).await.into_iter().map(|(id, _)| id).collect();
        let mut by_key = self.by_key.clone();
        for (id, key) in &self.left {
            let ids = by_key.entry(key.clone()).or_default();
            ids.extend(stored.contains(id).then_some(*id));
        }
        for (key, ids) in by_key {
            if ids.len() > 1 {
                found.push(format!("the key {key} stands for {} executions", ids.len()));
            }
        }
        for entry in backend.inbox(None, PAGE_MAX).await.expect("nothing goes wrong here") {
            found.push(format!("{}: entry {} is still in the inbox", entry.execution, entry.number));
        }
        for id in self.created.difference(&stored) {
            // A closed lane refuses what an outside writer has left, and logs that.
            let mut facts =
                log.iter().filter(|logged| logged.event.execution_id == *id).flat_map(|logged| &logged.event.facts);
            if facts
                .any(|fact| matches!(fact, Fact::CreateRefused { message, .. } if message.contains("no submissions")))
            {
                continue;
            }
            found.push(format!("{id}: its creation was acknowledged and it does not exist"));
        }
        let mut opened = BTreeSet::new();
        let mut ended: BTreeMap<LeaseId, Vec<String>> = BTreeMap::new();
        let mut ended_by_group = BTreeSet::new();
        let mut cancelled = BTreeSet::new();
        let mut of_first_attempts = BTreeSet::new();
        let mut replays: BTreeMap<ExecutionId, u32> = BTreeMap::new();
        for logged in log {
            let event = &logged.event;
            for fact in &event.facts {
                if let Fact::Lease { lease_id, attempt_index, .. } = fact
                    && attempt_index.0 == 0
                {
                    of_first_attempts.insert(*lease_id);
                }
                match fact {
                    Fact::Lease { what, lease_id, .. } => match what {
                        LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. } => {
                            opened.insert(*lease_id);
                        }
                        LeaseFact::Released { reason } => {
                            ended.entry(*lease_id).or_default().push(reason.clone());
                            if event.notices.iter().any(is_cancel_by_group) {
                                ended_by_group.insert(*lease_id);
                            }
                        }
                        LeaseFact::Expired if !self.stepped_back => {
                            if let Some(until) = self.promised.get(lease_id).filter(|until| event.at < **until) {
                                found.push(format!(
                                    "{}: lease {lease_id} was promised until {until} and lapsed at {}",
                                    event.execution_id, event.at
                                ));
                            }
                        }
                        LeaseFact::Expired | LeaseFact::Renewed | LeaseFact::Revoked { .. } => {}
                    },
                    Fact::Completed { outcome: TerminalOutcome::Cancelled, .. } => {
                        cancelled.insert(event.execution_id);
                    }
                    Fact::Replayed { .. } => *replays.entry(event.execution_id).or_default() += 1,
                    Fact::Completed { .. }
                    | Fact::PriorityChanged { .. }
                    | Fact::CreateRefused { .. }
                    | Fact::SignalDelivered { .. } => {}
                }
            }
        }
        // The first attempt of an actor's message has no openings in the log. Its record or a later fact shows them.
        let executions = kept::executions(backend, PARTITIONS).await;
        for (lease, (id, _)) in &self.claimed {
            if let Some(message) =
                executions.get(id).filter(|one| matches!(one.message(), Ok(Some(link)) if link.is_actor))
            {
                let former = backend.list_attempts(*id, None, 1).await.expect("nothing goes wrong here");
                let first = former.first().map(AsRef::as_ref).or(message.attempt.as_deref());
                let stored = first.filter(|first| first.index.0 == 0 && first.lease_id == *lease);
                if stored.is_some() || of_first_attempts.contains(lease) {
                    opened.insert(*lease);
                }
                if stored.is_some_and(|first| first.lifecycle == leasehold_core::state::AttemptLifecycle::EndedSuccess)
                {
                    ended.entry(*lease).or_default().push("completed".to_owned());
                }
            }
            if !opened.contains(lease) {
                found.push(format!("{id}: lease {lease} was handed out and is not in the log"));
            }
        }
        for (lease, how) in &self.released {
            // A failure that finds the execution failed already, under the
            // same lease, is told that it has failed: by too many reclaims, or
            // by the deadline of a suspension nobody had heard of.
            // The failure of a task whose group is being cancelled gets the same response, and is stored as that cancel.
            let execution = self.claimed.get(lease).and_then(|(id, _)| executions.get(id));
            let is_group_cancel =
                ended_by_group.contains(lease) && execution.is_some_and(|one| self.has_cancelled_group_of(one));
            let failed_otherwise = |reason: &String| {
                matches!(&**reason, "max_reclaims_exceeded" | "suspend") || (is_group_cancel && reason == "cancelled")
            };
            let fits = |reason: &String| reason == how || (*how == "failed_terminal" && failed_otherwise(reason));
            if !ended.get(lease).is_some_and(|reasons| reasons.iter().any(fits)) {
                found.push(format!("lease {lease}: its end ({how}) was acknowledged and is not in the log"));
            }
        }
        for id in self.cancelled.difference(&cancelled) {
            found.push(format!("{id}: its cancellation was acknowledged and is not in the log"));
        }
        for (id, count) in &self.replayed {
            let logged = replays.get(id).copied().unwrap_or(0);
            if logged < *count {
                found.push(format!("{id}: {count} replays were acknowledged and {logged} are in the log"));
            }
        }
        found
    }

    fn has_cancelled_group_of(&self, execution: &Execution) -> bool {
        let group = execution.group().expect("the group can be read");
        group.is_some_and(|(name, _)| self.cancelled_groups.contains(&name))
    }
}

fn is_cancel_by_group(notice: &Notice) -> bool {
    matches!(notice, Notice::CancelRequested { source, .. } if source == "group")
}

/// Returns the namespace and idempotency key of a create, if the key lasts throughout the program.
fn lasting_key(args: &CreateExecution) -> Option<String> {
    let key = args.idempotency_key.as_ref().filter(|key| key.starts_with(LASTING_KEY))?;
    Some(format!("{}/{key}", args.namespace))
}

/// The log of each partition, one after another.
pub async fn read_log(backend: &dyn Backend, partitions: u16) -> Vec<LoggedEvent> {
    let mut log = Vec::new();
    for partition in 0..partitions {
        let mut after = None;
        loop {
            let page = backend
                .read_events(Partition::flow(partition), after, PAGE_MAX)
                .await
                .expect("nothing goes wrong here");
            after = page.last().map(|event| event.id);
            let end = page.len() < PAGE_MAX;
            log.extend(page);
            if end {
                break;
            }
        }
    }
    log
}

/// Every execution in the store with its public state.
pub async fn final_states(backend: &dyn Backend) -> Vec<(ExecutionId, &'static str)> {
    let executions = kept::executions(backend, PARTITIONS).await;
    executions.into_iter().map(|(id, execution)| (id, execution.vector().public_state().as_str())).collect()
}
