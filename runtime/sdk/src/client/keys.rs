//! Holds the keys of a submission, and turns them into its policy and its idempotency key.
//!
//! These are the keys of options such as `quota_key`, `singleton` and `debounce`, and not API keys.

use crate::queueing::Queueing;
use leasehold_contract::{CreateExecution, EngineError, EngineResult};
use leasehold_input::KeyMode;
use serde_json::Value;
use std::time::Duration;

/// The keys that the builder has collected.
#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    /// The key of `quota_key`.
    pub quota: Option<String>,
    pub mode: Option<UniqueKey>,
    pub debounce_max: Option<Duration>,
    /// True if a debounced execution starts only after the previous one of its key has ended.
    pub debounce_waits: bool,
    /// True if the idempotency key lasts for as long as the execution is stored.
    pub keep_key: bool,
    /// Identifies one call, so that the server recognises its repeat.
    pub token: Option<uuid::Uuid>,
    pub queueing: Option<Box<Queueing>>,
}

/// The key of `singleton`, `replacing` or `debounce`. It applies among the executions of one kind.
#[derive(Clone, Debug)]
pub(super) struct UniqueKey {
    /// The builder method that set the key, for error messages.
    pub method: &'static str,
    pub mode: KeyMode,
    pub key: String,
}

impl Keys {
    /// Returns true if [`Self::attach`] has something to add.
    pub const fn change_policy(&self) -> bool {
        self.quota.is_some()
            || self.mode.is_some()
            || self.debounce_max.is_some()
            || self.debounce_waits
            || self.keep_key
            || self.queueing.is_some()
    }

    /// Adds the keys to the policy. A [`UniqueKey`] also sets the idempotency key.
    pub fn attach(&self, policy: &mut Value, args: &mut CreateExecution) -> EngineResult<()> {
        if let Some(queueing) = &self.queueing {
            queueing.attach(policy).map_err(EngineError::invalid_input)?;
        }
        if let Some(key) = &self.quota {
            policy["quota_key"] = key.as_str().into();
        }
        if let Some(most) = self.debounce_max {
            policy["debounce_max_ms"] = u64::try_from(most.as_millis()).unwrap_or(u64::MAX).into();
        }
        for (member, is_set) in [("debounce_waits", self.debounce_waits), ("keep_key", self.keep_key)] {
            if is_set {
                policy[member] = true.into();
            }
        }
        if let Some(token) = self.token {
            policy["submit_token"] = token.to_string().into();
        }

        let Some(UniqueKey { method, mode, key }) = &self.mode else { return Ok(()) };
        if args.idempotency_key.is_some() {
            return Err(EngineError::invalid_input(format!(
                "{method} and idempotency_key cannot be combined; use only one"
            )));
        }
        let key = mode.attach(policy, &args.execution_kind, key);
        args.idempotency_key =
            Some(key.map_err(|error| EngineError::invalid_input(format!("{method}: {error}")))?.into());
        Ok(())
    }
}
