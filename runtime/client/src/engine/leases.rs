//! Implements [`Leases`] over HTTP.

use super::batch::{Answered, Item, Sent};
use super::{HttpEngine, handle_fields, partition_number, text};
use bytes::Bytes;
use leasehold_contract::{
    BlockExecution, BlockOutcome, ClaimExecution, ClaimForWorker, ClaimGrant, ClaimPolicy, ClaimResumedExecution,
    Claimed, CompleteExecution, Completed, Delayed, EngineResult, ExpiredLeasesPage, FailExecution, FailOutcome,
    FailureReason, FenceTriple, GrantIssued, Handle, IssueClaimGrant, IssueGrantAndClaim, IssueReclaimGrant, Leases,
    ListExpiredLeases, MarkExpiredOutcome, MarkLeaseExpired, ReclaimClaim, ReclaimExecution, ReclaimGrantOutcome,
    RenewLease, Renewed, ResumeToken, RevokeLease, RevokeOutcome, UnblockExecution, Unblocked,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use leasehold_wire::{
    BatchCall, BlockRequest, ClaimAnswer, ClaimExecutionRequest, ClaimForWorkerAnswer, ClaimForWorkerRequest,
    ClaimFromResumeGrantRequest, ClaimRequest, ClaimResumedExecutionRequest, CompleteAnswer, CompleteRequest,
    DelayAnswer, DelayRequest, FailRequest, Instant, IssueClaimGrantAnswer, IssueClaimGrantRequest,
    IssueGrantAndClaimRequest, IssueReclaimGrantRequest, LeaseRequest, ListExpiredLeasesAnswer, ListExpiredLeasesQuery,
    MarkLeaseExpiredIfDueAnswer, ReclaimExecutionAnswer, ReclaimExecutionRequest, RenewAnswer, RenewRequest,
    RevokeLeaseAnswer, RevokeLeaseRequest, ScanEligibleExecutionsAnswer, ScanEligibleExecutionsQuery,
    UnblockExecutionAnswer, UnblockExecutionRequest,
};
use std::time::Duration;

#[async_impl]
impl Leases for HttpEngine {
    async fn claim(
        &self,
        lane_id: &LaneId,
        capabilities: &CapabilitySet,
        policy: &ClaimPolicy,
    ) -> EngineResult<Option<Handle>> {
        let mut request = ClaimRequest {
            worker_instance_id: policy.worker_instance_id.to_string(),
            lane_id: lane_id.to_string(),
            capabilities: capabilities.iter().map(str::to_owned).collect(),
            lease_ttl_ms: policy.lease_ttl_ms,
            max_wait_ms: policy.max_wait_ms,
            request_id: text(policy.request_id),
        };
        for wait_ms in self.waits.of_poll(policy.max_wait_ms.unwrap_or(0)) {
            request.max_wait_ms = policy.max_wait_ms.and(Some(wait_ms));
            let call = call!(claim, policy.worker_id).json(&request).repeatable(policy.request_id.is_some());
            if let Some(ClaimAnswer::Claimed(lease)) = self.call(call.waiting(Duration::from_millis(wait_ms))).await? {
                return lease.to_handle().map(Some);
            }
        }
        Ok(None)
    }

    async fn scan_eligible_executions(
        &self,
        lane_id: &LaneId,
        partition: Partition,
        limit: usize,
    ) -> EngineResult<Vec<ExecutionId>> {
        let call = call!(scan_eligible_executions, partition_number(partition)?, lane_id)
            .query(&ScanEligibleExecutionsQuery { limit: Some(limit) });
        Ok(self.call::<ScanEligibleExecutionsAnswer>(call).await?.executions)
    }

    async fn issue_claim_grant(&self, args: IssueClaimGrant) -> EngineResult<GrantIssued> {
        let call = call!(issue_claim_grant, args.execution_id).json(&IssueClaimGrantRequest::from(args));
        self.call::<IssueClaimGrantAnswer>(call).await.map(Into::into)
    }

    async fn claim_execution(&self, args: ClaimExecution) -> EngineResult<Claimed> {
        let call = call!(claim_execution, args.execution_id).json(&ClaimExecutionRequest::from(args));
        let ClaimAnswer::Claimed(lease) = self.call(call).await?;
        lease.try_into()
    }

    async fn claim_for_worker(&self, args: ClaimForWorker) -> EngineResult<Option<ClaimGrant>> {
        let call = call!(claim_for_worker, args.worker_id).json(&ClaimForWorkerRequest::from(args));
        Ok(self.call::<Option<ClaimForWorkerAnswer>>(call).await?.map(Into::into))
    }

    async fn issue_grant_and_claim(&self, args: IssueGrantAndClaim) -> EngineResult<Claimed> {
        let call = call!(issue_grant_and_claim, args.execution_id).json(&IssueGrantAndClaimRequest::from(args));
        let ClaimAnswer::Claimed(lease) = self.call(call).await?;
        lease.try_into()
    }

    async fn claim_resumed_execution(&self, args: ClaimResumedExecution) -> EngineResult<Claimed> {
        let call = call!(claim_resumed_execution, args.execution_id).json(&ClaimResumedExecutionRequest::from(args));
        let ClaimAnswer::Claimed(lease) = self.call(call).await?;
        lease.try_into()
    }

    async fn claim_from_resume_grant(&self, token: ResumeToken) -> EngineResult<Option<Handle>> {
        let call =
            call!(claim_from_resume_grant, token.grant.execution_id).json(&ClaimFromResumeGrantRequest::from(token));
        self.call::<Option<ClaimAnswer>>(call).await?.map(|ClaimAnswer::Claimed(lease)| lease.to_handle()).transpose()
    }

    async fn renew(&self, handle: &Handle) -> EngineResult<Renewed> {
        let (id, handle) = handle_fields(handle)?;
        let request = RenewRequest { handle, ..RenewRequest::default() };
        self.call::<RenewAnswer>(call!(renew, id).within(self.renewal_deadline).json(&request)).await.map(Into::into)
    }

    async fn renew_lease(&self, args: RenewLease) -> EngineResult<Renewed> {
        let bytes = is_fenced(&args.fence).then_some(0);
        let request = || RenewRequest { execution_id: Some(args.execution_id.to_string()), ..args.clone().into() };
        let alone = async {
            let call = call!(renew_lease, args.execution_id).within(self.renewal_deadline);
            self.call::<RenewAnswer>(call.json(&request())).await.map(Into::into)
        };
        self.batched("renew_lease", bytes, || Item::Call(BatchCall::Renew(request())), alone).await
    }

    async fn complete(&self, handle: &Handle, result: Option<Bytes>) -> EngineResult<Completed> {
        let (id, handle) = handle_fields(handle)?;
        let request = CompleteRequest { handle, result_payload: result.map(Into::into), ..CompleteRequest::default() };
        self.call::<CompleteAnswer>(call!(complete, id).json(&request)).await.map(Into::into)
    }

    async fn complete_execution(&self, args: CompleteExecution) -> EngineResult<Completed> {
        let bytes = is_fenced(&args.fence).then_some(args.result_payload.as_ref().map_or(0, Bytes::len));
        let op = "complete_execution";
        let execution_id = args.execution_id;
        match self.offer_compact(op, bytes, || Item::Complete { complete: args.clone() }).await {
            Sent::Together(Ok(Answered::Completed)) => {
                Ok(Completed { execution_id, public_state: PublicState::Completed })
            }
            Sent::Together(answered) => answered?.read(op),
            Sent::Alone(_permit) => {
                let call = call!(complete_execution, execution_id).repeatable(is_fenced(&args.fence));
                self.call::<CompleteAnswer>(call.json(&CompleteRequest::from(args.clone()))).await.map(Into::into)
            }
        }
    }

    async fn fail(&self, handle: &Handle, reason: FailureReason, class: FailureClass) -> EngineResult<FailOutcome> {
        let (id, handle) = handle_fields(handle)?;
        let category = reason.detail.as_deref().and_then(|detail| str::from_utf8(detail).ok());
        let request = FailRequest {
            handle,
            failure_reason: reason.message,
            failure_category: category.unwrap_or_default().to_owned(),
            failure_class: Some(class.as_str().to_owned()),
            ..FailRequest::default()
        };
        self.call(call!(fail, id).json(&request)).await
    }

    async fn fail_execution(&self, args: FailExecution) -> EngineResult<FailOutcome> {
        let bytes = is_fenced(&args.fence).then_some(args.failure_reason.len() + args.failure_category.len());
        let request = || FailRequest { execution_id: Some(args.execution_id.to_string()), ..args.clone().into() };
        let alone = async {
            let call = call!(fail_execution, args.execution_id).repeatable(is_fenced(&args.fence));
            self.call(call.json(&request())).await
        };
        self.batched("fail_execution", bytes, || Item::Call(BatchCall::Fail(request())), alone).await
    }

    async fn delay(&self, handle: &Handle, delay_until: TimestampMs) -> EngineResult<Delayed> {
        let (id, handle) = handle_fields(handle)?;
        let request = DelayRequest { handle, delay_until: Instant(delay_until), execution_id: None, fence: None };
        self.call::<DelayAnswer>(call!(delay, id).json(&request)).await.map(Into::into)
    }

    async fn wait_children(&self, handle: &Handle) -> EngineResult<Delayed> {
        let (id, handle) = handle_fields(handle)?;
        let request = LeaseRequest { handle, ..LeaseRequest::default() };
        self.call::<DelayAnswer>(call!(wait_children, id).json(&request)).await.map(Into::into)
    }

    async fn revoke_lease(&self, args: RevokeLease) -> EngineResult<RevokeOutcome> {
        let call = call!(revoke_lease, args.execution_id).json(&RevokeLeaseRequest::from(args));
        self.call::<RevokeLeaseAnswer>(call).await.map(Into::into)
    }

    async fn mark_lease_expired_if_due(&self, args: MarkLeaseExpired) -> EngineResult<MarkExpiredOutcome> {
        let call = call!(mark_lease_expired_if_due, args.execution_id);
        Ok(self.call::<MarkLeaseExpiredIfDueAnswer>(call).await?.into())
    }

    async fn issue_reclaim_grant(&self, args: IssueReclaimGrant) -> EngineResult<ReclaimGrantOutcome> {
        self.call(call!(issue_reclaim_grant, args.execution_id).json(&IssueReclaimGrantRequest::from(args))).await
    }

    async fn reclaim_execution(&self, args: ReclaimExecution) -> EngineResult<ReclaimClaim> {
        let call = call!(reclaim_execution, args.execution_id).json(&ReclaimExecutionRequest::from(args));
        self.call::<ReclaimExecutionAnswer>(call).await?.try_into()
    }

    async fn list_expired_leases(&self, args: ListExpiredLeases) -> EngineResult<ExpiredLeasesPage> {
        let call = call!(list_expired_leases).query(&ListExpiredLeasesQuery::from(args));
        self.call::<ListExpiredLeasesAnswer>(call).await?.try_into()
    }

    async fn block_route(&self, execution_id: ExecutionId, detail: Option<String>) -> EngineResult<BlockOutcome> {
        self.call(call!(block_route, execution_id).json(&BlockRequest { detail, ..BlockRequest::default() })).await
    }

    async fn block_execution_for_admission(&self, args: BlockExecution) -> EngineResult<BlockOutcome> {
        self.call(call!(block_execution_for_admission, args.execution_id).json(&BlockRequest::from(args))).await
    }

    async fn unblock_execution(&self, args: UnblockExecution) -> EngineResult<Unblocked> {
        let call = call!(unblock_execution, args.execution_id).json(&UnblockExecutionRequest::from(args));
        self.call::<UnblockExecutionAnswer>(call).await.map(Into::into)
    }
}

/// Returns true if the fence is complete. Only then is a call safe to retry or to batch: without a fence, a retry could
/// end a later attempt.
fn is_fenced(fence: &FenceTriple) -> bool {
    matches!(fence.shape(), Ok(Some(_)))
}
