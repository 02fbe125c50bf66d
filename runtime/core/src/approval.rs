//! Describes and orders the approvals that are pending, so that people can see what they have to decide.
//!
//! An *approval* is a suspension that waits for people, who vote by sending signals. The list also has the suspensions
//! that wait for an operator's review. The most urgent comes first.

use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::record::{BoundWaitpoint, Execution, Signal, Suspension, SuspensionReason, TimeoutBehavior};
use crate::search::SearchCursor;
use crate::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

pub use crate::access::votes::{personal_key, voted_already};
pub use crate::suspension::note::SUBJECT_BYTES_MAX;

/// The most votes that an approval shows.
pub const VOTES_MAX: usize = 100;

/// An execution that waits for people. It carries no token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PendingApproval {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its kind.
    pub kind: String,
    /// Its lane.
    pub lane_id: LaneId,
    /// Its namespace.
    pub namespace: Namespace,
    /// The handler's description of what to approve. Reading it needs the scope `payloads`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The start of the wait.
    pub suspended_at: Rfc3339,
    /// The time at which the wait runs out.
    pub deadline_at: Option<Rfc3339>,
    /// The effect of the deadline.
    pub on_deadline: Option<TimeoutBehavior>,
    /// True if it waits for an operator's review, as after a deadline that escalates.
    pub needs_review: bool,
    /// The votes that still have to count.
    pub missing: u32,
    /// True if rejections end the wait as soon as too few approvers are left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub until_rejected: bool,
    /// The keys of the waitpoints at which a vote would count.
    pub waiting_for: Vec<String>,
    /// At most 100 votes, oldest first.
    pub votes: Vec<ApprovalVote>,
}

/// A signal that an approval has received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ApprovalVote {
    /// The key of its waitpoint.
    pub waitpoint_key: String,
    /// The signal's name, such as `approved`.
    pub vote: String,
    /// The sender, as given.
    pub by: String,
    /// True if it brought the condition further.
    pub counted: bool,
    /// The time of its arrival.
    pub voted_at: Rfc3339,
}

/// Returns true if a suspension for this reason is listed.
pub const fn waits_for_people(reason: &SuspensionReason) -> bool {
    matches!(reason, SuspensionReason::WaitingForApproval | SuspensionReason::WaitingForOperatorReview)
}

/// Returns the position of an approval in the list, which is ordered by deadline.
///
/// A review counts as due from its start. Approvals without a deadline come last, oldest first.
pub fn place(execution: &Execution, suspension: &Suspension) -> SearchCursor {
    /// A time beyond every real date. Adding it to a creation time sorts an approval after all that have a deadline.
    const NEVER_MS: u64 = 1 << 62;
    let at = match suspension.timeout {
        _ if suspension.reason == SuspensionReason::WaitingForOperatorReview => execution.last_transition_at,
        Some(timeout) => timeout.at.min(TimestampMs(0).plus(NEVER_MS)),
        None => suspension.created_at.plus(NEVER_MS),
    };
    SearchCursor(at, execution.id)
}

/// Returns the number of signals that a suspension still needs, and the waitpoints at which one would count.
pub fn lacking(suspension: &Suspension) -> (u32, Vec<&BoundWaitpoint>) {
    let (count, keys) = suspension.progress.lacking(&suspension.condition);
    (count, suspension.waitpoints.iter().filter(|bound| keys.contains(&*bound.waitpoint_key)).collect())
}

impl PendingApproval {
    /// Describes an open suspension. Signals to earlier suspensions are left out.
    pub fn new(execution: &Execution, suspension: &Suspension, signals: &[Arc<Signal>]) -> Self {
        let vote = |signal: &Arc<Signal>| {
            let bound = suspension.waitpoints.iter().find(|bound| bound.waitpoint_id == signal.key.waitpoint_id)?;
            Some(ApprovalVote {
                waitpoint_key: bound.waitpoint_key.to_string(),
                vote: signal.signal_name.clone(),
                by: signal.source_identity.clone(),
                counted: suspension.progress.satisfiers().iter().any(|one| one.signal_id == signal.key.signal_id),
                voted_at: Rfc3339(signal.accepted_at),
            })
        };
        let mut votes: Vec<_> = signals.iter().filter_map(vote).collect();
        votes.sort_by_cached_key(|vote| (vote.voted_at.0, vote.waitpoint_key.clone(), vote.by.clone()));
        votes.truncate(VOTES_MAX);
        let (missing, open) = lacking(suspension);
        Self {
            execution_id: execution.id,
            kind: execution.spec.kind.to_string(),
            lane_id: execution.lane_id.clone(),
            namespace: execution.spec.namespace.clone(),
            subject: suspension.note.subject.clone(),
            suspended_at: Rfc3339(suspension.created_at),
            deadline_at: suspension.timeout.map(|timeout| Rfc3339(timeout.at)),
            on_deadline: suspension.timeout.map(|timeout| timeout.behavior),
            needs_review: suspension.reason == SuspensionReason::WaitingForOperatorReview,
            missing,
            until_rejected: suspension.note.until_rejected,
            waiting_for: open.iter().map(|bound| bound.waitpoint_key.to_string()).collect(),
            votes,
        }
    }
}
