//! Answers a search, which may be narrowed to a limit, to the holders of a quota's slots, or to held executions.

use super::executions::{Found, scan};
use super::page_length;
use crate::engine::EngineHandle;
use crate::engine::records::typed;
use crate::services::limits::quota_record;
use crate::services::stats::read_stats;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{
    EngineError, EngineResult, FoundExecution, ReadStats, SEARCH_READ_MAX, SearchExecutions, SearchPage,
};
use leasehold_core::explain::Cause;
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{Beneath, FlowKey, Member};
use leasehold_core::record::limits::{KeyRange, LimitId, Slots};
use leasehold_core::record::{Execution, Named, Record, RecordKey, RecordKind, RecordRange};
use leasehold_core::search::{Filter, SearchCursor};
use leasehold_core::state::{EligibilityState, PublicState};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const OP: &str = "search_executions";

/// A possible match. If it has a member's key, it matches only if that record shows a hold.
///
/// A flow member that waits for its dependencies keeps its hold in the member's record, not in its own state.
type Candidate = (SearchCursor, FoundExecution, Option<FlowKey>);

pub(crate) async fn search_executions(engine: &EngineHandle, args: SearchExecutions) -> EngineResult<SearchPage> {
    let mut filter = args.bulk_filter().filter()?;
    let limit = page_length(args.limit)?;
    let cursor = args.cursor.as_deref().map(str::parse).transpose()?;
    if args.held && filter.states.is_empty() {
        filter.states = vec![PublicState::Waiting, PublicState::WaitingChildren];
    }
    let unknown_cause = || {
        EngineError::invalid_input(
            "waits_for: must be a cause that `explain` reports, such as sleeping or waits_for_message",
        )
    };
    let cause = args.waits_for.as_deref().map(|code| Cause::parse(code).ok_or_else(unknown_cause)).transpose()?;
    if cause.is_some() && filter.states.is_empty() {
        filter.states = Filter::parse_states("open")?;
    }

    // Applies the conditions that `filter` does not cover, and returns `None` for an execution that fails one.
    let convert = |execution: &Execution| {
        let member = if !args.held || Cause::of(execution) == Some(Cause::Held) {
            None
        } else if matches!(execution.vector().eligibility_state(), EligibilityState::BlockedByDependencies) {
            // Only its member record can tell whether it is held. `held_members` reads that below.
            Some(FlowKey::Member(execution.flow_id?, execution.id.uuid()))
        } else {
            return None;
        };
        let fits = args.budget.is_none_or(|id| execution.budget_ids().contains(&id))
            && args.quota.is_none_or(|id| execution.quota_policy_id() == Some(id))
            && (cause.is_none() || cause == Cause::of(execution));
        fits.then(|| (SearchCursor::of(execution), FoundExecution::from(execution), member))
    };

    let mut found = match args.slot_of {
        Some(quota) => holders(engine, quota, &filter, cursor, convert).await?,
        // Most candidates for `held` are dropped below, so read a large page.
        None => scan(engine, &filter, Filter::finds, cursor, if args.held { PAGE_MAX } else { limit }, convert).await?,
    };

    // A scan that ran out of reads would continue through the whole store. For some states there is a shorter way.
    let is_cut_short = found.next.is_some() && found.examined >= SEARCH_READ_MAX && found.items.len() < limit;
    if is_cut_short && filter.states == [PublicState::Active] {
        // `examined` stays as it is, or it would tell a tenant how much the others are running.
        (found.items, found.next) = (running(engine, &filter, cursor, convert).await?, None);
    } else if is_cut_short && has_none_in(engine, &filter).await? {
        found.next = None;
    }

    let held = held_members(engine, &found.items).await?;
    found.items.retain(|(SearchCursor(_, id), _, member)| member.is_none() || held.contains(id));
    if found.items.len() > limit {
        found.items.truncate(limit);
        found.next = found.items.last().map(|(place, ..)| *place);
    }

    let mut page = SearchPage::default();
    page.items = found.items.into_iter().map(|(_, item, _)| item).collect();
    page.next = found.next.map(|place| place.to_string());
    page.examined = found.examined as u32;
    Ok(page)
}

/// Returns true if the filter has states, and the exact counts show no execution in any of them.
async fn has_none_in(engine: &EngineHandle, Filter { states, namespace, .. }: &Filter) -> EngineResult<bool> {
    // The counts cover all namespaces, and a tenant must learn nothing about the others.
    if states.is_empty() || namespace.is_some() {
        return Ok(false);
    }
    let stats = read_stats(engine, ReadStats { limit: Some(1), ..ReadStats::default() }).await?;
    Ok(stats.exact && states.iter().all(|state| stats.total.states.get(state) == Some(&0)))
}

/// Converts the matches below the cursor that are claimed, newest first.
///
/// Workers take the oldest work first, so a scan by time reaches these only after the whole backlog.
async fn running(
    engine: &EngineHandle,
    filter: &Filter,
    cursor: Option<SearchCursor>,
    convert: impl Fn(&Execution) -> Option<Candidate>,
) -> EngineResult<Vec<Candidate>> {
    let mut found = Vec::new();
    for index in 0..engine.partition_count() {
        let mut after = None;
        loop {
            let read = engine.env.backend.scan_active(Partition::flow(index), after, PAGE_MAX);
            let page = engine.env.search.read(read).await.map_err(engine.store_failed(OP))?;
            found.extend(page.iter().filter(|one| fits_below(filter, cursor, one)).filter_map(|one| convert(one)));

            after = page.get(PAGE_MAX - 1).map(|last| last.id.uuid());
            if after.is_none() {
                break;
            }
        }
    }
    found.sort_by_key(|(place, ..)| Reverse(*place));
    Ok(found)
}

/// Returns true if an execution matches the filter, and is below the cursor.
fn fits_below(filter: &Filter, cursor: Option<SearchCursor>, execution: &Execution) -> bool {
    filter.finds(execution) && cursor.is_none_or(|end| SearchCursor::of(execution) < end)
}

/// Converts the matches below the cursor that hold a slot of a quota policy or of one of its keys, newest first.
async fn holders(
    engine: &EngineHandle,
    quota: QuotaPolicyId,
    filter: &Filter,
    cursor: Option<SearchCursor>,
    convert: impl Fn(&Execution) -> Option<Candidate>,
) -> EngineResult<Found<Candidate>> {
    let home = LimitId::Quota(quota).home(&engine.env.options.partitions);
    let of_keys = KeyRange::of(quota);
    let kind = RecordKind::QuotaSlots;
    let mut found = Found { items: Vec::new(), next: None, examined: 0 };

    // Collect the holders by partition. Their slots are in the policy's pool, or in the records of the policy or a key.
    let policy = quota_record::load(engine, quota).await?;
    let mut homes = BTreeMap::<u16, BTreeSet<ExecutionId>>::new();
    for page in engine.env.search.read(quota_record::pooled(engine, &policy)).await? {
        homes.insert(page.partition, page.held.iter().map(|held| held.execution_id).collect());
    }
    // Each scan is a range and the key to start after: one for the policy's own records, and one for its keys'.
    let mut scans = vec![(kind.under(quota.as_uuid()), None), (kind.into(), Some(of_keys.start(kind)))];
    while let Some((range, after)) = scans.pop() {
        let page = engine.env.search.read(engine.env.backend.scan_kept(home, range, after.as_ref(), PAGE_MAX)).await;
        let page = page.map_err(engine.store_failed(OP))?;
        // The scan for the keys has no upper bound, so it can run into the records of other policies.
        let is_own = |slots: &Arc<Slots>| range != RecordRange::from(kind) || of_keys.contains(slots.quota_id);
        let page: Vec<_> = page.iter().filter_map(Record::named::<Slots>).filter(is_own).collect();
        for slots in &page {
            homes.entry(slots.partition).or_default().extend(slots.held.keys());
        }
        // After a full page, the same scan continues.
        scans.extend(page.get(PAGE_MAX - 1).map(|last| (range, Some(last.key()))));
    }

    for (partition, ids) in homes {
        let keys: Vec<_> = ids.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
        let records = engine.env.search.read(engine.read(OP, Partition::flow(partition), &keys)).await?;
        let executions = records.iter().flatten().filter_map(Record::as_execution);
        let fitting = executions.filter(|one| fits_below(filter, cursor, one));
        found.items.extend(fitting.filter_map(|execution| convert(execution)));
        found.examined += keys.len();
    }
    found.items.sort_by_key(|(place, ..)| Reverse(*place));
    Ok(found)
}

/// Returns the candidates whose member record has a hold.
async fn held_members(engine: &EngineHandle, candidates: &[Candidate]) -> EngineResult<BTreeSet<ExecutionId>> {
    let mut homes = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
    let mut held = BTreeSet::new();
    for (SearchCursor(_, id), _, member) in candidates {
        if let Some(key) = member {
            homes.entry(id.home()).or_default().extend([(*id, RecordKey::from(*key))]);
        }
    }
    for (home, (ids, keys)) in homes {
        let records = engine.env.search.read(engine.read(OP, home, &keys)).await?;
        for ((id, key), record) in ids.into_iter().zip(&keys).zip(records) {
            let member = typed::<Member>(key, record)?;
            if member.is_some_and(|member| member.beneath.as_ref().is_some_and(Beneath::is_hold)) {
                held.insert(id);
            }
        }
    }
    Ok(held)
}
