//! Implements [`Operator`] over HTTP.

use super::{HttpEngine, text};
use leasehold_contract::{
    CreateExecution, EngineResult, ExecutionStatus, MemberStatusPage, Operator, RecentFlowPage, ReplayFlow,
    ReplayedMember, RescheduleExecution, Rescheduled,
};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_macros::async_impl;
use leasehold_wire::{
    CompareExecutionAnswer, CreateExecutionRequest, ListFlowMembersAnswer, ListFlowMembersQuery, ListFlowsQuery,
    ListRecentFlowsAnswer, ReadExecutionInfoAnswer, ReplayFlowAnswer, ReplayFlowRequest, RescheduleExecutionAnswer,
    RescheduleExecutionRequest, intern,
};

#[async_impl]
impl Operator for HttpEngine {
    async fn reschedule_execution(&self, args: RescheduleExecution) -> EngineResult<Rescheduled> {
        let call = call!(reschedule_execution, args.execution_id).json(&RescheduleExecutionRequest::from(args));
        self.call::<RescheduleExecutionAnswer>(call).await.map(Into::into)
    }

    async fn read_execution_status(&self, execution_id: ExecutionId) -> EngineResult<Option<ExecutionStatus>> {
        let call = call!(read_execution_status, execution_id).optional();
        Ok(self.call::<Option<ReadExecutionInfoAnswer>>(call).await?.map(|answer| answer.status))
    }

    async fn compare_execution(
        &self,
        existing: ExecutionId,
        request: &CreateExecution,
    ) -> EngineResult<Vec<&'static str>> {
        let request = CreateExecutionRequest::try_from(request.clone())?;
        let answer: CompareExecutionAnswer = self.call(call!(compare_execution, existing).json(&request)).await?;
        Ok(answer.differs.iter().map(|part| intern(part)).collect())
    }

    async fn replay_flow(&self, args: ReplayFlow) -> EngineResult<Vec<ReplayedMember>> {
        let call = call!(replay_flow, args.flow_id).json(&ReplayFlowRequest::from(args));
        let answer: ReplayFlowAnswer = self.call(call).await?;
        Ok(answer.members.into_iter().map(Into::into).collect())
    }

    async fn list_recent_flows(&self, cursor: Option<FlowId>, limit: usize) -> EngineResult<RecentFlowPage> {
        let query = ListFlowsQuery { partition: None, cursor: text(cursor), limit: Some(limit) };
        self.call::<ListRecentFlowsAnswer>(call!(list_recent_flows).query(&query)).await.map(Into::into)
    }

    async fn list_member_statuses(
        &self,
        flow_id: FlowId,
        cursor: Option<u32>,
        limit: usize,
    ) -> EngineResult<MemberStatusPage> {
        let query = ListFlowMembersQuery { cursor, limit: Some(limit) };
        self.call::<ListFlowMembersAnswer>(call!(list_member_statuses, flow_id).query(&query)).await.map(Into::into)
    }
}
