//! Implements the Redis and Valkey steps of converting a store from format 1 or 2 to format 3: locking out the older
//! releases, renaming records, and building the sorted sets that those formats lacked. Later formats change no record,
//! and only need [`bar`] to lock out older releases.
//!
//! A partition is converted one batch of records at a time, whose commands [`Groups`] collects. The field `format` of
//! the partition's hash `head` is set to 3 last, on the same server as the records. A failover that loses a batch
//! therefore loses that field too, and the partition is converted again. The field stays at 3 in all later formats.
//!
//! The conversion writes these [`Kind`]s of key: the hash `Kept` with the records, the sorted set `Listed` with the
//! names that can be scanned, and the sorted sets `Ended` and `Index` of finished and of open executions.

use crate::commit::groups::{Groups, Verb};
use crate::connection::{Call, Channel, SendOptions};
use crate::keys::{self, Kind, tag_of};
use crate::library::Function;
use crate::values::Origin;
use crate::{RedisBackend, nodes};
use leasehold_backend::upgrade::Row;
use leasehold_backend::upgrade::{FORMAT, Move, TURN_RECORDS, Upgrade, UpgradeBatch};
use leasehold_backend::{NodeRow, StoreError, StoreResult};
use leasehold_core::codec;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Execution, RecordKind};
use leasehold_macros::async_impl;
use redis::{Cmd, Value};
use std::ops::RangeInclusive;

/// The keys that a batch may write, the head first.
const WRITTEN: [Kind; 5] = [Kind::Head, Kind::Kept, Kind::Listed, Kind::Ended, Kind::Index];

/// Returns the partitions that an older release has owned and that are not converted. It writes nothing.
///
/// A partition is left out if it is marked `broken`, which means that a commit has left it half written.
pub(crate) async fn unconverted(store: &RedisBackend, config: &PartitionConfig) -> StoreResult<Vec<Partition>> {
    let calls = config.flows().map(|partition| {
        let mut get = redis::cmd("HMGET");
        get.arg(store.keys.of(partition, Kind::Head)).arg(&["epoch", "format", "broken"]);
        Call::new(&tag_of(partition), vec![get])
    });
    let answers = store.connections.calls(&SendOptions::READ, calls.collect()).await;
    let mut found = Vec::new();
    for (partition, answer) in config.flows().zip(answers) {
        let head = Origin::new("head", &partition).list(answer.read()?.pop().unwrap_or(Value::Nil))?;
        // The head has an epoch, is not broken, and lacks the format that `finish_partition` writes.
        if let [Value::BulkString(_), format, Value::Nil] = &head[..]
            && !matches!(format, Value::BulkString(text) if text == b"3")
        {
            found.push(partition);
        }
    }
    Ok(found)
}

/// Sends a function call that locks out (*bars*) older releases, and returns the nodes that prevent this. `gone` lists
/// the nodes that the caller knows to have stopped.
pub(crate) async fn bar(store: &RedisBackend, mut call: Cmd, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
    for row in gone {
        call.arg(row.node.to_string()).arg(row.expires_at.0);
    }
    nodes::node_rows(nodes::system(store, store.wait(), call).await?)
}

/// Reads the store's format from its metadata. A store without metadata counts as having the newest format, which is
/// also what the Lua functions assume.
pub(crate) async fn format(store: &RedisBackend) -> StoreResult<u32> {
    let schema = nodes::read(store, redis::cmd("HGET").arg(store.keys.meta()).arg("schema").clone()).await?;
    let version: Option<u32> = Origin::new("meta", &store.options.prefix).maybe_number("schema", &schema)?;
    Ok(version.unwrap_or(FORMAT).min(FORMAT))
}

#[async_impl]
impl Upgrade for RedisBackend {
    async fn shut_out(&self, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        // These keys list the nodes of formats 1, 2 and 3.
        let [first, second, third, ..] = self.keys.older_nodes();
        bar(self, Function::ShutOut.call(&[&self.keys.meta(), &first, &second, &third]), gone).await
    }

    /// Finds the unconverted partitions, and also makes sure that no older node can commit to them any more.
    async fn unconverted(&self, config: &PartitionConfig) -> StoreResult<Vec<Partition>> {
        let partitions = unconverted(self, config).await?;
        // An older node may be frozen, and resume during the upgrade. Its commits are checked only against the
        // partition's head. So overwrite the owner's random number (`nonce`) there, which makes them fail.
        self.write_batch(&partitions, &head_field(b"nonce", b"0")).await?;
        Ok(partitions)
    }

    async fn old_records(
        &self,
        partition: Partition,
        kinds: RangeInclusive<u8>,
        cursor: Option<&[u8]>,
    ) -> StoreResult<UpgradeBatch> {
        // The glob `[a-b]*` matches the names whose first byte, which gives the record's kind, is in `kinds`.
        self.scan_hash(
            partition,
            Kind::Kept,
            &[b'[', *kinds.start(), b'-', *kinds.end(), b']', b'*'],
            cursor,
            TURN_RECORDS,
        )
        .await
    }

    async fn apply_moves(&self, partition: Partition, moves: &[Move]) -> StoreResult<()> {
        let mut groups = Groups::default();
        for Move { from, to: (name, bytes), listed } in moves {
            push_pair(&mut groups, Kind::Kept, Verb::HSet, name, bytes);
            groups.of(Kind::Kept, Verb::HDel).push(from);
            if *listed {
                // The score is always 0, so the members are ordered by their bytes.
                push_pair(&mut groups, Kind::Listed, Verb::ZAdd, b"0", name);
            }
        }
        self.write_batch(&[partition], &groups).await
    }

    async fn finish_partition(&self, partition: Partition) -> StoreResult<()> {
        // Build the sorted sets that older formats lacked, and only then mark the partition as converted.
        // The idempotency keys of suspensions keep their names, but must be added to the set of names that can be
        // scanned.
        let suspend_keys = [RecordKind::SuspendDedup.byte(), b'*'];
        self.fill_set(partition, Kind::Kept, &suspend_keys, |(name, _)| Some((Kind::Listed, name))).await?;

        // A finished execution gets a member in `Ended`. An open one gets the member for its state in `Index`, which is
        // the first of its members.
        let member_of = |(_, bytes): Row| match codec::decode::<Execution>(&bytes) {
            Ok(execution) => {
                let [queued, ..] = keys::members(&execution, execution.id.uuid());
                let ended = keys::ended_member(&execution).map(|member| (Kind::Ended, member.to_vec()));
                ended.or(queued.map(|member| (Kind::Index, member)))
            }
            Err(error) => {
                tracing::warn!(
                    %partition,
                    %error,
                    "a damaged execution was not indexed; the upgrade will continue. Run `leasehold doctor --deep` \
                     afterwards"
                );
                None
            }
        };
        self.fill_set(partition, Kind::Execution, b"*", member_of).await?;

        self.write_batch(&[partition], &head_field(b"format", b"3")).await
    }

    /// No index spans partitions.
    async fn finish(&self) -> StoreResult<()> {
        Ok(())
    }
}

impl RedisBackend {
    /// Adds members to sorted sets for the fields of a hash that match a glob pattern. `member` returns the set and the
    /// member for one field and its value, or `None` to skip it.
    async fn fill_set(
        &self,
        partition: Partition,
        hash: Kind,
        pattern: &[u8],
        member: impl Fn(Row) -> Option<(Kind, Vec<u8>)>,
    ) -> StoreResult<()> {
        let mut cursor = None;
        loop {
            let batch = self.scan_hash(partition, hash, pattern, cursor.as_deref(), TURN_RECORDS).await?;
            let mut groups = Groups::default();
            for (set, member) in batch.rows.into_iter().filter_map(&member) {
                push_pair(&mut groups, set, Verb::ZAdd, b"0", &member);
            }
            self.write_batch(&[partition], &groups).await?;
            cursor = batch.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Applies the same writes to each of the partitions.
    async fn write_batch(&self, partitions: &[Partition], groups: &Groups) -> StoreResult<()> {
        if groups.kinds().next().is_none() {
            return Ok(());
        }
        // On a restarted or replaced server, scan cursors are invalid and earlier batches may be lost.
        if self.connections.runs().have_changed() {
            return Err(StoreError::busy(
                "a server was restarted or replaced during the upgrade; run the upgrade again",
            ));
        }
        let calls = partitions.iter().map(|&partition| {
            let keys = WRITTEN.map(|kind| self.keys.of(partition, kind));
            let mut call = Function::Upgrade.call(&keys.each_ref().map(Vec::as_slice));
            // A group refers to its key by the position in `WRITTEN`, which Lua counts from 1.
            groups.write(&mut call, |kind| 1 + WRITTEN.iter().take_while(|other| **other != kind).count());
            Call::new(&tag_of(partition), vec![call])
        });
        // There is no wait for durability here. A node takes the partition before it serves it, and that takeover waits
        // until all earlier writes are durable.
        let how = SendOptions { channel: Channel::Writes, repeatable: false, wait: None };
        self.connections.calls(&how, calls.collect()).await.into_iter().try_for_each(|answer| answer.write().map(drop))
    }
}

/// Appends two arguments to a command: a field and its value, or a score and its member.
fn push_pair(groups: &mut Groups, kind: Kind, verb: Verb, first: &[u8], second: &[u8]) {
    let arguments = groups.of(kind, verb);
    arguments.push(first);
    arguments.push(second);
}

/// Returns the write that sets one field of a partition's head.
fn head_field(field: &[u8], value: &[u8]) -> Groups {
    let mut groups = Groups::default();
    push_pair(&mut groups, Kind::Head, Verb::HSet, field, value);
    groups
}
