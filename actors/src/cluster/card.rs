//! Defines what the store keeps for a cluster: a card for each node, the operators' wishes and the secret.
//!
//! Cards and wishes are JSON. A reader ignores unknown fields, so two versions of the program can share them.

use leasehold_backend::{Entropy, Membership, Setting, StoreError, StoreResult};
use leasehold_core::error::EngineError;
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The tries of a change of the wishes that races with other operators.
const SWAPS_MAX: usize = 16;

/// The description that a node publishes of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Card {
    /// Names the process over all its lives.
    pub process: Uuid,
    /// The start of the process, by the store's clock.
    pub started_at: TimestampMs,
    /// The address for other nodes.
    pub address: String,
    /// The address of the public API.
    pub http_address: String,
    /// A name that outlives restarts.
    pub label: String,
    /// The zone.
    pub zone: String,
    /// The size of its share, relative to other nodes.
    pub weight: f64,
    /// The version of the program.
    pub version: String,
    /// The newest version of the requests between nodes that it reads.
    pub protocol: u32,
    /// The newest rule of placement that it knows.
    pub rule: u32,
    /// The newest version of records that it reads.
    pub record: u8,
    /// The version of records that it writes. A node that cannot read it owns nothing.
    pub writes: u8,
    /// True once the process is ending.
    pub leaving: bool,
    /// True if it waits for the previous actor of a key. A node before 0.5.0 does not.
    pub awaits_actors: bool,
}

impl Card {
    /// Reads a stored card. Returns `None` for bytes that name no address.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|card: &Self| !card.address.is_empty())
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a card has only texts and numbers")
    }
}

/// An operator's stop of all balancing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hold {
    /// The operator.
    pub by: String,
    /// The reason.
    pub reason: String,
}

/// The operators' wishes. Every node reads them with each heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Wishes {
    /// Stops balancing. Leaving, drained and dead nodes still lose their partitions.
    pub hold: Option<Hold>,
    /// The nodes that are to own nothing. A drain ends with the node's life.
    pub drained: BTreeSet<NodeId>,
    /// The label of the node that is to own a partition, by the partition's number.
    pub pins: BTreeMap<i32, String>,
}

impl Wishes {
    /// Reads the stored wishes.
    pub fn decode(bytes: Option<&[u8]>) -> StoreResult<Self> {
        let wishes = bytes.map_or_else(|| Ok(Self::default()), serde_json::from_slice);
        wishes.map_err(|error| EngineError::corruption("settings", "wishes", &error.to_string()).into())
    }

    /// Changes the stored wishes atomically, and returns them. Unreadable ones are replaced.
    pub async fn change(store: &dyn Membership, change: impl Fn(&mut Self)) -> StoreResult<Self> {
        let mut stored = store.read_setting(Setting::Wishes).await?;
        for _ in 0..SWAPS_MAX {
            let mut wishes = Self::decode(stored.as_deref()).unwrap_or_default();
            change(&mut wishes);
            let new = serde_json::to_vec(&wishes).expect("wishes have only texts and numbers");
            stored = store.swap_setting(Setting::Wishes, stored.as_deref(), &new).await?;
            if stored.as_ref() == Some(&new) {
                return Ok(wishes);
            }
        }
        Err(StoreError::busy("others keep changing the wishes"))
    }
}

/// Returns the secret that the store keeps. The first caller generates it.
pub async fn shared_secret(store: &dyn Membership, entropy: &dyn Entropy) -> StoreResult<Vec<u8>> {
    let new = [entropy.bytes(), entropy.bytes()].concat();
    let stored = store.swap_setting(Setting::Secret, None, &new).await?;
    stored.ok_or_else(|| StoreError::busy("the cluster's secret was not stored"))
}
