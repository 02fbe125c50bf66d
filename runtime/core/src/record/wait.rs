//! Lists the kinds of records about suspensions, waitpoints and signals, and the keys that name them. `RecordKey` and
//! `Record` each include them as one variant. The [key ring](crate::token) that signs the tokens of waitpoints is among
//! them.

use super::signal::{Signal, SignalBytes, SignalDedup, SignalDedupKey, SignalKey};
use super::suspend_dedup::{SuspendDedup, SuspendDedupKey};
use super::suspension::{Suspended, Waits};
use super::waitpoint::{Waitpoint, WaitpointOwner};
use crate::ids::WaitpointId;
use crate::time::TimestampMs;
use crate::token::Keyring;
use std::sync::Arc;
use uuid::Uuid;

/// Names a record of suspension within its partition. Each `Uuid` is an execution's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub enum WaitKey {
    /// The waits of an execution, by the execution's uuid.
    Waits(Uuid),
    /// A waitpoint.
    Waitpoint(Uuid, WaitpointId),
    /// The execution of a waitpoint.
    WaitpointOwner(WaitpointId),
    /// A signal.
    Signal(Uuid, SignalKey),
    /// The bytes of a signal's payload.
    SignalBytes(Uuid, SignalKey),
    /// The record of a signal's idempotency key.
    SignalDedup(Uuid, SignalDedupKey),
    /// The record of a suspend's idempotency key.
    SuspendDedup(SuspendDedupKey),
    /// The entry of a suspended execution in the list of them.
    Suspended(TimestampMs, Uuid),
    /// The partition's key ring.
    Keyring,
}

impl WaitKey {
    /// The kind of record, as stores and errors name it.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Waits(_) => "waits",
            Self::Waitpoint(..) => "waitpoint",
            Self::WaitpointOwner(_) => "waitpoint_owner",
            Self::Signal(..) => "signal",
            Self::SignalBytes(..) => "signal_bytes",
            Self::Suspended(..) => "suspended",
            Self::SignalDedup(..) => "signal_dedup",
            Self::SuspendDedup(_) => "suspend_dedup",
            Self::Keyring => "keyring",
        }
    }
}

/// A record of suspension.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub enum WaitRecord {
    /// The waits of an execution.
    Waits(Arc<Waits>),
    /// A waitpoint.
    Waitpoint(Arc<Waitpoint>),
    /// The execution of a waitpoint.
    WaitpointOwner(Arc<WaitpointOwner>),
    /// A signal.
    Signal(Arc<Signal>),
    /// The bytes of a signal's payload.
    SignalBytes(Arc<SignalBytes>),
    /// The record of a signal's idempotency key.
    SignalDedup(Arc<SignalDedup>),
    /// The record of a suspend's idempotency key.
    SuspendDedup(Arc<SuspendDedup>),
    /// The entry of a suspended execution in the list of them.
    Suspended(Arc<Suspended>),
    /// The key ring.
    Keyring(Arc<Keyring>),
}

impl WaitRecord {
    /// The key of the record.
    pub fn key(&self) -> WaitKey {
        match self {
            Self::Waits(waits) => WaitKey::Waits(waits.execution_id.uuid()),
            Self::Waitpoint(waitpoint) => WaitKey::Waitpoint(waitpoint.execution_id.uuid(), waitpoint.waitpoint_id),
            Self::WaitpointOwner(owner) => WaitKey::WaitpointOwner(owner.waitpoint_id),
            Self::Signal(signal) => WaitKey::Signal(signal.execution_id.uuid(), signal.key),
            Self::SignalBytes(bytes) => WaitKey::SignalBytes(bytes.execution_id.uuid(), bytes.key),
            Self::Suspended(entry) => WaitKey::Suspended(entry.since, entry.execution_id.uuid()),
            Self::SignalDedup(dedup) => WaitKey::SignalDedup(dedup.execution_id.uuid(), dedup.key.clone()),
            Self::SuspendDedup(dedup) => WaitKey::SuspendDedup(dedup.key()),
            Self::Keyring(_) => WaitKey::Keyring,
        }
    }
}
