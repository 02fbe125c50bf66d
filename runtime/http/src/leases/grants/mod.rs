//! Routes of the grant cycle: a worker is first promised an execution, and then claims it.

pub(crate) mod claim_from_resume_grant;
pub(crate) mod issue_reclaim_grant;
pub(crate) mod reclaim_execution;

use crate::answer::Maybe;
use crate::body::Body;
use crate::handlers::{handlers, requests};
use crate::ids;
use crate::path::{Segments, Target};
use crate::query::Query;
use crate::reads::PAGE_DEFAULT;
use axum::Json;
use leasehold_contract::{ClaimExecution, ClaimForWorker, ClaimResumedExecution, IssueClaimGrant, IssueGrantAndClaim};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_wire::{
    ClaimAnswer, ClaimExecutionRequest, ClaimForWorkerAnswer, ClaimForWorkerRequest, ClaimResumedExecutionRequest,
    IssueClaimGrantAnswer, IssueClaimGrantRequest, IssueGrantAndClaimRequest, ScanEligibleExecutionsAnswer,
    ScanEligibleExecutionsQuery,
};

/// The longest a grant may last, in milliseconds.
const GRANT_TTL_MS_MAX: u64 = 60_000;

requests!(
    ClaimExecutionRequest,
    ClaimForWorkerRequest,
    ClaimResumedExecutionRequest,
    IssueClaimGrantRequest,
    IssueGrantAndClaimRequest
);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path. With `= body.field`, a body that
// names another id is refused.
handlers! {
    api;

    // Use a grant to start a new attempt.
    claim_execution(Target(execution_id = body.execution_id), Body<ClaimExecutionRequest>(body))
        calls(ClaimExecution {
            execution_id,
            worker_id: ids::worker("worker_id", &body.worker_id)?,
            worker_instance_id: ids::worker("worker_instance_id", &body.worker_instance_id)?,
            lane_id: ids::parse("lane_id", &body.lane_id)?,
            lease_id: api.lease_id(body.lease_id.as_deref())?,
            lease_ttl_ms: body.lease_ttl_ms,
            attempt_id: api.attempt_id(body.attempt_id.as_deref())?,
            expected_attempt_index: body.expected_attempt_index,
            attempt_policy_json: body.attempt_policy_json,
            attempt_timeout_ms: body.attempt_timeout_ms,
            execution_deadline_at: body.execution_deadline_at.map(Into::into),
        })
        -> Json<ClaimAnswer> = |claimed| Json(ClaimAnswer::Claimed(claimed.into()));

    // Find a ready execution and permit the worker to claim it.
    claim_for_worker(Segments<String>(worker_id), Body<ClaimForWorkerRequest>(body))
        calls(ClaimForWorker {
            lane_id: ids::parse("lane_id", &body.lane_id)?,
            worker_id: ids::worker("worker_id", &worker_id)?,
            worker_instance_id: ids::worker("worker_instance_id", &body.worker_instance_id)?,
            worker_capabilities: ids::offered(&body.capabilities)?,
            grant_ttl_ms: ids::within("grant_ttl_ms", body.grant_ttl_ms, 1, GRANT_TTL_MS_MAX)?,
        })
        -> Maybe<ClaimForWorkerAnswer> = |grant| Maybe(grant.map(Into::into));

    // Use a grant to continue an interrupted attempt.
    claim_resumed_execution(Target(execution_id = body.execution_id), Body<ClaimResumedExecutionRequest>(body))
        calls(ClaimResumedExecution {
            execution_id,
            worker_id: ids::worker("worker_id", &body.worker_id)?,
            worker_instance_id: ids::worker("worker_instance_id", &body.worker_instance_id)?,
            lane_id: ids::parse("lane_id", &body.lane_id)?,
            lease_id: api.lease_id(body.lease_id.as_deref())?,
            lease_ttl_ms: body.lease_ttl_ms,
            current_attempt_index: body.current_attempt_index,
            remaining_attempt_timeout_ms: body.remaining_attempt_timeout_ms,
        })
        -> Json<ClaimAnswer> = |claimed| Json(ClaimAnswer::Claimed(claimed.into()));

    // Permit one worker to claim one execution.
    issue_claim_grant(Target(execution_id = body.execution_id), Body<IssueClaimGrantRequest>(body))
        calls(IssueClaimGrant {
            execution_id,
            lane_id: ids::parse("lane_id", &body.lane_id)?,
            worker_id: ids::worker("worker_id", &body.worker_id)?,
            worker_instance_id: ids::worker("worker_instance_id", &body.worker_instance_id)?,
            capabilities: ids::offered(&body.worker_capabilities)?,
            capability_hash: body.capability_hash,
            route_snapshot_json: body.route_snapshot_json,
            admission_summary: body.admission_summary,
            grant_ttl_ms: ids::within("grant_ttl_ms", body.grant_ttl_ms, 1, GRANT_TTL_MS_MAX)?,
        })
        -> Json<IssueClaimGrantAnswer>;

    // Claim one named execution as an operator.
    issue_grant_and_claim(Target(execution_id = body.execution_id), Body<IssueGrantAndClaimRequest>(body))
        calls(IssueGrantAndClaim {
            execution_id,
            lane_id: ids::parse("lane_id", &body.lane_id)?,
            lease_id: api.lease_id(body.lease_id.as_deref())?,
            attempt_id: api.attempt_id(body.attempt_id.as_deref())?,
            lease_duration_ms: body.lease_duration_ms,
        })
        -> Json<ClaimAnswer> = |claimed| Json(ClaimAnswer::Claimed(claimed.into()));

    // List the ready executions of a lane in one partition.
    scan_eligible_executions(Segments<(u16, String)>((partition, lane)), Query<ScanEligibleExecutionsQuery>(query))
        calls(&ids::parse::<LaneId>("lane_id", &lane)?, Partition::flow(partition), query.limit.unwrap_or(PAGE_DEFAULT))
        -> Json<ScanEligibleExecutionsAnswer> = |executions| {
            Json(ScanEligibleExecutionsAnswer { ids: executions.iter().map(ExecutionId::plain).collect(), executions })
        };
}

#[cfg(test)]
mod tests;
