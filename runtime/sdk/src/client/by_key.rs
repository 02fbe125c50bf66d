//! Defines the options of a submission that take a key: the key of its quota, the keys that make it a singleton, a
//! replacement or a debounce, and the key by which tenants take fair turns.

use super::Submission;
use super::keys::UniqueKey;
use crate::queueing::{Queueing, queueing_options};
use leasehold_contract::EngineError;
use leasehold_input::KeyMode;
use std::time::Duration;

impl<T> Submission<T> {
    /// Applies the limits of its [quota policy](Self::quota) to this key alone, such as a customer.
    ///
    /// A key has 1 to 256 bytes, and need not be created first.
    ///
    /// The limits are exact, even in a cluster. All executions without a quota key share one limit. Children inherit
    /// the quota key unless you give them their own.
    pub fn quota_key(mut self, key: impl Into<String>) -> Self {
        self.draft.keys.quota = Some(key.into());
        self
    }

    /// Creates nothing while an execution of this kind and key is open. The submit then returns that execution, marked
    /// as a duplicate.
    pub fn singleton(self, key: impl Into<String>) -> Self {
        self.with_mode("singleton", KeyMode::Singleton, key.into())
    }

    /// Cancels the open execution of this kind and key, in the commit that creates this one.
    ///
    /// A replaced handler without steps may keep running until its worker notices the cancellation. If the old and the
    /// new handler must never overlap, submit both with the same `quota_key` and a quota whose concurrency limit is 1.
    /// When you replace a workflow, the new one waits for the old one's undos.
    pub fn replacing(self, key: impl Into<String>) -> Self {
        self.with_mode("replacing", KeyMode::Replacing, key.into())
    }

    /// Runs once no further submission of this kind and key has come for `wait`, with the last payload.
    ///
    /// If the key's execution has not started yet, it gets the new payload, and the submit returns it as a duplicate.
    ///
    /// That also updates its delay and deadline. If the execution has started, it continues and a new one is created.
    /// Like `singleton` and `replacing`, this also works inside your own transaction.
    pub fn debounce(self, key: impl Into<String>, wait: Duration) -> Self {
        self.with_mode("debounce", KeyMode::Debounce, key.into()).delay(wait)
    }

    /// Lets [`Self::debounce`] delay an execution by at most this time from its creation.
    pub fn debounce_max(mut self, most: Duration) -> Self {
        self.draft.keys.debounce_max = Some(most);
        self
    }

    /// Lets [`Self::debounce`] start a new execution only after the last one of its key has ended.
    pub const fn after_end(mut self) -> Self {
        self.draft.keys.debounce_waits = true;
        self
    }

    /// Keeps its [idempotency key](Self::idempotency_key) for as long as the execution is stored.
    pub const fn keep_key(mut self) -> Self {
        self.draft.keys.keep_key = true;
        self
    }

    /// Fails with `idempotency_conflict` if it is a duplicate with another payload, lane or policy. A duplicate of
    /// another kind always fails.
    pub const fn refuse_different(mut self) -> Self {
        self.draft.refuses_different = true;
        self
    }

    queueing_options!();

    fn queueing(&mut self) -> &mut Queueing {
        self.draft.keys.queueing.get_or_insert_default()
    }

    /// Sets the key of `singleton`, `replacing` or `debounce`. `method` is the option's name, for the error if two of
    /// them are combined.
    fn with_mode(mut self, method: &'static str, mode: KeyMode, key: String) -> Self {
        match self.draft.keys.mode.replace(UniqueKey { method, mode, key }) {
            Some(UniqueKey { method: earlier, .. }) if earlier != method => self
                .refuse(EngineError::invalid_input(format!("{earlier} and {method} cannot be combined; use only one"))),
            _ => self,
        }
    }
}
