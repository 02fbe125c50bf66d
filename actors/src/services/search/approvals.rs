//! Collects the approvals of all partitions. No index orders them by deadline, so each page reads them all.

use super::page_length;
use crate::engine::EngineHandle;
use crate::engine::records::FromRecord;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{ApprovalPage, EngineResult, ListApprovals, PendingApproval};
use leasehold_core::approval::{self, VOTES_MAX};
use leasehold_core::partition::Partition;
use leasehold_core::record::{
    Execution, Record, RecordKey, RecordKind, RecordRange, Signal, SignalKey, Suspended, Suspension, WaitKey, Waits,
};
use leasehold_core::search::{Filter, SearchCursor};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

const OP: &str = "list_approvals";

/// The most suspended executions that one call looks at.
const SUSPENDED_MAX: usize = 100_000;

pub(crate) async fn list_approvals(engine: &EngineHandle, args: ListApprovals) -> EngineResult<ApprovalPage> {
    let filter = Filter { lane_id: args.lane, namespace: args.namespace, ..Filter::default() };
    filter.check()?;
    let limit = page_length(args.limit)?;
    let cursor = args.cursor.as_deref().map(str::parse::<SearchCursor>).transpose()?;
    let is_wanted = |suspension: &&Suspension| {
        // `lacking` also returns the waitpoints at which a signal would still count. An approver is a waitpoint's key.
        let waits_for = |key: &str| approval::lacking(suspension).1.iter().any(|bound| *bound.waitpoint_key == *key);
        approval::waits_for_people(&suspension.reason) && args.approver.as_deref().is_none_or(waits_for)
    };

    // `earliest` keeps the first approvals after the cursor. One beyond the limit shows that another page follows.
    let mut page = ApprovalPage::default();
    let mut earliest = BTreeMap::new();
    let mut seen = 0;
    for index in 0..engine.partition_count() {
        let partition = Partition::flow(index);
        let mut after = None;
        while !page.is_partial {
            let entries = scan(engine, partition, RecordKind::Suspended.into(), after, PAGE_MAX).await?;
            after = entries.last().filter(|_| entries.len() == PAGE_MAX).map(Record::key);
            seen += entries.len();
            page.is_partial = seen > SUSPENDED_MAX;

            // The records come in pairs: an execution, and then its waits.
            let keys = record_keys(entries);
            let mut records = engine.env.search.read(engine.read(OP, partition, &keys)).await?.into_iter();
            while let (Some(execution), Some(waits)) = (records.next(), records.next()) {
                if let Some(execution) = execution.and_then(Execution::of).filter(|one| filter.finds(one))
                    && let Some(waits) = waits.and_then(Waits::of)
                    && let Some(suspension) = waits.open().filter(is_wanted)
                {
                    page.total += 1;
                    let place = approval::place(&execution, suspension);
                    if cursor.is_none_or(|cursor| place > cursor) {
                        earliest.insert(place, (execution, suspension.clone(), waits.signal_count));
                    }
                    if earliest.len() > limit + 1 {
                        earliest.pop_last();
                    }
                }
            }
            if after.is_none() {
                break;
            }
        }
    }

    if earliest.len() > limit {
        page.next = earliest.keys().nth(limit - 1).map(SearchCursor::to_string);
    }
    // Only the approvals on this page need their votes read.
    for (execution, suspension, signal_count) in earliest.into_values().take(limit) {
        page.items.push(pending(engine, &execution, &suspension, signal_count > 0).await?);
    }
    Ok(page)
}

/// Describes a suspension that waits for people.
pub(super) async fn pending(
    engine: &EngineHandle,
    execution: &Execution,
    open: &Suspension,
    has_signals: bool,
) -> EngineResult<PendingApproval> {
    let signals = if has_signals { signals(engine, execution, open).await? } else { Vec::new() };
    Ok(PendingApproval::new(execution, open, &signals))
}

/// Returns the keys of the execution and of its waits for each entry that waits for people.
fn record_keys(entries: Vec<Record>) -> Vec<RecordKey> {
    let wanted = entries.into_iter().filter_map(Suspended::of).filter(|one| approval::waits_for_people(&one.reason));
    let ids = wanted.map(|entry| entry.execution_id.uuid());
    ids.flat_map(|id| [RecordKey::Execution(id), WaitKey::Waits(id).into()]).collect()
}

async fn scan(
    engine: &EngineHandle,
    partition: Partition,
    range: RecordRange,
    after: Option<RecordKey>,
    limit: usize,
) -> EngineResult<Vec<Record>> {
    let read = engine.env.backend.scan_kept(partition, range, after.as_ref(), limit);
    engine.env.search.read(read).await.map_err(engine.store_failed(OP))
}

/// Reads the signals of an execution at once, or waitpoint by waitpoint if they are many.
async fn signals(engine: &EngineHandle, execution: &Execution, open: &Suspension) -> EngineResult<Vec<Arc<Signal>>> {
    let id = execution.id.uuid();
    let read = |after| scan(engine, execution.id.home(), RecordKind::Signal.under(id), after, VOTES_MAX);
    let all = read(None).await?;
    if all.len() < VOTES_MAX {
        return Ok(all.into_iter().filter_map(Signal::of).collect());
    }
    let mut signals = Vec::new();
    for bound in &open.waitpoints {
        let start = SignalKey { waitpoint_id: bound.waitpoint_id, signal_id: Uuid::nil().into() };
        let page = read(Some(WaitKey::Signal(id, start).into())).await?;
        signals
            .extend(page.into_iter().filter_map(Signal::of).filter(|one| one.key.waitpoint_id == bound.waitpoint_id));
    }
    Ok(signals)
}
