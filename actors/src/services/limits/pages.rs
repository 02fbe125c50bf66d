//! Pages through the budgets or quota policies of all partitions.

use crate::engine::EngineHandle;
use crate::write::limits::maintenance::LimitMaintenance;
use leasehold_contract::{CountersReconciled, EngineError, EngineResult};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{Head, LimitId};
use leasehold_core::record::{Kinded, RecordKey};
use std::sync::Arc;
use uuid::Uuid;

const LIMIT_DEFAULT: u32 = 100;
const LIMIT_MAX: u32 = 1000;

/// Checks the length of a page.
pub(crate) fn page_limit(limit: Option<u32>) -> EngineResult<u32> {
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LIMIT_MAX}, but is {limit}")));
    }
    Ok(limit)
}

/// Reads the cursor of a recount.
pub(crate) fn page_cursor(cursor: Option<&str>) -> EngineResult<Option<Uuid>> {
    let cursor = cursor.map(Uuid::parse_str).transpose();
    cursor.map_err(|_| EngineError::invalid_input("cursor: must be the `next` value of an earlier page"))
}

/// Lets budgets and quota policies share the code for listing and recounting.
pub(crate) struct LimitKind<T> {
    /// Converts a UUID to the id of this kind of limit.
    pub limit: fn(Uuid) -> LimitId,
    /// Returns a record's UUID, and the fields that all limits have.
    pub head: fn(&T) -> (Uuid, Head),
}

impl<T: Kinded> LimitKind<T> {
    /// Returns a page in the order of partition and id, with the next cursor.
    ///
    /// `skip_to` returns `None` for a wanted record. For an unwanted one, it returns the key at the end of the unwanted
    /// range. If a read ends with such a record, the next read starts after that key.
    pub async fn page(
        &self,
        engine: &EngineHandle,
        cursor: Option<Uuid>,
        limit: Option<u32>,
        skip_to: fn(&T) -> Option<RecordKey>,
    ) -> EngineResult<(Vec<Arc<T>>, Option<Uuid>)> {
        let limit = page_limit(limit)?;
        let config = &engine.env.options.partitions;
        // Without a cursor, the nil id serves only to find the family of partitions.
        let last = (self.limit)(cursor.unwrap_or_default());
        let Partition { family, index: cursor_index } = last.home(config);
        let first_index = if cursor.is_some() { cursor_index } else { 0 };
        let mut items = Vec::new();
        let mut after = cursor.map(|_| last.key());
        for index in first_index..config.count(family) {
            loop {
                let home = Partition { family, index };
                let room = limit as usize - items.len();
                let page = engine.scan_named::<T>("load", home, T::KEPT.into(), after.as_ref(), room).await?;
                // Only a full read has a last key. `None` moves on to the next partition.
                after = page.get(room - 1).map(|last| skip_to(last).unwrap_or_else(|| last.key()));
                items.extend(page.into_iter().filter(|record| skip_to(record).is_none()));
                if let Some(last) = items.get(limit as usize - 1) {
                    let (next, _) = (self.head)(last);
                    return Ok((items, Some(next)));
                }
                if after.is_none() {
                    break;
                }
            }
        }
        Ok((items, None))
    }

    /// Recounts a page of limits. Unless it is a dry run, it first runs any overdue maintenance, and repairs wrong
    /// counts.
    pub async fn reconcile(
        &self,
        engine: &EngineHandle,
        cursor: Option<String>,
        limit: Option<u32>,
        dry_run: bool,
    ) -> EngineResult<CountersReconciled> {
        let (records, next) = self.page(engine, page_cursor(cursor.as_deref())?, limit, |_| None).await?;
        let mut counts = CountersReconciled::default();
        counts.next = next.map(|id| id.to_string());

        for record in records {
            let (id, head) = (self.head)(&record);
            let now = engine.env.time.now();
            let limit = (self.limit)(id);
            let upkeep = LimitMaintenance {
                env: &engine.env,
                router: &engine.router,
                home: limit.home(&engine.env.options.partitions),
            };
            let recount = async {
                if !dry_run && head.due_at.is_some_and(|at| at <= now) {
                    upkeep.maintain(limit, now).await?;
                }
                upkeep.recount(limit, !dry_run).await
            };

            match recount.await {
                // `wrong` is true if the stored count differed from the recount.
                Ok(Some(wrong)) => {
                    counts.processed += 1;
                    counts.wrong += u32::from(wrong);
                }
                Ok(None) => counts.skipped += 1,
                Err(error) => {
                    tracing::warn!(
                        ?limit,
                        %error,
                        "could not recount a budget or quota; it was skipped, so run the check again"
                    );
                    counts.errors += 1;
                }
            }
        }
        Ok(counts)
    }
}

/// Refuses an execution whose partition does not exist, because no effect could ever reach it.
pub(super) fn check_partition_exists(engine: &EngineHandle, id: leasehold_core::ids::ExecutionId) -> EngineResult<()> {
    if id.partition() < engine.partition_count() { Ok(()) } else { Err(EngineError::execution_not_found()) }
}
