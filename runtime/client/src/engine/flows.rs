//! Sends the operations of `Flows` whose requests need hand-written code. `table.rs` generates the others.

use super::{HttpEngine, text};
use leasehold_contract::{
    AddOutcome, CancelFlow, CancelFlowOutcome, CancelWait, CascadeOutcome, CreateFlowOutcome, EngineResult,
    FlowMemberPage, FlowPage, FlowSpec, Flows, StageDependencyEdge, Staged, SubmitFlowOutcome,
};
use leasehold_core::command::flow::CANCEL_WAIT_MS_MAX;
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_core::partition::Partition;
use leasehold_wire::{
    AddExecutionToFlowRequest, CancelFlowQuery, CancelFlowRequest, CascadeCompletionRequest, CreateFlowAnswer,
    CreateFlowRequest, ListFlowMembersAnswer, ListFlowMembersQuery, ListFlowsQuery, StageDependencyEdgeAnswer,
    StageDependencyEdgeRequest, TagAnswer, partition_number,
};
use std::time::Duration;

pub(super) async fn create_flow(
    engine: &HttpEngine,
    flow_id: FlowId,
    flow_kind: String,
    namespace: Namespace,
) -> EngineResult<CreateFlowOutcome> {
    let request = CreateFlowRequest {
        flow_id: Some(flow_id.to_string()),
        flow_kind,
        namespace: Some(namespace.to_string()),
        members: None,
        edges: None,
    };
    engine.call::<CreateFlowAnswer>(call!(create_flow).json(&request)).await.map(Into::into)
}

pub(super) async fn submit_flow(engine: &HttpEngine, spec: FlowSpec) -> EngineResult<SubmitFlowOutcome> {
    let call = call!(submit_flow).json(&CreateFlowRequest::try_from(spec)?);
    engine.call::<CreateFlowAnswer>(call).await?.try_into()
}

pub(super) async fn add_execution_to_flow(
    engine: &HttpEngine,
    flow_id: FlowId,
    execution_id: ExecutionId,
) -> EngineResult<AddOutcome> {
    let request = AddExecutionToFlowRequest { flow_id: None, execution_id: execution_id.to_string() };
    engine.call(call!(add_execution_to_flow, flow_id).json(&request)).await
}

pub(super) async fn stage_dependency_edge(engine: &HttpEngine, args: StageDependencyEdge) -> EngineResult<Staged> {
    let call = call!(stage_dependency_edge, args.flow_id).json(&StageDependencyEdgeRequest::from(args));
    engine.call::<StageDependencyEdgeAnswer>(call).await.map(Into::into)
}

pub(super) async fn cascade_completion(
    engine: &HttpEngine,
    execution_id: ExecutionId,
    flow_id: Option<FlowId>,
) -> EngineResult<CascadeOutcome> {
    let request =
        CascadeCompletionRequest { execution_id: None, flow_id: text(flow_id), without_flow: flow_id.is_none() };
    engine.call(call!(cascade_completion, execution_id).json(&request)).await
}

pub(super) async fn cancel_flow(
    engine: &HttpEngine,
    args: CancelFlow,
    wait: CancelWait,
) -> EngineResult<CancelFlowOutcome> {
    let (query, wait_ms) = match wait {
        CancelWait::NoWait => (CancelFlowQuery::default(), 0),
        CancelWait::Timeout(ms) => (CancelFlowQuery { wait: None, wait_ms: Some(ms) }, ms),
        CancelWait::Indefinite => (CancelFlowQuery { wait: text(Some(true)), wait_ms: None }, CANCEL_WAIT_MS_MAX),
    };
    let call = call!(cancel_flow, args.flow_id).query(&query).waiting(Duration::from_millis(wait_ms));
    engine.call(call.json(&CancelFlowRequest::from(args))).await
}

pub(super) async fn ack_cancel_member(
    engine: &HttpEngine,
    flow_id: FlowId,
    execution_id: ExecutionId,
) -> EngineResult<()> {
    engine.call(call!(ack_cancel_member, flow_id, execution_id)).await
}

pub(super) async fn list_flows(
    engine: &HttpEngine,
    partition: Partition,
    cursor: Option<FlowId>,
    limit: usize,
) -> EngineResult<FlowPage> {
    let query =
        ListFlowsQuery { partition: Some(partition_number(partition)?), cursor: text(cursor), limit: Some(limit) };
    engine.call(call!(list_flows).query(&query)).await
}

pub(super) async fn list_flow_members(
    engine: &HttpEngine,
    flow_id: FlowId,
    cursor: Option<u32>,
    limit: usize,
) -> EngineResult<FlowMemberPage> {
    let query = ListFlowMembersQuery { cursor, limit: Some(limit) };
    engine.call::<ListFlowMembersAnswer>(call!(list_flow_members, flow_id).query(&query)).await.map(Into::into)
}

pub(super) async fn get_flow_tag(engine: &HttpEngine, flow_id: FlowId, key: &str) -> EngineResult<Option<String>> {
    if key.is_empty() {
        return Ok(None);
    }
    Ok(engine.call::<Option<TagAnswer>>(call!(get_flow_tag, flow_id, key).optional()).await?.map(|tag| tag.value))
}

pub(super) async fn get_flow_namespace(engine: &HttpEngine, flow_id: FlowId) -> EngineResult<Option<Namespace>> {
    Ok(engine.describe_flow(flow_id).await?.map(|flow| flow.namespace))
}
