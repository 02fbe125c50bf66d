//! Requests and answers about the engine as a whole.

use crate::values::only_field;
use leasehold_contract::{Capabilities, Identity, Version};
use leasehold_core::time::TimestampMs;
use leasehold_core::wire::intern;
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

/// The store and the version of an engine.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct IdentityView {
    /// `sqlite`, `postgres`, `valkey` or `memory`.
    pub family: String,
    /// The version of the server.
    pub version: Version,
}

/// The response of `capabilities`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CapabilitiesAnswer {
    /// The store and the version.
    pub identity: IdentityView,
    /// The operations that the engine carries out, by name.
    pub supports: BTreeMap<String, bool>,
}

impl From<Capabilities> for CapabilitiesAnswer {
    fn from(Capabilities { identity, supports }: Capabilities) -> Self {
        Self {
            identity: IdentityView { family: identity.family.to_owned(), version: identity.version },
            supports: supports.into_iter().map(|(name, offered)| (name.to_owned(), offered)).collect(),
        }
    }
}

impl From<CapabilitiesAnswer> for Capabilities {
    fn from(CapabilitiesAnswer { identity, supports }: CapabilitiesAnswer) -> Self {
        Self {
            identity: Identity { family: intern(&identity.family), version: identity.version },
            supports: supports.into_iter().map(|(name, offered)| (intern(&name), offered)).collect(),
        }
    }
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
