//! Reads: pages from the primary, each one snapshot.
//!
//! A window together with its records and records of several kinds are read by
//! a function, everything else by one command. What is
//! kept over all partitions is read from all of them, one pipeline per
//! primary, and merged.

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

/// A page's length.
pub(crate) const fn page(limit: usize) -> usize {
    if limit < PAGE_MAX { limit } else { PAGE_MAX }
}

/// The call that reads a window of a sorted set with the records it points
/// to.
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

/// Members with their records, from the answer to a scan.
fn scanned(partition: Partition, set: Kind, answer: Answer) -> StoreResult<Vec<(Vec<u8>, Vec<u8>)>> {
    let origin = Origin::new(set.as_str(), &partition);
    let mut values = origin.list(of_partition(partition, answer)?.pop().unwrap_or(Value::Nil))?.into_iter();
    let mut found = Vec::with_capacity(values.len() / 2);
    while let (Some(member), Some(record)) = (values.next(), values.next()) {
        let member = origin.bytes(member)?;
        // An entry without a record is damage; saying nothing would hide it.
        let record = origin
            .maybe_bytes(record)?
            .ok_or_else(|| origin.corrupt("entry", format!("member {} has no record", member.escape_ascii())))?;
        found.push((member, record));
    }
    Ok(found)
}

/// A plain command behind the look whether the partition is whole.
async fn guarded(store: &RedisBackend, partition: Partition, command: Cmd) -> StoreResult<Value> {
    let answer = store.connections.call(&SendOptions::READ, guarded_call(store, partition, command)).await;
    guarded_answer(partition, answer)
}

fn guarded_call(store: &RedisBackend, partition: Partition, command: Cmd) -> Call {
    Call::new(&tag_of(partition), vec![mark(store, partition), command])
}

fn guarded_answer(partition: Partition, answer: Answer) -> StoreResult<Value> {
    let mut values = of_partition(partition, answer)?;
    let value = values.pop().unwrap_or(Value::Nil);
    refuse_broken(partition, values.first())?;
    Ok(value)
}

/// Asks whether a partition was left half written. The mark stays once it is
/// there, so this need not be one step with what follows.
fn mark(store: &RedisBackend, partition: Partition) -> Cmd {
    redis::cmd("HGET").arg(store.keys.of(partition, Kind::Head)).arg("broken").clone()
}

fn refuse_broken(partition: Partition, mark: Option<&Value>) -> StoreResult<()> {
    match mark.and_then(crate::values::text) {
        Some(why) => Err(errors::half_written(partition, &why)),
        None => Ok(()),
    }
}

fn of_partition(partition: Partition, answer: Answer) -> StoreResult<Vec<Value>> {
    answer.read().map_err(|error| match error {
        StoreError::Corrupt(why) => errors::corrupt("partition", partition, "answer", why),
        other => other,
    })
}

impl RedisBackend {
    /// Reads about so many fields of a hash, in any order.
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
