//! Implements [`Suspension`] over HTTP.

use super::{HttpEngine, handle_fields, is_key, partition_number};
use leasehold_contract::{
    CloseWaitpoint, CloseWaitpointOutcome, DeliverApproval, DeliverSignal, EngineResult, ExpireSuspensionOutcome,
    FenceTriple, Handle, ListPendingWaitpoints, PartitionRotation, PendingWaitpoint, PendingWaitpointPage,
    ResumeExecution, ResumeSignal, Resumed, RotateHmacSecret, SeedHmacSecret, SignalOutcome, SuspendArgs,
    SuspendOutcome, SuspendedPage, Suspension, SuspensionView, WaitpointTokenRead,
};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::token::{Kids, Seeded};
use leasehold_core::wait_lists::SuspendedCursor;
use leasehold_macros::async_impl;
use leasehold_wire::{
    CloseWaitpointRequest, CreateWaitpointAnswer, CreateWaitpointRequest, DeliverApprovalSignalRequest,
    DeliverSignalRequest, ExpireSuspensionAnswer, LeaseRequest, ListPendingWaitpointsAnswer,
    ListPendingWaitpointsQuery, ListSuspendedAnswer, ListWaitpointHmacKidsQuery, ObserveSignalsAnswer,
    PartitionPageQuery, ReadWaitpointTokenAnswer, ResumeExecutionAnswer, ResumeExecutionRequest,
    RotateWaitpointHmacSecretAllAnswer, RotateWaitpointHmacSecretAllRequest, SeedWaitpointHmacSecretRequest,
    SuspendAnswer, SuspendRequest, SuspensionAnswer, read_suspended_cursor, suspended_cursor,
};

#[async_impl]
impl Suspension for HttpEngine {
    async fn create_waitpoint(
        &self,
        handle: &Handle,
        waitpoint_key: String,
        expires_in_ms: u64,
    ) -> EngineResult<PendingWaitpoint> {
        let (id, handle) = handle_fields(handle)?;
        let request =
            CreateWaitpointRequest { handle, waitpoint_key, expires_in_ms, ..CreateWaitpointRequest::default() };
        self.call::<CreateWaitpointAnswer>(call!(create_waitpoint, id).json(&request)).await.map(Into::into)
    }

    async fn suspend(&self, handle: &Handle, args: SuspendArgs) -> EngineResult<SuspendOutcome> {
        let handle_kind = Some(handle.kind).filter(|kind| *kind == HandleKind::Suspended);
        let (id, handle) = handle_fields(handle)?;
        let request = SuspendRequest { handle, handle_kind, ..args.into() };
        let call = call!(suspend, id).repeatable(is_key(request.idempotency_key.as_deref()));
        self.call::<SuspendAnswer>(call.json(&request)).await?.try_into()
    }

    async fn suspend_by_triple(
        &self,
        execution_id: ExecutionId,
        fence: FenceTriple,
        args: SuspendArgs,
    ) -> EngineResult<SuspendOutcome> {
        let request = SuspendRequest { fence: Some(fence.into()), ..args.into() };
        let call = call!(suspend_by_triple, execution_id).repeatable(is_key(request.idempotency_key.as_deref()));
        self.call::<SuspendAnswer>(call.json(&request)).await?.try_into()
    }

    async fn observe_signals(&self, handle: &Handle) -> EngineResult<Vec<ResumeSignal>> {
        let (id, handle) = handle_fields(handle)?;
        let request = LeaseRequest { handle, ..LeaseRequest::default() };
        let call = call!(observe_signals, id).json(&request);
        self.call::<ObserveSignalsAnswer>(call).await?.signals.into_iter().map(TryInto::try_into).collect()
    }

    async fn read_suspension(&self, execution_id: ExecutionId) -> EngineResult<Option<SuspensionView>> {
        let call = call!(read_suspension, execution_id).optional();
        self.call::<Option<SuspensionAnswer>>(call).await?.map(TryInto::try_into).transpose()
    }

    async fn deliver_signal(&self, args: DeliverSignal) -> EngineResult<SignalOutcome> {
        let call = call!(deliver_signal, args.execution_id)
            .repeatable(is_key(args.idempotency_key.as_deref()) && args.dedup_ttl_ms > 0);
        self.call(call.json(&DeliverSignalRequest::try_from(args)?)).await
    }

    async fn deliver_approval_signal(&self, args: DeliverApproval) -> EngineResult<SignalOutcome> {
        // By the time of a repeat, a key may name the waitpoint of the next suspension.
        let is_repeatable = args.signal_dedup_ttl_ms > 0 && args.waitpoint.id().is_some();
        let call = call!(deliver_approval_signal, args.execution_id).repeatable(is_repeatable);
        self.call(call.json(&DeliverApprovalSignalRequest::from(args))).await
    }

    async fn resume_execution(&self, args: ResumeExecution) -> EngineResult<Resumed> {
        let call = call!(resume_execution, args.execution_id).json(&ResumeExecutionRequest::from(args));
        self.call::<ResumeExecutionAnswer>(call).await.map(Into::into)
    }

    async fn read_waitpoint_token(
        &self,
        partition: Partition,
        waitpoint_id: WaitpointId,
    ) -> EngineResult<Option<WaitpointTokenRead>> {
        let call = call!(read_waitpoint_token, partition_number(partition)?, waitpoint_id).optional();
        Ok(self.call::<Option<ReadWaitpointTokenAnswer>>(call).await?.map(Into::into))
    }

    async fn list_pending_waitpoints(&self, args: ListPendingWaitpoints) -> EngineResult<PendingWaitpointPage> {
        let call = call!(list_pending_waitpoints, args.execution_id).query(&ListPendingWaitpointsQuery::from(args));
        let page: ListPendingWaitpointsAnswer = self.call(call).await?;
        Ok(PendingWaitpointPage { entries: page.waitpoints, next_cursor: page.next_cursor })
    }

    async fn list_suspended(
        &self,
        partition: Partition,
        cursor: Option<SuspendedCursor>,
        limit: usize,
    ) -> EngineResult<SuspendedPage> {
        let query = PartitionPageQuery {
            partition: partition_number(partition)?,
            cursor: cursor.map(suspended_cursor),
            limit: Some(limit),
        };
        let page: ListSuspendedAnswer = self.call(call!(list_suspended).query(&query)).await?;
        Ok(SuspendedPage {
            entries: page.entries.into_iter().map(Into::into).collect(),
            next_cursor: page.next_cursor.as_deref().map(read_suspended_cursor).transpose()?,
        })
    }

    async fn close_waitpoint(&self, args: CloseWaitpoint) -> EngineResult<CloseWaitpointOutcome> {
        let call =
            call!(close_waitpoint, args.execution_id, args.waitpoint_id).json(&CloseWaitpointRequest::from(args));
        self.call(call).await
    }

    async fn expire_suspension(&self, execution_id: ExecutionId) -> EngineResult<ExpireSuspensionOutcome> {
        self.call::<ExpireSuspensionAnswer>(call!(expire_suspension, execution_id)).await?.try_into()
    }

    async fn seed_waitpoint_hmac_secret(&self, args: SeedHmacSecret) -> EngineResult<Seeded> {
        self.call(call!(seed_waitpoint_hmac_secret).json(&SeedWaitpointHmacSecretRequest::from(args))).await
    }

    async fn rotate_waitpoint_hmac_secret_all(&self, args: RotateHmacSecret) -> EngineResult<Vec<PartitionRotation>> {
        let call = call!(rotate_waitpoint_hmac_secret_all).json(&RotateWaitpointHmacSecretAllRequest::from(args));
        let answer: RotateWaitpointHmacSecretAllAnswer = self.call(call).await?;
        Ok(answer.partitions.into_iter().map(Into::into).collect())
    }

    async fn list_waitpoint_hmac_kids(&self, partition: Partition) -> EngineResult<Kids> {
        let query = ListWaitpointHmacKidsQuery { partition: partition_number(partition)? };
        self.call(call!(list_waitpoint_hmac_kids).query(&query)).await
    }
}
