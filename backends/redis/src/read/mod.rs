//! Implements the reads, which always go to a primary. Each page of a partition is one snapshot.
//!
//! A Lua function reads anything that spans several keys, such as a range of a sorted set with its records. Other reads
//! are plain commands, which are *guarded*: sent together with a check that the partition is not marked `broken`. A
//! list over all partitions reads each of them, with one pipeline per primary, and merges the results.
//!
//! A partition is marked `broken` when a commit fails after its first write. Redis cannot roll back, so its data must
//! not be trusted until an operator has repaired it.

mod audit;
mod ended;
mod lists;
mod load;
mod log;
mod newest;
mod scans;

use crate::RedisBackend;
use crate::connection::{Answer, Call, SendOptions};
use crate::errors;
use crate::keys::{Kind, Window, tag_of};
use crate::library::Function;
use crate::values::Origin;
use leasehold_backend::upgrade::UpgradeBatch;
use leasehold_backend::{PAGE_MAX, StoreError, StoreResult};
use leasehold_core::partition::Partition;
use redis::{Cmd, Value};

/// Limits the requested length of a page to [`PAGE_MAX`].
pub(crate) const fn page(limit: usize) -> usize {
    if limit < PAGE_MAX { limit } else { PAGE_MAX }
}

/// Builds the call that reads a range of the sorted set `set`, with each member's record from the hash `records`. The
/// record's field is the last `id_bytes` bytes of the member, or the whole member if that is 0.
fn scan_call(
    store: &RedisBackend,
    partition: Partition,
    (set, records): (Kind, Kind),
    window: &Window,
    limit: usize,
    id_bytes: usize,
) -> Call {
    let keys = [Kind::Head, set, records].map(|kind| store.keys.of(partition, kind));
    let mut command = Function::Scan.call(&[&keys[0], &keys[1], &keys[2]]);
    command.arg(window.from.as_slice()).arg(window.to.as_slice()).arg(limit).arg(id_bytes);
    Call::new(&tag_of(partition), vec![command])
}

/// Decodes the reply to a [`scan_call`] into members and their records.
fn scanned(partition: Partition, set: Kind, answer: Answer) -> StoreResult<Vec<(Vec<u8>, Vec<u8>)>> {
    let origin = Origin::new(set.as_str(), &partition);
    let mut values = origin.list(of_partition(partition, answer)?.pop().unwrap_or(Value::Nil))?.into_iter();
    let mut found = Vec::with_capacity(values.len() / 2);
    while let (Some(member), Some(record)) = (values.next(), values.next()) {
        let member = origin.bytes(member)?;
        // A member without a record means damage, which skipping it would hide.
        let record = origin
            .maybe_bytes(record)?
            .ok_or_else(|| origin.corrupt("entry", format!("member {} has no record", member.escape_ascii())))?;
        found.push((member, record));
    }
    Ok(found)
}

/// Runs a plain command, and fails if the partition is marked `broken`.
async fn guarded(store: &RedisBackend, partition: Partition, command: Cmd) -> StoreResult<Value> {
    let answer = store.connections.call(&SendOptions::READ, guarded_call(store, partition, command)).await;
    guarded_answer(partition, answer)
}

/// Returns a call that reads the `broken` mark and then runs `command`.
fn guarded_call(store: &RedisBackend, partition: Partition, command: Cmd) -> Call {
    Call::new(&tag_of(partition), vec![read_broken_mark(store, partition), command])
}

/// Returns the command's reply from the answer to a [`guarded_call`], or an error if the partition is `broken`.
fn guarded_answer(partition: Partition, answer: Answer) -> StoreResult<Value> {
    let mut values = of_partition(partition, answer)?;
    let value = values.pop().unwrap_or(Value::Nil);
    refuse_broken(partition, values.first())?;
    Ok(value)
}

/// Returns the command that reads the mark. No node removes it, so the check need not be atomic with the read.
fn read_broken_mark(store: &RedisBackend, partition: Partition) -> Cmd {
    redis::cmd("HGET").arg(store.keys.of(partition, Kind::Head)).arg("broken").clone()
}

fn refuse_broken(partition: Partition, mark: Option<&Value>) -> StoreResult<()> {
    match mark.and_then(crate::values::text) {
        Some(why) => Err(errors::half_written(partition, &why)),
        None => Ok(()),
    }
}

/// Returns the replies of a read, and adds the partition to a corruption error.
fn of_partition(partition: Partition, answer: Answer) -> StoreResult<Vec<Value>> {
    answer.read().map_err(|error| match error {
        StoreError::Corrupt(why) => errors::corrupt("partition", partition, "answer", why),
        other => other,
    })
}

impl RedisBackend {
    /// Reads about `count` fields of a hash that match a glob pattern, in any order.
    pub(crate) async fn scan_hash(
        &self,
        partition: Partition,
        hash: Kind,
        pattern: &[u8],
        cursor: Option<&[u8]>,
        count: usize,
    ) -> StoreResult<UpgradeBatch> {
        let mut scan = redis::cmd("HSCAN");
        scan.arg(self.keys.of(partition, hash)).arg(cursor.unwrap_or(b"0"));
        scan.arg("MATCH").arg(pattern).arg("COUNT").arg(count);
        let answer = self.connections.call(&SendOptions::READ, Call::new(&tag_of(partition), vec![scan])).await;

        let origin = Origin::new(hash.as_str(), &partition);
        let mut page = origin.list(answer.read()?.pop().unwrap_or(Value::Nil))?;
        let mut fields = origin.bytes_list(page.pop().unwrap_or(Value::Nil))?.into_iter();
        let next = origin.bytes(page.pop().unwrap_or(Value::Nil))?;
        let rows = std::iter::from_fn(|| fields.next().zip(fields.next())).collect();
        Ok(UpgradeBatch { rows, next: (next != b"0").then_some(next) })
    }
}
