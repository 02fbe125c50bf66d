//! Restores the facts that the log leaves out of an actor's message, so that all rules judge its history.
//!
//! The engine thins only a first attempt without a journal: the openings of its leases, and the release by its
//! success. Any other fact that is missing stays missing.

use super::Assumptions;
use super::contents::Stored;
use leasehold_core::event::{Event, Fact, LeaseFact};
use leasehold_core::ids::{AttemptIndex, LeaseId};
use leasehold_core::state::TerminalOutcome;
use leasehold_core::steps::StepEntry;
use leasehold_core::time::TimestampMs;

const FIRST: AttemptIndex = AttemptIndex(0);

#[derive(Default)]
pub(super) struct Thinned {
    /// True while the next lease may lack its opening.
    applies: bool,
    /// The time from which the execution certainly has a journal.
    journal_from: Option<TimestampMs>,
    /// The release of the last lease of the first attempt, as the record has it.
    stored: Option<Fact>,
    last_lease: Option<LeaseId>,
}

fn opening(of: &Fact) -> Fact {
    let mut fact = of.clone();
    if let Fact::Lease { what, .. } = &mut fact {
        *what = LeaseFact::Acquired { reason: None };
    }
    fact
}

impl Thinned {
    pub fn of(stored: &Stored, first_entry: Option<&StepEntry>, assumptions: Assumptions) -> Self {
        let mut attempts = stored.attempts.iter().chain(&stored.execution.attempt);
        Self {
            applies: matches!(stored.execution.message(), Ok(Some(message)) if message.is_actor),
            journal_from: first_entry.filter(|_| !assumptions.clock_stepped_back).map(|entry| entry.at.plus(1)),
            stored: attempts.find(|attempt| attempt.index == FIRST).map(|attempt| Fact::Lease {
                what: LeaseFact::Released { reason: "completed".to_owned() },
                lease_id: attempt.lease_id,
                lease_epoch: attempt.lease_epoch,
                attempt_index: FIRST,
                attempt_id: attempt.attempt_id,
                worker_instance_id: attempt.worker_instance_id.clone(),
            }),
            last_lease: None,
        }
    }

    /// Returns the facts of an event with those that were left out before them.
    pub fn restore(&mut self, event: &Event) -> Vec<Fact> {
        let has_journal = self.journal_from.is_some_and(|from| from <= event.at);
        let mut facts = Vec::new();
        for fact in &event.facts {
            match fact {
                Fact::Lease { what: LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. }, .. } => {
                    self.applies = false;
                }
                Fact::Completed { outcome: TerminalOutcome::Success, .. } if !has_journal => {
                    facts.extend(self.unseen_lease().into_iter().flatten());
                }
                _ => facts.extend(self.opening_before(fact)),
            }
            facts.push(fact.clone());
        }
        self.applies &= !has_journal || facts.iter().all(|fact| !matches!(fact, Fact::Lease { .. }));
        facts
    }

    /// Returns the opening and the release of the stored lease, if no fact has named it.
    pub fn unseen_lease(&mut self) -> Option<[Fact; 2]> {
        let release = self.stored.take()?;
        Some([self.opening_before(&release)?, release])
    }

    fn opening_before(&mut self, fact: &Fact) -> Option<Fact> {
        let Fact::Lease { lease_id, attempt_index: FIRST, .. } = fact else { return None };
        (self.applies && self.last_lease.replace(*lease_id) != Some(*lease_id)).then(|| opening(fact))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::ids::{ExecutionId, LeaseEpoch, WorkerInstanceId};
    use uuid::Uuid;

    /// Returns true if the lapse of a lease gets an opening.
    fn opens(thinned: &mut Thinned, attempt: u32, lease: u128) -> bool {
        let lapse = Fact::Lease {
            what: LeaseFact::Expired,
            lease_id: Uuid::from_u128(lease).into(),
            lease_epoch: LeaseEpoch(1),
            attempt_index: AttemptIndex(attempt),
            attempt_id: Uuid::nil().into(),
            worker_instance_id: WorkerInstanceId::new("worker"),
        };
        let execution_id = ExecutionId::from_parts(0, Uuid::nil());
        thinned.restore(&Event { execution_id, at: TimestampMs(5), facts: vec![lapse] }).len() == 2
    }

    #[test]
    fn only_a_first_attempt_without_a_journal_gets_its_openings_back() {
        assert!(!opens(&mut Thinned::default(), 0, 1));
        let mut brief = Thinned { applies: true, ..Thinned::default() };
        let opened = [(0, 1), (0, 1), (0, 2), (1, 3)].map(|(attempt, lease)| opens(&mut brief, attempt, lease));
        assert_eq!(opened, [true, false, true, false]);
        let mut journalled = Thinned { applies: true, journal_from: Some(TimestampMs(1)), ..Thinned::default() };
        assert_eq!([1, 2].map(|lease| opens(&mut journalled, 0, lease)), [true, false]);
    }
}
