//! Requests and answers about the caller and its read tokens.

use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The path of `whoami`.
pub const WHOAMI_PATH: &str = "/v1/whoami";

/// The path at which a read token is issued.
pub const READ_TOKEN_PATH: &str = "/v1/executions/{execution_id}/read-token";

/// The caller of a request, as the server sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoamiAnswer {
    /// `root` for the server's token, `key`, or `anonymous` on a server without a token.
    pub kind: String,
    /// The name of the key. For the other kinds it repeats the kind.
    pub name: String,
    /// The id of the key.
    #[schema(pattern = "^[0-9a-f]{16}$")]
    pub key_id: Option<String>,
    /// The scopes that the caller has.
    pub scopes: Vec<String>,
    /// The namespace to which the caller is restricted, or null for all namespaces.
    pub namespace: Option<String>,
    /// The shared lanes to which a namespace-scoped caller may submit.
    pub lanes: Vec<String>,
    /// The ids of the budgets and quota policies that a namespace-scoped caller's work gets.
    pub limits: Vec<String>,
    /// The time at which the key stops working.
    pub expires_at: Option<Rfc3339>,
    /// True if the server refuses all changes.
    pub read_only: bool,
    /// The groups of a personal key, which votes only under its own name. Absent for any other caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<String>>,
    /// The highest priority that the caller may give.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_priority: Option<i32>,
    /// The longest `retention_ms` that the caller may give.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_retention_ms: Option<u64>,
    /// The id of the server's store, which a codec records with its objects. A copy of the store shares only its first
    /// 18 characters.
    #[schema(pattern = "^[0-9a-f-]{36}$")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store_id: Option<String>,
}

/// The request for a read token.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReadTokenRequest {
    /// The lifetime of the token, from 1,000 to 86,400,000 ms. The default is 900,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
}

/// A token that can read the output, state and result of one execution.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct ReadTokenAnswer {
    /// Send it as a bearer token, or as the parameter `token`. It needs no escaping in a URL.
    pub token: String,
    /// The time from which it is refused with `token_expired`.
    pub expires_at: Rfc3339,
}

impl fmt::Debug for ReadTokenAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadTokenAnswer").field("expires_at", &self.expires_at).finish_non_exhaustive()
    }
}
