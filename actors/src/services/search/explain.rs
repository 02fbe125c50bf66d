//! Implements `explain_execution`, which says why an execution is waiting or has not succeeded.
//!
//! This file only gathers facts: about the execution's waits, flow, limits, lane and workers. `tree.rs` adds its
//! journal and relatives, and the core's `explain_in` draws the conclusions. The facts are read one after another, so
//! they may not be consistent with each other.

use crate::engine::EngineHandle;
use crate::services::limits::{keys, quota_record};
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineResult, ExplainExecution, Explanation};
use leasehold_core::approval::waits_for_people;
use leasehold_core::explain::{AHEAD_MAX, Blocker, Facts, Offer, Tree, UPSTREAMS_MAX, explain_in, matters};
use leasehold_core::ids::FlowId;
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{Flow, FlowKey, Member};
use leasehold_core::record::limits::{Budget, LimitId, Lingering, Quota, QuotaKey, Slots, Waiter};
use leasehold_core::record::{Execution, Record, RecordKey, RecordKind, WaitKey};
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::collections::BTreeMap;
use std::sync::Arc;

const OP: &str = "explain_execution";

/// The most holders of a full quota's slots that are read.
const SLOTS_READ_MAX: usize = 128;

pub(crate) async fn explain_execution(engine: &EngineHandle, args: ExplainExecution) -> EngineResult<Explanation> {
    let execution = engine.get(OP, args.execution_id).await?;
    let mut tree = super::tree::read(engine, OP, &execution).await?;
    // A message that waits in a mailbox is also explained by the message at the front.
    let front = tree.mailbox.as_ref().and_then(|mailbox| mailbox.front());
    if let Some(id) = front.filter(|id| execution.is_behind_in_mailbox() && *id != execution.id)
        && let Some(front) = engine.read_one::<Execution>(OP, id.home(), RecordKey::Execution(id.uuid())).await?
    {
        let relatives = super::tree::read(engine, OP, &front).await?;
        tree.front = Some(explain(engine, front, relatives).await?);
    }
    explain(engine, execution, tree).await
}

/// Gathers the facts about one execution, and explains it. `tree` has its journal and its relatives.
async fn explain(engine: &EngineHandle, execution: Arc<Execution>, mut tree: Tree) -> EngineResult<Explanation> {
    let id = execution.id;
    let now = engine.env.time.now();
    let mut facts = Facts { now, lease_expires_at: engine.lease_expiry(&execution).await?, ..Facts::default() };
    if execution.waits.is_some() {
        facts.waits = engine.read_wait(OP, id.home(), WaitKey::Waits(id.uuid())).await?;
    }
    if let Some(flow_id) = execution.flow_id {
        add_flow(engine, &execution, flow_id, &mut facts).await?;
    }

    // Read the budgets. A handler may also be waiting to reserve in one that is not attached to the execution.
    let awaited = execution.admission().waits_for.filter(|awaited| execution.limits().all(|limit| limit != *awaited));
    let mut limits: Vec<_> = execution.limits().chain(awaited).collect();
    limits.retain(|limit| matches!(limit, LimitId::Budget(_)));
    for limit in limits {
        let home = limit.home(&engine.env.options.partitions);
        facts.budgets.extend(engine.load_named::<Budget>(OP, home, limit.key()).await?);
    }
    let budgets = facts.budgets.iter();
    let mut limit_names: Vec<_> =
        budgets.filter_map(|one| Some((one.id.to_string(), one.extensions.limit_name()?))).collect();

    // Read the quota. If the execution has a quota key, that key's quota applies instead of the policy's own.
    if let Some(policy_id) = execution.quota_policy_id() {
        let policy = quota_record::load(engine, policy_id).await?;
        limit_names.extend(policy.extensions.limit_name().map(|name| (policy_id.to_string(), name)));
        tree.total = policy.total()?;
        facts.quota_key = execution.quota_key()?;
        facts.quota = Some(match &facts.quota_key {
            Some(key) => keys::load_key(engine, key, &policy).await?.into(),
            None => policy,
        });
    }

    // The lane and the workers matter only while the execution waits for a claim.
    if facts.needs_claim(&execution) {
        facts.lane = engine.lane_order(OP, &execution.lane_id).await?.map(|order| (order.state, order.reason.clone()));
        if let Some(quota) = facts.quota.as_ref().filter(|quota| quota.head.waiting > 0) {
            facts.ahead = engine.env.search.read(count_ahead(engine, &execution, LimitId::Quota(quota.id))).await?;
        }
        let workers = engine.env.search.read(engine.workers_of(OP, &execution.lane_id)).await?;
        facts.workers.extend(workers.into_iter().map(Offer::from));
    }
    // If no worker of this lane handles the execution's kind, look for other lanes that know the kind.
    let has_kind =
        |worker: &Offer| worker.kinds.is_empty() || worker.kinds.iter().any(|kind| **kind == *execution.spec.kind);
    if facts.needs_claim(&execution) && !facts.workers.iter().any(has_kind) {
        tree.other_lanes = engine.handlers_of(OP, &execution).await?.elsewhere;
    }

    let mut explanation = explain_in(&execution, &facts, &tree);
    for (id, name) in &limit_names {
        name_limit(&mut explanation, id, name);
    }

    // Add the details that need further reads.
    let full = explanation.blockers.iter_mut().find(|blocker| blocker.cause == "concurrency_limit");
    // If both a key and the policy's total are full, the key's blocker comes first, so `full` belongs to `facts.quota`.
    if let Some((blocker, quota)) = full.zip(facts.quota.as_deref().filter(|quota| quota.active >= quota.cap())) {
        let ends = engine.env.search.read(lingering_slots(engine, quota, facts.quota_key.as_ref())).await?;
        name_lingering(blocker, &ends, (quota.active - quota.cap()).saturating_add(facts.ahead));
    }
    if let Some(waits) = &facts.waits
        && let Some(open) = waits.open().filter(|open| waits_for_people(&open.reason))
    {
        explanation.approval = Some(super::approvals::pending(engine, &execution, open, waits.signal_count > 0).await?);
    }
    Ok(explanation)
}

/// Replaces a limit's id by its name in the text. Suggested commands keep the id, which needs no quoting.
fn name_limit(explanation: &mut Explanation, id: &str, name: &str) {
    for limit in explanation.limits.iter_mut().filter(|limit| limit.id == id) {
        limit.name = Some(name.to_owned());
    }
    for blocker in explanation.blockers.iter_mut().filter(|blocker| blocker.limit_id.as_deref() == Some(id)) {
        blocker.detail = blocker.detail.replace(id, name);
    }
}

/// Returns, in order, the times at which a quota's *lingering* slots will be freed. It checks only the first slots.
///
/// A slot lingers if its execution has lost the lease, but the handler may still be running.
async fn lingering_slots(
    engine: &EngineHandle,
    quota: &Quota,
    key: Option<&QuotaKey>,
) -> EngineResult<Vec<TimestampMs>> {
    let home = LimitId::Quota(quota.id).home(&engine.env.options.partitions);
    let range = RecordKind::QuotaSlots.under(LimitId::Quota(quota.id).uuid());
    let page = engine.env.backend.scan_kept(home, range, None, SLOTS_READ_MAX).await;
    let page = page.map_err(engine.store_failed(OP))?;
    let mut ends = Vec::new();
    let mut holders = Vec::new();
    for slots in page.iter().filter_map(Record::named::<Slots>) {
        holders.extend(slots.held.keys().copied());
    }
    if let Some(key) = key.filter(|_| !quota.is_of_key()) {
        let policy = quota_record::load(engine, key.policy_id).await?;
        for page in quota_record::pooled(engine, &policy).await? {
            holders.extend(page.of(quota.id).iter().map(|held| held.execution_id));
        }
    }

    holders.truncate(SLOTS_READ_MAX);
    let mut homes = BTreeMap::<Partition, Vec<_>>::new();
    for id in holders {
        homes.entry(id.home()).or_default().push(RecordKey::Execution(id.uuid()));
    }
    for (home, keys) in homes {
        for record in engine.read(OP, home, &keys).await?.iter().flatten() {
            let extras = record.as_execution().and_then(|holder| holder.extras.get());
            let kept = extras.map(|extras| extras.extensions.get::<Lingering>()).transpose()?;
            ends.extend(kept.flatten().map(|kept| kept.until));
        }
    }
    ends.sort_unstable();
    Ok(ends)
}

/// Mentions the lingering slots in a full quota's blocker.
///
/// `needed_first` slots must be freed before one is left for this execution. If more than that linger, the wait ends by
/// itself, and no operator has to act.
fn name_lingering(blocker: &mut Blocker, ends: &[TimestampMs], needed_first: u64) {
    if !ends.is_empty() {
        let count = ends.len().to_string();
        blocker.detail.extend(["; slots still held by handlers that have lost their lease: ", &count]);
    }
    if let Some(at) = ends.get(needed_first as usize) {
        "engine".clone_into(&mut blocker.owner);
        blocker.command = None;
        blocker.changes_at = Some(Rfc3339(*at));
    }
}

/// Counts the waiters of a limit that rank before an execution.
async fn count_ahead(engine: &EngineHandle, execution: &Execution, limit: LimitId) -> EngineResult<u64> {
    let home = limit.home(&engine.env.options.partitions);
    let range = RecordKind::LimitWaiter.under(limit.uuid());
    let is_ahead =
        |waiter: &Waiter| (waiter.rank, waiter.execution_id.uuid()) < (execution.rank(), execution.id.uuid());
    let mut count = 0;
    let mut after = None;
    while count < AHEAD_MAX {
        let page = engine.env.backend.scan_kept(home, range, after.as_ref(), PAGE_MAX).await;
        let page = page.map_err(engine.store_failed(OP))?;
        let ahead = page.partition_point(|record| record.named::<Waiter>().is_some_and(|waiter| is_ahead(&waiter)));
        count += ahead as u64;
        if ahead < PAGE_MAX {
            break;
        }
        after = page.last().map(Record::key);
    }
    Ok(count.min(AHEAD_MAX))
}

/// Adds the flow and the upstreams. Retention may be removing them meanwhile.
async fn add_flow(
    engine: &EngineHandle,
    execution: &Execution,
    flow_id: FlowId,
    facts: &mut Facts,
) -> EngineResult<()> {
    let home = execution.id.home();
    let member_of = |id| engine.read_flow::<Member>(OP, FlowKey::Member(flow_id, id));
    let flow = engine.read_flow::<Flow>(OP, FlowKey::Flow(flow_id)).await?;
    let Some((flow, member)) = flow.zip(member_of(execution.id.uuid()).await?) else { return Ok(()) };
    let edges = engine.in_edges(OP, home, std::slice::from_ref(&member)).await?.pop().unwrap_or_default();
    for (slot, edge) in (0..).zip(edges) {
        if !matters(execution, member.inbound.slot(slot)) {
            continue;
        }
        facts.upstream_count += 1;
        if facts.upstream_count <= UPSTREAMS_MAX {
            let id = edge.upstream.uuid();
            let name = member_of(id).await?.map(|upstream| upstream.label());
            let upstream = engine.read_one::<Execution>(OP, home, RecordKey::Execution(id)).await?;
            facts.upstreams.extend(name.zip(upstream));
        }
    }
    facts.flow = Some((flow, member));
    Ok(())
}
