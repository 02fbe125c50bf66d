//! Sends the operations of `Suspension` whose requests need hand-written code. `table.rs` generates the others.

use super::{HttpEngine, handle_fields, is_key};
use leasehold_contract::{
    DeliverApproval, DeliverSignal, EngineResult, FenceTriple, Handle, PartitionRotation, PendingWaitpoint,
    ResumeSignal, RotateHmacSecret, SeedHmacSecret, SignalOutcome, SuspendArgs, SuspendOutcome, SuspendedPage,
    SuspensionView, WaitpointTokenRead,
};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::token::Seeded;
use leasehold_core::wait_lists::SuspendedCursor;
use leasehold_wire::{
    CreateWaitpointAnswer, CreateWaitpointRequest, DeliverApprovalSignalRequest, DeliverSignalRequest, LeaseRequest,
    ListSuspendedAnswer, ObserveSignalsAnswer, PartitionPageQuery, RotateWaitpointHmacSecretAllAnswer,
    RotateWaitpointHmacSecretAllRequest, SeedWaitpointHmacSecretRequest, SuspendAnswer, SuspendRequest,
    SuspensionAnswer, partition_number, read_suspended_cursor, suspended_cursor,
};

pub(super) async fn create_waitpoint(
    engine: &HttpEngine,
    handle: &Handle,
    waitpoint_key: String,
    expires_in_ms: u64,
) -> EngineResult<PendingWaitpoint> {
    let (id, handle) = handle_fields(handle)?;
    let request = CreateWaitpointRequest { handle, waitpoint_key, expires_in_ms, ..CreateWaitpointRequest::default() };
    engine.call::<CreateWaitpointAnswer>(call!(create_waitpoint, id).json(&request)).await.map(Into::into)
}

pub(super) async fn suspend(engine: &HttpEngine, handle: &Handle, args: SuspendArgs) -> EngineResult<SuspendOutcome> {
    let handle_kind = Some(handle.kind).filter(|kind| *kind == HandleKind::Suspended);
    let (id, handle) = handle_fields(handle)?;
    let request = SuspendRequest { handle, handle_kind, ..args.into() };
    let call = call!(suspend, id).repeatable(is_key(request.idempotency_key.as_deref()));
    engine.call::<SuspendAnswer>(call.json(&request)).await?.try_into()
}

pub(super) async fn suspend_by_triple(
    engine: &HttpEngine,
    execution_id: ExecutionId,
    fence: FenceTriple,
    args: SuspendArgs,
) -> EngineResult<SuspendOutcome> {
    let request = SuspendRequest { fence: Some(fence.into()), ..args.into() };
    let call = call!(suspend_by_triple, execution_id).repeatable(is_key(request.idempotency_key.as_deref()));
    engine.call::<SuspendAnswer>(call.json(&request)).await?.try_into()
}

pub(super) async fn observe_signals(engine: &HttpEngine, handle: &Handle) -> EngineResult<Vec<ResumeSignal>> {
    let (id, handle) = handle_fields(handle)?;
    let request = LeaseRequest { handle, ..LeaseRequest::default() };
    let call = call!(observe_signals, id).json(&request);
    engine.call::<ObserveSignalsAnswer>(call).await?.signals.into_iter().map(TryInto::try_into).collect()
}

pub(super) async fn read_suspension(
    engine: &HttpEngine,
    execution_id: ExecutionId,
) -> EngineResult<Option<SuspensionView>> {
    let call = call!(read_suspension, execution_id).optional();
    engine.call::<Option<SuspensionAnswer>>(call).await?.map(TryInto::try_into).transpose()
}

pub(super) async fn deliver_signal(engine: &HttpEngine, args: DeliverSignal) -> EngineResult<SignalOutcome> {
    let call = call!(deliver_signal, args.execution_id)
        .repeatable(is_key(args.idempotency_key.as_deref()) && args.dedup_ttl_ms > 0);
    engine.call(call.json(&DeliverSignalRequest::try_from(args)?)).await
}

pub(super) async fn deliver_approval_signal(engine: &HttpEngine, args: DeliverApproval) -> EngineResult<SignalOutcome> {
    // A retry is safe only if the waitpoint is named by its id. By then, a key could name the waitpoint of the next
    // suspension.
    let is_repeatable = args.signal_dedup_ttl_ms > 0 && args.waitpoint.id().is_some();
    let call = call!(deliver_approval_signal, args.execution_id).repeatable(is_repeatable);
    engine.call(call.json(&DeliverApprovalSignalRequest::from(args))).await
}

pub(super) async fn read_waitpoint_token(
    engine: &HttpEngine,
    partition: Partition,
    waitpoint_id: WaitpointId,
) -> EngineResult<Option<WaitpointTokenRead>> {
    let call = call!(read_waitpoint_token, partition_number(partition)?, waitpoint_id).optional();
    engine.call(call).await
}

pub(super) async fn list_suspended(
    engine: &HttpEngine,
    partition: Partition,
    cursor: Option<SuspendedCursor>,
    limit: usize,
) -> EngineResult<SuspendedPage> {
    let query = PartitionPageQuery {
        partition: partition_number(partition)?,
        cursor: cursor.map(suspended_cursor),
        limit: Some(limit),
    };
    let page: ListSuspendedAnswer = engine.call(call!(list_suspended).query(&query)).await?;
    Ok(SuspendedPage {
        entries: page.entries.into_iter().map(Into::into).collect(),
        next_cursor: page.next_cursor.as_deref().map(read_suspended_cursor).transpose()?,
    })
}

pub(super) async fn seed_waitpoint_hmac_secret(engine: &HttpEngine, args: SeedHmacSecret) -> EngineResult<Seeded> {
    engine.call(call!(seed_waitpoint_hmac_secret).json(&SeedWaitpointHmacSecretRequest::from(args))).await
}

pub(super) async fn rotate_waitpoint_hmac_secret_all(
    engine: &HttpEngine,
    args: RotateHmacSecret,
) -> EngineResult<Vec<PartitionRotation>> {
    let call = call!(rotate_waitpoint_hmac_secret_all).json(&RotateWaitpointHmacSecretAllRequest::from(args));
    let answer: RotateWaitpointHmacSecretAllAnswer = engine.call(call).await?;
    Ok(answer.partitions.into_iter().map(Into::into).collect())
}
