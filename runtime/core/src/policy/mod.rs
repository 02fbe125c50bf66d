//! Defines `ExecutionPolicy`: how an execution is retried, timed out and routed.
//!
//! A policy travels as JSON, in which missing fields take their defaults. This parser ignores unknown fields, and
//! `leasehold-input` rejects them before they get here. Records store the type field by field, so the options that
//! most executions lack are in `full_policy`.

mod members;

pub(crate) use members::Members;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::capability::CapabilitySet;
use crate::error::{EngineError, ValidationKind};
use crate::ids::BudgetId;
use crate::time::TimestampMs;

/// The maximum size of a policy as JSON.
pub const POLICY_BYTES_MAX: usize = 64 * 1024;

/// A policy whose JSON is at most this long stays within [`POLICY_BYTES_MAX`] even when it is printed with all
/// defaults. The parser then need not print it to check the size.
const SHORT_BYTES_MAX: usize = POLICY_BYTES_MAX / 16;

/// The default limit of reclaims in a row.
///
/// Ten survive a few bad restarts and stop a job that kills its workers within minutes.
pub const DEFAULT_MAX_RECLAIM_COUNT: u32 = 10;

/// The default limit on replays of an execution.
pub const DEFAULT_MAX_REPLAY_COUNT: u32 = 10;

/// The delay where a backoff does not say one.
pub const DEFAULT_BACKOFF_MS: u64 = 1_000;

/// The options of an execution, such as retries, time limits and routing.
///
/// These fields are accepted but ignored: `priority`, `suspension_policy`, `fallback_policy`,
/// `timeout_policy.max_reclaim_count`, `stream_policy.durability_mode`, and `preferred_locality` and `isolation_level`
/// in `routing_requirements`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct ExecutionPolicy {
    /// Has no effect. Set the priority on the submit instead.
    pub priority: i32,
    /// The earliest start time, unless the submit sets one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_until: Option<TimestampMs>,
    /// When failures are retried; never, if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_policy: Option<RetryPolicy>,
    /// The time limits of an execution.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_policy: Option<TimeoutPolicy>,
    /// Accepted, but has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspension_policy: Option<SuspensionPolicy>,
    /// Accepted, but has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_policy: Option<FallbackPolicy>,
    /// The maximum number of reclaims in a row, 10 by default.
    ///
    /// The count is reset whenever the handler stores a step's result, fails, waits, or is interrupted by a graceful
    /// shutdown. A lease that expires while the server is down does not count.
    pub max_reclaim_count: u32,
    /// The maximum number of replays, 10 by default.
    pub max_replay_count: u32,
    /// Which budgets it draws on.
    pub budget_ids: Vec<BudgetId>,
    /// Which workers may take it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_requirements: Option<RoutingRequirements>,
    /// The time after the submit for which the idempotency key is valid, one day by default. The key always lasts until
    /// the execution finishes. With 0, the key is not stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dedup_window_ms: Option<u64>,
    /// The storage options for an attempt's output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream_policy: Option<StreamPolicy>,
    /// The maximum number of unread messages in the execution's journal. It is 10,000 by default, and 0 means no limit.
    pub max_signals_per_execution: u32,
}

impl Default for ExecutionPolicy {
    fn default() -> Self {
        Self {
            priority: 0,
            delay_until: None,
            retry_policy: None,
            timeout_policy: None,
            suspension_policy: None,
            fallback_policy: None,
            max_reclaim_count: DEFAULT_MAX_RECLAIM_COUNT,
            max_replay_count: DEFAULT_MAX_REPLAY_COUNT,
            budget_ids: Vec::new(),
            routing_requirements: None,
            dedup_window_ms: None,
            stream_policy: None,
            max_signals_per_execution: 10_000,
        }
    }
}

/// The rules for retrying failures. In a request, these fields may also stand at the top level of the policy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct RetryPolicy {
    /// The number of retries after the first attempt, 3 by default.
    pub max_retries: u32,
    /// The delay before each retry.
    pub backoff: Backoff,
    /// The error categories to retry. An empty list means all. Python calls this `retry_on`, and TypeScript `retryOn`.
    pub retryable_categories: Vec<String>,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self { max_retries: 3, backoff: Backoff::default(), retryable_categories: Vec::new() }
    }
}

/// The delay before each retry.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(tag = "type", rename_all = "snake_case", from = "LooseBackoff")]
pub enum Backoff {
    /// Retry number n waits `initial_delay_ms` times `multiplier` to the power of n - 1, and at most `max_delay_ms`.
    Exponential {
        /// The first delay, 1,000 by default.
        initial_delay_ms: u64,
        /// The longest delay, 60,000 by default.
        max_delay_ms: u64,
        /// The factor from one delay to the next, 2 by default.
        multiplier: f64,
        /// True to wait a random part of the delay instead of all of it.
        jitter: bool,
    },
    /// The same delay each time.
    Fixed {
        /// The delay, 1,000 by default.
        delay_ms: u64,
    },
}

impl Default for Backoff {
    fn default() -> Self {
        Self::Exponential { initial_delay_ms: DEFAULT_BACKOFF_MS, max_delay_ms: 60_000, multiplier: 2.0, jitter: false }
    }
}

/// A backoff as callers write it, where every field may be missing.
#[derive(Deserialize)]
struct LooseBackoff {
    r#type: Option<Value>,
    initial_delay_ms: Option<u64>,
    max_delay_ms: Option<u64>,
    multiplier: Option<f64>,
    jitter: Option<bool>,
    delay_ms: Option<u64>,
}

impl From<LooseBackoff> for Backoff {
    fn from(loose: LooseBackoff) -> Self {
        match loose.r#type.as_ref().and_then(Value::as_str) {
            Some("exponential") => Self::Exponential {
                initial_delay_ms: loose.initial_delay_ms.unwrap_or(DEFAULT_BACKOFF_MS),
                max_delay_ms: loose.max_delay_ms.unwrap_or(60_000),
                multiplier: loose.multiplier.unwrap_or(2.0),
                jitter: loose.jitter.unwrap_or(false),
            },
            Some("fixed") => Self::Fixed { delay_ms: loose.delay_ms.unwrap_or(DEFAULT_BACKOFF_MS) },
            // A missing or unknown type waits the default delay, whatever else it says.
            _ => Self::Fixed { delay_ms: DEFAULT_BACKOFF_MS },
        }
    }
}

/// The time limits of an execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct TimeoutPolicy {
    /// The time limit of one attempt. 0 means no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt_timeout_ms: Option<u64>,
    /// The time limit of the whole execution, counted from its creation. 0 means no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution_deadline_ms: Option<u64>,
    /// Stored and returned, but has no effect. [`ExecutionPolicy::max_reclaim_count`] applies instead.
    pub max_reclaim_count: u32,
}

impl Default for TimeoutPolicy {
    fn default() -> Self {
        Self { attempt_timeout_ms: None, execution_deadline_ms: None, max_reclaim_count: DEFAULT_MAX_RECLAIM_COUNT }
    }
}

/// The defaults for an execution's suspensions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct SuspensionPolicy {
    /// The default timeout of a suspension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_timeout_ms: Option<u64>,
    /// The action taken when the suspension times out.
    pub timeout_behavior: String,
}

impl Default for SuspensionPolicy {
    fn default() -> Self {
        Self { default_timeout_ms: None, timeout_behavior: "fail".to_owned() }
    }
}

/// The alternatives to run an execution with, in order of preference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct FallbackPolicy {
    /// The alternatives.
    pub tiers: Vec<FallbackTier>,
}

/// One alternative.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
pub struct FallbackTier {
    /// The provider of the model.
    pub provider: String,
    /// Which model of theirs.
    pub model: String,
    /// The time limit for this tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// Which workers may take an execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct RoutingRequirements {
    /// The capabilities that a worker must offer.
    pub required_capabilities: CapabilitySet,
    /// Stored and returned, but has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preferred_locality: Option<String>,
    /// Stored and returned, but has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation_level: Option<String>,
}

/// The storage options for an attempt's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
#[serde(default)]
pub struct StreamPolicy {
    /// The durability with which frames are written.
    pub durability_mode: String,
    /// The number of durable frames to keep. With 0, the default, a stream is trimmed only beyond about 256 MiB.
    pub retention_maxlen: u64,
    /// The minimum time to keep the execution and its frames after it finishes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_ttl_ms: Option<u64>,
}

impl Default for StreamPolicy {
    fn default() -> Self {
        Self { durability_mode: "buffered".to_owned(), retention_maxlen: 0, retention_ttl_ms: None }
    }
}

/// The fields of a policy that must be objects. Serde would also accept a list of their values, which is always a
/// mistake.
const SUB_POLICIES: [&str; 5] =
    ["retry_policy", "timeout_policy", "suspension_policy", "fallback_policy", "stream_policy"];

fn has_list_as_backoff(retry_policy: &Value) -> bool {
    retry_policy["backoff"].is_array()
}

fn invalid(detail: &str) -> EngineError {
    EngineError::validation(ValidationKind::InvalidPolicyJson, detail)
}

/// Rewords a serde error to name the field, the value found and the expected type, in the terms of JSON instead of
/// Rust.
fn wrong_member(error: &serde_path_to_error::Error<serde_json::Error>) -> EngineError {
    let said = error.inner().to_string();
    let (found, expected) = said.rsplit_once(", expected ").unwrap_or((&said, ""));
    let found: String = found.chars().take(120).collect();
    let expected = match expected {
        "" => return invalid(&format!("{}: {found}", error.path())),
        "u32" => "a whole number from 0 to 4294967295",
        "u64" => "a whole number from 0",
        "i32" | "i64" => "a whole number",
        "f64" => "a number",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        other if other.starts_with("struct ") => "an object",
        other => other,
    };
    let found = found.split_once(": ").map_or(found.as_str(), |(_, value)| value);
    invalid(&format!("{}: found {found}, expected {expected}", error.path()))
}

impl ExecutionPolicy {
    /// Reads a policy from outside. The depth is bounded by the JSON reader.
    ///
    /// # Errors
    ///
    /// `invalid_policy_json` with the wrong member, `too_large` or
    /// `routing_requirements:not_object`; `invalid_capabilities` with what is
    /// wrong with the required ones.
    pub fn from_json(json: &[u8]) -> Result<Self, EngineError> {
        if json.len() > POLICY_BYTES_MAX {
            return Err(invalid("too_large"));
        }
        let value: Value = serde_json::from_slice(json).map_err(|error| invalid(&format!("not JSON: {error}")))?;
        if !value.is_object() {
            return Err(invalid(r#"expected an object such as {"retry_policy":{"max_retries":3}}"#));
        }

        // These mistakes have their own error codes, or would go unnoticed by serde.
        match &value["routing_requirements"] {
            Value::Null => {}
            Value::Object(requirements) => {
                if let Some(capabilities) = requirements.get("required_capabilities") {
                    CapabilitySet::from_json_required(capabilities)?;
                }
            }
            _ => return Err(invalid("routing_requirements:not_object")),
        }
        let backoff = has_list_as_backoff(&value["retry_policy"]).then_some("retry_policy.backoff");
        if let Some(name) = SUB_POLICIES.into_iter().find(|name| value[name].is_array()).or(backoff) {
            return Err(invalid(&format!("{name}: found a list, expected an object")));
        }

        // Tracking the path costs time, so only a policy that failed is read with it.
        let policy = Self::deserialize(&value)
            .or_else(|_| serde_path_to_error::deserialize(&value))
            .map_err(|error| wrong_member(&error))?;
        if json.len() > SHORT_BYTES_MAX {
            policy.check_size()?;
        }
        policy.check_values()?;
        Ok(policy)
    }

    /// Checks a policy that was built in memory by the bounds that
    /// [`Self::from_json`] sets: it must be readable again, in every store.
    pub fn validate(&self) -> Result<(), EngineError> {
        self.check_size()?;
        self.check_values()
    }

    /// Rejects a policy that would be too large to parse again once it is printed with its defaults.
    fn check_size(&self) -> Result<(), EngineError> {
        if self.to_json().len() > POLICY_BYTES_MAX { Err(invalid("too_large")) } else { Ok(()) }
    }

    /// Rejects the values that could not be stored and read back: a multiplier that is not finite, and a NUL in a
    /// string.
    fn check_values(&self) -> Result<(), EngineError> {
        let finite = match self.retry_policy.as_ref().map(|retry| retry.backoff) {
            Some(Backoff::Exponential { multiplier, .. }) => multiplier.is_finite(),
            _ => true,
        };
        if !finite {
            return Err(invalid("retry_policy.backoff.multiplier: expected a finite number"));
        }
        match self.texts().find(|text| text.contains('\0')) {
            Some(text) => {
                let shown: String = text.chars().take(64).collect();
                Err(invalid(&format!("found {shown:?}, expected a string without NUL characters")))
            }
            None => Ok(()),
        }
    }

    /// Iterates over the free-form strings of the policy.
    fn texts(&self) -> impl Iterator<Item = &str> {
        let categories = self.retry_policy.iter().flat_map(|retry| &retry.retryable_categories);
        let behavior = self.suspension_policy.iter().map(|suspension| &suspension.timeout_behavior);
        let tiers = self.fallback_policy.iter().flat_map(|fallback| &fallback.tiers);
        let routing = self.routing_requirements.iter();
        let mode = self.stream_policy.iter().map(|stream| &stream.durability_mode);
        categories
            .chain(behavior)
            .chain(tiers.flat_map(|tier| [&tier.provider, &tier.model]))
            .chain(routing.flat_map(|needs| needs.preferred_locality.iter().chain(&needs.isolation_level)))
            .chain(mode)
            .map(String::as_str)
    }

    /// The policy as JSON.
    pub fn to_json(&self) -> String {
        #[cfg(test)]
        tests::PRINTS.set(tests::PRINTS.get() + 1);
        // Writing into memory with string keys cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl RetryPolicy {
    /// No retries.
    pub fn never() -> Self {
        Self { max_retries: 0, ..Self::default() }
    }

    /// Parses the retry policy that a worker sends with a failure. A policy that cannot be parsed means no retries,
    /// because the failure must be recorded in any case.
    pub fn from_json_lenient(json: &str) -> Self {
        if json.len() > POLICY_BYTES_MAX {
            return Self::never();
        }
        match serde_json::from_str::<Value>(json) {
            Ok(value) if value.is_object() && !has_list_as_backoff(&value) => {
                serde_json::from_value(value).unwrap_or_else(|_| Self::never())
            }
            _ => Self::never(),
        }
    }
}

#[cfg(test)]
mod tests;
