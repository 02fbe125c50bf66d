//! Implements the Redis and Valkey steps of `leasehold migrate --to`, which moves all data from one store to another.
//!
//! A [mark](leasehold_backend::transfer::Mark) records the stage of the move, so that no node runs work from both
//! copies. It is a field of the store's metadata, where `register.lua` checks it.

use crate::connection::{Call, Channel, SendOptions, slot_of};
use crate::keys::{Kind, SYSTEM_TAG, tag_of};
use crate::library::Function;
use crate::prepare::MARK;
use crate::values::{self, Origin};
use crate::{RedisBackend, nodes, prepare};
use leasehold_backend::transfer::{Mark, NewStore, Replica, Transfer};
use leasehold_backend::upgrade::UpgradeBatch;
use leasehold_backend::{Expected, Replication, StoreError, StoreIdentity, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;

#[async_impl]
impl Transfer for RedisBackend {
    async fn prepare_for_move(
        &self,
        config: &PartitionConfig,
        new: Option<NewStore<'_>>,
    ) -> StoreResult<StoreIdentity> {
        prepare::prepare(self, config, new).await
    }

    async fn mark(&self) -> StoreResult<Option<Mark>> {
        let value = nodes::read(self, redis::cmd("HGET").arg(self.keys.meta()).arg(MARK).clone()).await?;
        values::text(&value).map(|text| text.parse()).transpose()
    }

    async fn swap_mark(&self, expected: Option<&Mark>, new: Option<&Mark>) -> StoreResult<bool> {
        let mut call = Function::SwapMark.call(&[&self.keys.meta()]);
        // An empty argument stands for no mark.
        for mark in [expected, new] {
            call.arg(mark.map_or_default(Mark::to_string));
        }
        let swapped = nodes::system(self, self.wait(), call).await?;

        // Nodes may change the other shards once the mark is gone, so a failover must not bring it back.
        if new.is_none()
            && self.is_cluster()
            && let Replication::Unconfirmed(reason) = self.connections.wait_for_replicas(slot_of(SYSTEM_TAG)).await?
        {
            tracing::warn!("{reason}, so a failover could undo this step of the move");
        }
        Ok(Origin::new("meta", &self.options.prefix).int(&swapped)? == 1)
    }

    async fn scan_all_kept(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<UpgradeBatch> {
        self.scan_hash(partition, Kind::Kept, b"*", cursor, limit).await
    }

    /// Takes each partition again for its present owner, which is a compare-and-set that can write any epoch.
    async fn set_epochs(&self, node: NodeId, epochs: &[(Expected, u64)]) -> StoreResult<()> {
        let calls = epochs.iter().map(|(head, epoch)| {
            let mut call = Function::Take.call(&[&self.keys.of(head.partition, Kind::Head)]);
            call.arg(node.to_string()).arg(head.epoch);
            call.arg(node.to_string()).arg(epoch).arg(head.nonce);
            Call::new(&tag_of(head.partition), vec![call])
        });
        let calls = calls.collect();

        // The commit that follows waits until this is durable.
        let how = SendOptions { channel: Channel::Writes, repeatable: false, wait: None };
        self.connections.calls(&how, calls).await.into_iter().try_for_each(|answer| answer.write().map(drop))
    }

    async fn replicas(&self) -> StoreResult<Vec<Replica>> {
        let info = nodes::read(self, redis::cmd("INFO").arg("replication").clone()).await?;
        values::text(&info).as_deref().and_then(parse_replicas).ok_or_else(|| {
            StoreError::refused(
                "The server does not report its replicas' offsets in INFO, so a failover could undo the move. \
                 Remove the replicas until the move has finished.",
            )
        })
    }
}

/// Parses the lines of the form `slave0:ip=10.0.0.2,port=6379,state=online,offset=7,lag=0`.
fn parse_replicas(info: &str) -> Option<Vec<Replica>> {
    let parse = |line: &str| {
        let value = |name| line.split(',').find_map(|pair| pair.strip_prefix(name));
        // The primary's offset stays 0 until its first replica has begun to synchronise. A replica that is not online
        // yet must still count as behind, so the primary's position is then at least 1.
        let is_online = value("state=")? == "online";
        let primary_position: u64 = values::field(info, "master_repl_offset")?.parse().ok()?;
        Some(Replica {
            name: format!("{}:{}", value("ip=")?, value("port=")?),
            position: value("offset=")?.parse().ok()?,
            primary_position: if is_online { primary_position } else { primary_position.max(1) },
        })
    };
    (0..=u16::MAX).map_while(|number| values::field(info, &format!("slave{number}"))).map(parse).collect()
}
