//! The cluster data in the store: each node's info, the operators' placement overrides and the shared secret.
//!
//! The store's API and some messages call node info a `card`, and the overrides `wishes`.
//!
//! Nodes find each other only through the store. The node info tells peers how to reach a node, the overrides tell all
//! nodes where operators want partitions, and the secret authenticates connections between nodes.
//!
//! Node info and overrides are JSON. Readers ignore unknown fields, so different versions can run side by side.

use leasehold_backend::{Entropy, Membership, Setting, StoreError, StoreResult};
use leasehold_core::error::EngineError;
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The maximum number of compare-and-swap attempts when several operators change the overrides at once.
const SWAPS_MAX: usize = 16;

/// The description that a node publishes of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeInfo {
    /// Identifies the process. Unlike the node id, it is the same for all incarnations.
    pub process: Uuid,
    /// The start of the process, by the store's clock.
    pub started_at: TimestampMs,
    /// The address for other nodes.
    pub address: String,
    /// The address of the public API.
    pub http_address: String,
    /// A name that stays the same across restarts.
    pub label: String,
    /// The node's zone. Workers prefer the work of nodes in their own zone.
    pub zone: String,
    /// The size of its share, relative to other nodes.
    pub weight: f64,
    /// The version of the program.
    pub version: String,
    /// The newest version of the node-to-node protocol that the node supports.
    pub protocol: u32,
    /// The newest version of the placement algorithm that the node supports.
    pub rule: u32,
    /// The newest version of records that it reads.
    pub record: u8,
    /// The version of records that it writes. A peer that cannot read this version owns no partitions.
    pub writes: u8,
    /// True once the process is shutting down.
    pub leaving: bool,
    /// The members that the node cannot reach.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unreachable: BTreeSet<NodeId>,
    /// True while the node takes no partitions, because it reaches no other node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stepped_back: bool,
}

impl NodeInfo {
    /// Parses stored node info. Returns `None` if it is invalid or has no address.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|info: &Self| !info.address.is_empty())
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a card has only texts and numbers")
    }
}

/// An operator's request to pause rebalancing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hold {
    /// The operator.
    pub by: String,
    /// The reason.
    pub reason: String,
}

/// Operators' overrides of the automatic placement. Every node reads them with each heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlacementOverrides {
    /// Stops balancing. Leaving, drained and dead nodes still lose their partitions.
    pub hold: Option<Hold>,
    /// The nodes that should own no partitions. A drain applies to one incarnation, because the next has a new id.
    pub drained: BTreeSet<NodeId>,
    /// Maps the number of a pinned partition to the label of the node that should own it.
    pub pins: BTreeMap<i32, String>,
}

impl PlacementOverrides {
    /// Parses the stored overrides. Returns the defaults if none are stored.
    pub fn decode(bytes: Option<&[u8]>) -> StoreResult<Self> {
        let overrides = bytes.map_or_else(|| Ok(Self::default()), serde_json::from_slice);
        overrides.map_err(|error| EngineError::corruption("settings", "wishes", &error.to_string()).into())
    }

    /// Updates the stored overrides atomically and returns the result. A corrupt value is treated as the defaults.
    pub async fn change(store: &dyn Membership, change: impl Fn(&mut Self)) -> StoreResult<Self> {
        let mut stored = store.read_setting(Setting::Wishes).await?;
        for _ in 0..SWAPS_MAX {
            let mut overrides = Self::decode(stored.as_deref()).unwrap_or_default();
            change(&mut overrides);
            let new = serde_json::to_vec(&overrides).expect("wishes have only texts and numbers");
            stored = store.swap_setting(Setting::Wishes, stored.as_deref(), &new).await?;
            if stored.as_ref() == Some(&new) {
                return Ok(overrides);
            }
        }
        Err(StoreError::busy("the cluster's drains, pins or hold are being changed concurrently; try again"))
    }
}

/// Returns the secret that the store keeps. The first caller generates it.
pub async fn shared_secret(store: &dyn Membership, entropy: &dyn Entropy) -> StoreResult<Vec<u8>> {
    let new = [entropy.bytes(), entropy.bytes()].concat();
    let stored = store.swap_setting(Setting::Secret, None, &new).await?;
    stored.ok_or_else(|| StoreError::busy("the cluster's secret was not stored"))
}
