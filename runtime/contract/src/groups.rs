//! The types of `cancel_group`, which cancels all open executions that were submitted with the same `group` name.

use leasehold_core::ids::Namespace;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The longest and the default `wait_ms` of `cancel_group`.
pub const GROUP_WAIT_MS_MAX: u64 = 5000;

/// Arguments of `cancel_group`. Fails with `invalid_input`.
///
/// First send `group` with a `wait_ms` of 0. This sets the cut-off: work that you submit afterwards is not cancelled.
/// Then repeat the request without `wait_ms`, passing each response's `next` as `cursor`, until `next` is null. These
/// later requests are safe to retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CancelGroup {
    /// The name that was passed as `group` when submitting, 1 to 256 bytes long.
    pub group: String,
    /// The namespace. It defaults to the API key's namespace if the key has one, and otherwise to `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// The reason that the members get; at most 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The `next` of the call before. Without it a new cancel begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// The time after which the call returns a `next`; at most and by default 5000.
    ///
    /// A first call with 0 only sets the cut-off, so that retrying a later call cannot cancel newer work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

impl CancelGroup {
    /// Returns the first call of a cancel. [`Self::following`] gives the others.
    pub fn new(group: impl Into<String>) -> Self {
        Self { group: group.into(), namespace: None, reason: None, cursor: None, wait_ms: Some(0) }
    }

    /// Returns the call that follows an answer, or `None` once no member is open.
    pub fn following(self, answer: GroupCancelled) -> Option<Self> {
        Some(Self { cursor: Some(answer.next?), wait_ms: None, ..self })
    }
}

/// The response of `cancel_group`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct GroupCancelled {
    /// The number of executions that this call cancelled, not counting those cancelled indirectly, for example through
    /// their parent or when a worker tried to claim them.
    pub cancelled: u64,
    /// The cursor of the next call; null once no member is open.
    pub next: Option<String>,
}
