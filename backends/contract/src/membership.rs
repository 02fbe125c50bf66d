//! Defines the calls that a store adds so that several nodes can share it as a cluster.
//!
//! A cluster has no leader, so its nodes learn of each other only through the store. Each node publishes its *card*, or
//! node info, with its address and versions. The [`Roster`] lists all nodes that are not marked as dead.

use crate::{NodeRow, StoreResult, Taken};
use async_trait::async_trait;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;

/// A node that has not been marked as dead. Its lease may have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its identity and lease.
    pub row: NodeRow,
    /// The encoded node info, which is opaque to the store. A node outside the cluster has none.
    pub card: Option<Vec<u8>>,
}

/// The nodes of a store at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// The store's time.
    pub now: TimestampMs,
    /// All nodes that are not marked as dead, ordered by id.
    pub members: Vec<Member>,
    /// The value of [`Setting::Wishes`].
    pub wishes: Option<Vec<u8>>,
    /// True if the inbox has an entry. With this flag, an idle cluster does not need to poll the inbox.
    pub has_inbox: bool,
}

/// The owner of a partition. The node may be dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The partition.
    pub partition: Partition,
    /// The node that took it last.
    pub node: NodeId,
    /// The epoch of that takeover.
    pub epoch: u64,
}

/// A value that all nodes share. It is opaque to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Setting {
    /// The secret with which nodes authenticate each other.
    Secret,
    /// The operators' placement overrides: paused rebalancing, drained nodes and pinned partitions.
    Wishes,
    /// The incidents that are reported to operators: lost commits, lagging replicas, and parents that a store failover
    /// left waiting for a child.
    Incidents,
}

impl Setting {
    /// Returns the name under which it is stored.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Secret => "secret",
            Self::Wishes => "wishes",
            Self::Incidents => "incidents",
        }
    }
}

/// Lets the nodes of one store find each other and hand partitions over.
#[async_trait]
pub trait Membership: Send + Sync {
    /// Stores or replaces the node info of a registered node. Does nothing if the node is unknown or marked as dead.
    async fn publish_card(&self, node: NodeId, card: &[u8]) -> StoreResult<()>;

    /// Acts as [`heartbeat_node`](crate::Ownership::heartbeat_node), and reads the roster in the same round trip.
    async fn heartbeat_member(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<Roster>>;

    /// Reads the roster in one round trip.
    async fn roster(&self) -> StoreResult<Roster>;

    /// Returns the owners of all partitions that were ever taken, in the order of the partitions.
    async fn owners(&self) -> StoreResult<Vec<Owner>>;

    /// Takes partitions with the consent of their owner, who may be alive.
    ///
    /// A partition is taken only if the owner and the epoch in `given` are the stored ones. In all else this acts as
    /// [`take_partitions`](crate::Ownership::take_partitions), so each new epoch is at least `epoch_floor`.
    async fn take_given(&self, node: NodeId, nonce: u64, given: &[Owner], epoch_floor: u64) -> StoreResult<Vec<Taken>>;

    /// Stores `new` if the setting has the value `expected`, atomically and durably. Returns the value afterwards.
    async fn swap_setting(&self, setting: Setting, expected: Option<&[u8]>, new: &[u8])
    -> StoreResult<Option<Vec<u8>>>;

    /// Reads a setting.
    async fn read_setting(&self, setting: Setting) -> StoreResult<Option<Vec<u8>>>;
}
