//! The responses that operators read: the status and progress of an execution, and the list of recent flows.

use crate::ExecutionInfo;
use leasehold_core::flow::PublicFlowState;
use leasehold_core::ids::{FlowId, Namespace};
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

/// The only entry in a duplicate submit's `differs` list if the first execution was deleted, so that the two cannot be
/// compared.
pub const DIFFERS_UNKNOWN: &str = "unknown";

/// The progress that a worker reported last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProgressView {
    /// 0 to 100.
    pub percent: Option<u8>,
    /// Free text.
    pub message: Option<String>,
    /// The time of the report.
    pub updated_at: TimestampMs,
}

/// The response of `read_execution_status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExecutionStatus {
    /// The response of `read_execution_info`.
    #[serde(flatten)]
    pub info: ExecutionInfo,
    /// The id without braces.
    pub id: String,
    /// The time of the create.
    pub created_at_ms: TimestampMs,
    /// The time of the first claim.
    pub started_at_ms: Option<TimestampMs>,
    /// The time of the end.
    pub completed_at_ms: Option<TimestampMs>,
    /// The time that a delayed execution waits for.
    pub delay_until: Option<TimestampMs>,
    /// The text of the last failure; none after a success.
    pub failure_reason: Option<String>,
    /// The text of the cancellation.
    pub cancellation_reason: Option<String>,
    /// The last progress report.
    pub progress: Option<ProgressView>,
    /// A text for people that says why it waits or did not succeed.
    pub reason: Option<String>,
}

/// A flow in the list of all flows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RecentFlowView)]
pub struct RecentFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// A label chosen by the flow's creator.
    pub flow_kind: String,
    /// The tenant.
    pub namespace: Namespace,
    /// The state of the flow.
    pub public_flow_state: PublicFlowState,
    /// The number of members.
    pub node_count: u32,
    /// The time of creation.
    #[serde(serialize_with = "as_text", deserialize_with = "from_text")]
    #[schema(value_type = Rfc3339)]
    pub created_at: TimestampMs,
}

fn as_text<S: Serializer>(at: &TimestampMs, to: S) -> Result<S::Ok, S::Error> {
    Rfc3339(*at).serialize(to)
}

fn from_text<'de, D: Deserializer<'de>>(from: D) -> Result<TimestampMs, D::Error> {
    Rfc3339::deserialize(from).map(|at| at.0)
}

/// The response of `list_recent_flows`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ListRecentFlowsAnswer)]
pub struct RecentFlowPage {
    /// The entries of this page.
    #[serde(rename = "items")]
    pub flows: Vec<RecentFlow>,
    /// The cursor of the next page; null on the last page.
    #[serde(rename = "next")]
    pub next_cursor: Option<FlowId>,
}
