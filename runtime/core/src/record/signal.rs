//! Defines the records of the signals that an execution has accepted, and of their idempotency keys. A signal is stored
//! so that the resumed handler can read it, and its key so that a sender's retry counts only once.

use crate::ids::{ExecutionId, SignalId, WaitpointId};
use crate::suspension::{SignalEffect, SignalFields};
use crate::time::TimestampMs;
use std::sync::Arc;

/// Payloads up to this many bytes live inside the signal's record.
pub const INLINE_PAYLOAD_BYTES_MAX: usize = 256;

/// Names a signal within its execution.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct SignalKey {
    /// The waitpoint it was sent to.
    pub waitpoint_id: WaitpointId,
    /// The signal.
    pub signal_id: SignalId,
}

/// The location of a signal's payload.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum SignalPayload {
    /// In the record.
    Inline(Vec<u8>),
    /// In a separate [`SignalBytes`] record, with this many bytes.
    Stored(u32),
}

/// A payload too large to live inside its signal's record; never changes.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SignalBytes {
    /// The ids of the waitpoint and the signal.
    pub key: SignalKey,
    /// The payload.
    pub bytes: Vec<u8>,
    /// The execution that received the signal.
    pub execution_id: ExecutionId,
}

/// A signal that was accepted; never changes.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Signal {
    /// The waitpoint it was sent to, and its identity.
    pub key: SignalKey,
    /// The execution it was sent to.
    pub execution_id: ExecutionId,
    /// The scope that the sender targets; stored but not interpreted.
    pub target_scope: String,
    /// Its name.
    pub signal_name: String,
    /// Its category.
    pub signal_category: String,
    /// The kind of sender.
    pub source_type: String,
    /// The sender.
    pub source_identity: String,
    /// The sender's own reference.
    pub correlation_id: Option<String>,
    /// The key that identifies a repeat of this signal.
    pub idempotency_key: Option<Arc<str>>,
    /// When it was made, as the sender says.
    pub created_at: TimestampMs,
    /// When it was accepted.
    pub accepted_at: TimestampMs,
    /// The location of a signal's payload.
    pub payload: Option<SignalPayload>,
    /// The encoding of the payload; the engine does not interpret it.
    pub payload_encoding: String,
    /// The effect of the signal.
    pub observed_effect: SignalEffect,
}

impl Signal {
    /// Returns the fields that a condition evaluates, for a waitpoint with this key.
    pub fn heard<'a>(&'a self, waitpoint_key: &'a str) -> SignalFields<'a> {
        SignalFields {
            signal_id: self.key.signal_id,
            waitpoint_key,
            signal_name: &self.signal_name,
            source_type: &self.source_type,
            source_identity: &self.source_identity,
        }
    }
}

/// A signal's idempotency key, with the waitpoint within which it is unique.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct SignalDedupKey {
    /// The waitpoint. The same key at another waitpoint is unrelated.
    pub waitpoint_id: WaitpointId,
    /// The sender's key, not empty.
    pub key: Arc<str>,
}

/// Maps a signal's idempotency key to that signal, until the key expires.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SignalDedup {
    /// The key.
    pub key: SignalDedupKey,
    /// The signal that was accepted under it.
    pub signal_id: SignalId,
    /// From then on the key is free again.
    pub expires_at: TimestampMs,
    /// The execution that received the signal.
    pub execution_id: ExecutionId,
}
