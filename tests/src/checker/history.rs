//! Folds the events of each execution into a history and compares it with the record.

use super::contents::{Contents, Stored};
use super::journals::Journals;
use super::thinned::Thinned;
use super::{Assumptions, Report, Rule};
use leasehold_core::event::{Event, Fact, LeaseFact, UNCLAIMED};
use leasehold_core::ids::{AttemptId, AttemptIndex, ExecutionId, LeaseEpoch, LeaseId, WorkerInstanceId};
use leasehold_core::record::Attempt;
use leasehold_core::state::{OwnershipState, TerminalOutcome};
use leasehold_core::steps::{EntryKind, StepEntry};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use uuid::Uuid;

/// A lease as the log tells it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Told {
    lease_id: LeaseId,
    lease_epoch: LeaseEpoch,
    attempt_index: AttemptIndex,
    attempt_id: AttemptId,
    worker_instance_id: WorkerInstanceId,
}

/// A lease and what became of it.
#[derive(Clone, Debug)]
struct Lease {
    told: Told,
    expired: bool,
    revoked: bool,
    released: bool,
}

/// The history of one execution, derived from its events.
#[derive(Default)]
struct History {
    thinned: Thinned,
    leases: Vec<Lease>,
    /// Leases that were given back together with the attempts that they began.
    withdrawn: Vec<Lease>,
    /// The last one issued.
    epoch: LeaseEpoch,
    /// Not told of again before a replay.
    ended: bool,
    completions: u32,
    outcome: Option<TerminalOutcome>,
    replays: u32,
    /// The times of those in a row.
    reclaims: Vec<(TimestampMs, LeaseEpoch)>,
    /// The times of those since the last replay.
    retries: Vec<TimestampMs>,
    priority: Option<i32>,
}

/// Checks the log of a partition.
pub fn check(contents: &Contents, journals: &Journals, assumptions: Assumptions, report: &mut Report) {
    let histories = contents.executions.iter().map(|(id, stored)| {
        let thinned = Thinned::of(stored, journals.get(id).and_then(|entries| entries.first()), assumptions);
        (*id, History { thinned, ..History::default() })
    });
    let mut histories: BTreeMap<Uuid, History> = histories.collect();
    let mut last: Option<TimestampMs> = None;
    for logged in &contents.events {
        let event = &logged.event;
        let id = event.execution_id;
        let in_order = assumptions.clock_stepped_back || last.is_none_or(|last| last <= event.at);
        report
            .ensure(in_order, id, Rule::EventTime, || format!("{:?} at {} after one at {last:?}", logged.id, event.at));
        last = last.max(Some(event.at));
        let known = contents.executions.get(&id.uuid()).is_some_and(|stored| stored.execution.id == id);
        // What was refused at the inbox never became anything.
        let refused = event.facts.iter().all(|fact| matches!(fact, Fact::CreateRefused { .. }));
        report.ensure(known || refused, id, Rule::EventSubject, || format!("{:?} is about it", logged.id));
        if !contents.may_lack_events(id.uuid(), assumptions) {
            histories.entry(id.uuid()).or_default().follow(event, report);
        }
    }
    for (id, stored) in &contents.executions {
        if !contents.may_lack_events(*id, assumptions) {
            let mut history = histories.remove(id).unwrap_or_default();
            // The first lease of a message that still runs has left no fact yet.
            if let Some([opening, _]) = history.thinned.unseen_lease().filter(|_| stored.execution.lease.is_some()) {
                let execution = &stored.execution;
                history.follow(
                    &Event { execution_id: execution.id, at: execution.last_mutation_at, facts: vec![opening] },
                    report,
                );
            }
            let entries = journals.get(id).map_or(&[][..], Vec::as_slice);
            history.compare(stored, report);
            history.compare_retries(stored, entries, assumptions, report);
            history.compare_lease(stored, report);
            history.compare_attempts(stored, report);
            history.compare_reclaims(stored, entries, assumptions, report);
        }
    }
}

impl History {
    fn follow(&mut self, event: &Event, report: &mut Report) {
        let id = event.execution_id;
        for fact in &self.thinned.restore(event) {
            let revives = matches!(fact, Fact::Replayed { .. });
            let anytime = matches!(fact, Fact::Completed { .. } | Fact::CreateRefused { .. });
            report.ensure(self.ended == revives || anytime, id, Rule::AfterEnd, || {
                format!("{} while it {}", fact.kind(), if self.ended { "was over" } else { "was not over" })
            });
            match fact {
                Fact::Lease { what, lease_id, lease_epoch, attempt_index, attempt_id, worker_instance_id } => {
                    let told = Told {
                        lease_id: *lease_id,
                        lease_epoch: *lease_epoch,
                        attempt_index: *attempt_index,
                        attempt_id: *attempt_id,
                        worker_instance_id: worker_instance_id.clone(),
                    };
                    self.lease(event, what, told, report);
                }
                Fact::Completed { outcome, .. } => self.complete(id, *outcome, report),
                Fact::PriorityChanged { old, new } => {
                    report.ensure(self.priority.is_none_or(|known| known == *old), id, Rule::Priority, || {
                        format!("a change from {old} where {:?} was told", self.priority)
                    });
                    self.priority = Some(*new);
                }
                Fact::Replayed { replay_count, .. } => {
                    self.replays += 1;
                    self.retries.clear();
                    self.reclaims.clear();
                    self.ended = false;
                    report.ensure(*replay_count == self.replays, id, Rule::ReplayCount, || {
                        format!("replay {replay_count} is told as number {}", self.replays)
                    });
                }
                Fact::CreateRefused { .. } | Fact::SignalDelivered { .. } => {}
            }
        }
    }

    fn complete(&mut self, id: ExecutionId, outcome: TerminalOutcome, report: &mut Report) {
        report.ensure(!self.ended, id, Rule::CompletionCount, || format!("{outcome} after it was over"));
        let over = self.leases.last().is_none_or(|lease| lease.released);
        report.ensure(over, id, Rule::LeaseClosing, || "it ended and its lease was not given back".to_owned());
        self.completions += 1;
        self.outcome = Some(outcome);
        self.ended = true;
    }

    fn lease(&mut self, event: &Event, what: &LeaseFact, told: Told, report: &mut Report) {
        let id = event.execution_id;
        if matches!(what, LeaseFact::Released { reason } if reason == "failed_retry_scheduled") {
            self.retries.push(event.at);
        }
        if matches!(what, LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. }) {
            return self.open(event, what, told, report);
        }
        let Some(lease) = self.leases.last_mut().filter(|lease| lease.told.lease_id == told.lease_id) else {
            return report.add(Some(id), Rule::LeaseOpening, format!("{} of {} unopened", what.kind(), told.lease_id));
        };
        report.ensure(lease.told == told, id, Rule::LeaseOpening, || {
            format!("{} tells {told:?}, the opening told {:?}", what.kind(), lease.told)
        });
        let lost = lease.expired || lease.revoked;
        let allowed = !lease.released && (!lost || matches!(what, LeaseFact::Released { .. }));
        report.ensure(allowed, id, Rule::LeaseClosing, || format!("{} of {lease:?}", what.kind()));
        match what {
            LeaseFact::Expired => lease.expired = true,
            LeaseFact::Revoked { .. } => lease.revoked = true,
            LeaseFact::Released { reason } => {
                lease.released = true;
                let before = self.leases.iter().rev().nth(1);
                if reason == UNCLAIMED && before.is_none_or(|before| before.told.attempt_id != told.attempt_id) {
                    if before.is_some_and(|before| !before.released) {
                        self.reclaims.pop();
                    }
                    self.withdrawn.extend(self.leases.pop());
                }
            }
            _ => {}
        }
    }

    fn open(&mut self, event: &Event, what: &LeaseFact, told: Told, report: &mut Report) {
        let id = event.execution_id;
        let same = |lease: &&Lease| lease.told.lease_id == told.lease_id || lease.told.lease_epoch == told.lease_epoch;
        let twice = self.leases.iter().chain(&self.withdrawn).find(same);
        report.ensure(twice.is_none(), id, Rule::LeaseIdentity, || format!("{told:?} after {twice:?}"));
        let last = self.leases.last();
        let epoch = std::mem::replace(&mut self.epoch, told.lease_epoch);
        report.ensure(epoch.next() == told.lease_epoch, id, Rule::LeaseIdentity, || {
            format!("epoch {} after epoch {epoch}", told.lease_epoch)
        });
        let follows = match (what, last) {
            (LeaseFact::Reclaimed { old_lease_epoch }, Some(last)) => {
                self.reclaims.push((event.at, *old_lease_epoch));
                *old_lease_epoch == last.told.lease_epoch && (last.expired || last.revoked) && !last.released
            }
            (LeaseFact::Reclaimed { .. }, None) => false,
            (_, last) => {
                self.reclaims.clear();
                last.is_none_or(|last| last.released)
            }
        };
        report.ensure(follows, id, Rule::LeaseSuccession, || format!("{what:?} after {last:?}"));
        let reclaims = matches!(what, LeaseFact::Reclaimed { .. });
        let attempt = match last.map(|last| &last.told) {
            None => told.attempt_index == AttemptIndex(0),
            Some(last) if last.attempt_id == told.attempt_id => last.attempt_index == told.attempt_index && !reclaims,
            Some(last) => {
                last.attempt_index.next() == told.attempt_index
                    && self.leases.iter().all(|lease| lease.told.attempt_id != told.attempt_id)
            }
        };
        report.ensure(attempt, id, Rule::AttemptHistory, || format!("{told:?} after {last:?}"));
        self.leases.push(Lease { told, expired: false, revoked: false, released: false });
    }

    fn compare(&self, stored: &Stored, report: &mut Report) {
        let execution = stored.execution.as_ref();
        let id = execution.id;
        let vector = execution.vector();
        let ends = execution.replay_count.saturating_add(u32::from(vector.is_terminal()));
        report.ensure(self.completions == ends, id, Rule::CompletionCount, || {
            format!("{} ends told, {ends} by the record", self.completions)
        });
        report.ensure(
            !vector.is_terminal() || self.outcome.is_none_or(|told| told == vector.terminal_outcome()),
            id,
            Rule::CompletionOutcome,
            || format!("{:?} told, {} stored", self.outcome, vector.terminal_outcome()),
        );
        let (told, counted) = (self.replays, execution.replay_count);
        report.ensure(told == counted, id, Rule::ReplayCount, || format!("{told} told, {counted} counted"));
        report.ensure(self.priority.is_none_or(|told| told == execution.priority), id, Rule::Priority, || {
            format!("{:?} told, {} stored", self.priority, execution.priority)
        });
    }

    /// A restart resets the retries. It has no event, so only its time places it among them.
    fn compare_retries(&self, stored: &Stored, entries: &[StepEntry], assumptions: Assumptions, report: &mut Report) {
        let (all, counted) = (self.retries.len(), stored.execution.retry_count as usize);
        let since = |from: TimestampMs| self.retries.iter().filter(|at| **at >= from).count();
        let told = match entries.iter().rfind(|entry| entry.floor.is_some()) {
            None => all..=all,
            Some(_) if assumptions.clock_stepped_back => 0..=all,
            Some(restart) => since(restart.at.plus(1))..=since(restart.at),
        };
        let id = stored.execution.id;
        report.ensure(told.contains(&counted), id, Rule::RetryCount, || format!("{told:?} told, {counted} counted"));
    }

    /// A stored result ends a row of reclaims. It has no event, so only its time places it among them.
    fn compare_reclaims(&self, stored: &Stored, entries: &[StepEntry], assumptions: Assumptions, report: &mut Report) {
        let (all, counted) = (self.reclaims.len(), stored.execution.lease_reclaim_count as usize);
        let count =
            |is_later: &dyn Fn(TimestampMs) -> bool| self.reclaims.iter().filter(|(at, _)| is_later(*at)).count();
        let is_reset = |entry: &&StepEntry| entry.kind == EntryKind::Result || entry.floor.is_some();
        let after = |last: Option<&StepEntry>| match last {
            None => all..=all,
            Some(_) if assumptions.clock_stepped_back => 0..=all,
            // A restart may have deleted a result.
            Some(last) if last.floor.is_some() => count(&|at| at > last.at)..=all,
            Some(last) => count(&|at| at > last.at)..=count(&|at| at >= last.at),
        };
        // A lingering lease stores its results after the end, which leaves the count as it is.
        let is_cut_off = matches!(self.outcome, Some(TerminalOutcome::Cancelled | TerminalOutcome::Expired));
        let end = stored.execution.completed_at.filter(|_| is_cut_off);
        let before_end = entries.iter().filter(is_reset).rfind(|entry| end.is_none_or(|end| entry.at < end));
        // The record names only the last lapse that an outage has caused. Earlier ones may have been such too.
        let excused = stored.execution.last_excused_lapse();
        let unexcused = self.reclaims.iter().filter(|(_, lost)| Some(*lost) > excused).count();
        let told = unexcused.min(*after(entries.iter().rfind(is_reset)).start())..=*after(before_end).end();
        let id = stored.execution.id;
        report.ensure(told.contains(&counted), id, Rule::ReclaimCount, || format!("{told:?} told, {counted} counted"));
    }

    fn compare_lease(&self, stored: &Stored, report: &mut Report) {
        let execution = stored.execution.as_ref();
        let last = self.leases.last();
        let state = last.map(|last| (last.expired, last.revoked, last.released));
        let standing = match execution.vector().ownership_state() {
            OwnershipState::Leased => state == Some((false, false, false)),
            OwnershipState::LeaseExpiredReclaimable => state == Some((true, false, false)),
            OwnershipState::LeaseRevoked => state == Some((false, true, false)),
            OwnershipState::Unowned => state.is_none_or(|(_, _, released)| released),
        };
        let same = execution.lease.as_ref().is_none_or(|lease| {
            last.is_some_and(|last| {
                last.told.lease_id == lease.lease_id
                    && last.told.attempt_id == lease.attempt_id
                    && last.told.worker_instance_id == lease.worker_instance_id
            })
        });
        let agrees = self.epoch == execution.lease_epoch && standing && same;
        report.ensure(agrees, execution.id, Rule::LeaseRecord, || {
            let vector = execution.vector();
            format!("told {last:?}, stored {} {:?}", vector.ownership_state(), execution.lease)
        });
    }

    fn compare_attempts(&self, stored: &Stored, report: &mut Report) {
        let execution = stored.execution.as_ref();
        let mut told: BTreeMap<AttemptIndex, &Told> = BTreeMap::new();
        for lease in &self.leases {
            told.insert(lease.told.attempt_index, &lease.told);
        }
        let count = told.len();
        report.ensure(count == execution.total_attempt_count as usize, execution.id, Rule::AttemptHistory, || {
            format!("{count} told, {} counted", execution.total_attempt_count)
        });
        let agrees = |attempt: &Attempt| {
            told.get(&attempt.index).is_some_and(|told| {
                told.attempt_id == attempt.attempt_id
                    && told.lease_id == attempt.lease_id
                    && told.lease_epoch == attempt.lease_epoch
                    && told.worker_instance_id == attempt.worker_instance_id
            })
        };
        for attempt in stored.attempts.iter().chain(&execution.attempt) {
            report.ensure(agrees(attempt), execution.id, Rule::AttemptHistory, || {
                format!("attempt {} is stored as {} and told otherwise", attempt.index, attempt.attempt_id)
            });
        }
    }
}
