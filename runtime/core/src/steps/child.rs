//! Defines the request with which a workflow describes a child or an undo. It is like a submit, but the engine chooses
//! the id, and takes the defaults from the parent.

use super::value::{Binary, JsonText, either, present, spell};
use crate::error::{EngineError, ValidationKind};
use crate::ids::LaneId;
use crate::mailbox::MailboxPolicy;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// An execution that a step creates, in its parent's namespace. It lies in its parent's partition, unless its policy
/// has `mailbox` or `"spread": true`.
// Stores encode an undo's fields by position, so add a new one as an extension of `StoredStep` instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, Encode, Decode)]
#[non_exhaustive]
pub struct ChildRequest {
    /// Selects the handler.
    #[serde(alias = "kind")]
    pub execution_kind: String,
    /// The payload as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub payload: Option<JsonText>,
    /// The payload as bytes, instead of `payload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub input_payload: Option<Binary>,
    /// A label of the payload's encoding; `json` by default for `payload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_encoding: Option<String>,
    /// The lane; the parent's by default.
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// 0 to 9000; the parent's by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    /// Labels with keys of the form `namespace.name`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The policy. Budgets, quota policy and quota key are the parent's unless it names others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub policy: Option<JsonText>,
    /// The time before which it does not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_until: Option<TimestampMs>,
    /// The time at which it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub execution_deadline_at: Option<TimestampMs>,
    /// True if the child keeps running when its parent ends without success.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub detached: bool,
}

/// The options of a child's policy that can put it into another partition than its parent.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Routing {
    pub mailbox: Option<MailboxPolicy>,
    pub spread: bool,
}

impl Routing {
    /// Returns true if the child may be in another partition, so that a post must create it.
    pub const fn is_posted(&self) -> bool {
        self.spread || self.mailbox.is_some()
    }
}

impl ChildRequest {
    /// Parses the options that choose the child's partition. A policy that is not a JSON object gives the defaults
    /// here, and the create rejects it later.
    pub(crate) fn routing(&self) -> Result<Routing, EngineError> {
        let Some(json) = self.policy.as_ref().map(JsonText::bytes).filter(|json| json.starts_with(b"{")) else {
            return Ok(Routing::default());
        };
        serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(json))
            .map_err(|error| EngineError::validation(ValidationKind::InvalidPolicyJson, error.to_string()))
    }

    /// Returns a request without payload.
    pub fn new(execution_kind: impl Into<String>) -> Self {
        Self { execution_kind: execution_kind.into(), ..Self::default() }
    }

    /// Sets the payload, in the form that fits its bytes.
    #[must_use]
    pub fn with_payload(mut self, bytes: impl Into<Bytes>) -> Self {
        (self.payload, self.input_payload) = spell(bytes.into());
        self
    }

    /// Returns the bytes of the payload.
    pub fn bytes(&self) -> Option<&Bytes> {
        either(self.payload.as_ref(), self.input_payload.as_ref())
    }

    /// Returns the bytes that count against limits.
    pub fn size(&self) -> usize {
        let tags: usize = self.tags.iter().map(|(key, value)| key.len() + value.len()).sum();
        let policy = self.policy.as_ref().map_or(0, |policy| policy.bytes().len());
        self.execution_kind.len() + self.bytes().map_or(0, Bytes::len) + tags + policy
    }
}
