//! Names a limit, and holds an execution's admission state with its limits.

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
    /// Grows with each admission and each wait. A ticket that is not above it is void.
    pub turn: u64,
    /// True while its lease or grant holds a slot of its quota.
    pub seated: bool,
    /// The limit that refused it and will wake it.
    pub waits_for: Option<LimitId>,
    /// True if its quota woke it, so that it goes before the waiters of its priority.
    pub called: bool,
}

/// Marks an execution that keeps its slot, because the handler of an ended lease may still run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Lingering {
    /// The lease.
    pub lease_epoch: LeaseEpoch,
    /// The time at which it would have lapsed.
    pub until: TimestampMs,
}

impl Extension for Lingering {
    const TAG: u16 = Tag::Lingering as u16;
}
