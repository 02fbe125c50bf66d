//! Lists API keys by name, and the audit newest first.

use crate::engine::EngineHandle;
use crate::services::limits::pages::page_limit;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{ApiKeyPage, ApiKeyView, AuditPage, EngineError, EngineResult, ListApiKeys, ListAudit};
use leasehold_core::access::{ApiKey, ApiKeyName, AuditEntry, AuditId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{KeptKind, Record, RecordKey};

/// The most records that one call examines.
const EXAMINED_MAX: usize = 10_000;

/// The wanted records of one call.
struct Page {
    wanted: Vec<Record>,
    /// The last record that it has dealt with, if more may follow.
    last: Option<Record>,
}

async fn page(
    engine: &EngineHandle,
    op: &'static str,
    kind: KeptKind,
    after: Option<RecordKey>,
    limit: Option<u32>,
    is_wanted: &(dyn Fn(&Record) -> bool + Sync),
) -> EngineResult<Page> {
    engine.env.format.in_force().require_four(op)?;
    let (limit, mut page) = (page_limit(limit)? as usize, Page { wanted: Vec::new(), last: None });
    // One record beyond the limit shows whether more follow. Only a filter needs further reads.
    let (mut size, mut left) = (PAGE_MAX.min(limit + 1), EXAMINED_MAX);
    while left > 0 {
        let after = page.last.as_ref().map(Record::key).or_else(|| after.clone());
        let records = engine.env.backend.scan_kept(Partition::SYSTEM, kind.into(), after.as_ref(), size).await;
        let records = records.map_err(engine.store_failed(op))?;
        let is_end = records.len() < size;
        for record in records {
            if is_wanted(&record) {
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

fn malformed() -> EngineError {
    EngineError::invalid_input("cursor: not the `next` of an earlier page")
}

pub(crate) async fn list_api_keys(engine: &EngineHandle, args: ListApiKeys) -> EngineResult<ApiKeyPage> {
    const OP: &str = "list_api_keys";
    let after = args.cursor.as_deref().map(|name| ApiKeyName::check("cursor", name).map(|()| ApiKeyName::key_of(name)));
    let after = after.transpose().map_err(|_| malformed())?;
    let is_wanted = |record: &Record| {
        args.namespace.is_none() || record.named::<ApiKeyName>().is_some_and(|name| name.namespace == args.namespace)
    };
    let Page { wanted, last } = page(engine, OP, KeptKind::ApiKeyName, after, args.limit, &is_wanted).await?;
    let ids: Vec<_> =
        wanted.iter().filter_map(Record::named::<ApiKeyName>).map(|name| ApiKey::key_of(name.id)).collect();
    // A key that was revoked between the two reads is left out.
    let keys = engine.read(OP, Partition::SYSTEM, &ids).await?;
    let (mut answer, now) = (ApiKeyPage::default(), engine.env.time.now());
    answer
        .items
        .extend(keys.iter().flatten().filter_map(Record::named::<ApiKey>).map(|key| ApiKeyView::new(&key, now)));
    answer.next = last.and_then(|last| last.named::<ApiKeyName>()).map(|last| last.name.clone());
    Ok(answer)
}

pub(crate) async fn list_audit(engine: &EngineHandle, args: ListAudit) -> EngineResult<AuditPage> {
    let after = args.cursor.as_deref().map(str::parse).transpose().map_err(|_| malformed())?;
    let after = after.map(|number| AuditEntry::key_of(AuditId(number)));
    let fits = |wanted: Option<&str>, found: Option<&str>| {
        wanted.is_none_or(|wanted| found.is_some_and(|found| found.eq_ignore_ascii_case(wanted)))
    };
    let is_wanted = |record: &Record| {
        record.named::<AuditEntry>().is_some_and(|entry| {
            fits(args.caller.as_deref(), Some(&entry.call.caller))
                && fits(args.operation.as_deref(), Some(&entry.call.operation))
                && fits(args.target.as_deref(), entry.call.target.as_deref())
        })
    };
    let Page { wanted, last } = page(engine, "list_audit", KeptKind::AuditEntry, after, args.limit, &is_wanted).await?;
    let mut answer = AuditPage::default();
    answer.items.extend(wanted.iter().filter_map(Record::named::<AuditEntry>).map(|entry| (&*entry).into()));
    answer.next = last.and_then(|last| last.named::<AuditEntry>()).map(|last| last.id.0.to_string());
    Ok(answer)
}
