//! Maps the idempotency key of a `suspend` call to its outcome. The first call releases the lease, so a retry would be
//! rejected otherwise, and the worker would never learn the tokens of its waitpoints.
//!
//! `suspend_by_triple` is the form of `suspend` that proves the lease with its fence instead of a handle.

use crate::handle::HandlePayload;
use crate::ids::{SuspensionId, WaitpointId};
use crate::time::TimestampMs;
use crate::token::WaitpointToken;
use std::sync::Arc;
use uuid::Uuid;

/// A waitpoint of a suspension with its token, for whoever may hand it out.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
    utoipa::ToSchema,
)]
pub struct IssuedWaitpoint {
    /// The id of the waitpoint.
    pub waitpoint_id: WaitpointId,
    /// The key by which conditions refer to the waitpoint.
    pub waitpoint_key: Arc<str>,
    /// The token that senders of signals must present.
    pub waitpoint_token: WaitpointToken,
}

/// The details that a suspend returns to its worker.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
    utoipa::ToSchema,
)]
pub struct SuspendDetails {
    /// The suspension.
    pub suspension_id: SuspensionId,
    /// The first waitpoint.
    #[serde(flatten)]
    pub primary: IssuedWaitpoint,
    /// The others.
    pub additional_waitpoints: Vec<IssuedWaitpoint>,
}

/// Answer of `suspend` and `suspend_by_triple`.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode, serde::Serialize, serde::Deserialize)]
pub enum SuspendOutcome {
    /// The lease was released; the execution waits.
    Suspended {
        /// Its waitpoints.
        details: SuspendDetails,
        /// The payload of the worker's handle, with the fence of the released lease.
        held: HandlePayload,
    },
    /// Signals that came before satisfy the condition; the lease is kept.
    AlreadySatisfied {
        /// Its waitpoints.
        details: SuspendDetails,
    },
}

impl SuspendOutcome {
    /// The waitpoints, however it went.
    pub const fn details(&self) -> &SuspendDetails {
        match self {
            Self::Suspended { details, .. } | Self::AlreadySatisfied { details } => details,
        }
    }
}

/// The idempotency key of a `suspend`, with the execution within which it is unique.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct SuspendDedupKey {
    /// The execution's uuid. The same key for another execution is unrelated.
    pub execution: Uuid,
    /// The caller's key, not empty.
    pub key: Arc<str>,
}

/// The stored outcome of a `suspend`, until its idempotency key expires.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SuspendDedup {
    /// The execution's uuid, as its 128-bit value.
    pub execution: u128,
    /// The caller's key.
    pub key: Arc<str>,
    /// The outcome of the first call.
    pub outcome: SuspendOutcome,
    /// From then on the key is free again.
    pub expires_at: TimestampMs,
}

impl SuspendDedup {
    /// The key under which it is stored.
    pub fn key(&self) -> SuspendDedupKey {
        SuspendDedupKey { execution: Uuid::from_u128(self.execution), key: self.key.clone() }
    }
}
