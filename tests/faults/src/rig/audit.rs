//! Compares the ledger of a load with the records and the events in the store.

use super::contents;
use super::ledger::{Change, Entry, Outcome};
use super::work::{self, Kind, LANE};
use crate::Fallible;
use leasehold_backend::Backend;
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::{BlobKey, BlobKind, ResultRef};
use leasehold_core::state::{PublicState, TerminalOutcome};
use leasehold_tests::checker;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// An execution as its record and its events show it.
#[derive(Clone, Debug, Default)]
struct Found {
    /// `None` if it has events and no record.
    state: Option<PublicState>,
    payload: String,
    result: Option<String>,
    ends: usize,
    cancellations: usize,
    replays: usize,
    /// The epoch of each lease, with the time at which it lapsed if it did.
    leases: BTreeMap<u64, Option<i64>>,
    completed: BTreeSet<u64>,
    failed: BTreeSet<u64>,
}

impl Found {
    fn follow(&mut self, at: i64, fact: Fact) {
        match fact {
            Fact::Lease { what, lease_epoch, .. } => match what {
                LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. } => _ = self.leases.insert(lease_epoch.0, None),
                LeaseFact::Expired => _ = self.leases.entry(lease_epoch.0).and_modify(|lapsed| *lapsed = Some(at)),
                LeaseFact::Released { reason } if reason == "completed" => _ = self.completed.insert(lease_epoch.0),
                LeaseFact::Released { reason } if reason.starts_with("failed_") => {
                    _ = self.failed.insert(lease_epoch.0);
                }
                _ => {}
            },
            Fact::Completed { outcome, .. } => {
                self.ends += 1;
                self.cancellations += usize::from(outcome == TerminalOutcome::Cancelled);
            }
            Fact::Replayed { .. } => self.replays += 1,
            _ => {}
        }
    }

    fn shows(&self, change: Change) -> bool {
        match change {
            Change::Created { number, .. } => self.payload == number.to_string(),
            Change::Leased { epoch, expires_at } => {
                self.leases.get(&epoch).is_some_and(|lapsed| lapsed.is_none_or(|at| at >= expires_at))
            }
            Change::Completed { epoch } => self.completed.contains(&epoch),
            Change::Failed { epoch } => self.failed.contains(&epoch),
            Change::Signalled => self.result == Some(work::signal_result(&self.payload, true)),
            Change::Cancelled => self.cancellations > 0,
            Change::Replayed => self.replays > 0,
        }
    }

    /// Returns true if state and result are those of its kind, or those that the load has asked for.
    fn is_as_planned(&self, id: ExecutionId, kind: Kind, plan: &Plan) -> bool {
        let is_asked = |change| plan.changes.contains(&change);
        let (state, result) = match kind {
            _ if self.state == Some(PublicState::Cancelled) => (PublicState::Cancelled, None),
            Kind::Doomed => (PublicState::Failed, None),
            Kind::Manual => {
                (PublicState::Completed, self.completed.last().map(|epoch| work::manual_result(id, *epoch)))
            }
            Kind::Signalled => {
                (PublicState::Completed, Some(work::signal_result(&self.payload, self.shows(Change::Signalled))))
            }
            _ => (PublicState::Completed, Some(self.payload.clone())),
        };
        let is_explained = |change| !self.shows(change) || is_asked(change);
        (self.state, &self.result) == (Some(state), &result)
            && (state != PublicState::Cancelled || self.cancellations > 0)
            && [Change::Signalled, Change::Cancelled, Change::Replayed].into_iter().all(is_explained)
            && self.replays >= plan.replays
    }
}

/// An execution as the ledger shows it.
#[derive(Debug, Default)]
struct Plan {
    /// Its kind and its number.
    submission: Option<(Kind, u64)>,
    /// All that was acknowledged or requested.
    changes: Vec<Change>,
    /// The acknowledged replays that the store must have kept.
    replays: usize,
}

/// The fate of every execution of a load.
#[derive(Debug, Default)]
pub struct Audit {
    /// For each kind: executions acknowledged, lost, ended as planned and ended once for each run, and their claims.
    rows: BTreeMap<Kind, [usize; 5]>,
    /// The acknowledged changes by operation.
    changes: BTreeMap<&'static str, usize>,
    /// The acknowledged changes that the store was allowed to lose, and did.
    pub(crate) lost: u64,
    pub(crate) checked: checker::Report,
    pub(crate) problems: Vec<String>,
}

impl Audit {
    /// Reads a store that no node serves, runs the store checker on it, and closes it.
    pub(crate) async fn run(store: Arc<dyn Backend>, config: PartitionConfig, ledger: &[Entry]) -> Fallible<Self> {
        let mut audit = Self::compare(ledger, read(&*store, config.num_flow_partitions).await?);
        audit.checked = checker::check_store(&*store, config.num_flow_partitions).await;
        audit.problems.extend(audit.checked.violations.iter().map(ToString::to_string));
        store.close().await;
        Ok(audit)
    }

    fn compare(ledger: &[Entry], mut stored: BTreeMap<ExecutionId, Found>) -> Self {
        let (mut audit, mut submissions) = (Self::default(), BTreeMap::new());
        for (id, plan) in audit.check_entries(ledger, &stored) {
            let Some((kind, number)) = plan.submission else { continue };
            let [acknowledged, lost, as_planned, ended_once, claims] = audit.rows.entry(kind).or_default();
            *acknowledged += 1;
            let Some(found) = stored.remove(&id) else {
                *lost += 1;
                continue;
            };
            let (is_as_planned, has_ended_once) =
                (found.is_as_planned(id, kind, &plan), found.ends == 1 + found.replays);
            *as_planned += usize::from(is_as_planned);
            *ended_once += usize::from(has_ended_once);
            *claims += found.leases.len();
            if !is_as_planned || !has_ended_once {
                audit.problems.push(format!("{id} has not ended once and as planned: {found:?}, {plan:?}"));
            }
            // The members of a flow share a number, and so do some probed executions.
            if !matches!(kind, Kind::Member | Kind::Probed)
                && let Some(other) = submissions.insert(number, id)
            {
                audit.problems.push(format!("submission {number} made two executions: {other} and {id}"));
            }
        }
        // The clients repeat each create until it is acknowledged.
        audit.problems.extend(stored.iter().map(|(id, found)| format!("{id} was never acknowledged: {found:?}")));
        audit.problems.extend(audit.rows.is_empty().then(|| "nothing was acknowledged".to_owned()));
        audit
    }

    /// Looks for each acknowledged change in the store. Returns the entries by execution.
    fn check_entries(
        &mut self,
        ledger: &[Entry],
        stored: &BTreeMap<ExecutionId, Found>,
    ) -> BTreeMap<ExecutionId, Plan> {
        let mut plans = BTreeMap::<_, Plan>::new();
        for entry in ledger {
            match entry.outcome {
                Outcome::Acknowledged(id, change) => {
                    *self.changes.entry(entry.op).or_default() += 1;
                    let plan = plans.entry(id).or_default();
                    plan.changes.push(change);
                    plan.replays += usize::from(change == Change::Replayed && !entry.may_be_lost);
                    if let Change::Created { kind, number, .. } = change {
                        plan.submission = Some((kind, number));
                    }
                    match stored.get(&id) {
                        Some(found) if found.shows(change) => {}
                        _ if entry.may_be_lost => self.lost += 1,
                        found => self.problems.push(format!("LOST {entry:?}; the store has {found:?}")),
                    }
                }
                Outcome::Requested(id, change) => plans.entry(id).or_default().changes.push(change),
                Outcome::Denied(_) if entry.may_be_lost => {}
                Outcome::Denied(_) | Outcome::Fault(_) => self.problems.push(format!("{entry:?}")),
                Outcome::Unknown | Outcome::Retried(_) | Outcome::Refused(_) => {}
            }
        }
        plans
    }

    /// Fails unless all that was acknowledged is in a sound store, and every execution has ended once and as planned.
    pub fn verdict(&self) -> Fallible {
        super::verdict(&self.problems)
    }
}

impl fmt::Display for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  kind       acknowledged   lost  ended as planned  ended once   claims")?;
        let all: [usize; 5] = std::array::from_fn(|column| self.rows.values().map(|row| row[column]).sum());
        for (name, row) in self.rows.iter().map(|(kind, row)| (kind.as_str(), *row)).chain([("all", all)]) {
            let [acknowledged, lost, as_planned, ended_once, claims] = row;
            writeln!(f, "  {name:<10} {acknowledged:>12} {lost:>6} {as_planned:>17} {ended_once:>11} {claims:>8}")?;
        }
        writeln!(f, "  acknowledged changes: {:?}", self.changes)?;
        let checker::Report { executions, events, violations, .. } = &self.checked;
        write!(f, "  store checker: {executions} executions, {events} events, {} violations", violations.len())
    }
}

/// Returns the executions of the load, and any that have events without a record.
async fn read(store: &dyn Backend, partitions: u16) -> Fallible<BTreeMap<ExecutionId, Found>> {
    let mut all = BTreeMap::<_, Found>::new();
    for (id, at, fact) in contents::facts(store, partitions).await? {
        all.entry(id).or_default().follow(at.0, fact);
    }
    for execution in contents::executions(store, partitions).await? {
        if execution.lane_id.as_str().split('/').next() != Some(LANE) {
            all.remove(&execution.id);
            continue;
        }
        let key = BlobKey { execution: execution.id.uuid(), kind: BlobKind::Payload };
        let payload = store.load(execution.id.home(), &[], &[key]).await?.blobs.into_iter().flatten().next();
        let found = all.entry(execution.id).or_default();
        found.state = Some(execution.vector().public_state());
        found.payload = String::from_utf8_lossy(payload.as_deref().unwrap_or_default()).trim_end().into();
        // The results of the load are short enough for the record.
        found.result = execution.result.as_ref().map(|result| match result {
            ResultRef::Inline(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            ResultRef::Stored(bytes) => format!("a blob of {bytes} bytes"),
        });
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CREATED: Change = Change::Created { kind: Kind::Plain, number: 7, is_fresh: true };

    fn id(number: u128) -> ExecutionId {
        ExecutionId::from_parts(0, uuid::Uuid::from_u128(number))
    }

    fn sound() -> Found {
        let (state, leases) = (Some(PublicState::Completed), [(1, Some(50)), (2, None)].into());
        let (payload, result) = ("7".to_owned(), Some("7".to_owned()));
        Found { state, payload, result, ends: 1, leases, completed: [2].into(), ..Found::default() }
    }

    /// Returns the problems and the allowed losses, after the create of execution 1 and these further outcomes.
    fn audit(stored: &[Found], further: &[Outcome], may_be_lost: bool) -> (usize, u64) {
        let outcomes = [&[Outcome::Acknowledged(id(1), CREATED)], further].concat();
        let entry = |outcome| Entry { op: "op", sent: 0, at: 0, outcome, may_be_lost };
        let ledger: Vec<_> = outcomes.into_iter().map(entry).collect();
        let audit = Audit::compare(&ledger, (1..).map(id).zip(stored.iter().cloned()).collect());
        (audit.problems.len(), audit.lost)
    }

    #[test]
    fn a_missing_change_is_a_problem_unless_it_may_be_lost() {
        let leased = |epoch, expires_at| Change::Leased { epoch, expires_at };
        let of = |change, may_be_lost| audit(&[sound()], &[Outcome::Acknowledged(id(1), change)], may_be_lost);
        for kept in [leased(1, 50), leased(2, 99), Change::Completed { epoch: 2 }] {
            assert_eq!(of(kept, false), (0, 0), "{kept:?}");
        }
        let of_leases = [leased(1, 51), leased(3, 50), Change::Completed { epoch: 1 }, Change::Failed { epoch: 1 }];
        for missing in of_leases.into_iter().chain([Change::Signalled, Change::Cancelled, Change::Replayed]) {
            assert!(of(missing, false).0 > 0 && of(missing, true) == (0, 1), "{missing:?}");
        }
        assert_eq!([audit(&[], &[], false), audit(&[], &[], true)], [(1, 0), (0, 1)]);
    }

    #[test]
    fn each_wrong_fate_is_a_problem() {
        for wrong in [
            Found { result: Some("8".to_owned()), ..sound() },
            Found { state: None, ..sound() },
            Found { ends: 0, ..sound() },
            Found { ends: 2, ..sound() },
            Found { ends: 2, replays: 1, ..sound() },
            Found { state: Some(PublicState::Cancelled), result: None, cancellations: 1, ..sound() },
        ] {
            assert_eq!(audit(std::slice::from_ref(&wrong), &[], true), (1, 0), "{wrong:?}");
        }
        for second in [Outcome::Unknown, Outcome::Acknowledged(id(2), CREATED)] {
            assert_eq!(audit(&[sound(), sound()], &[second], false), (1, 0));
        }
        assert_eq!(Audit::compare(&[], BTreeMap::new()).problems, ["nothing was acknowledged"]);
    }

    #[test]
    fn every_acknowledged_replay_has_happened() {
        let replays = |count| vec![Outcome::Acknowledged(id(1), Change::Replayed); count];
        let problems = |count| audit(&[Found { ends: 2, replays: 1, ..sound() }], &replays(count), false).0;
        assert_eq!([1, 2].map(problems), [0, 1]);
    }

    #[test]
    fn a_loss_excuses_a_refusal_and_no_fault() {
        let failures = [Outcome::Denied(String::new()), Outcome::Fault(String::new())];
        assert_eq!([false, true].map(|may_be_lost| audit(&[sound()], &failures, may_be_lost).0), [2, 1]);
    }
}
