//! Registers and lists nodes, and assigns partitions to them.
//!
//! In a Cluster, the list of nodes and a partition's hash `head`, which names its owner, are on different servers. So a
//! takeover is not atomic. It reads the nodes first, and then takes each partition by compare-and-set on the owner that
//! it saw. A dead node never returns, so that owner is still dead by then. Afterwards the taker checks its own entry
//! again. If it was marked as dead meanwhile, it returns nothing, and any node may take those partitions from it.
//!
//! Each format lists its nodes in a different hash: `{s}:members` for format 3, `{s}:leases` for 4, and `{s}:leases5`
//! to `{s}:leases8` for 5 to 8. A node also leaves a marker in the hash of each later format that it supports.
//!
//! The upgrade is one function call, which uses these markers to detect nodes of earlier formats. It moves all entries
//! to `{s}:leases8`, and replaces the other hashes with sorted sets, so that such a node's commands fail. The `format`
//! field in each partition's head stays at 3.

use crate::connection::{Call, Channel, SendOptions, Wait};
use crate::keys::{Kind, SYSTEM_TAG, tag_of};
use crate::library::Function;
use crate::values::{self, Origin};
use crate::{RedisBackend, lease};
use leasehold_backend::{Holdings, Membership, NodeRow, Ownership, StoreError, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use redis::{Cmd, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr as _;
use uuid::Uuid;

/// A dead node's entry is deleted after a week. A node without an entry counts as dead.
const FORGET_AFTER_MS: u64 = 7 * 86_400_000;

/// Maximum tries of a takeover that races with another node.
const TRIES: usize = 3;

/// Reads on the connection of takeovers, so that the reply reflects all earlier writes on it.
const AFTER_WRITES: SendOptions = SendOptions { channel: Channel::Writes, repeatable: true, wait: None };

/// Sends one read to the server that keeps the nodes.
pub(crate) async fn read(store: &RedisBackend, command: Cmd) -> StoreResult<Value> {
    Ok(store
        .connections
        .call(&SendOptions::READ, Call::new(SYSTEM_TAG, vec![command]))
        .await
        .read()?
        .pop()
        .unwrap_or(Value::Nil))
}

/// Sends one idempotent command to the server that stores the nodes, followed by `wait` if it must be durable.
pub(crate) async fn system(store: &RedisBackend, wait: Option<Wait>, command: Cmd) -> StoreResult<Value> {
    let how = SendOptions { channel: Channel::Ownership, repeatable: true, wait };
    let mut values = store.connections.call(&how, Call::new(SYSTEM_TAG, vec![command])).await.write()?;
    Ok(values.pop().unwrap_or(Value::Nil))
}

/// Fails if the server no longer holds the store that was prepared.
///
/// Call it before each write that needs no existing key. On a server that has lost its data, such a write would leave
/// keys without the store's metadata. Every node would then take them for another program's, and refuse to start.
pub(crate) async fn require_same_store(store: &RedisBackend) -> StoreResult<()> {
    let Some((key, store_id)) = store.connections.identity() else { return Ok(()) };
    let stored = system(store, None, redis::cmd("HGET").arg(key).arg("store_id").clone()).await?;
    if values::text(&stored).as_ref() == Some(store_id) {
        return Ok(());
    }
    Err(StoreError::refused(format!(
        "The server has lost its data: the store {store_id} is no longer under the prefix `{}:`, so this node accepts \
         no work. Restore a backup, or restart the nodes to begin with an empty store. Then check that the server has \
         `appendonly yes`.",
        store.options.prefix
    )))
}

/// Returns the time of the server that stores the nodes, or that of the test clock if one is configured.
pub(crate) async fn now(store: &RedisBackend) -> StoreResult<TimestampMs> {
    if let Some(clock) = &store.options.clock {
        return Ok(clock.now());
    }
    let answer = store.connections.call(&SendOptions::READ, Call::new(SYSTEM_TAG, vec![redis::cmd("TIME")])).await;
    let origin = Origin::new("server", &"TIME");
    let values = origin.list(answer.read()?.pop().unwrap_or(Value::Nil))?;
    let part = |at: usize, field| {
        let value = values.get(at).unwrap_or(&Value::Nil);
        origin.maybe_number::<i64>(field, value)?.ok_or_else(|| origin.corrupt(field, "it is missing"))
    };
    Ok(TimestampMs(part(0, "seconds")?.saturating_mul(1000).saturating_add(part(1, "microseconds")? / 1000)))
}

#[async_impl]
impl Ownership for RedisBackend {
    async fn register_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<()> {
        // The new node has read nothing yet, so only a restart or failover from now on can affect it.
        self.connections.runs().begin();
        // Work that heartbeats start on other connections must run on the runtime of this node.
        self.connections.set_home();
        require_same_store(self).await?;
        let mut call = Function::Register.about_nodes(&self.keys);
        call.arg(node.to_string()).arg(self.given_time()).arg(ttl_ms.min(lease::TTL_MS_MAX)).arg(FORGET_AFTER_MS);
        system(self, self.wait(), call).await.map(drop)
    }

    async fn heartbeat_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<TimestampMs>> {
        let answer = lease::send(self, Function::Heartbeat.about_nodes(&self.keys), node, ttl_ms).await?;
        Ok(Origin::new("nodes", &node).maybe_number("now", &answer.unwrap_or(Value::Nil))?.map(TimestampMs))
    }

    async fn bury_node(&self, node: NodeId, proven_gone: bool) -> StoreResult<bool> {
        let value = system(self, self.wait(), lease::burial(self, node, proven_gone)).await?;
        Origin::new("nodes", &node).int(&value).map(|dead| dead == 1)
    }

    async fn nodes(&self) -> StoreResult<Vec<NodeRow>> {
        node_rows(read(self, Function::Nodes.about_nodes(&self.keys)).await?)
    }

    async fn take_partitions(
        &self,
        node: NodeId,
        nonce: u64,
        partitions: &[Partition],
        epoch_floor: u64,
    ) -> StoreResult<Vec<Taken>> {
        let config = self.config()?;
        let mut wanted: BTreeSet<Partition> =
            partitions.iter().copied().filter(|partition| config.contains(*partition)).collect();
        let mut taken = BTreeMap::new();

        // A partition that another node changes between the read and the compare-and-set is tried again.
        for _ in 0..TRIES {
            let living = living(self).await?;
            if !living.contains(&node) {
                // This includes a node that was marked as dead during an earlier try.
                return Ok(Vec::new());
            }

            wanted.retain(|partition| !taken.contains_key(partition));
            if wanted.is_empty() {
                break;
            }

            let mut free = owners(self, &AFTER_WRITES, &wanted).await?;
            free.retain(|head| head.owner.is_none_or(|owner| owner == node || !living.contains(&owner)));
            wanted = free.iter().map(|head| head.partition).collect();
            for one in take_free(self, node, nonce, &free, epoch_floor).await? {
                taken.insert(one.partition, one);
            }
        }

        // The last try may have taken partitions after this node was marked as dead.
        if !taken.is_empty() && !living(self).await?.contains(&node) {
            return Ok(Vec::new());
        }
        Ok(taken.into_values().collect())
    }

    fn membership(&self) -> Option<&dyn Membership> {
        Some(self)
    }
}

/// Reads the nodes that are registered for a format. It uses a plain command, so it needs no library.
pub(crate) async fn of_format(store: &RedisBackend, format: u32) -> StoreResult<Vec<NodeRow>> {
    let [first, second, third, fourth, fifth, sixth, seventh] = store.keys.older_nodes();
    let key = match format {
        1 => first,
        2 => second,
        3 => third,
        4 => fourth,
        5 => fifth,
        6 => sixth,
        7 => seventh,
        _ => store.keys.nodes(),
    };
    node_rows(read(store, redis::cmd("HGETALL").arg(key).clone()).await?)
}

/// Decodes a list of node, entry, node, entry.
pub(crate) fn node_rows(value: Value) -> StoreResult<Vec<NodeRow>> {
    let values = Origin::new("nodes", &"?").bytes_list(value)?;
    let mut rows: Vec<NodeRow> = values.chunks(2).map(node_row).collect::<StoreResult<_>>()?;
    rows.sort_by_key(|row| row.node);
    Ok(rows)
}

/// Decodes a node's id and its entry, which is the lease's expiry, a space, and 1 if the node is dead or else 0.
pub(crate) fn node_row(pair: &[Vec<u8>]) -> StoreResult<NodeRow> {
    let text = |at: usize| String::from_utf8_lossy(pair.get(at).map_or_default(Vec::as_slice)).into_owned();
    let name = text(0);
    let entry = text(1);
    let origin = Origin::new("nodes", &name);
    let node = Uuid::from_str(&name).map_err(|error| origin.corrupt("node", error))?;
    let (expires_at, dead) = entry.split_once(' ').ok_or_else(|| origin.corrupt("entry", &entry))?;
    Ok(NodeRow {
        node: NodeId::from_uuid(node),
        expires_at: TimestampMs(expires_at.parse().map_err(|error| origin.corrupt("expires_at", error))?),
        dead: match dead {
            "0" => false,
            "1" => true,
            other => return Err(origin.corrupt("dead", other)),
        },
    })
}

/// Reads the nodes, and counts the partitions that each owns.
pub(crate) async fn holdings(store: &RedisBackend, version: u32, partitions: PartitionConfig) -> StoreResult<Holdings> {
    let mut holdings = Holdings { nodes: of_format(store, version).await?, ..Holdings::default() };
    for seen in owners(store, &AFTER_WRITES, &partitions.all().collect()).await? {
        match seen.owner {
            Some(owner) => *holdings.held.entry(owner).or_default() += 1,
            None => holdings.free += 1,
        }
    }
    Ok(holdings)
}

/// Returns the nodes that are not marked as dead.
pub(crate) async fn living(store: &RedisBackend) -> StoreResult<BTreeSet<NodeId>> {
    Ok(store.nodes().await?.into_iter().filter(|row| !row.dead).map(|row| row.node).collect())
}

/// A partition's owner and epoch at the time of a read. Both are `None` if it has never had an owner.
pub(crate) struct Seen {
    pub(crate) partition: Partition,
    pub(crate) owner: Option<NodeId>,
    pub(crate) epoch: Option<u64>,
}

/// Reads the owner and the epoch of each partition.
pub(crate) async fn owners(
    store: &RedisBackend,
    how: &SendOptions,
    partitions: &BTreeSet<Partition>,
) -> StoreResult<Vec<Seen>> {
    let calls = partitions
        .iter()
        .map(|partition| {
            let get = redis::cmd("HMGET").arg(store.keys.of(*partition, Kind::Head)).arg(&["owner", "epoch"]).clone();
            Call::new(&tag_of(*partition), vec![get])
        })
        .collect();
    let answers = store.connections.calls(how, calls).await;
    partitions
        .iter()
        .zip(answers)
        .map(|(partition, answer)| {
            let origin = Origin::new("head", partition);
            let values = origin.list(answer.read()?.pop().unwrap_or(Value::Nil))?;
            let field = |at: usize| values.get(at).unwrap_or(&Value::Nil);
            let owner = origin.maybe_number::<Uuid>("owner", field(0))?.map(NodeId::from_uuid);
            Ok(Seen { partition: *partition, owner, epoch: origin.maybe_number("epoch", field(1))? })
        })
        .collect()
}

/// Takes each partition whose head is still as it was seen, under the next epoch but at least `epoch_floor`.
pub(crate) async fn take_free(
    store: &RedisBackend,
    node: NodeId,
    nonce: u64,
    free: &[Seen],
    epoch_floor: u64,
) -> StoreResult<Vec<Taken>> {
    let mut calls = Vec::with_capacity(free.len());
    let mut epochs = Vec::with_capacity(free.len());
    for seen in free {
        let next = match seen.epoch {
            None => 0,
            Some(epoch) => epoch
                .checked_add(1)
                .ok_or_else(|| Origin::new("head", &seen.partition).corrupt("epoch", "the counter would overflow"))?,
        };
        let epoch = next.max(epoch_floor);

        // The arguments are the owner and epoch that were seen, or empty for none, and then the new owner, epoch and
        // nonce, which is the random number that the owner's commits must repeat.
        let mut call = Function::Take.call(&[&store.keys.of(seen.partition, Kind::Head)]);
        call.arg(seen.owner.map_or_default(|owner| owner.to_string()));
        call.arg(seen.epoch.map_or_default(|epoch| epoch.to_string()));
        call.arg(node.to_string()).arg(epoch).arg(nonce);
        calls.push(Call::new(&tag_of(seen.partition), vec![call]));
        epochs.push(epoch);
    }

    let how = SendOptions { channel: Channel::Writes, repeatable: false, wait: store.wait() };
    let answers = store.connections.calls(&how, calls).await;
    let mut taken = Vec::with_capacity(free.len());
    for ((seen, epoch), answer) in free.iter().zip(epochs).zip(answers) {
        let value = answer.write()?.pop().unwrap_or(Value::Nil);
        // The reply is nil if the owner has changed meanwhile.
        let Some(time) = Origin::new("head", &seen.partition).maybe_number("time", &value)? else { continue };
        taken.push(Taken { partition: seen.partition, epoch, time: TimestampMs(time), previous_owner: seen.owner });
    }
    Ok(taken)
}

/// Returns the error for a call made before the store was prepared.
pub(crate) fn not_prepared() -> StoreError {
    StoreError::refused("the store has not been prepared")
}
