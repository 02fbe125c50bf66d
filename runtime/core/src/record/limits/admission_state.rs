//! Defines the id of a limit, and what an execution stores about the permission that each claim needs from its budgets
//! and its quota.
//!
//! A quota [admits](crate::record::limits) an execution by giving it a concurrency slot with a numbered ticket. The
//! quota is in another partition and commits separately, so the execution keeps its own record of which tickets are
//! used up.
//!
//! A [grant](crate::record::Grant) needs that permission too.

use crate::ids::{BudgetId, LeaseEpoch, QuotaPolicyId};
use crate::partition::{Partition, PartitionConfig, PartitionFamily};
use crate::record::{Extension, RecordKey, RecordKind, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use uuid::Uuid;

/// A budget or a quota policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub enum LimitId {
    /// A budget.
    Budget(BudgetId),
    /// A quota policy.
    Quota(QuotaPolicyId),
}

impl LimitId {
    /// Returns its uuid.
    pub const fn uuid(self) -> Uuid {
        match self {
            Self::Budget(id) => id.as_uuid(),
            Self::Quota(id) => id.as_uuid(),
        }
    }

    /// Returns the partition that holds it.
    pub fn home(self, config: &PartitionConfig) -> Partition {
        let family = if matches!(self, Self::Budget(_)) { PartitionFamily::Budget } else { PartitionFamily::Quota };
        config.partition_of(family, self.uuid().as_bytes())
    }

    /// Returns the kind of its record.
    pub const fn kind(self) -> RecordKind {
        if matches!(self, Self::Budget(_)) { RecordKind::Budget } else { RecordKind::Quota }
    }

    /// Returns the key of its record.
    pub fn key(self) -> RecordKey {
        self.kind().key(&[self.uuid().as_bytes()])
    }
}

/// The admission state of an execution with its limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct AdmissionState {
    /// A counter that grows with each admission and each wait. A slot's ticket is valid only while it is above this
    /// number, so no ticket is used twice.
    pub turn: u64,
    /// True while the execution's lease or grant holds a slot of its quota. `Execution::holds_slot` also counts a slot
    /// that is kept after the lease.
    pub seated: bool,
    /// The limit that refused it and will wake it.
    pub waits_for: Option<LimitId>,
    /// True if its quota has woken the execution from a wait. It may then use the capacity that is kept for woken
    /// waiters, ahead of those of its priority that still wait.
    pub called: bool,
}

/// Marks an execution that keeps its quota slot after its lease has ended, because its handler may still be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Lingering {
    /// The lease.
    pub lease_epoch: LeaseEpoch,
    /// The time at which it would have lapsed.
    pub until: TimestampMs,
}

impl Extension for Lingering {
    const TAG: u16 = Tag::Lingering as u16;
}
