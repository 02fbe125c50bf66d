//! Lists the newest finished or open executions of all partitions, for searches.
//!
//! The list is ordered by *place*: the time of completion or creation, and then the id. [`merge`] finds the highest
//! places in the sorted sets, and [`list`] then reads only the records of those.
//!
//! Most ready executions have no index entry by creation time. Their *rank*, which orders their queue, normally follows
//! from their priority and creation time, so their place is derived from it. But a lane with fair scheduling ranks by
//! another time, which gives a *false* place. Such an execution has a second entry with its true place. [`list`]
//! compares each place with the record, and skips the false ones.

use super::ended::entry;
use super::{guarded_answer, guarded_call};
use crate::RedisBackend;
use crate::connection::{Call, SendOptions};
use crate::keys::{self, Kind};
use crate::library::Function;
use crate::values::{self, Origin};
use leasehold_backend::{StoreResult, newest_place};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, RANK_PER_PRIORITY};
use leasehold_core::time::TimestampMs;
use redis::Value;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// A place in the list.
type At = (TimestampMs, ExecutionId);

/// The most places that are read beyond a page, to make up for false ones.
const FURTHER_MAX: usize = 4096;

/// Returns up to `limit` executions before the place `before`, newest first. `ended` selects the finished or the open
/// ones.
pub(super) async fn list(
    store: &RedisBackend,
    ended: bool,
    before: Option<At>,
    limit: usize,
) -> StoreResult<Vec<Arc<Execution>>> {
    let mut before = before.unwrap_or((TimestampMs(i64::MAX), ExecutionId::from_parts(u16::MAX, Uuid::max())));
    let mut found = Vec::new();
    let mut places_read = 0_usize;
    while found.len() < limit {
        // Read as many extra places as were false so far, because a fair lane has many in a row.
        let wanted = limit - found.len() + (places_read - found.len()).min(FURTHER_MAX);
        let places = merge(store, ended, before, wanted).await?;
        places_read += places.len();

        let calls = places.iter().map(|(_, id)| {
            let mut get = redis::cmd("HGET");
            get.arg(store.keys.of(id.home(), Kind::Execution)).arg(id.uuid().as_bytes());
            Call::new(&keys::tag_of(id.home()), vec![get])
        });
        let answers = store.connections.calls(&SendOptions::READ, calls.collect()).await;
        for (&(time, id), answer) in places.iter().zip(answers) {
            before = (time, id);
            // It may have ended, been replayed or been removed since its place was read.
            let bytes = Origin::new("execution", &id).maybe_bytes(answer.read()?.pop().unwrap_or(Value::Nil))?;
            let record = bytes.map(|bytes| values::execution(id.home(), id.uuid(), &bytes)).transpose()?;
            found.extend(
                record.filter(|record| record.vector().is_terminal() == ended && newest_place(record) == before),
            );
        }

        if places.len() < wanted {
            break;
        }
    }
    found.truncate(limit);
    Ok(found)
}

/// Returns the highest places below `before`, in descending order. Each round reads a small share from each partition
/// that may still contribute.
async fn merge(store: &RedisBackend, ended: bool, before: At, limit: usize) -> StoreResult<Vec<At>> {
    let mut open: Vec<_> = store.config()?.flows().map(|partition| (partition, before)).collect();
    let mut found = BTreeSet::new();
    while !open.is_empty() {
        // Ask for twice the even share, so that one round is usually enough.
        let share = (2 * limit).div_ceil(open.len()).min(limit);
        let calls = open.iter().map(|&(partition, before)| call(store, ended, partition, before, share)).collect();
        let answers = store.connections.calls(&SendOptions::READ, calls).await;

        // A partition that has filled its share may have more.
        for ((partition, before), answer) in std::mem::take(&mut open).into_iter().zip(answers) {
            let own = places(ended, partition, guarded_answer(partition, answer)?)?;
            open.extend(own.range(..before).nth_back(share - 1).map(|reached| (partition, *reached)));
            found.extend(own.range(..before).rev().take(share).copied());
        }

        // Once the page is full, drop the places and partitions that lie below it.
        if let Some(&lowest) = found.iter().nth_back(limit - 1) {
            found = found.split_off(&lowest);
            open.retain(|(_, reached)| *reached > lowest);
        }
    }
    Ok(found.into_iter().rev().collect())
}

/// Builds the call that reads a partition's highest `share` places below the given one.
fn call(store: &RedisBackend, ended: bool, partition: Partition, (time, id): At, share: usize) -> Call {
    let key = |kind| store.keys.of(partition, kind);
    // Equal times are ordered by partition and UUID. So at the cursor's own time, a lower partition contributes all its
    // executions, and a higher one none. Their bounds lie above and below every 16-byte UUID.
    let below = match partition.cmp(&id.home()) {
        Ordering::Less => vec![u8::MAX; 17],
        Ordering::Equal => id.uuid().as_bytes().to_vec(),
        Ordering::Greater => vec![0],
    };

    let mut command = redis::cmd("ZREVRANGEBYLEX");
    if ended {
        let upper = [&b"("[..], &keys::ordered(time.0), &below].concat();
        command.arg(key(Kind::Ended)).arg(upper).arg("-").arg("LIMIT").arg(0).arg(share);
    } else {
        command = Function::Unended.call(&[&key(Kind::Head), &key(Kind::Index), &key(Kind::Execution)]);
        command.arg(time.0).arg(below).arg(share).arg(RANK_PER_PRIORITY);
    }
    guarded_call(store, partition, command)
}

/// Decodes the reply to [`call`]. For open executions, it has a list of places and a list of whole records.
fn places(ended: bool, partition: Partition, mut answer: Value) -> StoreResult<BTreeSet<At>> {
    let origin = Origin::new(if ended { "ended" } else { "index" }, &partition);
    let mut found = BTreeSet::new();
    if !ended {
        let mut lists = origin.list(answer)?;
        for record in origin.bytes_list(lists.pop().unwrap_or(Value::Nil))? {
            found.insert(newest_place(&origin.decode::<Execution>(&record)?));
        }
        answer = lists.pop().unwrap_or(Value::Nil);
    }
    // Both kinds of place are encoded alike. For an open execution, `completed_at` holds the creation time.
    for member in origin.bytes_list(answer)? {
        let entry = entry(partition, &member).ok_or_else(|| origin.corrupt("entry", "expected a time and an id"))?;
        found.insert((entry.completed_at, entry.execution_id));
    }
    Ok(found)
}
