//! Scans one partition's timers, queues, active executions and [kept records](leasehold_backend#terms), as ranges of
//! its sorted sets.
//!
//! A partition's owner uses these scans to find work that is ready or due. [`crate::keys`] describes the members of
//! those sets. A [guard](super) fails the read if a commit has left the partition half written.

use super::{guarded, page, scan_call, scanned};
use crate::RedisBackend;
use crate::connection::SendOptions;
use crate::keys::{self, Entry, Kind, Window};
use crate::library::Function;
use crate::values::{self, Origin};
use leasehold_backend::{DueEntry, KeyPage, PAGE_MAX, Queues, ReadyGroup, Scans, StoreResult, kept_bounds};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// Number of bytes in a member that identify an execution.
pub(super) const ID_BYTES: usize = 16;

/// Reads the UUID at the end of a member.
pub(super) fn id_of(origin: &Origin<'_>, member: &[u8]) -> StoreResult<Uuid> {
    member
        .len()
        .checked_sub(ID_BYTES)
        .and_then(|start| Uuid::from_slice(&member[start..]).ok())
        .ok_or_else(|| origin.corrupt("entry", "a member without an id"))
}

/// Reads the executions whose members lie in a range of a sorted set.
pub(super) async fn executions(
    store: &RedisBackend,
    partition: Partition,
    set: Kind,
    window: &Window,
    limit: usize,
) -> StoreResult<Vec<Arc<Execution>>> {
    let call = scan_call(store, partition, (set, Kind::Execution), window, page(limit), ID_BYTES);
    let origin = Origin::new(set.as_str(), &partition);
    scanned(partition, set, store.connections.call(&SendOptions::READ, call).await)?
        .iter()
        .map(|(member, record)| values::execution(partition, id_of(&origin, member)?, record))
        .collect()
}

#[async_impl]
impl Scans for RedisBackend {
    async fn scan_due(
        &self,
        partition: Partition,
        after: Option<(TimestampMs, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<DueEntry>> {
        let window = Window::due(after);
        let mut command = redis::cmd("ZRANGEBYLEX");
        command.arg(self.keys.of(partition, Kind::Index)).arg(window.from).arg(window.to);
        command.arg("LIMIT").arg(0).arg(page(limit));
        let origin = Origin::new("index", &partition);
        let members = origin.bytes_list(guarded(self, partition, command).await?)?;
        members
            .iter()
            .map(|member| match keys::entry(member) {
                Some(Entry::Due { at, id }) => Ok(DueEntry { due_at: at, execution: id }),
                _ => Err(origin.corrupt("entry", "a member that is not a timer")),
            })
            .collect()
    }

    async fn scan_active(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        executions(self, partition, Kind::Index, &Window::active(after), limit).await
    }

    async fn scan_idempotency(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<KeyPage> {
        let batch = self.scan_hash(partition, Kind::Idempotency, b"*", cursor, page(limit.max(1))).await?;
        let origin = Origin::new("idempotency", &partition);
        let keys =
            batch.rows.iter().map(|(_, bytes)| origin.decode(bytes).map(Arc::new)).collect::<StoreResult<_>>()?;
        Ok((keys, batch.next))
    }

    async fn scan_kept_many(
        &self,
        partitions: &[Partition],
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        let names = kept_bounds(range, after)?;
        let window = Window::between(&names.start, &names.end);
        // The last argument, 0, says that the whole member is the record's name.
        let call = |partition| scan_call(self, partition, (Kind::Listed, Kind::Kept), &window, page(limit), 0);
        let answers = self.connections.calls(&SendOptions::READ, partitions.iter().copied().map(call).collect()).await;

        let mut records = Vec::new();
        for (&partition, answer) in partitions.iter().zip(answers) {
            for (name, bytes) in scanned(partition, Kind::Listed, answer)? {
                records.push(values::kept(partition, range.kind, &name, &bytes)?);
            }
        }
        Ok(records)
    }

    async fn scan_kept(
        &self,
        partition: Partition,
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        let names = kept_bounds(range, after)?;
        // With 0 the whole member is the name.
        let name_bytes = 0;
        let window = Window::between(&names.start, &names.end);
        let call = scan_call(self, partition, (Kind::Listed, Kind::Kept), &window, page(limit), name_bytes);
        scanned(partition, Kind::Listed, self.connections.call(&SendOptions::READ, call).await)?
            .iter()
            .map(|(name, bytes)| values::kept(partition, range.kind, name, bytes))
            .collect()
    }
}

#[async_impl]
impl Queues for RedisBackend {
    async fn ready_groups(
        &self,
        partition: Partition,
        after: Option<&ReadyGroup>,
        limit: usize,
    ) -> StoreResult<Vec<ReadyGroup>> {
        let origin = Origin::new("index", &partition);
        // With 0 members, this returns only the names of the groups.
        groups(self, partition, &Window::groups(after), page(limit), 0)
            .await?
            .iter()
            .map(|name| keys::group_of(name).ok_or_else(|| origin.corrupt("group", "an invalid group name")))
            .collect()
    }

    async fn scan_ready(
        &self,
        partition: Partition,
        group: &ReadyGroup,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        executions(self, partition, Kind::Index, &Window::ready(group, after), limit).await
    }

    /// Merges the first entries of each of the lane's groups. A lane has few groups, usually one.
    async fn scan_eligible(&self, partition: Partition, lane: &LaneId, limit: usize) -> StoreResult<Vec<ExecutionId>> {
        let limit = page(limit);
        if limit == 0 {
            return Ok(Vec::new());
        }
        let origin = Origin::new("index", &partition);
        let members = groups(self, partition, &Window::lane(lane), PAGE_MAX, limit).await?;
        let mut found = members
            .iter()
            .map(|member| match keys::entry(member) {
                Some(Entry::Ready { rank, id, .. }) => Ok((rank, id)),
                _ => Err(origin.corrupt("entry", "a member that is not ready")),
            })
            .collect::<StoreResult<Vec<_>>>()?;
        found.sort_unstable();
        found.truncate(limit);
        Ok(found.into_iter().map(|(_, id)| ExecutionId::from_parts(partition.index, id)).collect())
    }
}

/// Finds up to `limit` groups with ready executions. Returns their names if `members` is 0, and otherwise that many of
/// the first members of each.
async fn groups(
    store: &RedisBackend,
    partition: Partition,
    window: &Window,
    limit: usize,
    members: usize,
) -> StoreResult<Vec<Vec<u8>>> {
    let mut command = Function::Groups.call(&[&store.keys.of(partition, Kind::Index)]);
    command.arg(window.from.as_slice()).arg(window.to.as_slice()).arg(limit).arg(members);
    Origin::new("index", &partition).bytes_list(guarded(store, partition, command).await?)
}
