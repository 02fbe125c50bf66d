//! Implements the memory store's paged lists, which the API, retention and the consistency checker read.
//!
//! A list over the whole store takes a page from each partition, merges the pages, and keeps the first entries.

use crate::backend::{MemoryBackend, dangling, page};
use crate::fault::Damage;
use crate::partition::PartitionData;
use leasehold_backend::{Ended, ExpiredLease, ExpiredLeaseCursor, Lists, LoggedEvent, StoreResult, StoredIndex};
use leasehold_core::error::EngineError;
use leasehold_core::event::EventId;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Attempt, AttemptKey, Execution, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use uuid::Uuid;

#[async_impl]
impl Lists for MemoryBackend {
    async fn list_executions(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        self.read_partition(partition, |partition| {
            let start = match after {
                Some(id) => Bound::Excluded(RecordKey::Execution(id)),
                None => Bound::Included(RecordKey::Execution(Uuid::nil())),
            };
            let records = partition.records.range((start, Bound::Unbounded));
            // The keys of executions are adjacent in the map, so the first other record ends the list.
            let found: Vec<_> =
                records.map_while(|(_, record)| record.as_execution().cloned()).take(page(limit)).collect();
            self.count_executions(found.len());
            Ok(found)
        })
        .await
    }

    async fn list_ended(&self, after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>> {
        let from = after.map_or(TimestampMs(i64::MIN), |after| after.completed_at);
        self.read(|data| {
            let pages = data.partitions.iter().flat_map(|(partition, found)| {
                let entry = |(completed_at, id)| Ended {
                    completed_at,
                    execution_id: ExecutionId::from_parts(partition.index, id),
                };
                found.entries.ended(from).map(entry).filter(|ended| Some(*ended) > after).take(page(limit))
            });
            Ok(pages.collect::<BTreeSet<_>>().into_iter().take(page(limit)).collect())
        })
        .await
    }

    async fn list_newest(
        &self,
        ended: bool,
        before: Option<(TimestampMs, ExecutionId)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let from = before.map_or(TimestampMs(i64::MAX), |(time, _)| time);
        self.read(|data| {
            let mut sort_keys = BTreeSet::new();
            for (partition, found) in &data.partitions {
                let own = found
                    .entries
                    .newest(ended, from)
                    .map(|(at, id)| (at, ExecutionId::from_parts(partition.index, id)));
                sort_keys.extend(own.filter(|key| before.is_none_or(|before| *key < before)).take(page(limit)));
            }
            let ids = sort_keys.into_iter().rev().take(page(limit)).map(|(_, id)| id);
            self.entries_read.fetch_add(ids.len() as u64, Ordering::Relaxed);
            ids.map(|id| data.partitions[&id.home()].execution(id.uuid()).cloned().ok_or_else(|| dangling(id.uuid())))
                .collect()
        })
        .await
    }

    async fn list_expired_leases(
        &self,
        as_of: TimestampMs,
        after: Option<&ExpiredLeaseCursor>,
        limit: usize,
    ) -> StoreResult<Vec<ExpiredLease>> {
        let limit = page(limit);
        self.read(|data| {
            let mut all = Vec::new();
            for (&index, partition) in &data.partitions {
                all.extend(lapsed(index.index, partition, as_of, after, limit)?);
            }
            all.sort_by_key(|lease| (lease.expires_at, lease.execution_id));
            all.truncate(limit);
            Ok(all)
        })
        .await
    }

    async fn list_attempts(
        &self,
        execution: ExecutionId,
        after: Option<AttemptIndex>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Attempt>>> {
        // Fail here if a test has made these attempts unreadable.
        self.faults.check(Damage::Attempts(execution))?;
        let key = |index| RecordKey::Attempt(AttemptKey { execution: execution.uuid(), index });
        self.read_partition(execution.home(), |partition| {
            let start =
                after.map_or_else(|| Bound::Included(key(AttemptIndex(0))), |index| Bound::Excluded(key(index)));
            let end = Bound::Included(key(AttemptIndex(u32::MAX)));
            let attempt = |record: &Record| match record {
                Record::Attempt(attempt) => Some(attempt.clone()),
                _ => None,
            };
            let records = partition.records.range((start, end));
            Ok(records.filter_map(|(_, record)| attempt(record)).take(page(limit)).collect())
        })
        .await
    }

    async fn list_lanes(&self, after: Option<&LaneId>, limit: usize) -> StoreResult<Vec<LaneId>> {
        self.read(|data| {
            let keys = data.partitions.values().flat_map(|partition| partition.records.keys());
            let lane = |key: &RecordKey| match key {
                RecordKey::Lane(lane) => Some(lane.clone()),
                _ => None,
            };
            let lanes: BTreeSet<LaneId> =
                keys.filter_map(lane).filter(|lane| after.is_none_or(|after| lane > after)).collect();
            Ok(lanes.into_iter().take(page(limit)).collect())
        })
        .await
    }

    async fn read_events(
        &self,
        partition: Partition,
        after: Option<EventId>,
        limit: usize,
    ) -> StoreResult<Vec<LoggedEvent>> {
        // Fail here if a test has made this log unreadable.
        self.faults.check(Damage::Log(partition))?;
        self.read_partition(partition, |partition| {
            let start = after.map_or(Bound::Unbounded, Bound::Excluded);
            let events = partition.events.range((start, Bound::Unbounded)).take(page(limit));
            Ok(events.map(|(id, event)| LoggedEvent { id: *id, event: event.clone() }).collect())
        })
        .await
    }

    async fn last_event_before(&self, partition: Partition, epoch: u64) -> StoreResult<Option<EventId>> {
        let below = EventId { epoch, number: 0 };
        self.read_partition(partition, |partition| Ok(partition.events.range(..below).next_back().map(|(id, _)| *id)))
            .await
    }

    async fn stored_index(&self, execution: ExecutionId) -> StoreResult<Option<StoredIndex>> {
        self.read_partition(execution.home(), |partition| Ok(partition.entries.stored(execution.uuid()))).await
    }
}

/// Returns a page of one partition's expired leases. `index` is the partition's index.
fn lapsed(
    index: u16,
    partition: &PartitionData,
    as_of: TimestampMs,
    after: Option<&ExpiredLeaseCursor>,
    limit: usize,
) -> StoreResult<Vec<ExpiredLease>> {
    let from = after.map_or(TimestampMs(i64::MIN), |cursor| cursor.expires_at);
    partition
        .entries
        .lapsing(from)
        .take_while(|(expires_at, _)| *expires_at <= as_of)
        .map(|(expires_at, id)| {
            (ExpiredLeaseCursor { expires_at, execution_id: ExecutionId::from_parts(index, id) }, id)
        })
        .filter(|(position, _)| after.is_none_or(|after| position > after))
        .take(limit)
        .map(|(position, id)| {
            let execution = partition.execution(id).ok_or_else(|| dangling(id))?;
            let lease = execution.lease.as_ref().ok_or_else(|| {
                EngineError::corruption("execution", "lease", &format!("{id} has an expiry and no lease"))
            })?;
            Ok(ExpiredLease {
                execution_id: position.execution_id,
                lease_id: lease.lease_id,
                lease_epoch: lease.lease_epoch,
                worker_instance_id: lease.worker_instance_id.clone(),
                expires_at: position.expires_at,
                attempt_index: execution.current_attempt_index(),
            })
        })
        .collect()
}
