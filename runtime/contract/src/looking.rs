//! The types of `search_executions`, `explain_execution` and `list_approvals`.

use crate::EngineResult;
use leasehold_core::command::fitted;
use leasehold_core::explain::{Cause, due_at, waiting};
use leasehold_core::ids::{BudgetId, ExecutionId, FlowId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::record::Execution;
use leasehold_core::search::{Filter, shown_error};
use leasehold_core::state::PublicState;
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

pub use leasehold_core::approval::{ApprovalVote, PendingApproval};
pub use leasehold_core::explain::{AttachedLimit, Blocker, Explanation, ReplayFrom};

/// The most executions that one page of a search reads in order of time. A search for running ones then reads those.
pub const SEARCH_READ_MAX: usize = 10_000;

/// The executions that a bulk job acts on. All conditions must hold.
///
/// The time of an ended execution is its end, and that of any other its creation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchExecutions)]
pub struct BulkFilter {
    /// States separated by commas, such as `failed,expired`. `open` and `ended` each stand for several.
    pub state: Option<String>,
    /// The lane. A search also takes several, separated by commas.
    #[serde(alias = "lane_id")]
    pub lane: Option<LaneId>,
    /// The kind. A search also takes several, separated by commas.
    pub kind: Option<String>,
    /// The namespace.
    pub namespace: Option<Namespace>,
    /// A tag, as `key` or `key=value`. `*=value` finds the value under any key.
    pub tag: Option<String>,
    /// The flow.
    pub flow_id: Option<FlowId>,
    /// A part of the reason or category of its failure, or of the reason of its cancel. `(?i)` before it ignores case.
    /// `(?group)ID` selects a group of errors.
    pub error: Option<String>,
    /// Only those of this time or later.
    pub since: Option<Rfc3339>,
    /// Only those before this time.
    pub until: Option<Rfc3339>,
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most executions: in a search 1 to 1,000 and 50 by default, in a bulk job all by default.
    pub limit: Option<u32>,
}

impl BulkFilter {
    /// Returns its conditions, or refuses them with `invalid_input` or `invalid_tag_key`.
    pub fn filter(&self) -> EngineResult<Filter> {
        let Self { state, lane: lane_id, kind, namespace, tag, flow_id, error, since, until, .. } = self.clone();
        let states = state.as_deref().map(Filter::parse_states).transpose()?.unwrap_or_default();
        let since = since.map(|at| at.0);
        let until = until.map(|at| at.0);
        let filter = Filter { states, lane_id, kind, namespace, tag, flow_id, error, since, until };
        filter.check().map(|()| filter)
    }
}

impl From<Filter> for BulkFilter {
    fn from(Filter { states, lane_id: lane, kind, namespace, tag, flow_id, error, since, until }: Filter) -> Self {
        let names: Vec<_> = states.into_iter().map(PublicState::as_str).collect();
        let state = (!names.is_empty()).then(|| names.join(","));
        let since = since.map(Rfc3339);
        let until = until.map(Rfc3339);
        Self { state, lane, kind, namespace, tag, flow_id, error, since, until, cursor: None, limit: None }
    }
}

/// Arguments of `search_executions`. All conditions must hold.
///
/// The time of an ended execution is its end, and that of any other its creation.
///
/// To speed up a search, filter by `tag`, `slot_of` or a time range, or ask for only open or only finished executions.
/// To find one actor's messages, use the tag `mailbox.address=NAME/KEY` and a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SearchQuery)]
pub struct SearchExecutions {
    /// States separated by commas, such as `failed,expired`. `open` and `ended` each stand for several.
    pub state: Option<String>,
    /// The lane, or several separated by commas.
    #[serde(alias = "lane_id")]
    pub lane: Option<LaneId>,
    /// The kind, or several separated by commas.
    pub kind: Option<String>,
    /// The namespace.
    pub namespace: Option<Namespace>,
    /// A tag, as `key` or `key=value`. `*=value` finds the value under any key.
    pub tag: Option<String>,
    /// The flow.
    pub flow_id: Option<FlowId>,
    /// A part of the reason or category of its failure, or of the reason of its cancel. `(?i)` before it ignores case.
    /// `(?group)ID` selects a group of errors.
    pub error: Option<String>,
    /// Only those of this time or later.
    pub since: Option<Rfc3339>,
    /// Only those before this time.
    pub until: Option<Rfc3339>,
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most executions, from 1 to 1,000; 50 by default.
    pub limit: Option<u32>,
    /// Only those attached to this budget. Add the state `rate_limited` to see only those that are waiting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<BudgetId>,
    /// Only those attached to this quota policy. Add the state `rate_limited` to see only those that are waiting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota: Option<QuotaPolicyId>,
    /// Only those that hold a slot of this quota policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot_of: Option<QuotaPolicyId>,
    /// Only unfinished executions that an operator has put on hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
    /// Only those whose `waits_for` is this cause, such as `sleeping` or `waits_for_message`. The causes that concern
    /// lanes, workers and limits appear as `queued` or `limit_queue`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
}

impl SearchExecutions {
    /// Returns the arguments that a bulk job also takes.
    pub fn bulk_filter(&self) -> BulkFilter {
        let Self { state, lane, kind, namespace, tag, flow_id, error, since, until, cursor, limit, .. } = self.clone();
        BulkFilter { state, lane, kind, namespace, tag, flow_id, error, since, until, cursor, limit }
    }
}

impl From<BulkFilter> for SearchExecutions {
    fn from(search: BulkFilter) -> Self {
        let BulkFilter { state, lane, kind, namespace, tag, flow_id, error, since, until, cursor, limit } = search;
        Self { state, lane, kind, namespace, tag, flow_id, error, since, until, cursor, limit, ..Self::default() }
    }
}

/// A page of a search. It may be short or empty although more follow.
///
/// Pages are not a consistent snapshot. You can miss an execution that finishes between two calls, or see a replayed
/// one twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SearchPage {
    /// The matches, newest first.
    pub items: Vec<FoundExecution>,
    /// The cursor of the next page; `None` at the end.
    pub next: Option<String>,
    /// The number of executions read for this page.
    pub examined: u32,
}

/// A row of a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FoundExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The spelling of its id that needs no quoting.
    pub id: String,
    /// Its state.
    pub state: PublicState,
    /// Its kind.
    pub kind: String,
    /// Its lane.
    pub lane_id: LaneId,
    /// Its namespace.
    pub namespace: Namespace,
    /// Its priority.
    pub priority: i32,
    /// The number of its attempts.
    pub attempts: u32,
    /// Its flow.
    pub flow_id: Option<FlowId>,
    /// The time of its creation.
    pub created_at: Rfc3339,
    /// When the execution finished.
    pub ended_at: Option<Rfc3339>,
    /// The reason for which it failed, was cancelled or is retried, cut to 256 bytes.
    pub error: Option<String>,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// The time of its first claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Rfc3339>,
    /// The time at which its delay, sleep or backoff ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Rfc3339>,
    /// Why it is waiting, as an `explain` code. Causes outside the execution appear as `queued` or `limit_queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// A label to show instead of the state, such as `waiting for a message`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// Only from `find_execution`: up to 16 earlier holders of the key that are still open, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_holders: Vec<ExecutionId>,
}

impl From<&Execution> for FoundExecution {
    fn from(execution: &Execution) -> Self {
        Self {
            execution_id: execution.id,
            id: execution.id.plain(),
            state: execution.vector().public_state(),
            kind: execution.spec.kind.to_string(),
            lane_id: execution.lane_id.clone(),
            namespace: execution.spec.namespace.clone(),
            priority: execution.priority,
            attempts: execution.total_attempt_count,
            flow_id: execution.flow_id,
            created_at: Rfc3339(execution.spec.created_at),
            ended_at: execution.completed_at.map(Rfc3339),
            error: shown_error(execution).map(|error| fitted(error, 256)),
            tags: (*execution.tags).clone(),
            started_at: execution.started_at.map(Rfc3339),
            due_at: due_at(execution).map(Rfc3339),
            waits_for: Cause::of(execution).map(|cause| cause.as_str().to_owned()),
            waiting: waiting(execution),
            earlier_holders: Vec::new(),
        }
    }
}

/// Arguments of `explain_execution`. Refused with `execution_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExplainExecution {
    /// The execution.
    pub execution_id: ExecutionId,
}

impl ExplainExecution {
    /// Names the execution.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id }
    }
}

/// Arguments of `list_approvals`. Refused with `invalid_input`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListApprovals {
    /// Only those of this lane.
    #[serde(alias = "lane_id")]
    pub lane: Option<LaneId>,
    /// Only those of this namespace.
    pub namespace: Option<Namespace>,
    /// Only those that wait for a vote at the waitpoint with this key.
    pub approver: Option<String>,
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most approvals, from 1 to 1,000; 50 by default.
    pub limit: Option<u32>,
}

/// A page of approvals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ApprovalPage {
    /// The approvals, most urgent first.
    pub items: Vec<PendingApproval>,
    /// The cursor of the next page; `None` at the end.
    pub next: Option<String>,
    /// The number of approvals on all pages.
    pub total: u32,
    /// True if more than 100,000 executions are suspended. The list then covers only that many.
    pub is_partial: bool,
}
