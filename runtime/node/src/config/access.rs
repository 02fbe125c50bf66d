//! Defines the sections `[access]` and `[dashboard]` of the configuration file. `docs/access.md` explains the logins.

use leasehold_core::ids::{BudgetId, LaneId, QuotaPolicyId};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Access {
    pub proxy: Proxy,
    pub grant: Vec<Grant>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Proxy {
    pub from: Vec<String>,
    pub user_header: String,
    pub groups_header: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    pub group: String,
    pub role: String,
    pub namespace: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lanes: Vec<LaneId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub budget_ids: Vec<BudgetId>,
    pub quota_policy_id: Option<QuotaPolicyId>,
    pub max_priority: Option<i32>,
    pub max_retention_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Dashboard {
    pub enabled: bool,
    pub prefix: String,
    pub frame_ancestors: Vec<String>,
}

impl Default for Proxy {
    fn default() -> Self {
        Self {
            from: Vec::new(),
            user_header: "X-Forwarded-User".to_owned(),
            groups_header: "X-Forwarded-Groups".to_owned(),
        }
    }
}

impl Default for Dashboard {
    fn default() -> Self {
        Self { enabled: true, prefix: "/ui".to_owned(), frame_ancestors: Vec::new() }
    }
}
