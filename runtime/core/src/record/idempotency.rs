//! Maps the idempotency key of a create to its execution.
//!
//! With a `--max-count` rule or a retention of less than ten minutes, an execution could be deleted before its submit
//! is retried. The Python and TypeScript SDKs then add an idempotency key to the submit, so that the task does not run
//! twice. That key begins with `~lh`, lasts ten minutes and costs one extra row.

use crate::ids::{ExecutionId, Namespace};
use crate::time::TimestampMs;
use std::sync::Arc;

/// An idempotency key, with the namespace within which it is unique.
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
pub struct IdempotencyKey {
    /// The namespace. The same key in another namespace is unrelated.
    pub namespace: Namespace,
    /// The caller's key, not empty.
    pub key: Arc<str>,
}

impl IdempotencyKey {
    /// Returns true if an SDK has generated the key for its own retries. Nobody sends such a key again after it has
    /// expired.
    pub fn is_generated(&self) -> bool {
        self.key.starts_with("~lh")
    }
}

/// Maps an idempotency key to its execution, until the key expires.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Idempotency {
    /// The key.
    pub key: IdempotencyKey,
    /// The execution the first create made.
    pub execution_id: ExecutionId,
    /// The time from which the key is free again, provided that its execution has ended.
    pub expires_at: TimestampMs,
}
