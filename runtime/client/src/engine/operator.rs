//! Sends the operations of `Operator` whose requests need hand-written code. `table.rs` generates the others.

use super::{HttpEngine, text};
use leasehold_contract::{
    CreateExecution, EngineResult, ExecutionStatus, RecentFlowPage, ReplayFlow, ReplayedMember, RescheduleExecution,
    Rescheduled,
};
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_wire::{
    CompareExecutionAnswer, CreateExecutionRequest, ListFlowsQuery, ReadExecutionInfoAnswer, ReplayFlowAnswer,
    ReplayFlowRequest, RescheduleExecutionAnswer, RescheduleExecutionRequest, intern,
};

pub(super) async fn reschedule_execution(engine: &HttpEngine, args: RescheduleExecution) -> EngineResult<Rescheduled> {
    let call = call!(reschedule_execution, args.execution_id).json(&RescheduleExecutionRequest::from(args));
    engine.call::<RescheduleExecutionAnswer>(call).await.map(Into::into)
}

pub(super) async fn read_execution_status(
    engine: &HttpEngine,
    execution_id: ExecutionId,
) -> EngineResult<Option<ExecutionStatus>> {
    let call = call!(read_execution_status, execution_id).optional();
    Ok(engine.call::<Option<ReadExecutionInfoAnswer>>(call).await?.map(|answer| answer.status))
}

pub(super) async fn compare_execution(
    engine: &HttpEngine,
    existing: ExecutionId,
    request: &CreateExecution,
) -> EngineResult<Vec<&'static str>> {
    let request = CreateExecutionRequest::try_from(request.clone())?;
    let answer: CompareExecutionAnswer = engine.call(call!(compare_execution, existing).json(&request)).await?;
    Ok(answer.differs.iter().map(|part| intern(part)).collect())
}

pub(super) async fn replay_flow(engine: &HttpEngine, args: ReplayFlow) -> EngineResult<Vec<ReplayedMember>> {
    let call = call!(replay_flow, args.flow_id).json(&ReplayFlowRequest::from(args));
    let answer: ReplayFlowAnswer = engine.call(call).await?;
    Ok(answer.members.into_iter().map(Into::into).collect())
}

pub(super) async fn list_recent_flows(
    engine: &HttpEngine,
    cursor: Option<FlowId>,
    limit: usize,
) -> EngineResult<RecentFlowPage> {
    let query = ListFlowsQuery { partition: None, cursor: text(cursor), limit: Some(limit) };
    engine.call(call!(list_recent_flows).query(&query)).await
}

/// The route cannot select a namespace, so a page may be short although more follow.
pub(super) async fn list_recent_flows_of(
    engine: &HttpEngine,
    namespace: &Namespace,
    cursor: Option<FlowId>,
    limit: usize,
) -> EngineResult<RecentFlowPage> {
    let mut page = list_recent_flows(engine, cursor, limit).await?;
    page.flows.retain(|flow| flow.namespace == *namespace);
    Ok(page)
}
