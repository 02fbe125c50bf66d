//! Stores the damage that failovers have caused, so that every node lists the same problems, even after a restart.
//!
//! A failover to a replica can lose commits that the store had acknowledged, and only the nodes that saw those commits
//! can tell.
//!
//! The list is stored as a setting, outside all partitions, so a node can write it without owning a partition.

use leasehold_backend::{Backend, Setting, StoreError, StoreResult};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};

/// The most tries of a change that races with other nodes.
const TRIES_MAX: usize = 16;

/// The most losses that are kept.
const LOSSES_MAX: usize = 16;

/// Losses that are closer together than this are one incident, which several nodes have reported.
const SAME_LOSS_MS: u64 = 60_000;

/// The period in which lost commits had been acknowledged.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct LostCommits {
    pub from: TimestampMs,
    pub until: TimestampMs,
    pub noticed_at: TimestampMs,
}

/// The last time that an intent was delivered without waiting for a replica.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ReplicaLag {
    pub at: TimestampMs,
    pub reason: String,
}

/// The stored list.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Incidents {
    /// The latest losses, oldest first.
    pub losses: Vec<LostCommits>,
    pub replica_lag: Option<ReplicaLag>,
    /// Parents that wait for a lost child, each with the journal position of one such spawn.
    pub stranded: Vec<(ExecutionId, u64)>,
    /// True if the last search for such parents could not read everything.
    pub is_sweep_incomplete: bool,
}

impl Incidents {
    /// Reads the incidents. A store without settings has no replicas, and so no incidents.
    pub async fn read(backend: &dyn Backend) -> StoreResult<Self> {
        let Some(store) = backend.membership() else { return Ok(Self::default()) };
        Self::decode(store.read_setting(Setting::Incidents).await?.as_deref())
    }

    /// Changes the incidents by compare-and-set. `change` runs again if another node writes first.
    pub async fn update(backend: &dyn Backend, change: impl Fn(&mut Self)) -> StoreResult<()> {
        let Some(store) = backend.membership() else { return Ok(()) };
        let mut stored = store.read_setting(Setting::Incidents).await?;
        for _ in 0..TRIES_MAX {
            let old = Self::decode(stored.as_deref())?;
            let mut new = old.clone();
            change(&mut new);
            if new == old {
                return Ok(());
            }

            let bytes = serde_json::to_vec(&new).expect("incidents have only texts and numbers");
            stored = store.swap_setting(Setting::Incidents, stored.as_deref(), &bytes).await?;
            if stored == Some(bytes) {
                return Ok(());
            }
        }
        Err(StoreError::busy("other nodes keep changing the list of incidents"))
    }

    /// Adds a loss, or merges it into the last one if they are the same incident.
    pub fn add_loss(&mut self, mut loss: LostCommits) {
        let is_same =
            |last: &mut LostCommits| loss.from.since(last.until).max(last.from.since(loss.until)) < SAME_LOSS_MS;
        if let Some(same) = self.losses.pop_if(is_same) {
            loss.from = loss.from.min(same.from);
            loss.until = loss.until.max(same.until);
            // This time identifies the alert, so another node's report must not change it.
            loss.noticed_at = same.noticed_at;
        }

        self.losses.push(loss);
        if self.losses.len() > LOSSES_MAX {
            self.losses.remove(0);
        }
    }

    fn decode(bytes: Option<&[u8]>) -> StoreResult<Self> {
        let incidents = bytes.map_or_else(|| Ok(Self::default()), serde_json::from_slice);
        incidents.map_err(|error| EngineError::corruption("settings", "incidents", &error.to_string()).into())
    }
}
