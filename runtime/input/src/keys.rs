//! Implements the submit options singleton, replace and debounce, as an idempotency key plus fields of the policy.
//!
//! Such a key is sent as `KIND:KEY`, with a `dedup_window_ms` of 1. An HTTP client must do the same to share keys with
//! the SDKs, and must not send `execution_id` or `partition_id`. A debounce puts its start time in `delay_until`, and
//! its `at_most` and `after_end` become `debounce_max_ms` and `debounce_waits`.

use crate::InputError;
use leasehold_core::command::KIND_BYTES_MAX;
use serde_json::Value;

/// The effect of a submission on an open execution with the same kind and key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyMode {
    /// That execution stays, and none is created.
    Singleton,
    /// That execution is cancelled.
    Replacing,
    /// That execution gets the payload and the delay, unless it has started.
    Debounce,
}

impl KeyMode {
    /// Adds the mode to a validated policy, which is `null` if there is none yet. Returns the idempotency key.
    ///
    /// All kinds in a namespace share one set of idempotency keys, so the returned key begins with the kind.
    ///
    /// # Errors
    ///
    /// The key is empty or too long.
    pub fn attach(self, policy: &mut Value, kind: &str, key: &str) -> Result<String, InputError> {
        let room = KIND_BYTES_MAX.saturating_sub(kind.len() + 1);
        if !(1..=room).contains(&key.len()) {
            return Err(InputError(format!(
                "the key has {} bytes; with this task kind it must have 1 to {room}",
                key.len()
            )));
        }
        match self {
            // Keeping the open execution is the default.
            Self::Singleton => drop(policy.as_object_mut().map(|members| members.remove("on_duplicate"))),
            Self::Replacing => policy["on_duplicate"] = "replace".into(),
            Self::Debounce => policy["on_duplicate"] = "debounce".into(),
        }
        // A window of 1 ms is enough, because the key is held for as long as its execution is open anyway.
        if policy["dedup_window_ms"].as_u64().is_none_or(|ms| ms == 0) {
            policy["dedup_window_ms"] = 1.into();
        }
        Ok(format!("{kind}:{key}"))
    }
}
