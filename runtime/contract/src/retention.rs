//! The types of the operations on *retention*, which deletes finished executions, finished flows and old events.
//!
//! In this file a *rule* says how long, or how many of them, to keep. The store has one rule for executions and one for
//! events, and a lane can have its own.

use leasehold_core::ids::{ExecutionId, FlowId, LaneId};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

pub use leasehold_core::retention::Keep;

/// Arguments of `get_retention`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct GetRetention {
    /// The lane that the summary is about.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
}

/// Arguments of `set_retention`. Refused with `invalid_input` unless they hold limits, `forever` or `inherit`.
///
/// An execution's payload, result, attempts, tags, waitpoints, signals and stream frames are deleted with it. Its
/// events follow the rule for events. A submit that repeats its idempotency key is a duplicate until the key expires,
/// with `differs` set to `["unknown"]`. An SDK's automatic retry of a submit never runs the task twice, even if the
/// first execution has been deleted.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[expect(clippy::struct_excessive_bools, reason = "they are the flags of a command")]
pub struct SetRetention {
    /// Set the rule of this lane. It replaces the store's rule there.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// Set the rule of the event log.
    #[serde(default)]
    pub events: bool,
    /// The time to keep each one after it last finished, at least one second. A replay restarts the period.
    pub max_age_ms: Option<u64>,
    /// The number of the newest to keep, at least 1. Up to about 3 % more executions are kept. Replayed executions and
    /// those with their own `retention_ms` are not counted.
    pub max_count: Option<u64>,
    /// The minimum time to keep failed and expired executions. The rule must also have an age or a count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_failed_ms: Option<u64>,
    /// Keep everything.
    #[serde(default)]
    pub forever: bool,
    /// Delete the lane's rule, so that the store's applies.
    #[serde(default)]
    pub inherit: bool,
    /// Change nothing, and count what the rule would remove now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The count of all that a rule would remove now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RetentionPreview {
    /// The number of executions that the rule would remove. A flow member is only removed with its whole flow.
    pub executions: u64,
    /// The number of entries of the log.
    pub events: u64,
    /// True if counting stopped after reading 100,000 executions, so more may be removed.
    pub is_partial: bool,
}

/// The rules in force, or those that a dry run would set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RetentionSettings {
    /// The rules as a sentence for people.
    pub summary: String,
    /// The limits on ended executions, over all lanes without a rule.
    pub executions: Keep,
    /// The limits on the event log.
    pub events: Keep,
    /// The lanes with a rule, by name.
    pub lanes: Vec<LaneRetention>,
    /// The cause while removal has stopped.
    pub trouble: Option<String>,
    /// The least time for which the store's rule keeps failed and expired executions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_failed_ms: Option<u64>,
    /// That time for each lane whose rule has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lanes_keep_failed_ms: BTreeMap<String, u64>,
    /// The count of a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub would_remove: Option<RetentionPreview>,
}

impl RetentionSettings {
    /// Returns true if no rule can remove an execution within `window_ms`. A submit that is resent within that time is
    /// then recognised by its execution id, and cannot run twice.
    #[doc(hidden)]
    pub fn covers_resends(&self, window_ms: u64) -> bool {
        let lanes = self.lanes.iter().map(|lane| Keep { max_age_ms: lane.max_age_ms, max_count: lane.max_count });
        lanes.chain([self.executions]).all(|rule| rule.lasts(window_ms))
    }
}

/// The rule of one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LaneRetention {
    /// The lane.
    pub lane_id: LaneId,
    /// True if it keeps everything.
    pub forever: bool,
    /// The time for which an execution is kept after it finishes.
    pub max_age_ms: Option<u64>,
    /// The number of the newest ended executions that stay.
    pub max_count: Option<u64>,
}

/// Arguments of `set_flow_retention`. Refused with `invalid_input` and `flow_not_found`.
///
/// A flow is deleted together with its members, once all of them have finished and are due for deletion. So if one
/// failed member is kept for longer, the whole flow is kept. An empty flow is never deleted.
///
/// After the deletion, a submit of a whole flow with the same `flow_id` is still a duplicate for one day after the
/// original submit, or for the `dedup_window_ms` of its first member. Reusing the id of a flow that was built one
/// member at a time creates a new flow.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SetFlowRetention {
    /// The flow.
    pub flow_id: FlowId,
    /// The time to keep the flow after it finishes, at least one second.
    pub max_age_ms: Option<u64>,
    /// Delete the flow's time, so that the rules of its members apply.
    #[serde(default)]
    pub inherit: bool,
}

impl SetFlowRetention {
    /// Sets a time, or deletes it with `None`.
    pub const fn new(flow_id: FlowId, max_age_ms: Option<u64>) -> Self {
        Self { flow_id, max_age_ms, inherit: max_age_ms.is_none() }
    }
}

/// The time of a flow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FlowRetentionSet {
    /// The time for which the flow is kept after it finishes. If unset, the retention rules of its members apply.
    pub max_age_ms: Option<u64>,
    /// The end of that time, if the flow has ended.
    pub due_at: Option<Rfc3339>,
}

/// Arguments of `trim_retention`. Refused with `invalid_input` for a limit out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TrimRetention {
    /// Stop after looking at about so many entries, from 1 to the default of 20,000.
    pub limit: Option<u32>,
}

/// The work of one call. The engine's own sweep is not counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RetentionTrimmed {
    /// The number of executions removed, members included.
    pub executions: u64,
    /// The number of flows removed.
    pub flows: u64,
    /// The number of entries trimmed from the log.
    pub events: u64,
    /// True if the call stopped early. Call again to continue.
    pub has_more: bool,
}

/// Arguments of `read_removal_horizon`. Refused with `invalid_input` unless exactly one id is given.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReadRemovalHorizon {
    /// An execution, which need not exist.
    pub execution_id: Option<ExecutionId>,
    /// A flow, which need not exist.
    pub flow_id: Option<FlowId>,
}

/// The reach of retention in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RemovalHorizon {
    /// The latest finish time of anything that retention has removed, if any. Everything that finished later is kept.
    pub removed_up_to: Option<Rfc3339>,
}
