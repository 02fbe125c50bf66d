//! Sends the operations of `Leases` whose requests need hand-written code. `table.rs` generates the others.
//!
//! A call identifies its lease either by an opaque `Handle`, as `renew` does, or by a fence, as `renew_lease` does.
//! Only calls with a fence can join a [batch](super::batch).

use super::batch::{Answered, Item};
use super::{HttpEngine, handle_fields, text};
use bytes::Bytes;
use leasehold_contract::{
    BlockExecution, BlockOutcome, ClaimForWorker, ClaimGrant, ClaimPolicy, CompleteExecution, Completed, Delayed,
    EngineResult, FailExecution, FailOutcome, FailureReason, FenceTriple, Handle, RenewLease, Renewed, ResumeToken,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_wire::{
    BlockRequest, ClaimAnswer, ClaimForWorkerRequest, ClaimFromResumeGrantRequest, ClaimRequest, CompleteAnswer,
    CompleteRequest, DelayAnswer, DelayRequest, FailRequest, Instant, LeaseRequest, RenewAnswer, RenewRequest,
    ScanEligibleExecutionsAnswer, ScanEligibleExecutionsQuery, partition_number,
};
use std::time::Duration;

pub(super) async fn claim(
    engine: &HttpEngine,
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
    for wait_ms in engine.waits.of_poll(policy.max_wait_ms.unwrap_or(0)) {
        request.max_wait_ms = policy.max_wait_ms.and(Some(wait_ms));
        let call = call!(claim, policy.worker_id).json(&request).repeatable(policy.request_id.is_some());
        if let Some(ClaimAnswer::Claimed(lease)) = engine.call(call.waiting(Duration::from_millis(wait_ms))).await? {
            return lease.to_handle().map(Some);
        }
    }
    Ok(None)
}

pub(super) async fn scan_eligible_executions(
    engine: &HttpEngine,
    lane_id: &LaneId,
    partition: Partition,
    limit: usize,
) -> EngineResult<Vec<ExecutionId>> {
    let call = call!(scan_eligible_executions, partition_number(partition)?, lane_id)
        .query(&ScanEligibleExecutionsQuery { limit: Some(limit) });
    Ok(engine.call::<ScanEligibleExecutionsAnswer>(call).await?.executions)
}

pub(super) async fn claim_for_worker(engine: &HttpEngine, args: ClaimForWorker) -> EngineResult<Option<ClaimGrant>> {
    let call = call!(claim_for_worker, args.worker_id).json(&ClaimForWorkerRequest::from(args));
    engine.call(call).await
}

pub(super) async fn claim_from_resume_grant(engine: &HttpEngine, token: ResumeToken) -> EngineResult<Option<Handle>> {
    let call = call!(claim_from_resume_grant, token.grant.execution_id).json(&ClaimFromResumeGrantRequest::from(token));
    engine.call::<Option<ClaimAnswer>>(call).await?.map(|ClaimAnswer::Claimed(lease)| lease.to_handle()).transpose()
}

pub(super) async fn renew(engine: &HttpEngine, handle: &Handle) -> EngineResult<Renewed> {
    let (id, handle) = handle_fields(handle)?;
    let request = RenewRequest { handle, ..RenewRequest::default() };
    engine.call::<RenewAnswer>(call!(renew, id).within(engine.renewal_deadline).json(&request)).await.map(Into::into)
}

pub(super) async fn renew_lease(engine: &HttpEngine, args: RenewLease) -> EngineResult<Renewed> {
    // `None` keeps the call out of a batch. A renewal has no payload, so its size counts as 0.
    let bytes = is_fenced(&args.fence).then_some(0);
    let request = || RenewRequest { execution_id: Some(args.execution_id.to_string()), ..args.clone().into() };
    let alone = async {
        let call = call!(renew_lease, args.execution_id).within(engine.renewal_deadline);
        engine.call::<RenewAnswer>(call.json(&request())).await.map(Into::into)
    };
    engine.batched("renew_lease", bytes, || Item::Renew(request()), alone).await
}

pub(super) async fn complete(engine: &HttpEngine, handle: &Handle, result: Option<Bytes>) -> EngineResult<Completed> {
    let (id, handle) = handle_fields(handle)?;
    let request = CompleteRequest { handle, result_payload: result.map(Into::into), ..CompleteRequest::default() };
    engine.call::<CompleteAnswer>(call!(complete, id).json(&request)).await.map(Into::into)
}

pub(super) async fn complete_execution(engine: &HttpEngine, args: CompleteExecution) -> EngineResult<Completed> {
    let op = "complete_execution";
    let execution_id = args.execution_id;
    let is_fenced = is_fenced(&args.fence);
    if is_fenced && engine.is_batching() {
        let bytes = args.result_payload.as_ref().map_or(0, Bytes::len);
        match engine.exchanged(op, Some(bytes), || Item::Complete(args.clone())).await {
            Ok(Answered::Completed) => return Ok(Completed { execution_id, public_state: PublicState::Completed }),
            Ok(answered) => return answered.read(op),
            Err(error) if error.is_retryable() => return Err(error),
            // A firewall may object to the raw bytes of a result. The completion's own route encodes them.
            Err(error) => tracing::debug!(%error, "the exchange was refused; sending the result on its own route"),
        }
    }

    let call = call!(complete_execution, execution_id).repeatable(is_fenced);
    engine.call::<CompleteAnswer>(call.json(&CompleteRequest::from(args))).await.map(Into::into)
}

pub(super) async fn fail(
    engine: &HttpEngine,
    handle: &Handle,
    reason: FailureReason,
    class: FailureClass,
) -> EngineResult<FailOutcome> {
    let (id, handle) = handle_fields(handle)?;
    let category = reason.detail.as_deref().and_then(|detail| str::from_utf8(detail).ok());
    let request = FailRequest {
        handle,
        failure_reason: reason.message,
        failure_category: category.unwrap_or_default().to_owned(),
        failure_class: Some(class.as_str().to_owned()),
        ..FailRequest::default()
    };
    engine.call(call!(fail, id).json(&request)).await
}

pub(super) async fn fail_execution(engine: &HttpEngine, args: FailExecution) -> EngineResult<FailOutcome> {
    let bytes = is_fenced(&args.fence).then_some(args.failure_reason.len() + args.failure_category.len());
    let request = || FailRequest { execution_id: Some(args.execution_id.to_string()), ..args.clone().into() };
    let alone = async {
        let call = call!(fail_execution, args.execution_id).repeatable(is_fenced(&args.fence));
        engine.call(call.json(&request())).await
    };
    engine.batched("fail_execution", bytes, || Item::Fail(request()), alone).await
}

pub(super) async fn delay(engine: &HttpEngine, handle: &Handle, delay_until: TimestampMs) -> EngineResult<Delayed> {
    let (id, handle) = handle_fields(handle)?;
    let request = DelayRequest { handle, delay_until: Instant(delay_until), execution_id: None, fence: None };
    engine.call::<DelayAnswer>(call!(delay, id).json(&request)).await.map(Into::into)
}

pub(super) async fn wait_children(engine: &HttpEngine, handle: &Handle) -> EngineResult<Delayed> {
    let (id, handle) = handle_fields(handle)?;
    let request = LeaseRequest { handle, ..LeaseRequest::default() };
    engine.call::<DelayAnswer>(call!(wait_children, id).json(&request)).await.map(Into::into)
}

pub(super) async fn block_route(
    engine: &HttpEngine,
    execution_id: ExecutionId,
    detail: Option<String>,
) -> EngineResult<BlockOutcome> {
    engine.call(call!(block_route, execution_id).json(&BlockRequest { detail, ..BlockRequest::default() })).await
}

pub(super) async fn block_execution_for_admission(
    engine: &HttpEngine,
    args: BlockExecution,
) -> EngineResult<BlockOutcome> {
    engine.call(call!(block_execution_for_admission, args.execution_id).json(&BlockRequest::from(args))).await
}

/// A batching engine joins these calls into one request.
pub(super) async fn complete_executions(
    engine: &HttpEngine,
    all: Vec<CompleteExecution>,
) -> EngineResult<Vec<EngineResult<Completed>>> {
    Ok(futures::future::join_all(all.into_iter().map(|args| complete_execution(engine, args))).await)
}

/// Returns true if the fence is complete. Only then is a call safe to retry or to batch: without a fence, a retry could
/// end a later attempt.
fn is_fenced(fence: &FenceTriple) -> bool {
    matches!(fence.shape(), Ok(Some(_)))
}
