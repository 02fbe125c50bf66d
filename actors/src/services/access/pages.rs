//! Lists API keys by name, and the audit newest first.

use crate::engine::EngineHandle;
use crate::services::limits::pages::page_limit;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{ApiKeyPage, ApiKeyView, AuditPage, EngineError, EngineResult, ListApiKeys, ListAudit};
use leasehold_core::access::{ApiKey, ApiKeyName, AuditEntry, AuditId, AuditRange};
use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKey, RecordKind};
use leasehold_core::time::TimestampMs;

/// The most records that one call examines.
const EXAMINED_MAX: usize = 10_000;

/// The records that match one call's filter.
struct Page {
    wanted: Vec<Record>,
    /// The last record that was examined, if more may follow.
    last: Option<Record>,
}

/// Scans the system partition until the page is full, or `EXAMINED_MAX` records have been read.
///
/// `is_wanted` returns whether a record matches, or `None` to end the list at that record.
async fn page(
    engine: &EngineHandle,
    op: &'static str,
    kind: RecordKind,
    after: Option<RecordKey>,
    limit: Option<u32>,
    is_wanted: &(dyn Fn(&Record) -> Option<bool> + Sync),
) -> EngineResult<Page> {
    let limit = page_limit(limit)? as usize;
    let mut page = Page { wanted: Vec::new(), last: None };
    // One record beyond the limit shows whether more follow. Only a filter needs further reads.
    let mut size = PAGE_MAX.min(limit + 1);
    let mut left = EXAMINED_MAX;
    while left > 0 {
        let after = page.last.as_ref().map(Record::key).or_else(|| after.clone());
        let records = engine.env.backend.scan_kept(Partition::SYSTEM, kind.into(), after.as_ref(), size).await;
        let records = records.map_err(engine.store_failed(op))?;
        let is_end = records.len() < size;

        for record in records {
            let Some(is_wanted) = is_wanted(&record) else { return Ok(Page { last: None, ..page }) };
            if is_wanted {
                if page.wanted.len() == limit {
                    return Ok(page);
                }
                page.wanted.push(record.clone());
            }
            page.last = Some(record);
        }

        if is_end {
            return Ok(Page { last: None, ..page });
        }
        left -= size;
        size = PAGE_MAX.min(left);
    }
    Ok(page)
}

fn malformed_cursor() -> EngineError {
    EngineError::invalid_input("cursor: must be the `next` value of an earlier page")
}

pub(crate) async fn list_api_keys(engine: &EngineHandle, args: ListApiKeys) -> EngineResult<ApiKeyPage> {
    const OP: &str = "list_api_keys";
    let after = args.cursor.as_deref().map(|name| ApiKeyName::check("cursor", name).map(|()| ApiKeyName::key_of(name)));
    let after = after.transpose().map_err(|_| malformed_cursor())?;
    let is_wanted = |record: &Record| {
        record.named::<ApiKeyName>().map(|name| args.namespace.is_none() || name.namespace == args.namespace)
    };
    let Page { wanted, last } = page(engine, OP, RecordKind::ApiKeyName, after, args.limit, &is_wanted).await?;

    let ids: Vec<_> =
        wanted.iter().filter_map(Record::named::<ApiKeyName>).map(|name| ApiKey::key_of(name.id)).collect();
    // A key that was revoked between the two reads is left out.
    let keys = engine.read(OP, Partition::SYSTEM, &ids).await?;

    let mut answer = ApiKeyPage::default();
    let now = engine.env.time.now();
    let keys = keys.iter().flatten().filter_map(Record::named::<ApiKey>);
    answer.items = keys.map(|key| ApiKeyView::of(&key, now)).collect::<Result<_, _>>()?;
    answer.next = last.and_then(|last| last.named::<ApiKeyName>()).map(|last| last.name.clone());
    Ok(answer)
}

/// Returns the number of the first audit entry at or after a time. The numbers have no gaps, so it bisects them.
async fn first_audit_entry_from(engine: &EngineHandle, at: TimestampMs) -> EngineResult<u64> {
    const OP: &str = "list_audit";
    let range =
        engine.load_named::<AuditRange>(OP, Partition::SYSTEM, AuditRange::only_key()).await?.unwrap_or_default();
    let mut low = range.removed + 1;
    let mut high = range.last + 1;
    while low < high {
        let middle = low.midpoint(high);
        let entry = engine.load_named::<AuditEntry>(OP, Partition::SYSTEM, AuditEntry::key_of(AuditId(middle))).await?;
        (low, high) = if entry.is_none_or(|entry| entry.at < at) { (middle + 1, high) } else { (low, middle) };
    }
    Ok(low)
}

pub(crate) async fn list_audit(engine: &EngineHandle, args: ListAudit) -> EngineResult<AuditPage> {
    // Entries are stored newest first, so `until` sets the start of the scan, and `since` ends it.
    let after = match (&args.cursor, args.until) {
        (Some(cursor), _) => Some(cursor.parse().map_err(|_| malformed_cursor())?),
        (None, Some(until)) => Some(first_audit_entry_from(engine, until.0).await?),
        (None, None) => None,
    };
    let after = after.map(|number| AuditEntry::key_of(AuditId(number)));

    let fits = |wanted: Option<&str>, found: &str| wanted.is_none_or(|wanted| found.eq_ignore_ascii_case(wanted));
    // An entry names a budget or a quota policy by its id, which is derived from its name.
    let wanted = args.target.as_deref().unwrap_or_default();
    let limits =
        [BudgetId::resolve(wanted).map(|id| id.to_string()), QuotaPolicyId::resolve(wanted).map(|id| id.to_string())];
    let is_target = |part: &str| fits(args.target.as_deref(), part) || limits.iter().flatten().any(|id| id == part);
    let is_wanted = |record: &Record| {
        let entry = record.named::<AuditEntry>()?;
        if args.since.is_some_and(|since| entry.at < since.0) {
            return None;
        }
        // A target matches as a whole, or by one of its words.
        let target = entry.call.target.as_deref().unwrap_or_default();
        let is_match = fits(args.caller.as_deref(), &entry.call.caller)
            && fits(args.operation.as_deref(), &entry.call.operation)
            && target.split(' ').chain([target]).any(is_target);
        Some(is_match)
    };

    let Page { wanted, last } =
        page(engine, "list_audit", RecordKind::AuditEntry, after, args.limit, &is_wanted).await?;
    let mut answer = AuditPage::default();
    answer.items.extend(wanted.iter().filter_map(Record::named::<AuditEntry>).map(|entry| (&*entry).into()));
    answer.next = last.and_then(|last| last.named::<AuditEntry>()).map(|last| last.id.0.to_string());
    Ok(answer)
}
