//! Requests and answers of the grant cycle.

use crate::lease::LeaseView;
use crate::values::{Named, tagged};
use leasehold_contract::{
    ClaimExecution, ClaimForWorker, ClaimGrant, ClaimResumedExecution, EngineError, EngineResult, GrantIssued,
    IssueClaimGrant, IssueGrantAndClaim, IssueReclaimGrant, ReclaimClaim, ReclaimExecution, ReclaimGrantOutcome,
    ResumeToken,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::partition::PartitionKey;
use leasehold_core::time::TimestampMs;
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The query of `scan_eligible_executions`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ScanEligibleExecutionsQuery {
    pub limit: Option<usize>,
}

/// The answer of `scan_eligible_executions`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ScanEligibleExecutionsAnswer {
    pub executions: Vec<ExecutionId>,
    /// The same in the spelling without braces.
    pub ids: Vec<String>,
}

/// The request of `issue_claim_grant`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct IssueClaimGrantRequest {
    pub execution_id: Option<String>,
    pub lane_id: String,
    pub worker_id: String,
    pub worker_instance_id: String,
    #[serde(default)]
    pub worker_capabilities: Vec<String>,
    pub capability_hash: Option<String>,
    pub route_snapshot_json: Option<String>,
    pub admission_summary: Option<String>,
    pub grant_ttl_ms: u64,
}

impl From<IssueClaimGrant> for IssueClaimGrantRequest {
    fn from(args: IssueClaimGrant) -> Self {
        Self {
            lane_id: args.lane_id.to_string(),
            worker_id: args.worker_id.to_string(),
            worker_instance_id: args.worker_instance_id.to_string(),
            worker_capabilities: args.capabilities.iter().map(str::to_owned).collect(),
            capability_hash: args.capability_hash,
            route_snapshot_json: args.route_snapshot_json,
            admission_summary: args.admission_summary,
            grant_ttl_ms: args.grant_ttl_ms,
            execution_id: None,
        }
    }
}

tagged!(IssueClaimGrantAnswer: Granted(GrantIssued));

/// The request of `claim_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClaimExecutionRequest {
    pub execution_id: Option<String>,
    pub worker_id: String,
    pub worker_instance_id: String,
    pub lane_id: String,
    pub lease_id: Option<String>,
    pub lease_ttl_ms: u64,
    pub attempt_id: Option<String>,
    pub expected_attempt_index: Option<AttemptIndex>,
    pub attempt_policy_json: Option<String>,
    pub attempt_timeout_ms: Option<u64>,
    pub execution_deadline_at: Option<Instant>,
}

impl From<ClaimExecution> for ClaimExecutionRequest {
    fn from(args: ClaimExecution) -> Self {
        Self {
            worker_id: args.worker_id.to_string(),
            worker_instance_id: args.worker_instance_id.to_string(),
            lane_id: args.lane_id.to_string(),
            lease_id: Some(args.lease_id.to_string()),
            lease_ttl_ms: args.lease_ttl_ms,
            attempt_id: Some(args.attempt_id.to_string()),
            expected_attempt_index: args.expected_attempt_index,
            attempt_policy_json: args.attempt_policy_json,
            attempt_timeout_ms: args.attempt_timeout_ms,
            execution_deadline_at: args.execution_deadline_at.map(Instant),
            execution_id: None,
        }
    }
}

/// The request of `claim_resumed_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClaimResumedExecutionRequest {
    pub execution_id: Option<String>,
    pub worker_id: String,
    pub worker_instance_id: String,
    pub lane_id: String,
    pub lease_id: Option<String>,
    pub lease_ttl_ms: u64,
    pub current_attempt_index: Option<AttemptIndex>,
    pub remaining_attempt_timeout_ms: Option<u64>,
}

impl From<ClaimResumedExecution> for ClaimResumedExecutionRequest {
    fn from(args: ClaimResumedExecution) -> Self {
        Self {
            worker_id: args.worker_id.to_string(),
            worker_instance_id: args.worker_instance_id.to_string(),
            lane_id: args.lane_id.to_string(),
            lease_id: Some(args.lease_id.to_string()),
            lease_ttl_ms: args.lease_ttl_ms,
            current_attempt_index: args.current_attempt_index,
            remaining_attempt_timeout_ms: args.remaining_attempt_timeout_ms,
            execution_id: None,
        }
    }
}

/// The request of `issue_grant_and_claim`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct IssueGrantAndClaimRequest {
    pub execution_id: Option<String>,
    pub lane_id: String,
    pub lease_id: Option<String>,
    pub attempt_id: Option<String>,
    pub lease_duration_ms: u64,
}

impl From<IssueGrantAndClaim> for IssueGrantAndClaimRequest {
    fn from(args: IssueGrantAndClaim) -> Self {
        Self {
            lane_id: args.lane_id.to_string(),
            lease_id: Some(args.lease_id.to_string()),
            attempt_id: Some(args.attempt_id.to_string()),
            lease_duration_ms: args.lease_duration_ms,
            execution_id: None,
        }
    }
}

/// The request of `claim_from_resume_grant`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClaimFromResumeGrantRequest {
    pub execution_id: Option<String>,
    /// The second spelling of the id, so that a grant can be sent back as it came.
    pub id: Option<String>,
    pub partition_key: PartitionKey,
    pub grant_key: String,
    pub expires_at_ms: TimestampMs,
    pub lane_id: String,
    pub worker_id: String,
    pub worker_instance_id: String,
    pub lease_ttl_ms: u64,
}

impl From<ResumeToken> for ClaimFromResumeGrantRequest {
    fn from(args: ResumeToken) -> Self {
        Self {
            execution_id: None,
            partition_key: args.grant.partition_key,
            grant_key: args.grant.grant_key,
            expires_at_ms: args.grant.expires_at_ms,
            lane_id: args.grant.lane_id.to_string(),
            worker_id: args.worker_id.to_string(),
            worker_instance_id: args.worker_instance_id.to_string(),
            lease_ttl_ms: args.lease_ttl_ms,
            id: None,
        }
    }
}

/// The request of `claim_for_worker`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClaimForWorkerRequest {
    pub worker_instance_id: String,
    pub lane_id: String,
    #[serde(default)]
    pub capabilities: Vec<String>,
    pub grant_ttl_ms: u64,
}

impl From<ClaimForWorker> for ClaimForWorkerRequest {
    fn from(args: ClaimForWorker) -> Self {
        Self {
            worker_instance_id: args.worker_instance_id.to_string(),
            lane_id: args.lane_id.to_string(),
            capabilities: args.worker_capabilities.iter().map(str::to_owned).collect(),
            grant_ttl_ms: args.grant_ttl_ms,
        }
    }
}

/// The answer of `claim_for_worker`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClaimForWorkerAnswer {
    #[serde(flatten)]
    pub execution: Named,
    pub partition_key: PartitionKey,
    pub grant_key: String,
    pub expires_at_ms: TimestampMs,
}

impl From<ClaimGrant> for ClaimForWorkerAnswer {
    fn from(grant: ClaimGrant) -> Self {
        Self {
            execution: grant.execution_id.into(),
            partition_key: grant.partition_key,
            grant_key: grant.grant_key,
            expires_at_ms: grant.expires_at_ms,
        }
    }
}

impl From<ClaimForWorkerAnswer> for ClaimGrant {
    fn from(grant: ClaimForWorkerAnswer) -> Self {
        Self {
            execution_id: grant.execution.execution_id,
            partition_key: grant.partition_key,
            grant_key: grant.grant_key,
            expires_at_ms: grant.expires_at_ms,
        }
    }
}

/// The request of `issue_reclaim_grant`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct IssueReclaimGrantRequest {
    pub execution_id: Option<String>,
    pub worker_id: String,
    pub worker_instance_id: String,
    /// Checked for its grammar; the execution's own lane counts.
    pub lane_id: Option<String>,
    #[serde(default)]
    pub worker_capabilities: Vec<String>,
    pub capability_hash: Option<String>,
    pub route_snapshot_json: Option<String>,
    pub admission_summary: Option<String>,
    pub grant_ttl_ms: u64,
}

impl From<IssueReclaimGrant> for IssueReclaimGrantRequest {
    fn from(args: IssueReclaimGrant) -> Self {
        Self {
            worker_id: args.worker_id.to_string(),
            worker_instance_id: args.worker_instance_id.to_string(),
            worker_capabilities: args.capabilities.iter().map(str::to_owned).collect(),
            capability_hash: args.capability_hash,
            route_snapshot_json: args.route_snapshot_json,
            admission_summary: args.admission_summary,
            grant_ttl_ms: args.grant_ttl_ms,
            ..Self::default()
        }
    }
}

/// The answer of `issue_reclaim_grant`.
pub type IssueReclaimGrantAnswer = ReclaimGrantOutcome;

/// The request of `reclaim_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReclaimExecutionRequest {
    pub execution_id: Option<String>,
    pub worker_id: String,
    pub worker_instance_id: String,
    /// Accepted as in the other claims; the execution's own lane counts.
    pub lane_id: Option<String>,
    pub lease_id: Option<String>,
    pub lease_ttl_ms: u64,
    pub attempt_id: Option<String>,
    pub attempt_policy_json: Option<String>,
    pub max_reclaim_count: Option<u32>,
}

impl From<ReclaimExecution> for ReclaimExecutionRequest {
    fn from(args: ReclaimExecution) -> Self {
        Self {
            worker_id: args.worker_id.to_string(),
            worker_instance_id: args.worker_instance_id.to_string(),
            lease_id: Some(args.lease_id.to_string()),
            lease_ttl_ms: args.lease_ttl_ms,
            attempt_id: Some(args.attempt_id.to_string()),
            attempt_policy_json: args.attempt_policy_json,
            max_reclaim_count: args.max_reclaim_count,
            ..Self::default()
        }
    }
}

/// The answer of `reclaim_execution`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum ReclaimExecutionAnswer {
    Claimed(Box<LeaseView>),
    NotReclaimable { execution_id: ExecutionId, detail: String },
    ReclaimCapExceeded { execution_id: ExecutionId, reclaim_count: u32 },
    GrantNotFound,
}

impl TryFrom<ReclaimExecutionAnswer> for ReclaimClaim {
    type Error = EngineError;

    fn try_from(answer: ReclaimExecutionAnswer) -> EngineResult<Self> {
        Ok(match answer {
            ReclaimExecutionAnswer::Claimed(lease) => Self::Claimed(Box::new((*lease).try_into()?)),
            ReclaimExecutionAnswer::NotReclaimable { execution_id, detail } => {
                Self::NotReclaimable { execution_id, detail }
            }
            ReclaimExecutionAnswer::ReclaimCapExceeded { execution_id, reclaim_count } => {
                Self::ReclaimCapExceeded { execution_id, reclaim_count }
            }
            ReclaimExecutionAnswer::GrantNotFound => Self::GrantNotFound,
        })
    }
}
