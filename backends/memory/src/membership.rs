//! Implements the [calls that a cluster needs](leasehold_backend::Membership): listing live nodes, publishing their
//! addresses, handing partitions over and sharing settings, such as the operators' placement overrides (`wishes`).
//!
//! The *roster* is the list of nodes that are not marked as dead, and a *card* is the description that a node
//! publishes.

use crate::backend::{MemoryBackend, take};
use crate::data::Data;
use crate::partition::PartitionData;
use leasehold_backend::{Membership, Owner, Roster, Setting, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;

fn roster(data: &Data, now: TimestampMs) -> Roster {
    let has_inbox = data.inbox.as_ref().is_some_and(|inbox| !inbox.page(None, 1).is_empty());
    Roster { now, has_inbox, members: data.nodes.members(), wishes: data.settings.get(&Setting::Wishes).cloned() }
}

/// Returns a partition's owner and epoch, or `None` if it has never had an owner.
fn owner((partition, stored): (&Partition, &PartitionData)) -> Option<Owner> {
    Some(Owner { partition: *partition, node: stored.owner?, epoch: stored.head.epoch })
}

#[async_impl]
impl Membership for MemoryBackend {
    async fn publish_card(&self, node: NodeId, card: &[u8]) -> StoreResult<()> {
        self.ownership(|data| {
            data.nodes.publish(node, card);
            Ok(())
        })
        .await
    }

    async fn heartbeat_member(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<Roster>> {
        self.heartbeat(node, ttl_ms, roster).await
    }

    async fn roster(&self) -> StoreResult<Roster> {
        self.read_ownership(|data| Ok(roster(data, self.clock.now()))).await
    }

    async fn owners(&self) -> StoreResult<Vec<Owner>> {
        self.read_ownership(|data| Ok(data.partitions.iter().filter_map(owner).collect())).await
    }

    /// Takes the partitions whose stored owner and epoch are still the given ones, even though that owner is alive.
    async fn take_given(&self, node: NodeId, nonce: u64, given: &[Owner], epoch_floor: u64) -> StoreResult<Vec<Taken>> {
        let partitions: Vec<Partition> = given.iter().map(|given| given.partition).collect();
        let is_given = |data: &Data, partition, _| {
            data.partitions.get_key_value(&partition).and_then(owner).is_some_and(|stored| given.contains(&stored))
        };
        self.ownership(|data| take(data, node, nonce, &partitions, epoch_floor, is_given)).await
    }

    async fn swap_setting(
        &self,
        setting: Setting,
        expected: Option<&[u8]>,
        new: &[u8],
    ) -> StoreResult<Option<Vec<u8>>> {
        self.ownership(|data| {
            if data.settings.get(&setting).map(Vec::as_slice) == expected {
                data.settings.insert(setting, new.to_vec());
            }
            Ok(data.settings.get(&setting).cloned())
        })
        .await
    }

    async fn read_setting(&self, setting: Setting) -> StoreResult<Option<Vec<u8>>> {
        self.read_ownership(|data| Ok(data.settings.get(&setting).cloned())).await
    }
}
