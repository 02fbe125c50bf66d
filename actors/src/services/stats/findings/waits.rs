//! Finds waiting work that needs attention, by applying the reasoning of `explain` to many executions at once.
//!
//! Each partition counts its waiting executions by class: their cause, lane, kind, requirements and limits. A class's
//! `Backlog` is its count and the age of its oldest execution. This check merges the classes of all nodes, reads the
//! lanes, limits and workers that they depend on, and gives each class at most one `Verdict`.

use super::wait_messages::{self, Verdict};
use super::{OP, Scope};
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::waits::{Backlog, Class};
use leasehold_contract::{EngineResult, FindingPage, ListFindings};
use leasehold_core::explain::{Cause, Offer, lack_of_workers, lane_stop};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{Budget, LimitId, Quota};
use leasehold_core::record::{LaneOrder, Record};
use leasehold_core::state::PublicState;
use std::collections::{BTreeMap, BTreeSet};

/// The name of the call between nodes.
pub(crate) const CALL: &str = "read_waits";

/// The most classes that one node reports.
const CLASSES_MAX: usize = 10_000;

/// If a lane was active in the last hour, a missing worker is reported only after this time, as it may be restarting.
const GRACE_MS: u64 = 10_000;

/// The wait for a worker after which a lane is behind.
const BEHIND_MS: u64 = 60_000;

/// The age from which an open undo is reported.
const UNDO_LATE_MS: u64 = 300_000;

/// Returns up to `CLASSES_MAX` classes from this node's partitions.
pub(crate) fn here(engine: &EngineHandle, args: &ListFindings) -> Vec<(Class, Backlog)> {
    let now = engine.env.time.now();
    let mut sums = BTreeMap::<_, Backlog>::new();
    for tally in engine.env.meters.tallies().values() {
        for (class, backlog) in tally.lock().inventory.waits.classes(args.namespace.as_ref(), now) {
            if sums.len() == CLASSES_MAX {
                break;
            }
            sums.entry(class).or_default().merge(backlog);
        }
    }
    sums.into_iter().collect()
}

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let engine = scope.engine;
    let mut args = ListFindings::default();
    let mut page = FindingPage::default();
    args.namespace = scope.namespace.cloned();
    let (mut parts, missing) = remote_calls::gather::<Vec<(Class, Backlog)>>(engine, CALL, &args).await;
    parts.push(here(engine, &args));
    if !missing.is_empty() {
        page.unchecked.push("A node has not reported its waiting work.".to_owned());
    }
    if parts.iter().any(|part| part.len() == CLASSES_MAX) {
        page.unchecked.push(format!("Only {CLASSES_MAX} combinations of lane, kind and limits were checked."));
    }

    let mut classes = BTreeMap::<_, Backlog>::new();
    for (class, backlog) in parts.into_iter().flatten() {
        classes.entry(class).or_default().merge(backlog);
    }

    let facts = Facts::read(scope, &classes).await?;
    let mut sums = BTreeMap::<_, Backlog>::new();
    for (class, backlog) in &classes {
        if let Some(verdict) = facts.judge(scope, class, *backlog) {
            sums.entry(verdict).or_default().merge(*backlog);
        }
    }

    for (verdict, backlog) in sums {
        // The caller may be restricted to one namespace, and must then not learn the name of another tenant's limit.
        let limit = verdict.limit.filter(|_| scope.namespace.is_none());
        let name = limit.and_then(|limit| facts.limits.get(&limit)?.1.as_deref());
        page.items.push(wait_messages::of_wait(verdict, backlog, name));
    }
    Ok(page)
}

/// Returns true if ready work has waited beyond the grace period, or its lane has run nothing in the last hour.
fn is_overdue(scope: Scope<'_>, class: &Class, backlog: Backlog) -> bool {
    let lanes = &scope.stats.items;
    let is_dead = |at: usize| lanes[at].last_hour.ended == 0 && lanes[at].states.get(&PublicState::Active) == Some(&0);
    let place = lanes.binary_search_by_key(&Some(&class.lane_id), |lane| lane.lane_id.as_ref());
    class.cause == Cause::Queued && (backlog.oldest_ms >= GRACE_MS || place.is_ok_and(is_dead))
}

/// The stopped lanes, the closed limits, and the workers of lanes with overdue work.
#[derive(Default)]
struct Facts {
    lanes: BTreeMap<LaneId, Cause>,
    /// The budgets and quotas that admit nothing, each with the cause and its name.
    limits: BTreeMap<LimitId, (Cause, Option<String>)>,
    workers: BTreeMap<LaneId, Vec<Offer>>,
}

impl Facts {
    async fn read(scope: Scope<'_>, classes: &BTreeMap<Class, Backlog>) -> EngineResult<Self> {
        let engine = scope.engine;
        let mut facts = Self::default();
        let mut homes = BTreeMap::<_, BTreeSet<_>>::new();
        let mut overdue = BTreeSet::new();
        for (class, backlog) in classes.iter().filter(|one| matches!(one.0.cause, Cause::Queued | Cause::LimitQueue)) {
            homes.entry(Partition::SYSTEM).or_default().insert(LaneOrder::key_of(&class.lane_id));
            for limit in &class.limits {
                homes.entry(limit.home(&engine.env.options.partitions)).or_default().insert(limit.key());
            }
            overdue.extend(is_overdue(scope, class, *backlog).then(|| class.lane_id.clone()));
        }

        for (home, keys) in homes {
            engine.read(OP, home, &Vec::from_iter(keys)).await?.iter().flatten().for_each(|record| facts.note(record));
        }

        // Reading the workers is expensive, so do it only for lanes that might lack one.
        overdue.retain(|lane| !facts.lanes.contains_key(lane));
        if !overdue.is_empty() {
            facts.workers = engine.offers_in(OP, overdue).await?;
        }
        Ok(facts)
    }

    fn note(&mut self, record: &Record) {
        if let Some(order) = record.named::<LaneOrder>() {
            self.lanes.extend(lane_stop(order.state).map(|cause| (order.lane_id.clone(), cause)));
        } else if let Some(budget) = record.named::<Budget>().filter(|budget| !budget.admits()) {
            let cause = if budget.is_stopped() { Cause::LimitStopped } else { Cause::BudgetSpent };
            self.limits.insert(LimitId::Budget(budget.id), (cause, budget.extensions.limit_name()));
        } else if let Some(quota) = record.named::<Quota>().filter(|quota| quota.is_stopped()) {
            self.limits.insert(LimitId::Quota(quota.id), (Cause::LimitStopped, quota.extensions.limit_name()));
        }
    }

    /// Returns the verdict for a class, or `None` if its wait is normal.
    fn judge(&self, scope: Scope<'_>, class: &Class, backlog: Backlog) -> Option<Verdict> {
        let of_all = |cause| Verdict { cause, lane: None, kind: None, limit: None };
        let of_lane = |cause| Verdict { lane: Some(class.lane_id.clone()), ..of_all(cause) };
        let of_kind = |cause| Verdict { kind: Some(class.kind.clone()), ..of_lane(cause) };
        match class.cause {
            Cause::Queued | Cause::LimitQueue => {}
            Cause::Unwinding => return (backlog.oldest_ms >= UNDO_LATE_MS).then(|| of_lane(Cause::Unwinding)),
            Cause::HandlerMissing | Cause::StepMisused | Cause::StepUnstored | Cause::CodecFailing => {
                return Some(of_kind(class.cause));
            }
            cause => return Some(of_all(cause)),
        }

        // Queued work may be blocked by its lane, by a limit or by a lack of workers, in that order.
        if let Some(cause) = self.lanes.get(&class.lane_id) {
            return Some(of_lane(*cause));
        }
        if let Some((limit, (cause, _))) = class.limits.iter().find_map(|limit| self.limits.get_key_value(limit)) {
            return Some(Verdict { limit: Some(*limit), ..of_all(*cause) });
        }
        let workers = self.workers.get(&class.lane_id).filter(|_| is_overdue(scope, class, backlog))?;
        match lack_of_workers(&class.lane_id, &class.kind, &class.requirements, workers) {
            Some((Cause::NoWorker, _)) => Some(of_lane(Cause::NoWorker)),
            Some((cause, _)) if cause.needs_person() => Some(of_kind(cause)),
            _ => (backlog.oldest_ms > BEHIND_MS).then(|| of_lane(Cause::WorkersBusy)),
        }
    }
}
