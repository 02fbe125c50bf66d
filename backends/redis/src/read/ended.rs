//! Merges the ended executions of all partitions by time of completion.
//!
//! Each partition is first read for a small share of the page. Only those that may hold more of it are read again.
//!
//! Each partition has its own sorted set of ended executions, because a commit can write only the keys of one hash
//! slot. A list over the whole store must therefore merge them.

use super::{guarded_answer, guarded_call};
use crate::RedisBackend;
use crate::connection::SendOptions;
use crate::keys::{self, Kind};
use crate::values::Origin;
use leasehold_backend::{Ended, StoreResult};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use std::cmp::Ordering;
use uuid::Uuid;

/// Returns the first `limit` ended executions after the cursor, ordered by time, partition and UUID.
pub(super) async fn list(store: &RedisBackend, after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>> {
    // The partitions that may have more entries for this page, each with its cursor.
    let mut open: Vec<_> = store.config()?.flows().map(|partition| (partition, after)).collect();
    let mut found = Vec::new();
    while limit > 0 && !open.is_empty() {
        // Ask for twice the even share, so that one round is usually enough.
        let share = (2 * limit).div_ceil(open.len()).min(limit);
        let calls = open.iter().map(|&(partition, after)| {
            let mut command = redis::cmd("ZRANGEBYLEX");
            command.arg(store.keys.of(partition, Kind::Ended)).arg(lower_bound(partition, after)).arg("+");
            command.arg("LIMIT").arg(0).arg(share);
            guarded_call(store, partition, command)
        });
        let answers = store.connections.calls(&SendOptions::READ, calls.collect()).await;

        for ((partition, _), answer) in std::mem::take(&mut open).into_iter().zip(answers) {
            let origin = Origin::new("ended", &partition);
            let members = origin.bytes_list(guarded_answer(partition, answer)?)?;
            for member in &members {
                found.push(
                    entry(partition, member).ok_or_else(|| origin.corrupt("entry", "expected a time and an id"))?,
                );
            }
            // A partition that has filled its share may have more. Its cursor is the entry that was just added.
            if members.len() == share {
                open.push((partition, found.last().copied()));
            }
        }

        // A partition is done once its last entry lies beyond a full page.
        found.sort_unstable();
        found.truncate(limit);
        open.retain(|(_, reached)| found.len() < limit || reached.as_ref() < found.last());
    }
    Ok(found)
}

/// Returns the start of a partition's range. The list is ordered by time, partition and UUID, so at the cursor's own
/// time an earlier partition has nothing left, and a later one has everything.
fn lower_bound(partition: Partition, after: Option<Ended>) -> Vec<u8> {
    let Some(after) = after else { return b"-".to_vec() };
    let id = match partition.cmp(&after.execution_id.home()) {
        Ordering::Less => Some(Uuid::max()),
        Ordering::Equal => Some(after.execution_id.uuid()),
        Ordering::Greater => None,
    };
    let mut bound = vec![b'('];
    bound.extend(keys::ordered(after.completed_at.0));
    bound.extend(id.into_iter().flat_map(Uuid::into_bytes));
    bound
}

/// Decodes a member that consists of a time and a UUID.
pub(super) fn entry(partition: Partition, member: &[u8]) -> Option<Ended> {
    let (time, id) = member.split_at_checked(8)?;
    let execution_id = ExecutionId::from_parts(partition.index, Uuid::from_slice(id).ok()?);
    Some(Ended { completed_at: TimestampMs(keys::number(time)?), execution_id })
}
