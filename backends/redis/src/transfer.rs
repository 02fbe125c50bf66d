//! Provides the steps of a move on Redis and Valkey.
//!
//! The mark is a field of the store's description, where `register.lua` checks it.

use crate::keys::{Kind, SYSTEM_TAG, tag_of};
use crate::library::Function;
use crate::prepare::MARK;
use crate::values::{self, Place};
use crate::wire::{Call, How, Lane, slot_of};
use crate::{RedisBackend, nodes, prepare};
use leasehold_backend::transfer::{Mark, NewStore, Transfer};
use leasehold_backend::upgrade::Turn;
use leasehold_backend::{Expected, Replication, StoreIdentity, StoreResult};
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
        for mark in [expected, new] {
            call.arg(mark.map(Mark::to_string).unwrap_or_default());
        }
        let swapped = nodes::system(self, true, call).await?;

        // A failover must not bring the old mark back. But a broken replica must not keep anybody from moving away.
        if self.is_cluster()
            && let Replication::Unconfirmed(reason) = self.wire.wait_for_replicas(slot_of(SYSTEM_TAG)).await?
        {
            tracing::warn!("{reason}, so a failover could undo this step of the move");
        }
        Ok(Place::new("meta", &self.options.prefix).int(&swapped)? == 1)
    }

    async fn scan_all_kept(&self, partition: Partition, cursor: Option<&[u8]>, limit: usize) -> StoreResult<Turn> {
        self.scan_hash(partition, Kind::Kept, b"*", cursor, limit).await
    }

    async fn set_epoch(&self, node: NodeId, head: Expected, epoch: u64) -> StoreResult<()> {
        let mut call = Function::Take.call(&[&self.keys.of(head.partition, Kind::Head)]);
        call.arg(node.to_string()).arg(head.epoch);
        call.arg(node.to_string()).arg(epoch).arg(head.nonce);

        // The commit that follows waits until this is durable.
        let how = How { lane: Lane::Writes, repeatable: false, wait: None };
        self.wire.call(&how, Call::new(&tag_of(head.partition), vec![call])).await.write().map(drop)
    }
}
