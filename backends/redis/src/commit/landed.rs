//! Determines which [parts](leasehold_backend::Part) of a batch were applied, after an unknown outcome or a failover.
//!
//! A partition's hash `head` holds its epoch, its owner's nonce and `seq`, the number of commits in that epoch. A
//! takeover copies these to the fields `previous_*`. So a part was applied if either set of fields is from its epoch
//! and has a higher `seq`.

use crate::RedisBackend;
use crate::connection::{Call, SendOptions};
use crate::keys::{Kind, tag_of};
use crate::values::Origin;
use leasehold_backend::{Acknowledged, Batch, Expected, StoreResult};
use leasehold_core::partition::Partition;
use redis::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The fields of the current head, and of the last earlier one under which anything was written.
const HEAD_FIELDS: [&str; 6] = ["epoch", "nonce", "seq", "previous_epoch", "previous_nonce", "previous_seq"];

/// Returns, for each part, whether it was applied.
///
/// The caller has taken the partitions again first. That takeover waited for the disk or for replicas, which covers all
/// earlier writes. So a part that is found here is as durable as any other.
pub(crate) async fn landed(store: &RedisBackend, batch: &Batch) -> StoreResult<Vec<bool>> {
    let heads = read_heads(store, batch.parts.iter().map(|part| part.expected.partition).collect()).await?;
    let has_landed = |Expected { partition, epoch, nonce, seq }| {
        heads[&partition].iter().flatten().any(|head| head.epoch == epoch && head.nonce == nonce && head.seq > seq)
    };
    Ok(batch.parts.iter().map(|part| has_landed(part.expected)).collect())
}

/// Returns true for each acknowledged part that a failover or a restore has lost.
pub(super) async fn find_lost(store: &RedisBackend, parts: &[Acknowledged]) -> StoreResult<Vec<bool>> {
    let heads = read_heads(store, parts.iter().map(|part| part.expected.partition).collect()).await?;
    let is_lost = |part: &Acknowledged| {
        let [current, previous] = heads[&part.expected.partition];
        part.is_missing_from(current, previous)
    };
    Ok(parts.iter().map(is_lost).collect())
}

/// Reads the current and the previous head of each partition.
async fn read_heads(
    store: &RedisBackend,
    partitions: BTreeSet<Partition>,
) -> StoreResult<BTreeMap<Partition, [Option<Expected>; 2]>> {
    let call = |partition: &Partition| {
        let get = redis::cmd("HMGET").arg(store.keys.of(*partition, Kind::Head)).arg(&HEAD_FIELDS).clone();
        Call::new(&tag_of(*partition), vec![get])
    };
    let answers = store.connections.calls(&SendOptions::READ, partitions.iter().map(call).collect()).await;

    let mut heads = BTreeMap::new();
    for (partition, answer) in partitions.into_iter().zip(answers) {
        let origin = Origin::new("head", &partition);
        let values = origin.list(answer.read()?.pop().unwrap_or(Value::Nil))?;
        let numbers = HEAD_FIELDS.iter().zip(&values).map(|(name, value)| origin.maybe_number(name, value));
        let numbers: Vec<Option<u64>> = numbers.collect::<StoreResult<_>>()?;
        // Three consecutive fields form one head. It is missing if any of them is.
        let head = |first: usize| match *numbers.get(first..first + 3)? {
            [Some(epoch), Some(nonce), Some(seq)] => Some(Expected { partition, epoch, nonce, seq }),
            _ => None,
        };
        heads.insert(partition, [head(0), head(3)]);
    }
    Ok(heads)
}
