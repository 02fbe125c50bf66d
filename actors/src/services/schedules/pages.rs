//! Pages through the schedules of all partitions, to list them or to check their timers.

use super::or_default;
use crate::engine::EngineHandle;
use crate::services::limits::pages::page_limit;
use futures::future::{join_all, try_join_all};
use leasehold_contract::{
    CountersReconciled, EngineError, EngineResult, ListSchedules, ReconcileSchedules, ScheduleOutcome, SchedulePage,
    ScheduleView,
};
use leasehold_core::command::schedules::{ChangeSchedule, ScheduleChange};
use leasehold_core::ids::Namespace;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_core::schedule::{Address, Schedule, check_name};
use std::sync::Arc;

/// The most partitions that are read at once, and the most schedules that are checked at once.
const READERS: u16 = 16;

/// Reads a cursor: the length of the namespace, the namespace and the name.
fn parse_cursor(cursor: &str, partitions: u16) -> Option<Address> {
    let (length, names) = cursor.split_once(':')?;
    let (namespace, rest) = names.split_at_checked(length.parse().ok()?)?;
    Some(Address::new(partitions, Namespace::try_new(namespace).ok()?, rest.strip_prefix(':')?.to_owned()))
}

/// Returns a page in the order of partition, namespace and name, with the next cursor.
async fn page(
    engine: &EngineHandle,
    op: &'static str,
    args: ListSchedules,
) -> EngineResult<(Vec<Arc<Schedule>>, Option<String>)> {
    let limit = page_limit(args.limit)? as usize;
    let partitions = engine.partition_count();
    let unreadable = || EngineError::invalid_input("cursor: must be the `next` value of an earlier page");
    let cursor =
        args.cursor.as_deref().map(|text| parse_cursor(text, partitions).ok_or_else(unreadable)).transpose()?;

    // The names of an owner's schedules start with `OWNER:`, so each partition's scan can start at that prefix.
    let prefix = match args.owner {
        Some(owner) => check_name("owner", &owner).map(|()| Some((or_default(args.namespace), format!("{owner}:"))))?,
        None => args.namespace.map(|namespace| (namespace, String::new())),
    };
    let prefix = prefix.map(|(namespace, name)| Address::new(partitions, namespace, name));
    let is_wanted = |schedule: &Arc<Schedule>| {
        let own = &schedule.address;
        prefix.as_ref().is_none_or(|prefix| own.namespace == prefix.namespace && own.name.starts_with(&prefix.name))
    };

    let mut items = Vec::new();
    let mut first = cursor.as_ref().map_or(0, |last| last.partition);
    let mut readers = 1;
    while first < partitions {
        let end = first.saturating_add(readers).min(partitions);
        let room = limit - items.len();
        let scan = async |index: u16| {
            // Start after the prefix, or after the cursor if that is in this partition and comes later.
            let after = cursor.iter().filter(|last| last.partition == index).chain(&prefix).map(Address::key).max();
            engine
                .scan_named::<Schedule>(op, Partition::flow(index), RecordKind::Schedule.into(), after.as_ref(), room)
                .await
        };
        let pages = try_join_all((first..end).map(scan)).await?;
        items.extend(pages.into_iter().flatten().filter(is_wanted).take(room));
        if let Some(Address { namespace, name, .. }) = items.get(limit - 1).map(|last| &last.address) {
            let next = format!("{}:{namespace}:{name}", namespace.as_str().len());
            return Ok((items, Some(next)));
        }

        // Start with one partition and double, so that a page which fills early wastes few reads.
        first = end;
        readers = (readers * 2).min(READERS);
    }
    Ok((items, None))
}

pub(crate) async fn list_schedules(engine: &EngineHandle, args: ListSchedules) -> EngineResult<SchedulePage> {
    let (schedules, next) = page(engine, "list_schedules", args).await?;
    let mut page = SchedulePage::default();
    let now = engine.env.time.now();
    let sorted: std::collections::BTreeMap<_, _> = schedules.iter().map(|one| (one.address.key(), one)).collect();
    page.items.extend(sorted.into_values().map(|schedule| ScheduleView::new(schedule, now)));
    page.next = next;
    Ok(page)
}

pub(crate) async fn reconcile_schedules(
    engine: &EngineHandle,
    args: ReconcileSchedules,
) -> EngineResult<CountersReconciled> {
    let mut range = ListSchedules::default();
    let mut counts = CountersReconciled::default();
    range.cursor = args.cursor;
    range.limit = args.limit;
    let (schedules, next) = page(engine, "reconcile_schedules", range).await?;

    let change = ScheduleChange::Check { mend: !args.dry_run };
    for chunk in schedules.chunks(READERS.into()) {
        let check = |one: &Arc<Schedule>| engine.router.submit(ChangeSchedule { address: one.address.clone(), change });
        for (schedule, checked) in chunk.iter().zip(join_all(chunk.iter().map(check)).await) {
            match checked.map(|changed| changed.outcome) {
                Ok(ScheduleOutcome::NotFound) => counts.skipped += 1,
                Ok(outcome) => {
                    counts.processed += 1;
                    counts.wrong += u32::from(outcome == ScheduleOutcome::Updated);
                }
                Err(error) => {
                    tracing::warn!(
                        schedule = schedule.address.name,
                        %error,
                        "a schedule could not be checked; it was skipped, so run the check again"
                    );
                    counts.errors += 1;
                }
            }
        }
    }
    counts.next = next;
    Ok(counts)
}
