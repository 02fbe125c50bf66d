//! Implements claiming in two steps: a scheduler issues a grant, which reserves an execution, and a worker claims it.
//!
//! No fleet uses grants. `claim` and `poll_tasks` do both steps in one commit.

mod admission;
mod claim_for_worker;

use crate::engine::EngineHandle;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{
    Claimed, EngineResult, Handle, Leases, ReclaimClaim, ReclaimGrant, ReclaimGrantOutcome, ResumeToken,
};
use leasehold_core::command::{ClaimResumedExecution, ClaimedExecution, IssueReclaimOutcome, ReclaimOutcome};
use leasehold_core::error::{ContentionKind, EngineError, ErrorClass};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;

impl EngineHandle {
    /// Lists the eligible executions of a lane in one partition.
    pub(crate) async fn eligible(
        &self,
        lane_id: &LaneId,
        partition: Partition,
        limit: usize,
    ) -> EngineResult<Vec<ExecutionId>> {
        let index = self.flow_partition(partition)?;
        if limit == 0 {
            return Ok(Vec::new());
        }
        let scanned = self.env.backend.scan_eligible(index, lane_id, limit.min(PAGE_MAX)).await;
        scanned.map_err(self.store_failed("scan_eligible_executions"))
    }

    /// Adds the worker's handle to a new lease.
    pub(crate) fn claimed(&self, execution: ClaimedExecution) -> Claimed {
        Claimed { handle: execution.handle(self.tag()), execution }
    }

    /// Adds the handle to the outcome of the rule.
    pub(crate) fn reclaim_claim(&self, outcome: ReclaimOutcome) -> ReclaimClaim {
        match outcome {
            ReclaimOutcome::Claimed(execution) => ReclaimClaim::Claimed(Box::new(self.claimed(execution))),
            ReclaimOutcome::NotReclaimable { execution_id, detail } => {
                ReclaimClaim::NotReclaimable { execution_id, detail }
            }
            ReclaimOutcome::ReclaimCapExceeded { execution_id, reclaim_count } => {
                ReclaimClaim::ReclaimCapExceeded { execution_id, reclaim_count }
            }
            ReclaimOutcome::GrantNotFound { .. } => ReclaimClaim::GrantNotFound,
        }
    }

    /// Continues an interrupted attempt under a grant. Returns `None` if the execution is no longer claimable.
    ///
    /// The grant's key is ignored, because an execution has at most one grant, which names its worker.
    pub(crate) async fn use_resume_grant(&self, token: ResumeToken) -> EngineResult<Option<Handle>> {
        let execution_id = token.grant.execution_id;
        if token.grant.partition_key != execution_id.home().into() {
            return Err(EngineError::invalid_input("partition_key: does not match the partition of execution_id"));
        }
        let claim = ClaimResumedExecution {
            execution_id,
            worker_id: token.worker_id,
            worker_instance_id: token.worker_instance_id,
            lane_id: token.grant.lane_id,
            lease_id: self.env.entropy.uuid().into(),
            lease_ttl_ms: token.lease_ttl_ms,
            current_attempt_index: None,
            remaining_attempt_timeout_ms: None,
        };
        match self.claim_resumed_execution(claim).await {
            Ok(claimed) => Ok(Some(claimed.handle)),
            Err(error) if lost_to_others(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Returns true if a resume was refused because the execution is no longer claimable. A missing or void grant
/// must reach the caller. So must an engine failure, after which the execution may still be claimable.
fn lost_to_others(error: &EngineError) -> bool {
    match error {
        EngineError::Contention {
            kind: ContentionKind::InvalidClaimGrant | ContentionKind::ClaimGrantExpired | ContentionKind::RetryExhausted,
        } => false,
        EngineError::Contention { .. } | EngineError::Conflict { .. } | EngineError::State { .. } => {
            matches!(error.class(), ErrorClass::Retryable | ErrorClass::Informational)
        }
        _ => false,
    }
}

/// Adds the name of the grant to the outcome of the rule.
pub(crate) fn reclaim_grant(outcome: IssueReclaimOutcome) -> ReclaimGrantOutcome {
    match outcome {
        IssueReclaimOutcome::Granted { execution_id, lane_id, expires_at } => {
            ReclaimGrantOutcome::Granted(ReclaimGrant {
                execution_id,
                partition_key: execution_id.home().into(),
                grant_key: format!("{execution_id}:reclaim"),
                expires_at_ms: expires_at,
                lane_id,
            })
        }
        IssueReclaimOutcome::NotReclaimable { execution_id, detail } => {
            ReclaimGrantOutcome::NotReclaimable { execution_id, detail }
        }
        IssueReclaimOutcome::ReclaimCapExceeded { execution_id, reclaim_count } => {
            ReclaimGrantOutcome::ReclaimCapExceeded { execution_id, reclaim_count }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::time::TimestampMs;

    #[test]
    fn only_a_lost_race_makes_a_resume_come_back_empty() {
        for (error, lost) in [
            (ContentionKind::ExecutionNotLeaseable.into(), true),
            (ContentionKind::NotAResumedExecution.into(), true),
            (ContentionKind::LeaseConflict.into(), true),
            (ContentionKind::InvalidClaimGrant.into(), false),
            (ContentionKind::ClaimGrantExpired.into(), false),
            (ContentionKind::RetryExhausted.into(), false),
            (EngineError::execution_not_found(), false),
            (EngineError::OutcomeUnknown { op: "claim_resumed_execution" }, false),
            (EngineError::invalid_input("lease_ttl_ms"), false),
        ] {
            assert_eq!(lost_to_others(&error), lost, "{error}");
        }
    }

    #[test]
    fn a_reclaim_grant_names_its_partition_and_is_told_from_a_claim_grant() {
        let execution_id = ExecutionId::from_parts(7, uuid::Uuid::nil());
        let lane_id = LaneId::new("mail");
        let issued = IssueReclaimOutcome::Granted { execution_id, lane_id, expires_at: TimestampMs(9) };
        let ReclaimGrantOutcome::Granted(grant) = reclaim_grant(issued) else { panic!("not granted") };
        assert_eq!(grant.partition_key.as_str(), "{fp:7}");
        assert_eq!(grant.grant_key, "{fp:7}:00000000-0000-0000-0000-000000000000:reclaim");
        assert_eq!(grant.expires_at_ms, TimestampMs(9));
    }
}
