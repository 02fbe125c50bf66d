//! Requests and answers about the engine as a whole.

use crate::values::only_field;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The response of `ping`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PingAnswer {
    /// `sqlite`, `postgres`, `valkey` or `memory`.
    pub backend: String,
}

/// The response of `server_time_ms`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ServerTimeMsAnswer {
    /// The time on the store's clock.
    pub server_time_ms: TimestampMs,
}

only_field!(ServerTimeMsAnswer.server_time_ms: TimestampMs);

/// The request of `shutdown_prepare`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ShutdownPrepareRequest {
    /// The longest wait; 15,000 by default, 60,000 at most.
    pub grace_ms: Option<u64>,
}

/// The response of `shutdown_prepare`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum ShutdownPrepareAnswer {
    /// No work is under way any more.
    Ok,
}

/// The response of a healthy node, with the details that it adds.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HealthAnswer {
    /// Always `ok`.
    pub status: String,
    /// The fields that the node adds.
    #[serde(flatten)]
    pub details: BTreeMap<String, Value>,
}
