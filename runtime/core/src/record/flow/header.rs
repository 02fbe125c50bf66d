//! Defines the two records that describe a flow as a whole: its header, and the summary that counts its members
//! (executions) by state.
//!
//! A large flow is built from its declaration in several parts, one commit each. It is *sealed* after the last part,
//! and only then may its members run.

use crate::error::EngineError;
use crate::flow::{PublicFlowState, StateCounts};
use crate::ids::{FlowId, Namespace};
use crate::retention::FlowRetention;
use crate::tail::Tail;
use crate::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Which members the cancellation of a flow ends.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Hash,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
    utoipa::ToSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum CancellationPolicy {
    /// Every one that has not ended.
    CancelAll,
    /// Those that wait; the active and the suspended finish.
    CancelPending,
    /// None.
    FlowOnly,
}

impl CancellationPolicy {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::CancelAll => "cancel_all",
            Self::CancelPending => "cancel_pending",
            Self::FlowOnly => "flow_only",
        }
    }

    /// Reads the wire spelling, or the older name of `flow_only`.
    ///
    /// # Errors
    ///
    /// `invalid_input` for anything else.
    pub fn parse(text: &str) -> Result<Self, EngineError> {
        match text {
            "cancel_all" => Ok(Self::CancelAll),
            "cancel_pending" => Ok(Self::CancelPending),
            "flow_only" | "cancel_flow_only" => Ok(Self::FlowOnly),
            other => {
                let shown: String = other.chars().take(64).collect();
                Err(EngineError::invalid_input(format!("unknown cancellation_policy: {shown}")))
            }
        }
    }
}

/// The details of a flow's cancellation.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FlowCancellation {
    /// The time of the cancel.
    pub at: TimestampMs,
    /// The reason that the caller gave.
    pub reason: String,
    /// The policy that selects the members to cancel.
    pub policy: CancellationPolicy,
}

/// The header of a flow: what it is and how far its graph has grown.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Flow {
    /// Its identity.
    pub flow_id: FlowId,
    /// The partition that holds it and all its members.
    pub partition: u16,
    /// The kind of flow, a label chosen by its creator.
    pub flow_kind: String,
    /// Keeps tenants apart.
    pub namespace: Namespace,
    /// Grows by one with every member and every dependency.
    pub graph_revision: u64,
    /// The number of members.
    pub node_count: u32,
    /// The number of dependencies.
    pub edge_count: u32,
    /// When it was created.
    pub created_at: TimestampMs,
    /// When the header last changed.
    pub last_mutation_at: TimestampMs,
    /// Set once, by the cancellation.
    pub cancelled: Option<FlowCancellation>,
    /// Caller's labels, shared between versions of the record.
    pub tags: Arc<BTreeMap<String, String>>,
    /// True if its members may run; false only while the flow is built from a declaration.
    pub sealed: bool,
    /// The digest of the declaration that it is built from, by which a repeated submit is recognised.
    pub digest: Option<u64>,
}

/// The progress of building a flow from a declaration. It exists until the flow is sealed or cancelled.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FlowBuild {
    /// The flow.
    pub flow_id: FlowId,
    /// The part that is to follow.
    pub next_part: u32,
    /// When the flow is cancelled unless it is sealed.
    pub expires_at: TimestampMs,
}

/// The number of members in each public state.
///
/// A record of its own, because it moves with every step of every member
/// while the header does not.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct FlowSummary {
    /// The flow.
    pub flow_id: FlowId,
    /// The number of members in each public state.
    pub counts: StateCounts,
    /// True if the flow's cancellation still has members to end. It is stored here so that a member's step in a healthy
    /// flow loads nothing else.
    pub cancels_pending: bool,
    /// True if a [`super::Continuation`] exists; stored here for the same reason.
    pub work_left: bool,
    /// When it last changed.
    pub last_summary_update_at: TimestampMs,
    /// The flow's own retention period, and the progress of its deletion. The encoding requires this to be the last
    /// field.
    pub retention: Tail<FlowRetention>,
}

impl FlowSummary {
    /// Returns the summary of a flow without members.
    pub fn new(flow_id: FlowId, now: TimestampMs) -> Self {
        Self {
            flow_id,
            counts: StateCounts::default(),
            cancels_pending: false,
            work_left: false,
            last_summary_update_at: now,
            retention: Tail::default(),
        }
    }
}

impl Flow {
    /// Returns a flow without members. It is already sealed, so members that are added one by one can run at once.
    pub fn new(flow_id: FlowId, partition: u16, flow_kind: String, namespace: Namespace, now: TimestampMs) -> Self {
        Self {
            flow_id,
            partition,
            flow_kind,
            namespace,
            graph_revision: 0,
            node_count: 0,
            edge_count: 0,
            created_at: now,
            last_mutation_at: now,
            cancelled: None,
            tags: Arc::default(),
            sealed: true,
            digest: None,
        }
    }

    /// Returns the state by the counts alone, as [`StateCounts::public_flow_state`] does.
    pub fn public_flow_state(&self, summary: &FlowSummary) -> PublicFlowState {
        if self.cancelled.is_some() { PublicFlowState::Cancelled } else { summary.counts.public_flow_state() }
    }
}
