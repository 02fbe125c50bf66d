//! Implements the operator's calls that explain, move and repeat executions.

use super::views::info;
use crate::engine::EngineHandle;
use leasehold_contract::{
    CreateExecution, EngineResult, ExecutionInfo, ExecutionStatus, Operator, ProgressView, PromoteDelayed,
    RecentFlowPage, ReplayFlow, ReplayedMember, RescheduleExecution, Rescheduled,
};
use leasehold_core::command::flow::{AdvanceFlow, ReplayFlowOutcome};
use leasehold_core::envelope::{PayloadComparison, compare};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_core::record::{BlobKey, BlobKind};
use leasehold_core::state::PublicState;
use leasehold_macros::async_impl;
use tracing::instrument;

impl EngineHandle {
    /// Runs the work that a flow has left for later commits, until none remains.
    async fn advance_to_end(&self, flow_id: FlowId) -> EngineResult<()> {
        while self.submit_to_flow(flow_id, AdvanceFlow { flow_id }).await?.more {}
        Ok(())
    }
}

#[async_impl]
impl Operator for EngineHandle {
    async fn reschedule_execution(&self, args: RescheduleExecution) -> EngineResult<Rescheduled> {
        let execution_id = args.execution_id;
        let mut moved = self.submit(execution_id, args).await?;
        // Rescheduling to "now" leaves the execution delayed. Promote it, so that the response shows it as ready.
        if moved.delay_until.is_none() && moved.public_state == PublicState::Delayed {
            self.submit(execution_id, PromoteDelayed { execution_id }).await?;
            moved.public_state = self.get("reschedule_execution", execution_id).await?.vector().public_state();
        }
        Ok(moved)
    }

    #[instrument(level = "debug", skip_all, fields(%execution_id))]
    async fn read_execution_status(&self, execution_id: ExecutionId) -> EngineResult<Option<ExecutionStatus>> {
        const OP: &str = "read_execution_status";
        let Some(execution) = self.find(OP, execution_id).await? else { return Ok(None) };
        let blocking_detail = self.detail_of(OP, &execution).await?.unwrap_or_default();
        let succeeded = execution.vector().public_state() == PublicState::Completed;
        let progress = &execution.progress;
        Ok(Some(ExecutionStatus {
            info: ExecutionInfo { blocking_detail, ..info(&execution) },
            id: execution_id.plain(),
            created_at_ms: execution.spec.created_at,
            started_at_ms: execution.started_at,
            completed_at_ms: execution.completed_at,
            delay_until: execution.delay_until,
            failure_reason: execution.failure_reason.clone().filter(|_| !succeeded),
            cancellation_reason: execution.cancellation_reason.clone(),
            progress: progress.updated_at.map(|updated_at| ProgressView {
                percent: progress.percent,
                message: progress.message.clone(),
                updated_at,
            }),
            reason: self.reason_of(OP, &execution).await?,
        }))
    }

    #[instrument(level = "debug", skip_all, fields(%existing))]
    async fn compare_execution(
        &self,
        existing: ExecutionId,
        request: &CreateExecution,
    ) -> EngineResult<Vec<&'static str>> {
        let payload = BlobKey { execution: existing.uuid(), kind: BlobKind::Payload };
        let (execution, mut blobs) = self.load("compare_execution", existing, &[payload]).await?;
        let execution = execution.ok_or_else(EngineError::execution_not_found)?;

        // An erased payload cannot be compared, so it counts as equal. A repeated submit then stays a plain duplicate.
        let is_same_payload = execution.is_erased()
            || blobs
                .pop()
                .flatten()
                .is_some_and(|stored| compare(&stored, &request.input_payload) == PayloadComparison::Same);
        let same = [
            ("kind", execution.spec.kind == request.execution_kind),
            ("payload", is_same_payload),
            ("lane", execution.lane_id == request.lane_id),
            ("policy", request.has_policy_of(&execution)?),
        ];
        Ok(same.into_iter().filter(|(_, same)| !same).map(|(name, _)| name).collect())
    }

    async fn replay_flow(&self, args: ReplayFlow) -> EngineResult<Vec<ReplayedMember>> {
        let flow_id = args.flow_id;
        loop {
            let reviewed = Some(super::replays::check_members(self, &args).await?);
            let command = ReplayFlow { reviewed, ..args.clone() };
            if let ReplayFlowOutcome::Replayed(members) = self.submit_to_flow(flow_id, command).await? {
                // The partition would finish the replay by itself, but the caller's next read should see all of it.
                if let Err(error) = self.advance_to_end(flow_id).await {
                    // The replay is stored. After an error, the client's retry would run the members once more.
                    tracing::debug!(%flow_id, %error, "the replay of a flow continues in the background");
                }
                return Ok(members);
            }
        }
    }

    #[instrument(level = "debug", skip_all)]
    async fn list_recent_flows(&self, cursor: Option<FlowId>, limit: usize) -> EngineResult<RecentFlowPage> {
        self.recent_flows(None, cursor, limit).await
    }

    async fn list_recent_flows_of(
        &self,
        namespace: &Namespace,
        cursor: Option<FlowId>,
        limit: usize,
    ) -> EngineResult<RecentFlowPage> {
        self.recent_flows(Some(namespace), cursor, limit).await
    }
}
