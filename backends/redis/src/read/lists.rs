//! Implements the paged lists that the API, retention and the consistency checker read.
//!
//! Each list is a range of a sorted set, read together with the records of its members. Redis has no index across
//! partitions, so a list over the whole store reads every partition and merges the results. A [guard](super) fails the
//! read if a commit has left the partition half written.

use super::scans::{ID_BYTES, executions, id_of};
use super::{guarded, guarded_answer, guarded_call, log, page, scan_call, scanned};
use crate::RedisBackend;
use crate::connection::SendOptions;
use crate::keys::{self, Entry, Kind, Window};
use crate::library::Function;
use crate::values::{self, Origin};
use leasehold_backend::{
    Ended, ExpiredLease, ExpiredLeaseCursor, Lists, Loads, LoggedEvent, PAGE_MAX, StoreResult, StoredIndex,
};
use leasehold_core::event::EventId;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId};
use leasehold_core::index::{self, Queue};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Attempt, AttemptKey, Execution, RecordKey};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// The length of an attempt's member: 16 bytes for its execution's id and 4 for its index.
const ATTEMPT_BYTES: usize = 20;

#[async_impl]
impl Lists for RedisBackend {
    async fn list_executions(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let window = Window::all_after(after.as_ref().map(|id| id.as_bytes().as_slice()));
        executions(self, partition, Kind::Ids, &window, limit).await
    }

    async fn list_ended(&self, after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>> {
        super::ended::list(self, after, page(limit)).await
    }

    async fn list_newest(
        &self,
        ended: bool,
        before: Option<(TimestampMs, ExecutionId)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        super::newest::list(self, ended, before, page(limit)).await
    }

    /// Reads all active executions of all partitions. Every renewal would have to update an index by expiry, and the
    /// engine itself never needs this list.
    async fn list_expired_leases(
        &self,
        as_of: TimestampMs,
        after: Option<&ExpiredLeaseCursor>,
        limit: usize,
    ) -> StoreResult<Vec<ExpiredLease>> {
        let mut found = Vec::new();
        // The partitions that may have more active executions, each with its cursor.
        let mut open: Vec<(Partition, Option<Uuid>)> =
            self.config()?.flows().map(|partition| (partition, None)).collect();
        while !open.is_empty() {
            let calls = open
                .iter()
                .map(|(partition, after)| {
                    let sets = (Kind::Index, Kind::Execution);
                    scan_call(self, *partition, sets, &Window::active(*after), PAGE_MAX, ID_BYTES)
                })
                .collect();
            let answers = self.connections.calls(&SendOptions::READ, calls).await;

            let mut next = Vec::new();
            for ((partition, _), answer) in open.into_iter().zip(answers) {
                let origin = Origin::new("index", &partition);
                let page = scanned(partition, Kind::Index, answer)?;
                for (member, record) in &page {
                    let execution = values::execution(partition, id_of(&origin, member)?, record)?;
                    found.extend(expired(&execution, as_of, after));
                }
                if let Some((member, _)) = page.last().filter(|_| page.len() == PAGE_MAX) {
                    next.push((partition, Some(id_of(&origin, member)?)));
                }
            }
            open = next;
        }

        found.sort_by_key(|lease| (lease.expires_at, lease.execution_id));
        found.truncate(page(limit));
        Ok(found)
    }

    async fn list_attempts(
        &self,
        execution: ExecutionId,
        after: Option<AttemptIndex>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Attempt>>> {
        let partition = execution.home();
        let field = |index| keys::attempt_field(&AttemptKey { execution: execution.uuid(), index });
        let bound = |bracket: u8, index| [vec![bracket], field(index)].concat();
        let from = match after {
            Some(after) => bound(b'(', after),
            None => bound(b'[', AttemptIndex(0)),
        };
        let to = bound(b'[', AttemptIndex(u32::MAX));

        let sets = (Kind::Attempts, Kind::Attempt);
        let call = scan_call(self, partition, sets, &Window { from, to }, page(limit), ATTEMPT_BYTES);
        let origin = Origin::new("attempt", &execution);
        scanned(partition, Kind::Attempts, self.connections.call(&SendOptions::READ, call).await)?
            .iter()
            .map(|(_, record)| origin.decode(record).map(Arc::new))
            .collect()
    }

    async fn list_lanes(&self, after: Option<&LaneId>, limit: usize) -> StoreResult<Vec<LaneId>> {
        let limit = page(limit);
        let window = Window::all_after(after.map(|lane| lane.as_str().as_bytes()));
        let partitions = self.config()?.flows();
        let calls = partitions
            .clone()
            .map(|partition| {
                let mut command = redis::cmd("ZRANGEBYLEX");
                command.arg(self.keys.of(partition, Kind::Lanes)).arg(window.from.as_slice()).arg(window.to.as_slice());
                command.arg("LIMIT").arg(0).arg(limit);
                guarded_call(self, partition, command)
            })
            .collect();

        let mut lanes = BTreeSet::new();
        for (partition, answer) in partitions.zip(self.connections.calls(&SendOptions::READ, calls).await) {
            let origin = Origin::new("lanes", &partition);
            for name in origin.bytes_list(guarded_answer(partition, answer)?)? {
                let name = String::from_utf8(name).map_err(|error| origin.corrupt("lane", error))?;
                lanes.insert(LaneId::try_new(name).map_err(|error| origin.corrupt("lane", error))?);
            }
        }
        Ok(lanes.into_iter().take(limit).collect())
    }

    async fn read_events(
        &self,
        partition: Partition,
        after: Option<EventId>,
        limit: usize,
    ) -> StoreResult<Vec<LoggedEvent>> {
        let limit = page(limit);
        let entries = log::entries(self, partition, after, limit).await?;
        // The first entry may start with events before the cursor.
        let events = entries.into_iter().flat_map(|entry| entry.events);
        Ok(events.filter(|event| after.is_none_or(|after| event.id > after)).take(limit).collect())
    }

    async fn last_event_before(&self, partition: Partition, epoch: u64) -> StoreResult<Option<EventId>> {
        log::last_before(self, partition, epoch).await
    }

    /// Reads one execution's entries from the sorted sets, regardless of its record.
    ///
    /// All ready, active and timer entries are read, so that a stale one is found. Delayed, blocked and suspended
    /// executions share one kind of entry, so the name of their queue comes from the record.
    async fn stored_index(&self, execution: ExecutionId) -> StoreResult<Option<StoredIndex>> {
        let partition = execution.home();
        let id = execution.uuid();
        let origin = Origin::new("index", &execution);
        let mut command = Function::Find.call(&[&self.keys.of(partition, Kind::Index)]);
        command.arg(id.as_bytes());
        let members = origin.bytes_list(guarded(self, partition, command).await?)?;

        let loaded = self.load(partition, &[RecordKey::Execution(id)], &[]).await?;
        let record = loaded.records.into_iter().flatten().next();
        let derived = record.as_ref().and_then(|record| record.as_execution()).map(|found| index::index_entries(found));

        let mut found: Option<StoredIndex> = None;
        let mut due_at = None;
        for member in &members {
            let entry = keys::entry(member).ok_or_else(|| origin.corrupt("entry", "a member that cannot be read"))?;
            let queued = match entry {
                // Report the latest of several timers. The checker's scan of timers finds the others.
                Entry::Due { at, .. } => {
                    due_at = due_at.max(Some(at));
                    continue;
                }
                Entry::Waiting => continue,
                Entry::Ready { group, rank, .. } => {
                    StoredIndex { queue: "ready".to_owned(), lane_id: group.lane_id, score: rank, due_at: None }
                }
                Entry::Active { .. } => {
                    // This entry has only the id, so the lane and the expiry come from the record.
                    let known = derived.as_ref();
                    let lane_id = known.map(|entries| entries.lane_id.clone());
                    StoredIndex {
                        queue: "active".to_owned(),
                        lane_id: lane_id.ok_or_else(|| origin.corrupt("entry", "active without a record"))?,
                        score: known.map_or(0, |entries| entries.queue.score()),
                        due_at: None,
                    }
                }
            };
            match &mut found {
                // An execution in several queues gets a name such as `ready+active`, which the checker rejects.
                Some(index) => {
                    index.queue.push('+');
                    index.queue.push_str(&queued.queue);
                }
                None => found = Some(queued),
            }
        }

        // Without a ready or active entry, the queue comes from the record.
        let found = found.or_else(|| {
            let entries = derived?;
            let queue = match entries.queue {
                // These must have an entry, so report that it is missing.
                Queue::Ready { .. } | Queue::Active { .. } => "none".to_owned(),
                ref other => other.name().to_owned(),
            };
            Some(StoredIndex { queue, lane_id: entries.lane_id, score: entries.queue.score(), due_at: None })
        });
        Ok(found.map(|index| StoredIndex { due_at, ..index }))
    }
}

/// Returns the execution's lease if it has expired by `as_of` and comes after the cursor.
fn expired(execution: &Execution, as_of: TimestampMs, after: Option<&ExpiredLeaseCursor>) -> Option<ExpiredLease> {
    let Queue::Active { lease_expires_at: Some(expires_at) } = index::queue(execution) else { return None };
    let cursor = ExpiredLeaseCursor { expires_at, execution_id: execution.id };
    if expires_at > as_of || after.is_some_and(|after| cursor <= *after) {
        return None;
    }
    let lease = execution.lease.as_ref()?;
    Some(ExpiredLease {
        execution_id: execution.id,
        lease_id: lease.lease_id,
        lease_epoch: lease.lease_epoch,
        worker_instance_id: lease.worker_instance_id.clone(),
        expires_at,
        attempt_index: execution.current_attempt_index(),
    })
}
