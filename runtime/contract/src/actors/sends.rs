//! The messages that `send_to_actor` puts into a durable actor's mailbox, and their outcomes.
//!
//! The sender of an *ask* wants the method's result, and the sender of a *tell* does not.

use crate::{Binary, EngineResult, JsonText};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::mailbox::OnFailure;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The most messages of one send.
pub const SEND_ITEMS_MAX: usize = 128;
/// The longest that a send waits for results. Proxies give up on a longer silence.
pub const SEND_WAIT_MS_MAX: u64 = 25_000;

/// Deserialises a JSON `null` as `Some`, so that it differs from an absent field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<JsonText>, D::Error> {
    JsonText::deserialize(deserializer).map(Some)
}

/// The call of one method. It becomes an execution of the kind `NAME.METHOD`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorMessage {
    /// The method.
    pub method: String,
    /// The key of its actor; by default that of the call.
    ///
    /// With several keys, the wait for results ends once it has lasted twice as long as for the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Its argument, at most 192 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub payload: Option<JsonText>,
    /// True if the sender wants the result. By default such a message is not retried, and does not pause the mailbox if
    /// it fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ask: bool,
    /// Makes the call safe to retry. The key is scoped to this actor and method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
    /// The lane; by default `leasehold.actors`, after the name's `NAMESPACE:` if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// The priority in the lane, from 0 to 9000. It never changes the order within the mailbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    /// Labels with keys of the form `namespace.name`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The policy, without `mailbox`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub policy: Option<JsonText>,
    /// The time at which it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub execution_deadline_at: Option<TimestampMs>,
    /// The effect of its failure; by default `skip` for an ask and `pause` for a tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<OnFailure>,
}

impl ActorMessage {
    /// Returns a tell without an argument.
    pub fn new(method: impl Into<String>) -> Self {
        Self { method: method.into(), ..Self::default() }
    }
}

/// A stored message. An ask that has ended also has its outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SentMessage {
    /// Its execution.
    pub execution_id: ExecutionId,
    /// True if an earlier message has its idempotency key. The contents were not compared.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub duplicate: bool,
    /// The parts in which a duplicate differs from the stored message: `payload`, `lane` or `policy`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<String>,
    /// Its state when it was stored, or its end. It is null for a duplicate that cannot be read, as after retention,
    /// and for a duplicate ask whose result was erased.
    pub public_state: Option<PublicState>,
    /// The result.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub result: Option<JsonText>,
    /// The result, if it is not JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub result_base64: Option<Binary>,
    /// The reason why it did not complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The category of its failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
}

impl SentMessage {
    /// Returns a new message without an outcome.
    pub const fn new(execution_id: ExecutionId, public_state: Option<PublicState>) -> Self {
        Self {
            execution_id,
            duplicate: false,
            differs: Vec::new(),
            public_state,
            result: None,
            result_base64: None,
            reason: None,
            category: None,
        }
    }
}

/// Outcome of `send_to_actor`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SentToActor {
    /// One item for each message, in order. A rejected message has an error. An ask that finishes within `wait_ms` has
    /// its `result`, or the `reason` and `category` of its failure.
    pub items: Vec<EngineResult<SentMessage>>,
}

impl FromIterator<EngineResult<SentMessage>> for SentToActor {
    fn from_iter<I: IntoIterator<Item = EngineResult<SentMessage>>>(items: I) -> Self {
        Self { items: items.into_iter().collect() }
    }
}
