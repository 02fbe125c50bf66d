//! Implements `claim_for_worker`, which searches the stored queues for an execution to grant to a worker.
//!
//! A *grant* reserves an execution for one worker, which then claims it with a second call.
//!
//! The search does not use the dispatcher. It reads the first candidates of each partition from the store, and tries to
//! issue a grant for each in turn. Other callers do the same, so losing a candidate is normal.

use crate::engine::{EngineHandle, arguments};
use leasehold_backend::{PAGE_MAX, StoreError};
use leasehold_contract::{ClaimForWorker, ClaimGrant, EngineResult, Leases};
use leasehold_core::command::IssueClaimGrant;
use leasehold_core::error::{ContentionKind, EngineError, Entity, ErrorClass, ValidationKind};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey};
use std::sync::Arc;

/// The most executions that a call tries in one partition. Those already granted to other workers do not count.
const CANDIDATES: usize = 10;

/// Partitions whose queues are read ahead of the one being looked at.
const READ_AHEAD: usize = 4;

/// The effect of one failed candidate on the whole call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Another caller was faster, or this record is unusable.
    NextCandidate,
    /// Nothing can be had from this partition now.
    NextPartition,
    /// The error is returned to the caller.
    Fail,
}

/// The result of searching one partition.
enum Found {
    /// A grant.
    Grant(ClaimGrant),
    /// The partition is empty or unavailable, or the candidates that were tried have failed.
    Nothing,
    /// Every candidate is already granted, or needs capabilities that this worker lacks. Reading further may help.
    AllForOthers,
}

impl EngineHandle {
    /// Grants the next execution of a lane to a worker.
    ///
    /// One call visits every partition, so it finds waiting work wherever that is. It begins with the partition that
    /// has the most urgent known work, and continues from a start that depends on the worker and the time. It grants
    /// nothing while this node's partitions are still reading the lane for the first time.
    ///
    /// A budget or quota that cannot be read does not hide other work. Its error is kept in `unread_limit`, and
    /// returned only if nothing is granted, so that it does not look like an empty queue.
    pub(crate) async fn grant_next(&self, args: &ClaimForWorker) -> EngineResult<Option<ClaimGrant>> {
        arguments::grant_ttl(args.grant_ttl_ms)?;
        arguments::offered(&args.worker_capabilities)?;
        let lanes = std::slice::from_ref(&args.lane_id);
        self.asks_for_work(&args.worker_instance_id, lanes, &args.worker_capabilities);
        // Only a lane that the partitions have read has a known order.
        if !self.router.read_lanes(lanes).end_soon().await {
            return Ok(None);
        }

        let order = self.rotation.order(&args.worker_instance_id, self.router.partition_time(), self.partition_count());
        let urgent = self.urgent_work(&args.lane_id, &args.worker_capabilities).and_then(|(_, partition)| partition);
        let others = order.map(Partition::flow).filter(|partition| Some(*partition) != urgent);
        let order: Vec<Partition> = urgent.into_iter().chain(others).collect();

        let mut unread_limit = None;
        for ahead in order.chunks(READ_AHEAD) {
            // Finish all scans before trying a candidate. A scan that is not being polled could hold the connection
            // that the grant needs.
            let scans = ahead.iter().map(|partition| self.candidates(args, *partition, CANDIDATES));
            let scanned = futures::future::join_all(scans).await;
            for (partition, candidates) in ahead.iter().zip(scanned) {
                if let Some(grant) = self.grant_in(args, *partition, candidates?, &mut unread_limit).await? {
                    return Ok(Some(grant));
                }
            }
        }
        unread_limit.map_or(Ok(None), Err)
    }

    async fn candidates(
        &self,
        args: &ClaimForWorker,
        partition: Partition,
        limit: usize,
    ) -> EngineResult<Vec<ExecutionId>> {
        let scanned = self.env.backend.scan_eligible(partition, &args.lane_id, limit).await;
        scanned.map_err(self.store_failed("claim_for_worker"))
    }

    /// Grants one execution of a partition. `head` is the start of its queue. If all of those are for other workers, it
    /// reads ten times as many, up to `PAGE_MAX`.
    async fn grant_in(
        &self,
        args: &ClaimForWorker,
        partition: Partition,
        head: Vec<ExecutionId>,
        unread_limit: &mut Option<EngineError>,
    ) -> EngineResult<Option<ClaimGrant>> {
        if head.is_empty() {
            return Ok(None);
        }
        let Some(mut executions) = self.load_candidates(partition, &args.lane_id, &head).await? else {
            return Ok(None);
        };

        let mut limit = CANDIDATES;
        let mut found = head.len();
        loop {
            match self.grant_among(args, &executions, unread_limit).await? {
                Found::Grant(grant) => return Ok(Some(grant)),
                Found::AllForOthers if found >= limit && limit < PAGE_MAX => {
                    limit = (limit * 10).min(PAGE_MAX);
                    let scanned = self.within_reach(args, partition, limit).await;
                    executions = scanned.map_err(self.store_failed("claim_for_worker"))?;
                    found = executions.len();
                }
                Found::Nothing | Found::AllForOthers => return Ok(None),
            }
        }
    }

    /// Returns the first ready executions whose requirements the worker meets.
    async fn within_reach(
        &self,
        args: &ClaimForWorker,
        partition: Partition,
        limit: usize,
    ) -> Result<Vec<Arc<Execution>>, StoreError> {
        let backend = &self.env.backend;
        let mut executions = Vec::new();
        let mut after = None;
        loop {
            let mut groups = backend.ready_groups(partition, after.as_ref(), PAGE_MAX).await?;
            for group in &groups {
                if group.lane_id == args.lane_id && group.requirements.is_subset_of(&args.worker_capabilities) {
                    executions.extend(backend.scan_ready(partition, group, None, limit).await?);
                    executions.sort_by_key(|execution| (execution.rank(), execution.id));
                    executions.truncate(limit);
                }
            }
            if groups.len() < PAGE_MAX {
                return Ok(executions);
            }
            after = groups.pop();
        }
    }

    /// Tries to grant each execution that suits the worker, until one succeeds or [`CANDIDATES`] have been tried.
    async fn grant_among(
        &self,
        args: &ClaimForWorker,
        executions: &[Arc<Execution>],
        unread_limit: &mut Option<EngineError>,
    ) -> EngineResult<Found> {
        let now = self.router.partition_time();
        let mut looked_at = 0;
        for execution in executions {
            if !execution.is_claimable(now) || !execution.spec.requirements.is_subset_of(&args.worker_capabilities) {
                continue;
            }
            if looked_at == CANDIDATES {
                break;
            }
            looked_at += 1;
            match self.grant(args, execution).await {
                Ok(grant) => return Ok(Found::Grant(grant)),
                Err(error) if execution.needs_admission() && is_unanswered(&error) => *unread_limit = Some(error),
                Err(error) => match verdict(&error) {
                    Verdict::NextCandidate => {
                        tracing::debug!(execution_id = %execution.id, %error, "skipped a claim candidate");
                    }
                    Verdict::NextPartition => return Ok(Found::Nothing),
                    Verdict::Fail => return Err(error),
                },
            }
        }
        Ok(if looked_at == 0 { Found::AllForOthers } else { Found::Nothing })
    }

    /// Loads the candidates in order, and skips any that is corrupt. Returns `None` if the lane is paused or disabled.
    async fn load_candidates(
        &self,
        partition: Partition,
        lane: &LaneId,
        candidates: &[ExecutionId],
    ) -> EngineResult<Option<Vec<Arc<Execution>>>> {
        let mut keys: Vec<_> = candidates.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
        keys.push(RecordKey::Lane(lane.clone()));
        match self.env.backend.load(partition, &keys, &[]).await {
            Ok(loaded) => {
                let closed = matches!(loaded.records.last(), Some(Some(Record::Lane(lane))) if !lane.state.hands_out());
                Ok((!closed)
                    .then(|| loaded.records.iter().flatten().filter_map(Record::as_execution).cloned().collect()))
            }
            Err(StoreError::Corrupt(error)) => {
                tracing::warn!(
                    %partition,
                    %error,
                    "a queue holds an execution that cannot be read; claims skip it. Run `leasehold doctor --deep`"
                );
                let mut readable = Vec::with_capacity(candidates.len());
                for id in candidates {
                    readable.extend(self.find("claim_for_worker", *id).await.ok().flatten());
                }
                Ok(Some(readable))
            }
            Err(error) => Err(self.store_failed("claim_for_worker")(error)),
        }
    }

    async fn grant(&self, args: &ClaimForWorker, execution: &Execution) -> EngineResult<ClaimGrant> {
        let issued = self
            .issue_claim_grant(IssueClaimGrant {
                execution_id: execution.id,
                lane_id: args.lane_id.clone(),
                worker_id: args.worker_id.clone(),
                worker_instance_id: args.worker_instance_id.clone(),
                capabilities: args.worker_capabilities.clone(),
                capability_hash: Some(args.worker_capabilities.digest()),
                route_snapshot_json: None,
                admission_summary: None,
                grant_ttl_ms: args.grant_ttl_ms,
            })
            .await?;
        Ok(ClaimGrant {
            execution_id: issued.execution_id,
            partition_key: issued.execution_id.home().into(),
            grant_key: format!("{}:claim", issued.execution_id),
            expires_at_ms: issued.expires_at,
        })
    }
}

/// Returns true if the error may mean that a budget or quota could not be asked.
const fn is_unanswered(error: &EngineError) -> bool {
    matches!(
        error,
        EngineError::Transport { .. }
            | EngineError::Validation { .. }
            | EngineError::PartitionUnavailable { .. }
            | EngineError::OutcomeUnknown { .. }
            | EngineError::Timeout { .. }
            | EngineError::Contention { kind: ContentionKind::RetryExhausted }
    )
}

fn verdict(error: &EngineError) -> Verdict {
    match error {
        EngineError::PartitionUnavailable { .. } | EngineError::OutcomeUnknown { .. } => Verdict::NextPartition,
        // Going on would only add to the load that is being refused.
        EngineError::ResourceExhausted { .. } => Verdict::Fail,
        EngineError::NotFound { entity: Entity::Execution }
        | EngineError::Contention { kind: ContentionKind::ExecutionNotActive(_) }
        | EngineError::Validation { kind: ValidationKind::Corruption, .. }
        | EngineError::Bug { .. } => Verdict::NextCandidate,
        other => match other.class() {
            ErrorClass::Retryable | ErrorClass::Informational => Verdict::NextCandidate,
            _ => Verdict::Fail,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::error::{BackendErrorKind, StateKind};

    #[test]
    fn a_lost_race_costs_one_candidate_and_trouble_reaches_the_caller() {
        for (error, expected) in [
            (ContentionKind::ExecutionNotEligible.into(), Verdict::NextCandidate),
            (StateKind::GrantAlreadyExists.into(), Verdict::NextCandidate),
            (EngineError::execution_not_found(), Verdict::NextCandidate),
            (EngineError::validation(ValidationKind::CapabilityMismatch, "gpu"), Verdict::NextCandidate),
            (EngineError::corruption("execution", "priority", "x"), Verdict::NextCandidate),
            (EngineError::PartitionUnavailable { partition: 3, retry_after_ms: 50 }, Verdict::NextPartition),
            (EngineError::OutcomeUnknown { op: "issue_claim_grant" }, Verdict::NextPartition),
            (EngineError::ResourceExhausted { pool: "node", max: 1, retry_after_ms: None }, Verdict::Fail),
            (EngineError::invalid_input("capability_hash"), Verdict::Fail),
            (
                EngineError::Transport { backend: "sqlite", kind: BackendErrorKind::Other, message: String::new() },
                Verdict::Fail,
            ),
        ] {
            assert_eq!(verdict(&error), expected, "{error}");
        }
    }
}
